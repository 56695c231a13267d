//! The headers of requests and responses. A request passes here several times, so these paths avoid allocations.

use std::borrow::Cow;

use hyper::HeaderMap;
use hyper::header::{self, HeaderName, HeaderValue};
use uwasa_catalog::acl::DefaultPolicy;

use crate::config::Config;

/// The value of a request header. Requests have few, so a scan is faster than hashing the name.
pub(super) fn find<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let (_, value) = headers.iter().find(|(known, _)| known.as_str().eq_ignore_ascii_case(name))?;
    value.to_str().ok()
}

/// The headers of a response.
pub(super) fn build(headers: Vec<(&'static str, String)>) -> HeaderMap {
    let mut map = HeaderMap::with_capacity(headers.len() + 2);
    for (name, value) in headers {
        if let Some((name, value)) = header_name(name).zip(header_value(value)) {
            map.append(name, value);
        }
    }
    map.append(header::VARY, const { HeaderValue::from_static("Accept-Encoding") });
    map
}

/// Adds the agent's `acl.default_policy`, which every response names.
pub(super) fn add_default_policy(headers: &mut HeaderMap, config: &Config) {
    let allows = config.acl.settings.default_policy == DefaultPolicy::Allow;
    headers
        .entry(const { HeaderName::from_static("x-consul-default-acl-policy") })
        .or_insert(HeaderValue::from_static(if allows { "allow" } else { "deny" }));
}

fn header_name(name: &str) -> Option<HeaderName> {
    Some(match name {
        "Content-Type" => header::CONTENT_TYPE,
        "X-Consul-Index" => const { HeaderName::from_static("x-consul-index") },
        "X-Consul-Knownleader" => const { HeaderName::from_static("x-consul-knownleader") },
        "X-Consul-Lastcontact" => const { HeaderName::from_static("x-consul-lastcontact") },
        other => HeaderName::from_bytes(other.as_bytes()).ok()?,
    })
}

/// Some headers contain user-supplied names, so control characters are escaped.
fn header_value(value: String) -> Option<HeaderValue> {
    let escaped = match uwasa_core::text::shown(&value, "") {
        Cow::Owned(escaped) => escaped,
        Cow::Borrowed(_) => value,
    };
    HeaderValue::try_from(escaped.into_bytes()).ok()
}
