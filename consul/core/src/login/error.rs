//! Why a login, a logout or a change of their settings is refused. No text has a JWT or a secret in it.

use thiserror::Error;
use uuid::Uuid;

use super::key_cache::RATE_MAX;
use super::request::{JWT_BYTES_MAX, META_BYTES_MAX};
use crate::acl::Denied;
use crate::jwt::{InvalidJwt, InvalidMethod};

#[derive(PartialEq, Eq, Debug, Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("Invalid Auth Method: {0}")]
    Method(#[from] InvalidMethod),
    #[error("Invalid Binding Rule: {0}")]
    Rule(#[from] InvalidRule),
    #[error("the JWT is refused: {0}")]
    Jwt(#[from] InvalidJwt),
    #[error(
        "BearerToken has {0} bytes, and the limit is {JWT_BYTES_MAX}: issue a JWT with fewer claims"
    )]
    LargeJwt(usize),
    #[error("Meta has {0} bytes, and the limit is {META_BYTES_MAX}: send fewer or shorter fields")]
    LargeMeta(usize),
    #[error("the leader takes {RATE_MAX} logins a second: try again")]
    Rate,
    #[error("the keys of auth method {0:?} cannot be fetched: the leader's log says why")]
    NoKeys(String),
    #[error("auth method {0:?} has no usable key: {1}")]
    NoUsableKey(String, String),
    #[error("the leader has not fetched the keys or verified the signature in time: try again")]
    Timeout,
    #[error(
        "binding rule {0} gives the invalid name {1:?} for this identity: correct the claim, or the rule's BindName"
    )]
    BoundName(Uuid, String),
}

#[derive(PartialEq, Eq, Debug, Error)]
pub(crate) enum InvalidRule {
    #[error("there is no auth method {0:?}: set AuthMethod to one that exists")]
    NoMethod(String),
    #[error("there is no binding rule {0}: leave out the ID to create one")]
    Missing(Uuid),
    #[error("its AuthMethod cannot change: create another rule")]
    OtherMethod,
    #[error("Selector is invalid: {0}")]
    Selector(String),
    #[error("Selector has only white space: leave it empty to select every identity")]
    BlankSelector,
    #[error(
        "{0} signs JWTs for all its users, so a rule without a Selector would admit anybody: select your own projects"
    )]
    SharedIssuer(&'static str),
    #[error("BindType cannot be {0:?}: use service, node, role, policy or templated-policy")]
    Type(String),
    #[error("BindVars needs the BindType templated-policy")]
    StrayVariable,
    #[error("{0} has {1:?}: write ${{value.NAME}}, with a NAME from the method's ClaimMappings")]
    Placeholder(&'static str, String),
    #[error(
        "{0} {1:?} gives no valid name: use letters, digits, '-' and '_', and for an identity only lower case, \
         with a letter or digit at both ends"
    )]
    Name(&'static str, String),
    #[error("BindName {0:?} is no templated policy: see consul acl templated-policy list")]
    Template(String),
}
