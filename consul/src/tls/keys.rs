//! Converts private keys: `rcgen` signs with PKCS #8, while Consul reads only the older SEC 1 form.

use pkcs8::der::asn1::{AnyRef, OctetStringRef};
use pkcs8::der::{self, Decode as _, Encode as _};
use pkcs8::{AlgorithmIdentifierRef, ObjectIdentifier, PrivateKeyInfoRef};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use sec1::EcPrivateKey;
use uwasa_agent::go::base64;

use super::TlsError;

const EC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");

/// Length of a line of PEM.
const LINE: usize = 64;

/// The first key in a text as PKCS #8.
///
/// # Errors
/// There is none.
pub(crate) fn pkcs8(text: &str) -> Result<Vec<u8>, TlsError> {
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes());
    let wrapped = match key.map_err(TlsError::NoKey)? {
        PrivateKeyDer::Sec1(key) => {
            let key = key.secret_sec1_der();
            let curve =
                EcPrivateKey::from_der(key).ok().and_then(|key| key.parameters?.named_curve());
            wrap(EC, (&curve.unwrap_or(P256)).into(), key)
        }
        PrivateKeyDer::Pkcs1(key) => wrap(RSA, AnyRef::NULL, key.secret_pkcs1_der()),
        PrivateKeyDer::Pkcs8(key) => Ok(key.secret_pkcs8_der().to_vec()),
        _ => return Err(TlsError::UnknownKey),
    };
    wrapped.map_err(|_| TlsError::UnknownKey)
}

fn wrap(oid: ObjectIdentifier, parameters: AnyRef<'_>, key: &[u8]) -> der::Result<Vec<u8>> {
    let algorithm = AlgorithmIdentifierRef { oid, parameters: Some(parameters) };
    PrivateKeyInfoRef::new(algorithm, OctetStringRef::new(key)?).to_der()
}

/// Unwraps a P-256 key. PKCS #8 names the curve outside the key, and SEC 1 inside it.
fn to_sec1(pkcs8: &[u8]) -> der::Result<Vec<u8>> {
    let key = EcPrivateKey::from_der(PrivateKeyInfoRef::from_der(pkcs8)?.private_key.as_bytes())?;
    EcPrivateKey { parameters: Some(P256.into()), ..key }.to_der()
}

/// A new key, and its PEM in the SEC 1 form that Consul reads.
///
/// # Errors
/// The system's RNG fails.
pub(crate) fn new_key() -> Result<(KeyPair, String), rcgen::Error> {
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let key = to_sec1(pair.serialized_der()).map_err(|_| rcgen::Error::CouldNotParseKeyPair)?;
    let text = base64::encode(&key);
    let lines: Vec<_> = text.as_bytes().chunks(LINE).map(String::from_utf8_lossy).collect();
    let lines = lines.join("\n");
    let pem = format!("-----BEGIN EC PRIVATE KEY-----\n{lines}\n-----END EC PRIVATE KEY-----\n");
    Ok((pair, pem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_key_names_its_curve_and_can_be_read_back() {
        let (pair, pem) = new_key().expect("a valid key");
        let der = PrivateKeyDer::from_pem_slice(pem.as_bytes()).expect("a valid key");
        assert_eq!(
            EcPrivateKey::from_der(der.secret_der()).expect("a valid key").parameters,
            Some(P256.into())
        );
        let read = KeyPair::try_from(pkcs8(&pem).expect("a valid key")).expect("a key pair");
        assert_eq!(read.public_key_raw(), pair.public_key_raw());
    }
}
