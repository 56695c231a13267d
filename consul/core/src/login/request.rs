//! The writes that concern logins. Their serde names are the format of port 8300.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Error;
use crate::acl::{AuthMethod, BindingRule, Secret};

/// The longest JWT. One with 200 groups has about 11 KiB.
pub(super) const JWT_BYTES_MAX: usize = 32 << 10;
/// The most bytes of `Meta`, as JSON.
pub(super) const META_BYTES_MAX: usize = 8 << 10;

/// A login, a logout, or a change of an auth method or a binding rule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum LoginWrite {
    /// Creates or replaces an auth method.
    PutMethod(AuthMethod),
    /// Deletes an auth method with its rules and its tokens.
    DeleteMethod(String),
    /// Creates a binding rule. The leader chooses its id.
    CreateRule(BindingRule),
    /// Replaces a binding rule.
    UpdateRule(BindingRule),
    /// Deletes a binding rule. Its tokens stay.
    DeleteRule(Uuid),
    /// Trades an identity for a token.
    Login(Credentials),
    /// Deletes the caller's token, if a login has made it.
    Logout,
}

/// The body of a login.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Credentials {
    /// The name of the auth method.
    pub method: String,
    /// The JWT.
    pub bearer: Secret,
    /// What the description of the token says about its holder.
    pub meta: BTreeMap<String, String>,
}

impl Credentials {
    /// The description of the token, if the request is within the size limits.
    pub(super) fn description(&self) -> Result<String, Error> {
        let meta = crate::json::write(&self.meta, false);
        match (self.bearer.expose().len(), meta.len()) {
            (bytes, _) if bytes > JWT_BYTES_MAX => Err(Error::LargeJwt(bytes)),
            (_, bytes) if bytes > META_BYTES_MAX => Err(Error::LargeMeta(bytes)),
            _ if self.meta.is_empty() => Ok("token created via login".to_owned()),
            _ => Ok(format!("token created via login: {}", String::from_utf8_lossy(&meta).trim())),
        }
    }
}
