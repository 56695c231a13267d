//! Where a request goes and with which headers, and how a redirect changes both.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use url::{Position, Url};
use uwasa_consul_core::http::target::decode;

/// A header whose name contains one of these carries a credential, such as `Authorization`, `X-Vault-Token` or `X-Api-Key`.
const CREDENTIALS: [&str; 7] =
    ["auth", "cookie", "credential", "key", "password", "secret", "token"];

/// Why a request cannot be made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("invalid URL: {0}; expected http://HOST/PATH or https://HOST/PATH")]
    Url(#[from] url::ParseError),
    #[error("unsupported protocol scheme {0:?}: a URL must begin with http:// or https://")]
    Scheme(String),
    #[error("a unix address needs the path of its socket")]
    Socket,
    #[error("invalid method {0:?}")]
    Method(String),
    #[error("invalid name or value of header {0:?}")]
    Header(String),
    #[error("invalid redirect to {0:?}")]
    Location(String),
    #[error("the redirect from HTTPS to HTTP would send the body unencrypted")]
    Downgrade,
}

/// A request without its body.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) method: Method,
    pub(super) url: Url,
    /// The Unix socket that stands in for the host.
    pub(super) socket: Option<String>,
    /// The zone of an IPv6 host, which URLs as browsers know them cannot hold.
    zone: Option<String>,
    headers: HeaderMap,
}

/// A URL without its password, for outputs and errors.
pub(crate) fn redacted(url: &str) -> Cow<'_, str> {
    let Some((scheme, rest)) = url.split_once("://") else { return url.into() };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let Some(at) = authority.rfind('@') else { return url.into() };
    match authority[..at].split_once(':') {
        Some((user, _)) => format!("{scheme}://{user}:***{}", &rest[at..]).into(),
        None => url.into(),
    }
}

/// Whether a header is meant for one origin, and must not follow a redirect to another.
fn is_origin_bound(name: &HeaderName) -> bool {
    name == header::HOST || CREDENTIALS.iter().any(|word| name.as_str().contains(word))
}

/// Parses a URL, with the two forms that Go accepts and browsers do not: no host before the port, and an IPv6 zone.
fn parse(text: &str) -> Result<(Url, Option<String>), RequestError> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return Err(RequestError::Scheme(Url::parse(text)?.scheme().to_owned()));
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let (user, host) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    let zoned = host.split_once('%').and_then(|(ip, rest)| Some((ip, rest.split_once(']')?)));
    let (host, zone) = match zoned {
        Some((ip, (zone, port))) => {
            (format!("{ip}]{port}"), Some(zone.strip_prefix("25").unwrap_or(zone).to_owned()))
        }
        None if host.is_empty() => return Err(url::ParseError::EmptyHost.into()),
        None if host.starts_with(':') => (format!("localhost{host}"), None),
        None => (host.to_owned(), None),
    };
    Ok((Url::parse(&format!("{scheme}://{user}{host}{path}"))?, zone))
}

impl Request {
    pub(super) fn new(
        method: &str,
        url: &str,
        headers: &[(String, String)],
    ) -> Result<Self, RequestError> {
        let (socket, (url, zone)) = match url.strip_prefix("unix://") {
            Some(rest) => {
                let (socket, path) = rest.split_once(":/").ok_or(RequestError::Socket)?;
                (Some(socket.to_owned()), parse(&format!("http://localhost/{path}"))?)
            }
            None => (None, parse(url)?),
        };
        let method = method.parse().map_err(|_| RequestError::Method(method.to_owned()))?;
        let mut request = Self { method, url, socket, zone, headers: HeaderMap::new() };
        for (name, value) in headers {
            let invalid = || RequestError::Header(name.clone());
            let name: HeaderName = name.parse().map_err(|_| invalid())?;
            let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| invalid())?;
            // Servers refuse two hosts; an empty one means the usual.
            if name != header::HOST || !(value.is_empty() || request.headers.contains_key(&name)) {
                request.headers.try_append(name, value).map_err(|_| invalid())?;
            }
        }
        request.accept_url()?;
        Ok(request)
    }

    /// Checks the scheme, and turns credentials in the URL into a header unless there is one.
    fn accept_url(&mut self) -> Result<(), RequestError> {
        if !matches!(self.url.scheme(), "http" | "https") {
            return Err(RequestError::Scheme(self.url.scheme().to_owned()));
        }
        let (user, password) = (self.url.username(), self.url.password());
        if !user.is_empty() || password.is_some() {
            let pair = [decode(user), decode(password.unwrap_or_default())].join(&b':');
            let value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair)));
            let value = value.map_err(|_| RequestError::Header("Authorization".to_owned()))?;
            self.headers.entry(header::AUTHORIZATION).or_insert(value);
        }
        Ok(())
    }

    pub(super) fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }

    pub(super) fn header(&self, name: &HeaderName) -> Option<&HeaderValue> {
        self.headers.get(name)
    }

    /// `host:port` to connect to.
    pub(super) fn address(&self) -> String {
        let port = self.url.port_or_known_default().unwrap_or_default();
        match &self.zone {
            Some(zone) => format!("{}%{zone}]:{port}", self.host().trim_end_matches(']')),
            None => format!("{}:{port}", self.host()),
        }
    }

    /// The request as hyper sends it.
    pub(super) fn build<B: hyper::body::Body>(
        &self,
        body: B,
    ) -> Result<hyper::Request<B>, hyper::http::Error> {
        let mut headers = self.headers.clone();
        let host = HeaderValue::try_from(&self.url[Position::BeforeHost..Position::AfterPort])?;
        headers.entry(header::HOST).or_insert(host);
        // The body decides, not a configured header. Some servers demand a length also of an empty one.
        match body.size_hint().exact() {
            Some(0) if !matches!(self.method, Method::POST | Method::PUT | Method::PATCH) => {
                headers.remove(header::CONTENT_LENGTH);
            }
            Some(length) => drop(headers.insert(header::CONTENT_LENGTH, length.into())),
            None => {}
        }
        let target = &self.url[Position::BeforePath..Position::AfterQuery];
        let mut request = hyper::Request::builder().method(&self.method).uri(target).body(body)?;
        *request.headers_mut() = headers;
        Ok(request)
    }

    /// Becomes the request that a redirect asks for. Returns whether the body is sent again.
    pub(super) fn redirect(
        &mut self,
        status: u16,
        location: &str,
        has_body: bool,
    ) -> Result<bool, RequestError> {
        let next = self.url.join(location);
        let next = next.map_err(|_| RequestError::Location(location.to_owned()))?;
        let keeps_body = matches!(status, 307 | 308);
        if has_body && keeps_body && (self.url.scheme(), next.scheme()) == ("https", "http") {
            return Err(RequestError::Downgrade);
        }
        let is_same_host = next.host() == self.url.host();
        let is_upgrade = is_same_host
            && (self.url.scheme(), self.url.port()) == ("http", None)
            && (next.scheme(), next.port()) == ("https", None);
        if next.origin() != self.url.origin() && !is_upgrade {
            let bound: Vec<_> =
                self.headers.keys().filter(|it| is_origin_bound(it)).cloned().collect();
            bound.into_iter().for_each(|name| drop(self.headers.remove(name)));
            self.socket = None;
        }
        self.zone = self.zone.take().filter(|_| is_same_host);
        self.url = next;
        self.accept_url()?;
        if !keeps_body && self.method != Method::HEAD {
            self.method = Method::GET;
        }
        Ok(keeps_body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(url: &str, headers: &[(&str, &str)]) -> Request {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Request::new("POST", url, &headers.iter().map(owned).collect::<Vec<_>>())
            .expect("it is valid")
    }

    #[test]
    fn credentials_do_not_follow_a_redirect_to_another_origin() {
        let headers = [
            ("Cookie", "c"),
            ("Host", "shop"),
            ("X-Consul-Token", "t"),
            ("X-Api-Key", "k"),
            ("X-Own", "1"),
        ];
        for (from, location, stay) in [
            ("http://u:p@a/x/", "y", true),
            ("http://u:p@a/", "http://A:80/y", true),
            ("http://u:p@a/", "https://a/", true),
            ("http://u:p@a/", "//b/", false),
            ("http://u:p@a/", "http://a:81/", false),
            ("http://u:p@a/", "http://sub.a/", false),
            ("https://u:p@a/", "http://a/", false),
        ] {
            let mut request = request(from, &headers);
            request.redirect(307, location, false).expect("it is valid");
            assert_eq!(request.headers.len(), if stay { 6 } else { 1 }, "{from} to {location}");
            request.redirect(307, "http://a/back", false).expect("it is valid");
            assert!(stay || request.headers.len() == 1, "{location}: they do not come back");
        }
    }

    #[test]
    fn a_redirect_leads_to_http_only_and_303_drops_the_body() {
        let mut request = request("http://a/", &[]);
        assert!(
            request.redirect(308, "/b", false).expect("it is valid")
                && request.method == Method::POST
        );
        assert!(
            !request.redirect(303, "/c", false).expect("it is valid")
                && request.method == Method::GET
        );
        assert!(matches!(
            request.redirect(302, "unix:///s:/x", false),
            Err(RequestError::Scheme(_))
        ));
    }

    #[test]
    fn a_body_does_not_follow_a_redirect_from_https_to_http() {
        let follows = |status, location, has_body| {
            request("https://a/", &[]).redirect(status, location, has_body).is_ok()
        };
        assert!(!follows(307, "http://a/", true) && !follows(308, "http://b/", true));
        assert!(follows(307, "https://b/", true) && follows(307, "http://a/", false));
        assert!(follows(302, "http://a/", true), "this redirect drops the body");
    }

    #[test]
    fn urls_are_read_as_go_reads_them() {
        for (url, address) in [
            ("HTTPS://a?x", "a:443"),
            ("http://:81/", "localhost:81"),
            ("http://u:p%40@[::1]:81/", "[::1]:81"),
            ("http://[fe80::1%25lo]:81/", "[fe80::1%lo]:81"),
        ] {
            assert_eq!(request(url, &[]).address(), address);
        }
        assert_eq!(request("http://u:p%40@a/", &[]).headers["authorization"], "Basic dTpwQA==");
        for url in ["http:///x", "a:80/x", "/x", "ftp://a/"] {
            assert!(Request::new("GET", url, &[]).is_err(), "{url}");
        }
        assert_eq!(redacted("http://u:p@a:1/b:c@d"), "http://u:***@a:1/b:c@d");
        assert_eq!(redacted("http://a:1/b:c@d"), "http://a:1/b:c@d");
    }
}
