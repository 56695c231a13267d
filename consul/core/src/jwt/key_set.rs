//! The documents in which an issuer publishes its keys.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::Value;
use thiserror::Error;

use super::keys::{Algorithm, Key, Material, Unusable};
use crate::acl::names::shown;
use crate::footprint;

/// The most usable keys of one issuer. A JWT without `kid` is tried against all of them.
const KEYS_MAX: usize = 128;
/// The most unusable keys that are remembered, for messages.
const UNUSABLE_MAX: usize = 8;

/// The keys that an issuer publishes, or that an auth method lists.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct KeySet {
    pub(crate) keys: Vec<Key>,
    /// The first keys that verify nothing, each with its name for messages.
    pub(crate) unusable: Vec<(String, Unusable)>,
}

impl KeySet {
    /// Adds a key, or notes why the key that `name` describes is of no use.
    pub fn add(&mut self, key: Result<Key, Unusable>, name: impl FnOnce() -> String) {
        match key {
            Ok(key) => self.keys.push(key),
            Err(why) if self.unusable.len() < UNUSABLE_MAX => self.unusable.push((name(), why)),
            Err(_) => {}
        }
    }

    /// Why no JWT can be verified with this set, if that is so.
    pub(crate) fn why_useless(&self) -> Option<String> {
        self.keys
            .is_empty()
            .then(|| self.why_unusable().unwrap_or_else(|| "the key set is empty".to_owned()))
    }

    /// What is wrong with the keys that verify nothing, if there are any.
    pub(crate) fn why_unusable(&self) -> Option<String> {
        let all: Vec<_> = self.unusable.iter().map(|(name, why)| format!("{name} {why}")).collect();
        (!all.is_empty()).then(|| all.join("; "))
    }
}

/// Reads a key of RFC 7517.
fn read_jwk(key: &Value) -> Result<Key, Unusable> {
    let text = |name| match &key[name] {
        Value::Null => Ok(""),
        other => other.as_str().ok_or(Unusable::Malformed(name)),
    };
    let number = |name| {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text(name)?.trim_end_matches('='));
        bytes.ok().filter(|it| !it.is_empty()).ok_or(Unusable::Malformed(name))
    };
    let (purpose, algorithm) = (text("use")?, text("alg")?);
    // A service that decrypts with a key can be tricked into signing with it.
    if purpose == "enc"
        || ["RSA-OAEP", "RSA1_5", "ECDH-ES"].iter().any(|it| algorithm.starts_with(it))
    {
        return Err(Unusable::Encryption);
    }
    let material = match (text("kty")?, text("crv")?) {
        ("RSA", _) => Material::Rsa { modulus: number("n")?, exponent: number("e")? },
        ("EC", "P-256" | "P-384") => Material::Ec([vec![4], number("x")?, number("y")?].concat()),
        ("OKP", "Ed25519") => Material::Ed25519(number("x")?),
        _ => return Err(Unusable::Kind),
    };
    let key = Key::new(material)?;
    if !["", "sig"].contains(&purpose) {
        return Err(Unusable::Purpose("use", shown(purpose)));
    }
    let named = Algorithm::named(algorithm).filter(|it| key.is_of_kind(*it));
    if named.is_none() && !algorithm.is_empty() {
        return Err(Unusable::Purpose("alg", shown(algorithm)));
    }
    Ok(key.published(text("kid")?, named))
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

/// Reads a key set. One without a usable key is no failure of the fetch: the issuer may have withdrawn them all, and the earlier
/// keys must then end.
///
/// # Errors
/// [`FetchError`].
pub fn key_set(body: &[u8]) -> Result<KeySet, FetchError> {
    let (document, mut set) = (document(body).unwrap_or_default(), KeySet::default());
    for (at, key) in document["keys"].as_array().ok_or(FetchError::NoKeySet)?.iter().enumerate() {
        set.add(read_jwk(key), || match key["kid"].as_str() {
            Some(id) => format!("key {:?}", shown(id)),
            None => format!("keys[{at}]"),
        });
    }
    if set.keys.len() <= KEYS_MAX { Ok(set) } else { Err(FetchError::TooManyKeys(set.keys.len())) }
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
        return Err(FetchError::OtherIssuer(shown(without_query(named))));
    }
    let is_plain = |url: &str| url.starts_with("http://");
    let is_safe = url.starts_with("https://") || is_plain(url) && is_plain(issuer);
    if is_safe { Ok(url.to_owned()) } else { Err(FetchError::Scheme(shown(without_query(url)))) }
}

/// A URL for a message. Its query is left out, because it may hold a signature or an API key.
#[must_use]
pub fn without_query(url: &str) -> &str {
    url.split(['?', '#']).next().unwrap_or_default()
}
