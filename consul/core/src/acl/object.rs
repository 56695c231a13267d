//! Policies, roles and tokens. Their serde names are the format of the log, of snapshots and of replication.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use uwasa_core::time::duration_nanos;

use super::template::{node_rules, service_rules};
use super::{Level, Resource, Rule, RuleSet, Secret, TemplatedPolicy, parse_rules};

/// The id of the built-in policy that allows everything.
pub(crate) const GLOBAL_MANAGEMENT: Uuid = Uuid::from_u128(1);
/// The id of the built-in policy that allows every read.
pub(crate) const GLOBAL_READ_ONLY: Uuid = Uuid::from_u128(2);
/// The accessor of the token of requests that have none.
pub(crate) const ANONYMOUS: Uuid = Uuid::from_u128(2);
/// The secret of the token of requests that have none.
pub const ANONYMOUS_SECRET: &str = "anonymous";

/// Named rules.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Policy {
    pub(crate) id: Uuid,
    pub name: String,
    pub description: String,
    /// As they were written.
    pub rules: String,
    /// Where it applies; empty: everywhere.
    pub datacenters: Vec<String>,
    #[serde(skip)]
    pub(crate) compiled: Compiled,
}

/// The rules of a policy, parsed at their first use.
#[derive(Clone, Default, Debug)]
pub(crate) struct Compiled(OnceLock<Arc<RuleSet>>);

impl PartialEq for Compiled {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Compiled {}

/// What a token or role links to. A link to a deleted object gives nothing.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Grants {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) policies: Vec<Uuid>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) roles: Vec<Uuid>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) services: Vec<ServiceIdentity>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) nodes: Vec<NodeIdentity>,
    /// From protocol level 8.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) templates: Vec<TemplatedPolicy>,
}

/// The rights that an instance of a service needs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceIdentity {
    pub service_name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// The rights that the agent of a node needs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeIdentity {
    pub node_name: String,
    pub datacenter: String,
}

/// Named grants.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Role {
    pub(crate) id: Uuid,
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) grants: Grants,
}

/// A secret and its grants. Times are nanoseconds since 1970.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Token {
    pub(crate) accessor: Uuid,
    pub(crate) secret: Secret,
    pub(crate) description: String,
    pub(crate) grants: Grants,
    /// It is valid only in the datacenter that stores it, and is not replicated.
    pub(crate) is_local: bool,
    pub(crate) created: u64,
    pub(crate) expires: Option<u64>,
    /// The name of the auth method whose login has made it, from protocol level 9; else empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) auth_method: String,
}

/// Any of the three.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Object {
    Policy(Policy),
    Role(Role),
    Token(Token),
}

/// Which of the three.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Kind {
    Policy,
    Role,
    Token,
}

impl Object {
    pub(crate) const fn key(&self) -> (Kind, Uuid) {
        match self {
            Self::Policy(policy) => (Kind::Policy, policy.id),
            Self::Role(role) => (Kind::Role, role.id),
            Self::Token(token) => (Kind::Token, token.accessor),
        }
    }
}

fn applies(datacenters: &[String], datacenter: &str) -> bool {
    datacenters.is_empty() || datacenters.iter().any(|it| it.eq_ignore_ascii_case(datacenter))
}

impl Policy {
    pub(crate) fn global_management() -> Self {
        let rule =
            |(resource, _): &(Resource, _)| format!("{}\n", Rule::all(*resource, Level::Write));
        Self {
            id: GLOBAL_MANAGEMENT,
            name: "global-management".to_owned(),
            description: "Builtin Policy that grants unlimited access".to_owned(),
            rules: Resource::ALL.iter().map(rule).collect(),
            ..Self::default()
        }
    }

    /// Its rules, if it applies in this datacenter.
    pub(crate) fn rule_set(&self, datacenter: &str) -> Option<Arc<RuleSet>> {
        let compile = || {
            // Only a backup or another version can bring rules that do not parse. They may have denied anything.
            let deny = |_| Resource::ALL.map(|(it, _)| Rule::all(it, Level::Deny)).to_vec();
            let rules = parse_rules(&self.rules).unwrap_or_else(deny);
            Arc::new(RuleSet::new(format!("policy {:?}", self.name), &rules))
        };
        applies(&self.datacenters, datacenter)
            .then(|| Arc::clone(self.compiled.0.get_or_init(compile)))
    }
}

impl Grants {
    pub(crate) fn has_service(&self, name: &str) -> bool {
        self.services.iter().any(|it| it.service_name == name)
            || self.templates.iter().any(|it| it.is_for_service(name))
    }

    /// The rules of the identities and templated policies that apply in this datacenter.
    pub(crate) fn identities(&self, datacenter: &str) -> impl Iterator<Item = Arc<RuleSet>> {
        let services = self.services.iter().filter(move |it| applies(&it.datacenters, datacenter));
        let services = services.map(|ServiceIdentity { service_name: name, .. }| {
            RuleSet::new(format!("service identity {name:?}"), &service_rules(name))
        });
        let nodes =
            self.nodes.iter().filter(move |it| it.datacenter.eq_ignore_ascii_case(datacenter));
        let nodes = nodes.map(|NodeIdentity { node_name: name, .. }| {
            RuleSet::new(format!("node identity {name:?}"), &node_rules(name))
        });
        let templates =
            self.templates.iter().filter(move |it| applies(&it.datacenters, datacenter));
        services.chain(nodes).chain(templates.filter_map(TemplatedPolicy::rule_set)).map(Arc::new)
    }
}

impl Token {
    pub(crate) fn anonymous() -> Self {
        let (secret, description) = (ANONYMOUS_SECRET.into(), "Anonymous Token".to_owned());
        Self { accessor: ANONYMOUS, secret, description, ..Self::default() }
    }

    /// A token that may do everything.
    pub(crate) fn management(
        accessor: Uuid,
        secret: Secret,
        description: &str,
        created: u64,
    ) -> Self {
        let grants = Grants { policies: vec![GLOBAL_MANAGEMENT], ..Grants::default() };
        Self {
            accessor,
            secret,
            description: description.to_owned(),
            grants,
            created,
            ..Self::default()
        }
    }

    /// Whether a login through this auth method has made it.
    pub(crate) fn is_from(&self, method: &str) -> bool {
        !self.auth_method.is_empty() && self.auth_method.eq_ignore_ascii_case(method)
    }

    /// The token as a secondary datacenter stores it. Auth methods are not replicated, and one there may have the same name.
    pub(crate) fn replica(&self) -> Self {
        Self { auth_method: String::new(), ..self.clone() }
    }

    pub(crate) fn has_expired(&self, now: impl FnOnce() -> u64) -> bool {
        self.expires.is_some_and(|expires| now() >= expires)
    }
}

/// Nanoseconds since 1970 as in RFC 3339. As in Go, the fraction has no trailing zeros.
pub fn format_time(nanos: u64) -> String {
    let time = (DateTime::UNIX_EPOCH + Duration::from_nanos(nanos))
        .to_rfc3339_opts(SecondsFormat::Nanos, true);
    format!("{}Z", time.trim_end_matches(['Z', '0']).trim_end_matches('.'))
}

/// The reverse. A time before 1970, as Go's zero time, is 0.
pub(crate) fn parse_time(text: &str) -> Option<u64> {
    let time = DateTime::parse_from_rfc3339(text).ok()?;
    let since = time.signed_duration_since(DateTime::UNIX_EPOCH).to_std().unwrap_or_default();
    Some(duration_nanos(since))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_and_read_as_in_go() {
        for (nanos, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (1_793_603_290_120_000_000, "2026-11-02T07:08:10.12Z"),
            (u64::MAX, "2554-07-21T23:34:33.709551615Z"),
        ] {
            assert_eq!(format_time(nanos), text);
            assert_eq!(parse_time(text), Some(nanos));
        }
        assert_eq!(parse_time("1970-01-01T01:00:01+01:00"), Some(1_000_000_000));
        assert_eq!(parse_time("0001-01-01T00:00:00Z"), Some(0));
        assert_eq!(parse_time("9999-12-31T23:59:59Z"), Some(u64::MAX));
        assert_eq!(parse_time("2026-11-02T07:08:10"), None);
    }
}
