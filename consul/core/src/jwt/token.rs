//! Reads a JWT, and checks its times, its audience and its issuer.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::Value;
use uwasa_core::time::SECOND;

use super::config::Config;
use super::error::InvalidJwt;
use super::keys::{Algorithm, Key, KeySource, Signed};
use crate::acl::names::shown;

/// A JWT whose signature may be forged. Its header can name no key: `jku`, `jwk` and `x5u` are never read.
pub(crate) struct Jwt<'a> {
    algorithm: String,
    key_id: Option<String>,
    /// The header and the payload, still encoded.
    message: &'a str,
    payload: &'a str,
    signature: Vec<u8>,
}

fn decode(part: &str) -> Result<Vec<u8>, InvalidJwt> {
    BASE64_URL_SAFE_NO_PAD.decode(part).map_err(|_| InvalidJwt::Malformed)
}

fn object(part: &str) -> Result<Value, InvalidJwt> {
    let value = serde_json::from_slice(&decode(part)?).ok();
    value.filter(Value::is_object).ok_or(InvalidJwt::Malformed)
}

fn is_optional_text(value: &Value) -> bool {
    value.is_null() || value.is_string()
}

impl<'a> Jwt<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, InvalidJwt> {
        let (message, signature) = text.trim().rsplit_once('.').ok_or(InvalidJwt::Malformed)?;
        let (header, payload) = message.split_once('.').ok_or(InvalidJwt::Malformed)?;
        let header = object(header)?;
        if !header["crit"].is_null() && !header["crit"].as_array().is_some_and(Vec::is_empty) {
            return Err(InvalidJwt::Critical);
        }
        if !is_optional_text(&header["kid"]) {
            return Err(InvalidJwt::KeyId);
        }
        Ok(Self {
            algorithm: header["alg"].as_str().ok_or(InvalidJwt::Malformed)?.to_owned(),
            key_id: header["kid"].as_str().filter(|it| !it.is_empty()).map(str::to_owned),
            message,
            payload,
            signature: decode(signature)?,
        })
    }

    /// Its algorithm, if the auth method allows that.
    pub(crate) fn algorithm(&self, config: &Config) -> Result<Algorithm, InvalidJwt> {
        match (Algorithm::named(&self.algorithm), &config.algorithms) {
            (None, _) => Err(InvalidJwt::Unsupported(shown(&self.algorithm))),
            (Some(own), Some(listed)) if !listed.contains(&own) => {
                Err(InvalidJwt::Algorithm(shown(&self.algorithm)))
            }
            (Some(own), _) => Ok(own),
        }
    }

    /// What must be verified. `None`: none of these keys can have signed it.
    pub(crate) fn signed(&self, algorithm: Algorithm, keys: &[Key]) -> Option<Signed> {
        let keys = keys.iter().filter_map(|it| it.fitting(algorithm, self.key_id.as_deref()));
        let keys: Vec<_> = keys.collect();
        (!keys.is_empty()).then(|| Signed {
            algorithm,
            keys,
            message: self.message.into(),
            signature: self.signature.clone(),
        })
    }

    /// Its claims, if they hold at this time since 1970, in nanoseconds. The signature must have been verified.
    pub(crate) fn claims(&self, config: &Config, wall: u64) -> Result<Value, InvalidJwt> {
        let claims = object(self.payload)?;
        let now = i64::try_from(wall / SECOND).unwrap_or(i64::MAX);
        if config.is_openid() && !config.has_leeways {
            check_times_of_id_token(&claims, config, now)?;
        } else {
            check_times(&claims, config, now)?;
        }
        let texts: &[&str] = if config.is_openid() { &["sub"] } else { &["iss", "sub", "jti"] };
        if let Some(name) = texts.iter().find(|it| !is_optional_text(&claims[it])) {
            return Err(InvalidJwt::Claim((*name).to_owned(), "a text"));
        }
        check_audience(claims.get("aud"), &config.audiences)?;
        if !config.issuer.is_empty() && claims["iss"] != *config.issuer {
            return Err(InvalidJwt::Issuer("BoundIssuer"));
        }
        if matches!(&config.source, KeySource::Discovery { url, .. } if claims["iss"] != **url) {
            return Err(InvalidJwt::Issuer("OIDCDiscoveryURL"));
        }
        Ok(claims)
    }
}

/// Seconds since 1970. As in Consul, 0 counts as absent.
#[expect(clippy::cast_possible_truncation, reason = "it drops the fraction, and saturates")]
fn time(claims: &Value, name: &str) -> Result<Option<i64>, InvalidJwt> {
    match &claims[name] {
        Value::Null => Ok(None),
        Value::Number(it) => Ok(it.as_f64().map(|it| it as i64).filter(|it| *it != 0)),
        _ => Err(InvalidJwt::Claim(name.to_owned(), "a number")),
    }
}

fn check_times(claims: &Value, config: &Config, now: i64) -> Result<(), InvalidJwt> {
    let (issued, not_before) = (time(claims, "iat")?, time(claims, "nbf")?);
    let (start, end) = match (issued.max(not_before), time(claims, "exp")?) {
        (Some(start), Some(end)) => (start, end),
        (Some(start), None) => (start, start.saturating_add(config.expiration_leeway)),
        (None, Some(end)) => (end.saturating_sub(config.not_before_leeway), end),
        (None, None) => return Err(InvalidJwt::Timeless),
    };
    match (start.saturating_sub(now), now.saturating_sub(end)) {
        (_, late) if late > config.clock_skew => Err(InvalidJwt::Expired(late)),
        (early, _) if early > config.clock_skew => Err(InvalidJwt::Early(early)),
        _ => Ok(()),
    }
}

/// As in Consul, an ID token must have `exp` and ends exactly then, and its `iat` does not count.
fn check_times_of_id_token(claims: &Value, config: &Config, now: i64) -> Result<(), InvalidJwt> {
    let no_number = |name: &str| InvalidJwt::Claim(name.to_owned(), "a number");
    if claims.get("iat").is_some_and(|it| !it.is_number()) {
        return Err(no_number("iat"));
    }
    let (start, end) =
        (time(claims, "nbf")?, time(claims, "exp")?.ok_or_else(|| no_number("exp"))?);
    match (start.map_or(0, |it| it.saturating_sub(now)), now.saturating_sub(end)) {
        (_, late) if late >= 0 => Err(InvalidJwt::Expired(late)),
        (early, _) if early > config.clock_skew => Err(InvalidJwt::Early(early)),
        _ => Ok(()),
    }
}

fn check_audience(claim: Option<&Value>, bound: &[String]) -> Result<(), InvalidJwt> {
    let named = match claim {
        None => &[],
        Some(Value::Array(all)) => all.as_slice(),
        Some(one) => std::slice::from_ref(one),
    };
    if !named.iter().all(Value::is_string) {
        Err(InvalidJwt::Claim("aud".to_owned(), "a text or a list of texts"))
    } else if bound.is_empty() {
        // With OIDCDiscoveryURL, Consul accepts any audience, so every application of that issuer could log in as its users.
        if named.is_empty() { Ok(()) } else { Err(InvalidJwt::UnboundAudience) }
    } else if named.iter().any(|it| bound.iter().any(|wanted| it == wanted)) {
        Ok(())
    } else {
        Err(InvalidJwt::Audience)
    }
}
