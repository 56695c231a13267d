//! The proxy that the environment names for a URL, by the conventions of Go's programs, and the way through it.

use std::net::IpAddr;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::upgrade::Upgraded;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use url::{Host, Position, Url};

use super::request::Request;
use super::{Error, Upload, connect, send, whole};
use crate::stream::Stream;
use crate::tls::TlsClient;

const HTTP_VARIABLES: [&str; 2] = ["HTTP_PROXY", "http_proxy"];
const HTTPS_VARIABLES: [&str; 2] = ["HTTPS_PROXY", "https_proxy"];

/// Why a proxy cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyError {
    // The value may hold a password, so it is not quoted.
    #[error(
        "{0} must be a URL such as http://proxy.example:3128, with http:// or https:// and without a path; percent-encode /, ? and # in a password"
    )]
    Invalid(&'static str),
    #[error("the proxy answers CONNECT with the status {0}")]
    Refused(StatusCode),
}

/// A proxy of HTTP.
pub(crate) struct Proxy {
    /// The environment variable that names it.
    pub(crate) variable: &'static str,
    /// Its address. A password in its URL has become the header `Authorization`.
    place: Request,
}

impl std::fmt::Display for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the proxy {} of {}", self.place.address(), self.variable)
    }
}

/// The value of a variable in the environment of this process.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn ip_of(url: &Url) -> Option<IpAddr> {
    match url.host()? {
        Host::Ipv4(ip) => Some(ip.into()),
        Host::Ipv6(ip) => Some(ip.to_canonical()),
        Host::Domain(_) => None,
    }
}

fn name_of(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_end_matches('.')
}

/// Whether a URL names this machine. A proxy would take it for its own.
fn is_loopback(url: &Url) -> bool {
    let name = name_of(url);
    name == "localhost"
        || name.ends_with(".localhost")
        || ip_of(url).is_some_and(|it| it.is_loopback() || it.is_unspecified())
}

/// Whether an entry of `NO_PROXY`, in lower case, covers a URL. `example.com` covers that name and those below it, and
/// `.example.com` or `*.example.com` only those below it. An entry may also be `*`, an IP address or a network, and a name or an
/// address may have a port.
fn exempts(entry: &str, url: &Url) -> bool {
    if let Ok(network) = entry.parse::<ipnet::IpNet>() {
        return ip_of(url).is_some_and(|ip| network.contains(&ip));
    }
    let with_port = entry.rsplit_once(':').filter(|_| entry.parse::<IpAddr>().is_err());
    let (host, port) = match with_port.and_then(|(host, port)| Some((host, port.parse().ok()?))) {
        Some((host, port)) => (host, Some(port)),
        None => (entry, url.port_or_known_default()),
    };
    let is_host = match (host.trim_matches(['[', ']']).parse::<IpAddr>(), ip_of(url)) {
        _ if host == "*" => true,
        (Ok(ip), own) => own == Some(ip.to_canonical()),
        (Err(_), Some(_)) => false,
        (Err(_), None) => {
            let suffix = host.strip_prefix('*').filter(|it| it.starts_with('.')).unwrap_or(host);
            let suffix = suffix.trim_end_matches('.');
            let before = name_of(url).strip_suffix(suffix).filter(|_| !suffix.is_empty());
            before.is_some_and(|it| it.is_empty() || it.ends_with('.') || suffix.starts_with('.'))
        }
    };
    is_host && port == url.port_or_known_default()
}

impl Proxy {
    /// The variables that name a proxy in the environment of this process.
    pub(crate) fn variables() -> Vec<&'static str> {
        let names = HTTP_VARIABLES.into_iter().chain(HTTPS_VARIABLES);
        names.filter(|name| variable(name).is_some_and(|it| !it.is_empty())).collect()
    }

    /// The proxy that this process uses for a URL. `None`: the URL is reached directly.
    ///
    /// # Errors
    /// The URL or the variable that applies to it is invalid.
    pub(crate) fn of(url: &str) -> Result<Option<Self>, Error> {
        Self::of_url(&Request::new("GET", url, &[])?.url, variable)
    }

    /// `environment` gives the value of a variable.
    pub(super) fn of_url(
        url: &Url,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, Error> {
        let read = |names: [&'static str; 2]| {
            names
                .into_iter()
                .find_map(|name| Some((name, environment(name).filter(|it| !it.is_empty())?)))
        };
        let is_secure = url.scheme() == "https";
        let names = if is_secure { HTTPS_VARIABLES } else { HTTP_VARIABLES };
        let Some((variable, value)) = read(names) else { return Ok(None) };
        let exemptions = read(["NO_PROXY", "no_proxy"]).unwrap_or_default().1.to_lowercase();
        if is_loopback(url) || exemptions.split(',').any(|entry| exempts(entry.trim(), url)) {
            return Ok(None);
        }
        let value = if value.contains("://") { value } else { format!("http://{value}") };
        // A path is a typing error. In `http://user:12/ab@proxy`, the host and the port would be the credentials.
        let is_bare = |it: &Request| it.socket.is_none() && &it.url[Position::BeforePath..] == "/";
        let place = Request::new("GET", &value, &[]).ok().filter(is_bare);
        Ok(Some(Self { variable, place: place.ok_or(ProxyError::Invalid(variable))? }))
    }

    async fn connect(&self, tls: &TlsClient) -> Result<Box<dyn Stream>, Error> {
        let stream = connect(&self.place.address()).await?;
        if self.place.url.scheme() == "https" {
            return Ok(Box::new(tls.connect(self.place.host(), &[], stream).await?));
        }
        Ok(Box::new(stream))
    }

    fn authorize<B>(&self, request: &mut hyper::Request<B>) {
        if let Some(credentials) = self.place.header(&header::AUTHORIZATION) {
            request.headers_mut().insert(header::PROXY_AUTHORIZATION, credentials.clone());
        }
    }

    /// Sends `built`, which was made from `request`, through the proxy. With HTTPS the proxy learns only the host and the port.
    pub(super) async fn send(
        &self,
        request: &Request,
        mut built: hyper::Request<Upload>,
        server_name: &str,
        tls: &TlsClient,
    ) -> Result<Response<Incoming>, Error> {
        let failed =
            |error| Error::ProxyConnect { proxy: self.to_string(), error: Box::new(error) };
        let (stream, url) = (self.connect(tls).await.map_err(failed)?, &request.url);
        if url.scheme() == "http" {
            let absolute = format!("http://{}", &url[Position::BeforeHost..Position::AfterQuery]);
            *built.uri_mut() = absolute.parse().map_err(hyper::http::Error::from)?;
            self.authorize(&mut built);
            return send(stream, built).await;
        }
        let tunnel = self.tunnel(stream, request).await.map_err(failed)?;
        send(Box::new(tls.connect(server_name, &[], tunnel).await?), built).await
    }

    async fn tunnel(
        &self,
        stream: Box<dyn Stream>,
        request: &Request,
    ) -> Result<TokioIo<Upgraded>, Error> {
        let agent = request.header(&header::USER_AGENT).cloned();
        let mut opening = hyper::Request::builder()
            .method(Method::CONNECT)
            .uri(request.address())
            .header(header::HOST, request.address())
            .header(header::USER_AGENT, agent.unwrap_or(HeaderValue::from_static("uwasa")))
            .body(whole(Bytes::new()))?;
        self.authorize(&mut opening);
        let response = send(stream, opening).await?;
        if !response.status().is_success() {
            return Err(ProxyError::Refused(response.status()).into());
        }
        Ok(TokioIo::new(hyper::upgrade::on(response).await?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
        let environment =
            |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        let found = Proxy::of_url(&url.parse().expect("a URL"), environment)
            .map_err(|error| error.to_string())?;
        Ok(found.map(|it| it.to_string()))
    }

    #[test]
    fn loopback_and_the_entries_of_no_proxy_are_reached_directly() {
        for (exempt, host, is_direct) in [
            ("", "a.example", false),
            ("", "LOCALHOST:1", true),
            ("", "127.8.0.1", true),
            ("", "[::1]", true),
            ("", "0.0.0.0:8500", true),
            ("", "[::ffff:127.0.0.1]", true),
            ("", "localhost.example", false),
            ("*", "a.example", true),
            ("b, A.Example,", "a.example", true),
            ("a.example", "sso.a.example.", true),
            ("a.example", "ba.example", false),
            (".a.example", "sso.a.example", true),
            ("*.a.example", "sso.a.example", true),
            (".a.example", "a.example", false),
            ("a.example:443", "a.example", true),
            ("a.example:443", "a.example:8443", false),
            ("192.0.2.1", "192.0.2.1:6443", true),
            ("192.0.2.1:443", "192.0.2.1:6443", false),
            ("2.1", "192.0.2.1", false),
            ("192.0.2.0/24", "192.0.2.1", true),
            ("192.0.2.0/24", "198.51.100.1", false),
            ("2001:db8::1", "[2001:db8::1]", true),
            ("[2001:db8::1]:443", "[2001:db8::1]", true),
            ("2001:db8::/32", "[2001:db8::1]", true),
        ] {
            let found =
                proxy(&format!("https://{host}/"), &[("HTTPS_PROXY", "p:1"), ("no_proxy", exempt)]);
            assert_eq!(found.map(|it| it.is_none()), Ok(is_direct), "{host} with {exempt:?}");
        }
    }

    #[test]
    fn the_scheme_chooses_the_variable_and_no_text_shows_its_password() {
        let variables = [("HTTPS_PROXY", ""), ("https_proxy", "https://u:secret@p")];
        let named = "the proxy p:443 of https_proxy".to_owned();
        assert_eq!(proxy("https://a/", &variables), Ok(Some(named)));
        assert_eq!(proxy("http://a/", &variables), Ok(None));
        for value in ["p:1", "http://p:1/", " http://u:a%2Fb@p:1\n"] {
            let named = "the proxy p:1 of HTTP_PROXY".to_owned();
            assert_eq!(proxy("http://a/", &[("HTTP_PROXY", value)]), Ok(Some(named)));
        }
    }

    #[test]
    fn a_mistyped_proxy_is_an_error_and_no_part_of_it_is_taken_for_the_host() {
        for value in [
            "socks5://u:secret@p",
            "http://u:secret@p:port",
            "unix:///secret:/",
            "http://secret:12/ab@p:1",
            "http://secret:12#ab@p:1",
            "http://secret:?ab@p:1",
            "http:/p:1",
            "http//p:1",
        ] {
            let error = proxy("http://a/", &[("HTTP_PROXY", value)]).expect_err(value);
            assert!(
                error.starts_with("HTTP_PROXY must be") && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
