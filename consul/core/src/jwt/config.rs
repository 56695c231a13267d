//! The `Config` of an auth method of type `jwt`. No key of it names a file.

use std::collections::BTreeMap;

use serde_json::Value;

use super::TYPE;
use super::error::InvalidMethod;
use super::keys::{Algorithm, KeySource};
use crate::acl::AuthMethod;
use crate::acl::names::shown;

/// The defaults of the leeways, in seconds.
const CLOCK_SKEW: i64 = 60;
const CLAIM_LEEWAY: i64 = 150;
const LEEWAYS: [&str; 3] = ["ClockSkewLeeway", "ExpirationLeeway", "NotBeforeLeeway"];
/// Keys of the type `oidc`. Tools that share one form for both types send them empty.
const OF_OIDC: [&str; 6] = [
    "oidcclientid",
    "oidcclientsecret",
    "oidcscopes",
    "oidcacrvalues",
    "allowedredirecturis",
    "verboseoidclogging",
];

#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) source: KeySource,
    /// `None`: every supported one.
    pub(crate) algorithms: Option<Vec<Algorithm>>,
    pub(crate) audiences: Vec<String>,
    /// Empty: any.
    pub(crate) issuer: String,
    /// The claim for each name in `value`, and for each in `list`.
    pub(crate) values: BTreeMap<String, String>,
    pub(crate) lists: BTreeMap<String, String>,
    /// In seconds: the slack of all times, how long a JWT without `exp` lasts, and how long before `exp` one without a start begins.
    pub(crate) clock_skew: i64,
    pub(crate) expiration_leeway: i64,
    pub(crate) not_before_leeway: i64,
    /// Whether any of these three is set.
    pub(crate) has_leeways: bool,
}

/// The entries that have not been read yet, by key in lower case, each with its key as it was written.
struct Entries(BTreeMap<String, (String, Value)>);

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

fn is_unset(value: &Value) -> bool {
    matches!(value, Value::Null | Value::Bool(false))
        || value == ""
        || value.as_array().is_some_and(Vec::is_empty)
}

impl Entries {
    fn parse(json: &str) -> Result<Self, InvalidMethod> {
        let Ok(Value::Object(object)) = serde_json::from_str(json) else {
            return Err(InvalidMethod::NoObject);
        };
        let mut entries = BTreeMap::new();
        for (key, value) in object {
            if let Some((other, _)) = entries.insert(key.to_ascii_lowercase(), (key, value)) {
                return Err(InvalidMethod::RepeatedKey(shown(&other)));
            }
        }
        Ok(Self(entries))
    }

    /// Takes an entry, which `convert` reads as what `expected` describes. An unset one has its default.
    fn take<T: Default>(
        &mut self,
        (key, expected): (&'static str, &'static str),
        convert: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<T, InvalidMethod> {
        match self.0.remove(&key.to_ascii_lowercase()).filter(|(_, value)| !is_unset(value)) {
            None => Ok(T::default()),
            Some((_, value)) => convert(&value).ok_or(InvalidMethod::Value(key, expected)),
        }
    }

    fn text(&mut self, key: &'static str) -> Result<String, InvalidMethod> {
        self.take((key, "a text"), text)
    }

    fn url(&mut self, key: &'static str) -> Result<String, InvalidMethod> {
        let is_web = |url: &String| ["https://", "http://"].iter().any(|it| url.starts_with(it));
        self.take((key, "a URL that begins with https:// or http://"), |it| text(it).filter(is_web))
    }

    /// One text stands for a list.
    fn texts(&mut self, key: &'static str) -> Result<Vec<String>, InvalidMethod> {
        self.take((key, "a list of texts"), |value| {
            let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            items.iter().map(text).collect()
        })
    }

    /// Claims by the names that they are mapped to.
    fn mappings(&mut self, key: &'static str) -> Result<BTreeMap<String, String>, InvalidMethod> {
        let pairs: Vec<_> = self.take((key, "an object of texts"), |value| {
            value
                .as_object()?
                .iter()
                .map(|(claim, name)| Some((text(name)?, claim.clone())))
                .collect()
        })?;
        let mut claims = BTreeMap::new();
        for (name, claim) in pairs {
            if claims.insert(name.clone(), claim).is_some() {
                return Err(InvalidMethod::TwoClaims(key, shown(&name)));
            }
        }
        Ok(claims)
    }

    fn has_leeway(&self, key: &str) -> bool {
        let value = self.0.get(&key.to_ascii_lowercase());
        value.and_then(|(_, value)| nanoseconds(value)).is_some_and(|nanos| nanos != 0)
    }

    /// Whole seconds. As in Consul, a number counts nanoseconds, 0 means the default, and a negative one means none.
    fn leeway(&mut self, key: &'static str, default: i64) -> Result<i64, InvalidMethod> {
        let nanos = self.take((key, "a duration such as \"90s\", or nanoseconds"), nanoseconds)?;
        Ok(if nanos == 0 { default } else { nanos.max(0) / 1_000_000_000 })
    }

    fn source(&mut self) -> Result<KeySource, InvalidMethod> {
        let (set, set_ca) = (self.url("JWKSURL")?, self.text("JWKSCACert")?);
        let (issuer, issuer_ca) =
            (self.url("OIDCDiscoveryURL")?, self.text("OIDCDiscoveryCACert")?);
        let pem = self.texts("JWTValidationPubKeys")?;
        if set.is_empty() && !set_ca.is_empty() {
            return Err(InvalidMethod::StrayCa("JWKSCACert", "JWKSURL"));
        }
        if issuer.is_empty() && !issuer_ca.is_empty() {
            return Err(InvalidMethod::StrayCa("OIDCDiscoveryCACert", "OIDCDiscoveryURL"));
        }
        match (set.is_empty(), issuer.is_empty(), pem.is_empty()) {
            (false, true, true) => Ok(KeySource::KeySet { url: set, ca: set_ca }),
            (true, false, true) => Ok(KeySource::Discovery { url: issuer, ca: issuer_ca }),
            (true, true, false) => Ok(KeySource::Pem(pem)),
            _ => Err(InvalidMethod::Sources),
        }
    }

    fn algorithms(&mut self) -> Result<Option<Vec<Algorithm>>, InvalidMethod> {
        let names = self.texts("JWTSupportedAlgs")?;
        if names.is_empty() {
            return Ok(None);
        }
        // Consul also takes ES512, which `ring` lacks. A method that has it beside others works with those.
        let is_spare = |name: &&String| *name == "ES512" && names.iter().any(|it| it != "ES512");
        let needed = names.iter().filter(|name| !is_spare(name));
        needed
            .map(|it| Algorithm::named(it).ok_or_else(|| InvalidMethod::Algorithm(shown(it))))
            .collect::<Result<_, _>>()
            .map(Some)
    }

    fn finish(self) -> Result<(), InvalidMethod> {
        let mut rest = self.0.into_iter();
        match rest.find(|(key, (_, value))| !OF_OIDC.contains(&&**key) || !is_unset(value)) {
            Some((_, (key, _))) => Err(InvalidMethod::UnknownKey(shown(&key))),
            None => Ok(()),
        }
    }
}

impl Config {
    /// The settings of a method that can log in.
    pub(crate) fn of(method: &AuthMethod) -> Result<Self, InvalidMethod> {
        if method.kind != TYPE {
            return Err(InvalidMethod::Type(shown(&method.kind)));
        }
        Self::parse(&method.config)
    }

    pub(crate) fn parse(json: &str) -> Result<Self, InvalidMethod> {
        let mut entries = Entries::parse(json)?;
        let source = entries.source();
        let (algorithms, audiences) = (entries.algorithms()?, entries.texts("BoundAudiences")?);
        let issuer = entries.text("BoundIssuer")?;
        let (values, lists) =
            (entries.mappings("ClaimMappings")?, entries.mappings("ListClaimMappings")?);
        let has_leeways = LEEWAYS.iter().any(|key| entries.has_leeway(key));
        let clock_skew = entries.leeway("ClockSkewLeeway", CLOCK_SKEW)?;
        let expiration_leeway = entries.leeway("ExpirationLeeway", CLAIM_LEEWAY)?;
        let not_before_leeway = entries.leeway("NotBeforeLeeway", CLAIM_LEEWAY)?;
        if matches!(source, Ok(_) | Err(InvalidMethod::Sources)) {
            // A misspelt key is the likely reason for a missing source.
            entries.finish()?;
        }
        let source = source?;
        // As in Consul, only OpenID Connect has a default.
        let default = matches!(source, KeySource::Discovery { .. }).then(|| vec![Algorithm::Rs256]);
        Ok(Self {
            source,
            algorithms: algorithms.or(default),
            audiences,
            issuer,
            values,
            lists,
            clock_skew,
            expiration_leeway,
            not_before_leeway,
            has_leeways,
        })
    }

    /// Whether the keys come from `OIDCDiscoveryURL`, so that a JWT is judged as an ID token of OpenID Connect.
    pub(crate) const fn is_openid(&self) -> bool {
        matches!(self.source, KeySource::Discovery { .. })
    }
}

fn nanoseconds(value: &Value) -> Option<i64> {
    let of_text = |it: &str| it.parse().ok().or_else(|| uwasa_core::duration::parse(it).ok());
    value.as_str().map_or_else(|| crate::fields::whole(value), of_text)
}

/// Consul 1.8.7 refuses every login through a method whose leeway is a text such as `"90s"`.
pub(crate) fn write_leeways_as_numbers(config: &mut Value) {
    for (key, value) in config.as_object_mut().into_iter().flatten() {
        if LEEWAYS.iter().any(|it| it.eq_ignore_ascii_case(key))
            && let Some(nanos) = nanoseconds(value)
        {
            *value = nanos.into();
        }
    }
}
