//! An issuer that is as strict as Kubernetes behind a gateway, and the way to it through a proxy.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, mpsc};

use flate2::Compression;
use flate2::read::GzEncoder;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use super::logins::{identities, method};
use super::{enable, ok};
use crate::support::agent::Agent;
use crate::support::authority::Authority;

/// The lines of a request's head, each with a line feed.
fn read_head(stream: &mut impl Read) -> String {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.take_while(|it| !it.is_empty()).map(|it| it + "\n").collect()
}

/// Answers a request to the issuer at this URL.
fn answer(head: &str, url: &str, stream: &mut impl Write) -> io::Result<()> {
    let (status, body) = match head.split(' ').nth(1).map(|it| it.trim_start_matches(url)) {
        _ if !head.contains("\nUser-Agent: ") => (403, String::new()),
        Some("/keys") if !head.contains("application/jwk-set+json") => (406, String::new()),
        Some("/keys") => (200, identities().to_string()),
        Some("/inflated") => (200, identities().to_string() + &" ".repeat(1 << 20)),
        Some("/.well-known/openid-configuration") => {
            (200, json!({"issuer": url, "jwks_uri": format!("{url}/keys")}).to_string())
        }
        _ => (302, "a private page".to_owned()),
    };
    let mut compressed = Vec::new();
    GzEncoder::new(body.as_bytes(), Compression::fast()).read_to_end(&mut compressed)?;
    let headers = format!(
        "Location: /keys\r\nContent-Encoding: gzip\r\nContent-Length: {}",
        compressed.len()
    );
    write!(stream, "HTTP/1.0 {status} x\r\n{headers}\r\n\r\n")?;
    stream.write_all(&compressed)?;
    stream.flush()
}

/// Serves connections one by one, and returns its URL.
fn listen(serve: impl Fn(TcpStream, &str) -> io::Result<()> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let own = url.clone();
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| drop(serve(it, &own))));
    url
}

/// Serves a discovery document, its key set and a redirect, and returns its URL.
pub(super) fn issuer() -> String {
    listen(|mut stream, url| answer(&read_head(&mut stream), url, &mut stream))
}

trait Duplex: Read + Write {}
impl<T: Read + Write> Duplex for T {}

/// A proxy that plays `issuer.test` itself, with the certificate in `dir`. Returns its URL, and the heads that it has read.
fn proxy(dir: &Path, scheme: &'static str) -> (String, mpsc::Receiver<String>) {
    let certificate = CertificateDer::from_pem_file(dir.join("cert.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(dir.join("key.pem")).unwrap();
    #[expect(deprecated, reason = "the other provider needs a C library")]
    let config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_single_cert(vec![certificate], key).unwrap());
    let (sender, heads) = mpsc::channel();
    let url = listen(move |stream, _| {
        let accept = || ServerConnection::new(Arc::clone(&config)).unwrap();
        let mut stream: Box<dyn Duplex> = match scheme {
            "https" => Box::new(StreamOwned::new(accept(), stream)),
            _ => Box::new(stream),
        };
        let head = read_head(&mut stream);
        let _ = sender.send(head.clone());
        if head.starts_with("GET http://issuer.test/") {
            return answer(&head, "http://issuer.test", &mut stream);
        }
        if !head.starts_with("CONNECT ") || head.starts_with("CONNECT forbidden.test:") {
            return stream.write_all(b"HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n");
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        let mut tunnel = StreamOwned::new(accept(), stream);
        let head = read_head(&mut tunnel);
        assert!(!head.contains("Proxy-Authorization"), "the issuer must not learn it");
        answer(&head, "https://issuer.test", &mut tunnel)
    });
    (url.replace("http://127.0.0.1", &format!("{scheme}://localhost")), heads)
}

#[test]
fn keys_are_fetched_through_the_proxy_of_the_environment_unless_they_are_on_loopback() {
    fetch_through_a_proxy("http");
}

#[test]
fn the_proxy_itself_may_use_https() {
    fetch_through_a_proxy("https");
}

fn fetch_through_a_proxy(scheme: &'static str) {
    let mut agent = Agent::new(&json!({"server": true}), true);
    enable(&mut agent);
    Authority::new("theirs").issue(agent.dir.path(), &["issuer.test", "localhost"], 2100);
    let ca = std::fs::read_to_string(agent.dir.path().join("ca.pem")).unwrap();
    let (url, heads) = proxy(agent.dir.path(), scheme);
    let with_password = url.replace("//", "//user:secret@");
    let variables = ["HTTPS_PROXY", "HTTP_PROXY"].map(|name| format!("{name}={with_password}"));
    agent.prefix =
        ["env", "NO_PROXY=", "no_proxy=", &variables[0], &variables[1]].map(String::from).into();
    agent.start().ready();
    let put = |source| agent.put("/v1/acl/auth-method", &method(&source));

    ok(&put(json!({"JWKSURL": issuer() + "/keys"})));
    assert_eq!(heads.try_iter().count(), 0);

    ok(&put(json!({"OIDCDiscoveryURL": "https://issuer.test", "OIDCDiscoveryCACert": ca})));
    ok(&put(json!({"JWKSURL": "http://issuer.test/keys", "JWKSCACert": ca})));
    let seen: Vec<_> = heads.try_iter().collect();
    let is_authorized =
        |head: &String| head.contains("\nProxy-Authorization: Basic dXNlcjpzZWNyZXQ=\n");
    assert!(seen.len() == 3 && seen.iter().all(is_authorized), "{seen:?}");
    assert!(
        seen[0].starts_with("CONNECT issuer.test:443 HTTP/1.1\nHost: issuer.test:443\n"),
        "{seen:?}"
    );

    let named = format!("the proxy {} of HTTPS_PROXY", url.split_once("//").unwrap().1);
    for (host, told) in
        [("forbidden.test", "CONNECT with the status 403"), ("other.test", "certificate")]
    {
        let text =
            put(json!({"JWKSURL": format!("https://{host}/keys?secret"), "JWKSCACert": ca})).text();
        assert!(text.contains(&named) && text.contains(told) && !text.contains("secret"), "{text}");
    }
    assert!(!agent.log().contains("secret"), "{}", agent.log());
}
