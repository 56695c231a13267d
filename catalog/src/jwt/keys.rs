//! Public keys, where they come from, and the documents in which an issuer publishes them.

use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::Value;
use thiserror::Error;

use crate::acl::names::shown;
use crate::footprint;

/// The most usable keys of one issuer. A JWT without `kid` is tried against all of them.
const KEYS_MAX: usize = 128;
/// The length of an uncompressed point on P-256, and on P-384.
const P256_BYTES: usize = 65;
const P384_BYTES: usize = 97;

/// A signature algorithm of RFC 7518.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "the names are those of the RFC")]
pub enum Algorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
}

impl Algorithm {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rs256,
            "RS384" => Self::Rs384,
            "RS512" => Self::Rs512,
            "PS256" => Self::Ps256,
            "PS384" => Self::Ps384,
            "PS512" => Self::Ps512,
            "ES256" => Self::Es256,
            "ES384" => Self::Es384,
            _ => return None,
        })
    }
}

/// Where the keys of an auth method come from. `ca` is PEM; if it is empty, the system's CAs are trusted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[expect(missing_docs, reason = "the fields are described above")]
pub enum KeySource {
    /// Public keys or certificates in PEM.
    Pem(Vec<String>),
    /// The URL of a key set.
    KeySet { url: String, ca: String },
    /// The URL of an issuer whose discovery document names its key set.
    Discovery { url: String, ca: String },
}

/// The numbers of a public key, in big-endian order.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "the names are those of RFC 8017")]
pub enum Material {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// An uncompressed point. Its length tells the curve.
    Ec(Vec<u8>),
}

/// A public key that can verify one of the [`Algorithm`]s.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Key {
    id: Option<String>,
    /// The only algorithm for which the issuer allows it.
    algorithm: Option<Algorithm>,
    material: Arc<Material>,
}

impl Key {
    /// A key without an id. `None`: it is neither RSA of 2,048 to 8,192 bits, nor on P-256 or P-384.
    #[must_use]
    pub fn new(mut material: Material) -> Option<Self> {
        let is_usable = match &mut material {
            Material::Rsa { modulus, exponent } => {
                for number in [&mut *modulus, &mut *exponent] {
                    number.drain(..number.iter().take_while(|byte| **byte == 0).count());
                }
                (256..=1_024).contains(&modulus.len()) && (1..=5).contains(&exponent.len())
            }
            Material::Ec(point) => [P256_BYTES, P384_BYTES].contains(&point.len()),
        };
        is_usable.then(|| Self { id: None, algorithm: None, material: Arc::new(material) })
    }

    /// Reads a key of RFC 7517. `None`: it is of another kind, or not meant for signatures.
    fn of_jwk(key: &Value) -> Option<Self> {
        let number = |name: &str| {
            BASE64_URL_SAFE_NO_PAD.decode(key[name].as_str()?.trim_end_matches('=')).ok()
        };
        let material = match (key["kty"].as_str()?, key["crv"].as_str()) {
            _ if key["use"].as_str().is_some_and(|it| it != "sig") => return None,
            ("RSA", _) => Material::Rsa { modulus: number("n")?, exponent: number("e")? },
            ("EC", Some("P-256" | "P-384")) => {
                Material::Ec([vec![4], number("x")?, number("y")?].concat())
            }
            _ => return None,
        };
        let algorithm = match key["alg"].as_str() {
            None | Some("") => None,
            Some(name) => Some(Algorithm::named(name)?),
        };
        let id = key["kid"].as_str().filter(|it| !it.is_empty()).map(str::to_owned);
        Some(Self { id, algorithm, ..Self::new(material)? })
    }

    /// Its numbers, if it may have signed a JWT with this `alg` and `kid`.
    pub(super) fn fitting(&self, algorithm: Algorithm, id: Option<&str>) -> Option<Arc<Material>> {
        let is_of_kind = match (&*self.material, algorithm) {
            (Material::Ec(point), Algorithm::Es256) => point.len() == P256_BYTES,
            (Material::Ec(point), Algorithm::Es384) => point.len() == P384_BYTES,
            (Material::Ec(_), _) | (_, Algorithm::Es256 | Algorithm::Es384) => false,
            (Material::Rsa { .. }, _) => true,
        };
        let fits = is_of_kind
            && self.algorithm.is_none_or(|it| it == algorithm)
            && self.id.as_deref().zip(id).is_none_or(|(own, wanted)| own == wanted);
        fits.then(|| Arc::clone(&self.material))
    }
}

/// A signature to verify. It is valid if one of the keys has made it.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names say it")]
pub struct Signed {
    pub algorithm: Algorithm,
    pub keys: Vec<Arc<Material>>,
    pub message: Vec<u8>,
    pub signature: Vec<u8>,
}

/// Why an issuer's document is of no use.
#[derive(PartialEq, Eq, Debug, Error)]
pub enum FetchError {
    /// It is not a key set.
    #[error("the response is not a JSON object with a list \"keys\"")]
    NoKeySet,
    /// The key set has this many usable keys.
    #[error("the key set has {0} keys, and the limit is {KEYS_MAX}")]
    TooManyKeys(usize),
    /// It is not a discovery document.
    #[error("the response is not a JSON object with \"issuer\" and \"jwks_uri\"")]
    NoDiscovery,
    /// The discovery document is that of this other issuer.
    #[error("the document names the issuer {0:?}: OIDCDiscoveryURL must be exactly that")]
    OtherIssuer(String),
    /// The discovery document names this URL.
    #[error("jwks_uri is {0:?}: it must begin with https://, or with http:// if the issuer does")]
    Scheme(String),
}

fn document(body: &[u8]) -> Option<Value> {
    footprint::check_json(body).ok()?;
    serde_json::from_slice(body).ok()
}

/// The usable keys of a key set. An empty list is valid: the issuer may have withdrawn them all.
///
/// # Errors
/// [`FetchError`].
pub fn key_set(body: &[u8]) -> Result<Vec<Key>, FetchError> {
    let set = document(body).unwrap_or_default();
    let keys = set["keys"].as_array().ok_or(FetchError::NoKeySet)?;
    let keys: Vec<_> = keys.iter().filter_map(Key::of_jwk).collect();
    if keys.len() <= KEYS_MAX { Ok(keys) } else { Err(FetchError::TooManyKeys(keys.len())) }
}

/// The URL of the key set in the discovery document of an issuer.
///
/// # Errors
/// [`FetchError`].
pub fn key_set_url(issuer: &str, body: &[u8]) -> Result<String, FetchError> {
    let found = document(body).unwrap_or_default();
    let (named, url) =
        found["issuer"].as_str().zip(found["jwks_uri"].as_str()).ok_or(FetchError::NoDiscovery)?;
    if named != issuer {
        return Err(FetchError::OtherIssuer(shown(named)));
    }
    let is_plain = |url: &str| url.starts_with("http://");
    let is_safe = url.starts_with("https://") || is_plain(url) && is_plain(issuer);
    if is_safe { Ok(url.to_owned()) } else { Err(FetchError::Scheme(shown(url))) }
}
