//! The head of a request, in the one form in which the plain reader, HTTP/1 and HTTP/2 hand it on.

use hyper::header::HeaderName;
use hyper::{HeaderMap, Method, Uri};

/// The header fields of a request, as its protocol has stored them. Only [`Head::header`] interprets their bytes.
#[derive(Clone, Copy)]
pub(super) enum Fields<'a> {
    /// hyper has parsed them.
    Map(&'a HeaderMap),
    /// They point into the input of the plain reader.
    Borrowed(&'a [(&'a str, &'a [u8])]),
    /// They were copied out of the buffers of an HTTP/2 connection.
    Copied(&'a [(HeaderName, Box<[u8]>)]),
}

pub(super) struct Head<'a> {
    pub(super) method: &'a Method,
    /// The path and the query.
    pub(super) target: &'a str,
    pub(super) fields: Fields<'a>,
}

pub(super) fn target_of(uri: &Uri) -> &str {
    uri.path_and_query().map_or("/", |target| target.as_str())
}

impl<'a> Head<'a> {
    /// The value of the first header with this name.
    pub(super) fn header(&self, name: &str) -> Option<&'a str> {
        let value = match self.fields {
            Fields::Map(all) => {
                find(all.iter().map(|(own, it)| (own.as_str(), it.as_bytes())), name)
            }
            Fields::Borrowed(all) => find(all.iter().copied(), name),
            Fields::Copied(all) => find(all.iter().map(|(own, it)| (own.as_str(), &**it)), name),
        }?;
        Some(text_of(value.trim_ascii()))
    }
}

/// A value that is not UTF-8 must not count as absent: that would skip the check of an origin, a namespace or a token. So it becomes
/// a text that nothing accepts. It keeps the scheme `Bearer`, because `Authorization` with another scheme is no token.
fn text_of(value: &[u8]) -> &str {
    std::str::from_utf8(value).unwrap_or_else(|_| match value.get(..7) {
        Some(scheme) if scheme.eq_ignore_ascii_case(b"bearer ") => "Bearer \u{fffd}",
        _ => "\u{fffd}",
    })
}

/// Requests have few headers, so a scan is faster than hashing the name.
fn find<'a>(mut all: impl Iterator<Item = (&'a str, &'a [u8])>, name: &str) -> Option<&'a [u8]> {
    all.find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// Why a request of HTTP/1 is refused because of its `Host` headers, whose values are `hosts` (RFC 9112, section 3.2). The rules
/// and the texts are those of Consul: the value may be empty, and HTTP/1.0 needs no `Host`.
pub(super) fn host_problem<'a>(
    mut hosts: impl Iterator<Item = &'a [u8]>,
    is_required: bool,
) -> Option<&'static str> {
    let is_allowed =
        |byte: &u8| byte.is_ascii_alphanumeric() || b"!$%&'()*+,-.:;=[]_~".contains(byte);
    let Some(host) = hosts.next() else {
        return is_required.then_some("missing required Host header");
    };
    if hosts.next().is_some() {
        return Some("too many Host headers");
    }
    (!host.trim_ascii().iter().all(is_allowed)).then_some("malformed Host header")
}
