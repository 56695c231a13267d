//! What protects a cluster from its own agents and callers: rate limits, certificates, and tokens with few rights.

use std::collections::BTreeSet;

use uwasa_core::time::SECOND;

use super::actions::{hosts, instances};
use super::{ActionKind, Around, Edit, Servers};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::{Nanos, NodeIndex};

const RATE_MAX: u64 = 1_000_000;
const BURST: u64 = 1_000;
const LIFETIME: Nanos = 72 * 3_600 * SECOND;
/// A client looks at its certificate once a second, and renews it with 30 % of its lifetime left.
const LIFETIME_MIN: Nanos = 10 * SECOND;

/// The default has none of them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Guards {
    pub limits: Option<Limits>,
    /// With `auto_encrypt`: how long a certificate is valid.
    pub certificate_lifetime: Option<Nanos>,
    /// Each agent has a token with the rights to its own node.
    pub has_agent_tokens: bool,
    /// The services whose instances each have a token with the rights to that service.
    pub services_with_tokens: BTreeSet<String>,
}

/// Rates are in requests per second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    pub read: Option<u64>,
    pub write: Option<u64>,
    pub is_permissive: bool,
    pub client: Option<u64>,
    pub client_burst: u64,
}

impl Guards {
    /// Reads the keys in `[agent]`.
    pub(super) fn read_agent(&mut self, table: &mut Table<'_>, problems: &mut Problems<'_>) {
        self.limits = table.field("limits").and_then(|it| limits(&it, problems));
        self.certificate_lifetime =
            table.field("auto_encrypt").and_then(|it| lifetime(&it, problems));
    }
}

impl Servers {
    /// Whether the instances of this service have tokens of their own; with `None`, whether the agents have.
    #[must_use]
    pub fn has_own_token(&self, service: Option<u32>) -> bool {
        let name = |it: u32| &self.services[it as usize].name;
        service.map_or(self.guards.has_agent_tokens, |it| {
            self.guards.services_with_tokens.contains(name(it))
        })
    }
}

fn limits(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Limits> {
    let mut table = field.table("a table such as { write_rate = 100 }", problems)?;
    let modes = [("enforcing", false), ("permissive", true)];
    let is_permissive = table.field("mode").and_then(|it| it.word(&modes, problems));
    let mut number = |key| table.field(key)?.integer(1, RATE_MAX, problems);
    let limits = Limits {
        read: number("read_rate"),
        write: number("write_rate"),
        is_permissive: is_permissive.unwrap_or(false),
        client: number("rpc_rate"),
        client_burst: number("rpc_max_burst").unwrap_or(BURST),
    };
    table.finish(&[("request_limits", "write its keys directly into `limits`")], problems);
    if limits.read.or(limits.write).or(limits.client).is_none() {
        field.refuse("limits nothing: add read_rate, write_rate or rpc_rate", problems);
    }
    Some(limits)
}

fn lifetime(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Nanos> {
    let mut table = field.table("a table such as {} or { lifetime = \"1m\" }", problems)?;
    let lifetime = table.field("lifetime").and_then(|field| {
        let lifetime = field.duration(problems)?;
        if !(LIFETIME_MIN..=LIFETIME).contains(&lifetime) {
            field.refuse("is out of range: write a time from 10s to 72h", problems);
        }
        Some(lifetime)
    });
    table.finish(&[], problems);
    Some(lifetime.unwrap_or(LIFETIME))
}

/// Reads a block with `revoke_token` or `replace_ca`, whose value is `field`.
pub(super) fn read_action(
    key: &str,
    field: &Field<'_>,
    table: &mut Table<'_>,
    around: &Around<'_>,
    servers: &Servers,
    problems: &mut Problems<'_>,
) -> Option<(ActionKind, Vec<NodeIndex>)> {
    if key == "replace_ca" {
        if servers.guards.certificate_lifetime.is_none() {
            field.refuse("needs a CA: add agent.auto_encrypt = {}", problems);
        }
        return Some((ActionKind::ReplaceCa, hosts(field, around.names, problems)?));
    }
    let (service, on) = match table.field("service") {
        Some(name) => {
            let (service, on) = instances(&name, Some(field.clone()), around, servers, problems)?;
            (Some(service), on)
        }
        None => (None, hosts(field, around.names, problems)?),
    };
    if !servers.has_own_token(service) {
        let remedy = match service {
            Some(_) => "add token = true to the service",
            None => "add acl.agent_tokens = true",
        };
        field.refuse(format!("has no token to revoke: {remedy}"), problems);
    }
    Some((ActionKind::RevokeToken(service), on))
}

/// Refuses what these settings cannot be combined with. `field` is `servers`.
pub(super) fn check(
    field: &Field<'_>,
    around: &Around<'_>,
    servers: &Servers,
    problems: &mut Problems<'_>,
) {
    let guards = &servers.guards;
    let mut refuse = |text: String| field.refuse(text, problems);
    if servers.federation.is_some() && *guards != Guards::default() {
        let keys = "agent.limits, agent.auto_encrypt and acl.agent_tokens";
        refuse(format!("{keys} are simulated only in a single datacenter: remove them"));
    }
    if !guards.has_agent_tokens {
        if let Some(name) = guards.services_with_tokens.first() {
            refuse(format!("service \"{name}\" has token = true: add acl.agent_tokens = true"));
        }
        return;
    }
    let members = around.names.members().map(|it| around.names.name(it));
    let mut names = members.chain(guards.services_with_tokens.iter().map(String::as_str));
    if let Some(name) =
        names.find(|it| !super::clients::is_dns_label(it) || *it != it.to_lowercase())
    {
        let remedy = "use lowercase letters, digits and hyphens";
        refuse(format!("\"{name}\" cannot be the identity of a token: {remedy}"));
    }
    if let Some(name) = guards.services_with_tokens.intersection(&servers.unfiled).next() {
        refuse(format!(
            "service \"{name}\" has token = true, which needs a file: remove file = false"
        ));
    }
    let mut registered = servers.actions.iter().filter_map(|it| {
        let ActionKind::Edit(Edit::Register(service)) = it.kind else { return None };
        servers.has_own_token(Some(service)).then(|| &servers.services[service as usize].name)
    });
    if let Some(name) = registered.next() {
        refuse(format!("`register` would replace the token of \"{name}\": remove one of the two"));
    }
}
