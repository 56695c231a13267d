//! The `acl` block. Each setting has a key in the block and older ones; the newest that is set wins.

use std::time::Duration;

use uwasa_consul_core::acl::{DefaultPolicy, HIDDEN, Secret};
use uwasa_consul_core::agent::{AclSettings, DownPolicy};
use uwasa_consul_core::http::TokenKind;

use super::RawConfig;
use super::declare::key;
use super::fault::{Fault, INVALID};

const TOKENS: [(TokenKind, &[&str]); 6] = [
    (TokenKind::Default, &[key!("acl.tokens.default"), key!("acl_token")]),
    (TokenKind::Agent, &[key!("acl.tokens.agent"), key!("acl_agent_token")]),
    (
        TokenKind::Recovery,
        &[
            key!("acl.tokens.agent_recovery"),
            key!("acl.tokens.agent_master"),
            key!("acl_agent_master_token"),
        ],
    ),
    (TokenKind::Replication, &[key!("acl.tokens.replication"), key!("acl_replication_token")]),
    (TokenKind::Dns, &[key!("acl.tokens.dns")]),
    (TokenKind::Registration, &[key!("acl.tokens.config_file_service_registration")]),
];
const INITIAL: &[&str] =
    &[key!("acl.tokens.initial_management"), key!("acl.tokens.master"), key!("acl_master_token")];

/// Why the ACL settings stop the start. No message has a token's value.
#[derive(Debug, thiserror::Error)]
pub enum AclError {
    #[error("{key} cannot be {value:?}: use {known}")]
    Policy { key: &'static str, value: String, known: &'static str },
    #[error(
        "{key} = {value:?} cannot be enforced: ACLs are off, so every request would be allowed; set acl.enabled"
    )]
    NotEnabled { key: &'static str, value: String },
    #[error("{key} is {HIDDEN}, which is not a token: read the secret with acl = \"write\"")]
    Hidden { key: &'static str },
    #[error("{key} cannot be the secret of the anonymous token: use a random UUID")]
    Anonymous { key: &'static str },
    #[error("{key} cannot be {value:?}: use only [a-z0-9-_]")]
    Datacenter { key: &'static str, value: String },
}

impl AclError {
    /// The problem for the log.
    pub const fn fault(&self) -> Fault {
        match *self {
            Self::NotEnabled { key, .. } => Fault::of_key(key, "it needs acl.enabled"),
            Self::Policy { key, .. }
            | Self::Hidden { key }
            | Self::Anonymous { key }
            | Self::Datacenter { key, .. } => Fault::of_key(key, INVALID),
        }
    }
}

/// The ACL settings of an agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclConfig {
    pub settings: AclSettings,
    /// Tokens that are set through the API are kept in the data directory.
    pub persists_tokens: bool,
}

/// The first of these keys that is set, and its value.
fn first<'a>(raw: &'a RawConfig, keys: &[&'static str]) -> Option<(&'static str, &'a str)> {
    keys.iter().map(|key| (*key, raw.text(key))).find(|(_, value)| !value.is_empty())
}

fn switch(raw: &RawConfig, keys: [&str; 2]) -> Option<bool> {
    keys.iter().find_map(|key| raw.switches.get(key).copied())
}

fn token(raw: &RawConfig, keys: &[&'static str]) -> Result<Secret, AclError> {
    let is_privileged = keys == INITIAL || keys[0] == key!("acl.tokens.agent_recovery");
    match first(raw, keys) {
        Some((key, HIDDEN)) => Err(AclError::Hidden { key }),
        Some((key, uwasa_consul_core::acl::ANONYMOUS_SECRET)) if is_privileged => {
            Err(AclError::Anonymous { key })
        }
        found => Ok(found.map(|(_, value)| value.into()).unwrap_or_default()),
    }
}

/// Reads the two policies. `is_enabled` is `None` if no key says so; a policy that denies anything then stops the start.
fn policies(
    raw: &RawConfig,
    is_enabled: Option<bool>,
) -> Result<(DefaultPolicy, DownPolicy), AclError> {
    if is_enabled == Some(false) {
        return Ok(Default::default());
    }
    let given = [
        first(raw, &[key!("acl.default_policy"), key!("acl_default_policy")]),
        first(raw, &[key!("acl.down_policy"), key!("acl_down_policy")]),
    ];
    let invalid =
        |key, value: &str, known| AclError::Policy { key, value: value.to_owned(), known };
    let default = match given[0] {
        None | Some((_, "allow")) => DefaultPolicy::Allow,
        Some((_, "deny")) => DefaultPolicy::Deny,
        Some((key, value)) => return Err(invalid(key, value, "allow or deny")),
    };
    let down = match given[1] {
        None | Some((_, "extend-cache")) => DownPolicy::ExtendCache,
        Some((_, "async-cache")) => DownPolicy::AsyncCache,
        Some((_, "allow")) => DownPolicy::Allow,
        Some((_, "deny")) => DownPolicy::Deny,
        Some((key, value)) => {
            return Err(invalid(key, value, "extend-cache, async-cache, deny or allow"));
        }
    };
    match given.into_iter().flatten().find(|(_, value)| *value == "deny") {
        Some((key, value)) if is_enabled.is_none() => {
            Err(AclError::NotEnabled { key, value: value.to_owned() })
        }
        _ => Ok((default, down)),
    }
}

impl AclConfig {
    /// # Errors
    /// A value is invalid, or a policy would not be enforced.
    pub fn read(raw: &RawConfig) -> Result<Self, AclError> {
        let by_old_key = first(raw, &[key!("acl_datacenter")]).map(|_| true);
        let is_enabled = raw.switches.get(key!("acl.enabled")).copied().or(by_old_key);
        let mut settings =
            AclSettings { is_enabled: is_enabled == Some(true), ..AclSettings::default() };
        (settings.default_policy, settings.down_policy) = policies(raw, is_enabled)?;
        if let Some((key, value)) =
            first(raw, &[key!("primary_datacenter"), key!("acl_datacenter")])
        {
            if settings.is_enabled
                && !value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
            {
                return Err(AclError::Datacenter { key, value: value.to_owned() });
            }
            settings.primary = value.to_lowercase();
        }
        // A token is cached together with its roles and policies.
        let ttl = |keys: &[&str]| {
            let nanos = keys.iter().find_map(|key| raw.durations.get(key));
            nanos.map_or(settings.ttl, |nanos| Duration::from_nanos(nanos.unsigned_abs()))
        };
        let of_token = ttl(&[key!("acl.token_ttl"), key!("acl_ttl")]);
        settings.ttl = of_token
            .min(ttl(&[key!("acl.policy_ttl"), key!("acl.token_ttl"), key!("acl_ttl")]))
            .min(ttl(&[key!("acl.role_ttl"), key!("acl.token_ttl"), key!("acl_ttl")]));
        let key_list = [key!("acl.enable_key_list_policy"), key!("acl_enable_key_list_policy")];
        settings.has_key_list = switch(raw, key_list).unwrap_or(false);
        let replication = [key!("acl.enable_token_replication"), key!("enable_acl_replication")];
        let has_old_token = first(raw, &[key!("acl_replication_token")]).is_some();
        settings.replicates_tokens = switch(raw, replication).unwrap_or(has_old_token);
        settings.initial_management = token(raw, INITIAL)?;
        for (kind, keys) in TOKENS {
            settings
                .tokens
                .extend(Some((kind, token(raw, keys)?)).filter(|(_, token)| !token.is_empty()));
        }
        Ok(Self { settings, persists_tokens: raw.is(key!("acl.enable_token_persistence")) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<AclConfig, String> {
        let raw = crate::consul::file::parse(text, true).map_err(|error| error.to_string())?.raw;
        AclConfig::read(&raw).map_err(|error| error.to_string())
    }

    #[test]
    fn old_and_new_keys_mean_the_same() {
        let old = r#"acl_datacenter = "DC2" acl_default_policy = "deny" acl_down_policy = "allow" acl_ttl = "5s"
            acl_token = "d" acl_agent_token = "a" acl_master_token = "m" acl_agent_master_token = "r"
            acl_replication_token = "p" acl_enable_key_list_policy = true"#;
        let new = r#"primary_datacenter = "dc2" acl { enabled = true default_policy = "deny" down_policy = "allow"
            token_ttl = "9s" role_ttl = "5s" enable_key_list_policy = true enable_token_replication = true
            tokens { default = "d" agent = "a" initial_management = "m" agent_recovery = "r" replication = "p" } }"#;
        let settings = read(new).expect("valid").settings;
        assert_eq!(read(old).expect("valid").settings, settings);
        assert_eq!((settings.is_enabled, settings.default_policy), (true, DefaultPolicy::Deny));
        assert_eq!((settings.ttl.as_secs(), settings.tokens.len()), (5, 4));
    }

    #[test]
    fn a_setting_that_would_not_protect_is_refused() {
        for (text, cause) in [
            (r#"acl { default_policy = "deny" }"#, "set acl.enabled"),
            (r#"acl { enabled = true default_policy = "Deny" }"#, "use allow or deny"),
            (r#"acl { enabled = true down_policy = "cache" }"#, "use extend-cache"),
            (r#"acl { enabled = true tokens { master = "<hidden>" } }"#, "not a token"),
            (
                r#"acl { enabled = true tokens { agent_recovery = "anonymous" } }"#,
                "anonymous token",
            ),
            (r#"acl { enabled = true tokens { defualt = "x" } }"#, "defualt"),
        ] {
            let error = read(text).expect_err(text);
            assert!(error.contains(cause), "{text}: {error}");
        }
        assert!(
            !read(r#"acl { enabled = false default_policy = "deny" }"#)
                .expect("valid")
                .settings
                .is_enabled
        );
    }
}
