//! Logins: an auth method of type `jwt` trades a signed identity for an ACL token.
//!
//! `Logins` decides on the leader. It does no I/O and no cryptography: it asks the driver to load an issuer's keys or to
//! verify a signature with a [`Job`], and continues when the [`Report`] arrives.

mod binding;
mod error;
mod key_cache;
mod leader;
mod migration;
mod request;
mod shared_issuers;
#[cfg(test)]
mod tests;

pub(crate) use error::Error;
pub(crate) use leader::{Context, Decision, Logins};
pub use leader::{Job, Report, Ticket};
pub use migration::{Finding, Review};
pub use request::{Credentials, LoginWrite};

use crate::jwt::{Config, Jwt, key_set, key_set_url};

/// Runs every parser that reads a caller's or an issuer's bytes, for the fuzz target. It skips the signature.
pub fn fuzz(config: &str, selector: &str, bind_name: &str, text: &str) {
    let _ = (key_set(text.as_bytes()), key_set_url("https://issuer", text.as_bytes()));
    let (Ok(config), Ok(jwt)) = (Config::parse(config), Jwt::parse(text)) else { return };
    let rule = crate::acl::BindingRule {
        selector: selector.to_owned(),
        bind_type: "service".to_owned(),
        bind_name: bind_name.to_owned(),
        ..Default::default()
    };
    let claims = jwt.claims(&config, 1 << 60).and_then(|it| binding::Claims::map(&config, &it));
    if let (Ok(claims), Ok(())) = (claims, binding::check_rule(&rule, &config)) {
        let store = crate::store::Store::default();
        let mut grants = crate::acl::Grants::default();
        let selects = binding::Selectors::default().holds(&rule, &claims);
        let _ =
            (selects, binding::bind(&rule, (&claims, &config), (store.acls(), "dc1"), &mut grants));
        let mut names = grants.services.iter().map(|it| &it.service_name);
        assert!(names.all(|it| crate::acl::names::is_identity_name(it)), "{grants:?}");
    }
}
