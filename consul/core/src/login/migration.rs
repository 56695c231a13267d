//! What changes for the logins of an auth method when its servers move from Consul.

use serde_json::Value;

use super::binding;
use crate::acl::BindingRule;
use crate::jwt::{Config, KeySet, KeySource};

/// A way in which a login that works under Consul may fail here.
#[derive(PartialEq, Eq, Debug)]
pub enum Finding {
    /// Logins will fail.
    Blocks(String),
    /// Logins fail only for certain JWTs, which the issuer may never sign.
    Warns(String),
}

/// The review of one auth method of type `jwt`.
#[derive(Debug)]
pub struct Review(Config);

impl Review {
    /// # Errors
    /// Why this `Config` is refused here.
    pub fn new(config: &Value) -> Result<Self, String> {
        Config::parse(&config.to_string()).map(Self).map_err(|error| error.to_string())
    }

    /// Where the keys of the method come from.
    #[must_use]
    pub const fn source(&self) -> &KeySource {
        &self.0.source
    }

    /// Judges the settings whose effect does not depend on the keys.
    #[must_use]
    pub fn of_settings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if self.0.is_openid() && self.0.audiences.is_empty() {
            let why = "without BoundAudiences every JWT with an audience is refused here, while Consul 1.8.7 accepts any audience with OIDCDiscoveryURL: set BoundAudiences";
            findings.push(Finding::Blocks(why.to_owned()));
        }
        if self.0.is_openid() && self.0.has_leeways {
            let why = "its leeways take effect here, while Consul 1.8.7 ignores them with OIDCDiscoveryURL: remove them";
            findings.push(Finding::Warns(why.to_owned()));
        }
        findings
    }

    /// Judges the keys that were loaded from [`Self::source`].
    #[must_use]
    pub fn of_keys(&self, set: &KeySet) -> Vec<Finding> {
        if let Some(why) = set.why_useless() {
            return vec![Finding::Blocks(format!("it has no usable key: {why}"))];
        }
        let mut findings = Vec::new();
        if let Some(why) = set.why_unusable() {
            findings.push(Finding::Warns(format!("some of its keys verify nothing here: {why}")));
        }
        if set.keys.iter().any(|key| key.is_narrower_than(self.0.algorithms.as_deref())) {
            let why = "a key verifies only the algorithm in its alg here, while Consul 1.8.7 ignores that: check that the issuer signs with that algorithm";
            findings.push(Finding::Warns(why.to_owned()));
        }
        // With OIDCDiscoveryURL, Consul applies the list too.
        if let Some(listed) = self.0.algorithms.as_ref().filter(|_| !self.0.is_openid()) {
            let ignored = "JWTSupportedAlgs takes effect here, while Consul 1.8.7 ignores it without OIDCDiscoveryURL";
            findings.push(if set.keys.iter().any(|key| listed.iter().any(|it| key.is_meant_for(*it))) {
                Finding::Warns(format!("{ignored}: check that it lists every algorithm of the issuer"))
            } else {
                Finding::Blocks(format!("{ignored}, and no key is meant for a listed algorithm: correct the list, or remove it"))
            });
        }
        findings
    }

    /// Judges one of the method's binding rules, as the API shows it.
    #[must_use]
    pub fn of_rule(&self, shown: &Value) -> Option<Finding> {
        let text = |field: &Value| field.as_str().unwrap_or_default().to_owned();
        let rule = BindingRule {
            selector: text(&shown["Selector"]),
            bind_type: text(&shown["BindType"]),
            bind_name: text(&shown["BindName"]),
            bind_variable: text(&shown["BindVars"]["Name"]) + &text(&shown["BindVars"]["name"]),
            ..BindingRule::default()
        };
        let why = binding::check_rule(&rule, &self.0).err()?;
        Some(Finding::Blocks(format!(
            "its binding rule {} is refused here: {why}",
            text(&shown["ID"])
        )))
    }
}
