//! The ACL settings of simulated agents, and what the token clients of a datacenter share.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use uwasa_consul_core::acl::{ANONYMOUS_SECRET, Secret};
use uwasa_consul_core::agent::{AclSettings, Agent};
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::store::Store;
use uwasa_sim_engine::fact::acl::ANONYMOUS;
use uwasa_sim_scenario::{Nanos, NodeIndex, Servers};

/// The secret with which agents replicate, and serve requests that have no token.
pub(super) const MANAGEMENT: &str = "management";

pub(super) fn settings(plan: &Servers) -> AclSettings {
    let (mut acl, wanted) = (AclSettings::default(), plan.acls());
    let Some(ttl) = plan.token_ttl() else { return acl };
    (acl.is_enabled, acl.has_key_list) = (true, wanted.has_key_list);
    (acl.default_policy, acl.down_policy) = (wanted.default_policy, wanted.down_policy);
    (acl.ttl, acl.initial_management) = (Duration::from_nanos(ttl), MANAGEMENT.into());
    acl.tokens.insert(TokenKind::Default, MANAGEMENT.into());
    if let Some(federation) = &plan.federation {
        acl.primary.clone_from(&federation.names[wanted.primary]);
        acl.replicates_tokens = wanted.replicates_tokens;
        acl.tokens.insert(TokenKind::Replication, MANAGEMENT.into());
    }
    acl
}

#[derive(Clone)]
pub(super) struct Token {
    pub(super) number: u32,
    pub(super) secret: Secret,
    /// About when it expires.
    pub(super) expires: Option<Nanos>,
}

impl Token {
    pub(super) fn anonymous() -> Self {
        Self { number: ANONYMOUS, secret: ANONYMOUS_SECRET.into(), expires: None }
    }

    /// One that nobody has created.
    pub(super) fn unknown() -> Self {
        Self { number: u32::MAX, secret: "unknown".into(), expires: None }
    }
}

#[derive(Default)]
pub(super) struct Tokens {
    /// Those whose creation was acknowledged, in that order.
    pub(super) created: Vec<Token>,
    /// How many objects clients have tried to create.
    pub(super) objects: u32,
    /// How often they have tried to change the anonymous token.
    pub(super) anonymous_revision: u32,
    /// When each agent last read a message.
    pub(super) heard: BTreeMap<NodeIndex, Nanos>,
    /// The tokens of the writes that have not reached the log, by their flags, which tell when they began.
    pub(super) writing: BTreeMap<u64, Token>,
    logged: Vec<(u64, Token)>,
    /// The object whose deletion began last, and when.
    pub(super) deleting: Option<(u32, Nanos)>,
    /// The flags and tokens of those that have reached it after the token was deleted.
    pub(super) late: BTreeSet<(u64, u32)>,
    /// The cluster, the restore and the ACL index at which the tokens of agents were last looked at.
    pub(super) version: Option<(Option<u64>, Option<u64>, u64)>,
}

impl Tokens {
    /// A committed entry writes a key with these flags.
    pub(super) fn note_write(&mut self, flags: u64) {
        self.logged.extend(self.writing.remove_entry(&flags));
    }

    /// Compares the writes of a batch of entries with the state `before` it.
    pub(super) fn note_batch(&mut self, agent: &Agent, before: &Store) {
        for (flags, token) in self.logged.drain(..).filter(|it| it.1.number != ANONYMOUS) {
            if agent.gate().resolve(before, &token.secret, Duration::default).is_none() {
                self.late.insert((flags, token.number));
            }
        }
    }
}
