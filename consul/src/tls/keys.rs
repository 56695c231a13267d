//! Converts private keys: `rcgen` signs with PKCS #8, while Consul reads only the older SEC 1 form.

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use uwasa_agent::go::base64;

use super::TlsError;

/// The ASN.1 algorithm identifiers.
const P256: [u8; 21] = [
    0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86, 0x48,
    0xce, 0x3d, 0x03, 0x01, 0x07,
];
const P384: [u8; 18] = [
    0x30, 0x10, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x05, 0x2b, 0x81, 0x04,
    0x00, 0x22,
];
const RSA: [u8; 15] =
    [0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01, 0x05, 0x00];
/// The OID of the curve P-384.
const CURVE_384: [u8; 7] = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];

/// The offsets of the private scalar and the public point in a new P-256 key.
const SCALAR: std::ops::Range<usize> = 36..68;
const POINT: std::ops::Range<usize> = 73..138;
/// The SEC 1 bytes around them.
const HEAD: [u8; 7] = [0x30, 0x77, 0x02, 0x01, 0x01, 0x04, 0x20];
const MIDDLE: [u8; 17] = [
    0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0xa1, 0x44, 0x03, 0x42,
    0x00,
];

/// Length of a line of PEM.
const LINE: usize = 64;

/// Encodes an ASN.1 element in DER.
fn der_element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let inner = parts.concat();
    let length = inner.len().to_be_bytes();
    let length = &length[length.iter().position(|byte| *byte != 0).unwrap_or(length.len() - 1)..];
    let mut out = vec![tag];
    if inner.len() >= 0x80 {
        out.push(0x80 | u8::try_from(length.len()).unwrap_or_default());
    }
    out.extend(length);
    out.extend(inner);
    out
}

/// The first key in a text as PKCS #8.
///
/// # Errors
/// There is none.
pub(crate) fn pkcs8(text: &str) -> Result<Vec<u8>, TlsError> {
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes());
    let key = key.map_err(TlsError::NoKey)?;
    let (algorithm, inner): (&[u8], _) = match &key {
        PrivateKeyDer::Sec1(key) => {
            let inner = key.secret_sec1_der();
            let is_384 = inner.windows(CURVE_384.len()).any(|window| window == CURVE_384);
            (if is_384 { &P384 } else { &P256 }, inner)
        }
        PrivateKeyDer::Pkcs1(key) => (&RSA, key.secret_pkcs1_der()),
        PrivateKeyDer::Pkcs8(key) => return Ok(key.secret_pkcs8_der().to_vec()),
        _ => return Err(TlsError::UnknownKey),
    };
    Ok(der_element(0x30, &[&[0x02, 0x01, 0x00], algorithm, &der_element(0x04, &[inner])]))
}

/// A new key, and its PEM in the SEC 1 form that Consul reads.
///
/// # Errors
/// The system's RNG fails.
pub(crate) fn new_key() -> Result<(KeyPair, String), rcgen::Error> {
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let key = pair.serialize_der();
    let parts = [&HEAD[..], &key[SCALAR], &MIDDLE, &key[POINT]];
    let text = base64::encode(&parts.concat());
    let lines: Vec<_> = text.as_bytes().chunks(LINE).map(String::from_utf8_lossy).collect();
    let lines = lines.join("\n");
    let pem = format!("-----BEGIN EC PRIVATE KEY-----\n{lines}\n-----END EC PRIVATE KEY-----\n");
    Ok((pair, pem))
}
