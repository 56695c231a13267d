//! Why an auth method or a JWT is refused. No text has a JWT or a secret in it.

use thiserror::Error;

const ALGORITHMS: &str = "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or EdDSA";

#[derive(PartialEq, Eq, Debug, Error)]
pub(crate) enum InvalidMethod {
    #[error("invalid Name {0:?}: use 1 to 128 letters, digits, '-' and '_'")]
    Name(String),
    #[error("Type {0:?} is not supported: use jwt")]
    Type(String),
    #[error("MaxTokenTTL is {0}: use 1m to 24h, or leave it out")]
    Ttl(String),
    #[error("TokenLocality cannot be {0:?}: use local or global")]
    Locality(String),
    #[error("TokenLocality can be global only in the primary datacenter: use local")]
    GlobalInSecondary,
    #[error("Config must be a JSON object")]
    NoObject,
    #[error("Config has the unknown key {0:?}: see docs/consul/logins.md")]
    UnknownKey(String),
    #[error("Config has the key {0:?} twice, in different case: remove one")]
    RepeatedKey(String),
    #[error("Config.{0} must be {1}")]
    Value(&'static str, &'static str),
    #[error("Config must have exactly one of JWKSURL, JWTValidationPubKeys and OIDCDiscoveryURL")]
    Sources,
    #[error("Config.{0} has no effect without {1}: remove it")]
    StrayCa(&'static str, &'static str),
    #[error("Config.JWTSupportedAlgs cannot have {0:?}: use {ALGORITHMS}")]
    Algorithm(String),
    #[error("Config.{0} maps two claims to {1:?}: give each claim a name of its own")]
    TwoClaims(&'static str, String),
    #[error("its keys cannot be loaded: {0}")]
    Keys(String),
    #[error("its keys cannot be used: {0}")]
    UnusableKeys(String),
}

#[derive(PartialEq, Eq, Debug, Error)]
pub(crate) enum InvalidJwt {
    #[error(
        "BearerToken must be three parts in base64url, joined by dots, of which the first two are JSON objects"
    )]
    Malformed,
    #[error("its header has crit, and no extension is supported")]
    Critical,
    #[error("its kid must be a text")]
    KeyId,
    #[error("its algorithm {0:?} is not supported: have the issuer sign with {ALGORITHMS}")]
    Unsupported(String),
    #[error("its algorithm {0:?} is not in the method's JWTSupportedAlgs")]
    Algorithm(String),
    #[error("no key of the auth method verifies its signature")]
    Signature,
    #[error("it has none of the claims iat, nbf and exp")]
    Timeless,
    #[error("it expired {0} s ago")]
    Expired(i64),
    #[error("it becomes valid in {0} s: compare the clocks of the issuer and the servers")]
    Early(i64),
    #[error("its claim aud has none of the method's BoundAudiences")]
    Audience,
    #[error("it has the claim aud, and the method has no BoundAudiences: set them")]
    UnboundAudience,
    #[error("its claim iss differs from the method's {0}")]
    Issuer(&'static str),
    #[error("its claim {0:?} must be {1}")]
    Claim(String, &'static str),
}
