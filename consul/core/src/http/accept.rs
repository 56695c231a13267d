//! The request header `Accept`.

use std::borrow::Cow;

/// The target to parse. At `agent/health/service`, `text/plain` as the first accepted type stands for `?format=text`.
pub fn negotiated<'a>(target: &str, header: impl Fn(&str) -> Option<&'a str>) -> Cow<'_, str> {
    let first = || header("accept")?.split([',', ';']).next();
    if target.starts_with("/v1/agent/health/service/")
        && first().is_some_and(|it| it.trim().eq_ignore_ascii_case("text/plain"))
    {
        // Last, so that a `format` in the target wins.
        let separator = if target.contains('?') { '&' } else { '?' };
        return format!("{target}{separator}format=text").into();
    }
    target.into()
}
