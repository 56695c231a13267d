//! `[acl]`: the ACL settings of all agents, in all datacenters.

use uwasa_consul_types::{DefaultPolicy, DownPolicy};

use super::Servers;
use crate::field::Field;
use crate::problem::Problems;

const DEFAULT_POLICIES: [(&str, DefaultPolicy); 2] =
    [("deny", DefaultPolicy::Deny), ("allow", DefaultPolicy::Allow)];
const DOWN_POLICIES: [(&str, DownPolicy); 4] = [
    ("deny", DownPolicy::Deny),
    ("extend-cache", DownPolicy::ExtendCache),
    ("async-cache", DownPolicy::AsyncCache),
    ("allow", DownPolicy::Allow),
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AclPlan {
    pub default_policy: DefaultPolicy,
    pub down_policy: DownPolicy,
    pub has_key_list: bool,
    /// The position of the primary datacenter.
    pub primary: usize,
    pub replicates_tokens: bool,
}

impl Default for AclPlan {
    fn default() -> Self {
        Self {
            default_policy: DefaultPolicy::Deny,
            down_policy: DownPolicy::Deny,
            has_key_list: false,
            primary: 0,
            replicates_tokens: true,
        }
    }
}

impl Servers {
    pub const fn has_acls(&self) -> bool {
        self.acl.is_some() || !self.tokens.is_empty()
    }

    /// The settings that hold if ACLs are on.
    pub fn acls(&self) -> AclPlan {
        self.acl.unwrap_or_default()
    }

    /// The position of this datacenter.
    pub fn position(&self) -> usize {
        self.federation.as_ref().map_or(0, |it| it.index)
    }

    /// Whether another datacenter owns the ACL objects.
    pub fn is_secondary(&self) -> bool {
        self.acl.is_some_and(|it| it.primary != self.position())
    }
}

/// Reads the table. What is wrong in it keeps its default.
pub(super) fn read(
    field: &Field<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> AclPlan {
    let mut plan = AclPlan::default();
    let Some(mut table) =
        field.table("a table such as { down_policy = \"extend-cache\" }", problems)
    else {
        return plan;
    };
    let default = table.field("default_policy").and_then(|it| it.word(&DEFAULT_POLICIES, problems));
    plan.default_policy = default.unwrap_or(plan.default_policy);
    let down = table.field("down_policy").and_then(|it| it.word(&DOWN_POLICIES, problems));
    plan.down_policy = down.unwrap_or(plan.down_policy);
    let mut switch = |key| table.field(key)?.boolean(problems);
    plan.has_key_list = switch("enable_key_list_policy").unwrap_or(plan.has_key_list);
    plan.replicates_tokens = switch("enable_token_replication").unwrap_or(plan.replicates_tokens);
    servers.guards.has_agent_tokens = switch("agent_tokens") == Some(true);
    match (table.field("primary_datacenter"), &servers.federation) {
        (Some(field), Some(federation)) => {
            let names: Vec<_> = federation.names.iter().map(String::as_str).zip(0..).collect();
            plan.primary = field.word(&names, problems).unwrap_or(0);
        }
        (Some(field), None) => {
            field.refuse("needs several datacenters: add [[datacenter]] blocks", problems)
        }
        (None, _) => {}
    }
    let hints = [
        ("token_ttl", "it belongs in a [[work]] block with `tokens`"),
        ("enabled", "the table itself switches ACLs on, so remove the key"),
    ];
    table.finish(&hints, problems);
    plan
}
