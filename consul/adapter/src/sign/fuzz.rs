//! The body of the fuzz target `sign`: what a server does with the request of a caller that has no certificate.

use std::io::Cursor;
use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::FutureExt as _;
use uuid::Uuid;
use uwasa_consul_core::auto_encrypt::{Names, client_uri, is_client_uri};
use uwasa_consul_core::entry::Ca;

use super::{Request, receive, send, x509};

static CA: LazyLock<Ca> = LazyLock::new(|| x509::new_ca(Uuid::nil()).expect("the RNG works"));

/// Returns whether a certificate was issued. The first byte selects what the rest is:
///
/// | modulo 4 | the rest |
/// |---|---|
/// | 0 | the bytes on the connection |
/// | 1 | edits of the bytes of a valid request |
/// | 2 | edits of the DER of a valid CSR |
/// | 3 | the end of the URI and the DNS names, one a line, of a CSR whose signature is valid |
///
/// # Panics
/// A name is granted that could pass for a server's.
#[must_use]
pub fn fuzz_request(input: &[u8]) -> bool {
    let request = input.split_first().and_then(|(kind, rest)| match kind % 4 {
        0 => Some(rest.to_vec()),
        1 => Some(edited(encoded(csr("dc1/id/a\nlocalhost")?)?, rest)),
        2 => {
            let valid = csr("dc1/id/a\nlocalhost")?;
            let text: String = valid.lines().filter(|it| !it.starts_with('-')).collect();
            let text = BASE64_STANDARD.encode(edited(BASE64_STANDARD.decode(text).ok()?, rest));
            let label = "CERTIFICATE REQUEST-----";
            encoded(format!("-----BEGIN {label}\n{text}\n-----END {label}\n"))
        }
        _ => encoded(csr(&String::from_utf8_lossy(rest))?),
    });
    request.and_then(serve).is_some()
}

fn csr(lines: &str) -> Option<String> {
    let mut lines = lines.lines();
    let uris = vec![format!("spiffe://unknown/agent/client/dc/{}", lines.next()?)];
    let names = Names { uris, hosts: lines.map(str::to_owned).collect(), ..Names::default() };
    Some(x509::new_request(names).ok()?.1)
}

fn encoded(csr: String) -> Option<Vec<u8>> {
    let mut connection = Cursor::new(Vec::new());
    send(&mut connection, "dc1", &Request { token: "token".into(), csr }).now_or_never()?.ok()?;
    Some(connection.into_inner())
}

/// Each edit is a position of two bytes and the new byte.
fn edited(mut bytes: Vec<u8>, edits: &[u8]) -> Vec<u8> {
    for &[low, high, byte] in edits.as_chunks::<3>().0 {
        let at = usize::from(u16::from_le_bytes([low, high])) % bytes.len();
        bytes[at] = byte;
    }
    bytes
}

fn serve(request: Vec<u8>) -> Option<String> {
    let (_, request) = receive(&mut Cursor::new(request)).now_or_never()?.ok()?;
    let (key, names) = x509::read_request(&request.csr).ok()?;
    let (node, names) = names.grant(&CA.trust_domain(), "dc1", "consul").ok()?;
    // The URI is how agents tell the certificate from a server's.
    assert!(names.uris == [client_uri(&CA.trust_domain(), "dc1", &node)]);
    assert!(is_client_uri(&names.uris[0]));
    for host in &names.hosts {
        let host = host.to_lowercase();
        let label = host.trim_end_matches('.').strip_suffix(".dc1.consul").unwrap_or_default();
        assert!(label != "server" && (label.contains('.') || !label.contains('*')), "{host}");
        assert!(host.bytes().all(|byte| byte.is_ascii_graphic()), "{host:?}");
    }
    x509::sign(&CA, &key, names, [1; 16], UNIX_EPOCH + Duration::from_secs(1 << 30)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fuzz_target_reaches_the_signature_and_survives_damage() {
        for valid in [&b"\x01"[..], b"\x02", b"\x03dc1/id/%41\na.example\ns*.dc1.consul"] {
            assert!(fuzz_request(valid), "{valid:?}");
        }
        for refused in [&b""[..], b"\x00\xdf\xff\xff\xff\xff", b"\x03dc1/id/a\n*.dc1.consul"] {
            assert!(!fuzz_request(refused), "{refused:?}");
        }
        for at in 0..=u8::MAX {
            let _ = (fuzz_request(&[1, at, 0, 0xdd]), fuzz_request(&[2, at, 0, 0x84]));
        }
    }
}
