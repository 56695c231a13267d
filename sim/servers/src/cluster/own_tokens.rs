//! `acl.agent_tokens`: each agent and some instances have a token with just their own rights. A provisioning tool on each host
//! keeps those in the cluster, and takes their rights away while a `revoke_token` lasts.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use uuid::Builder;
use uwasa_consul_core::acl::{DefaultPolicy, Resource, Secret};
use uwasa_consul_core::http::TokenKind;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::host::{Caller, Task};
use super::{Cluster, Event, SECOND};

const POLL_INTERVAL: Nanos = SECOND / 2;

/// The service of a token, or `None` for that of the agent.
type Owner = Option<u32>;

/// The tokens of one host.
#[derive(Default)]
pub(super) struct OwnTokens {
    /// The actions that revoke one now.
    revocations: Vec<(u32, Owner)>,
    /// Those that exist in the committed state, and those that have their rights there.
    stored: BTreeSet<Owner>,
    valid: BTreeSet<Owner>,
    /// The tool has configured the agent token. Until then the agent uses its default token.
    pub(super) is_configured: bool,
}

fn id(kind: u128, host: NodeIndex, owner: Owner) -> String {
    let bits = kind << 120 | u128::from(host) << 80 | owner.map_or(0, |it| u128::from(it) + 1);
    Builder::from_random_bytes(bits.to_be_bytes()).into_uuid().to_string()
}

pub(super) fn secret(host: NodeIndex, owner: Owner) -> Secret {
    id(0xa5, host, owner).into()
}

impl Cluster {
    fn token_owners(&self, host: NodeIndex) -> Vec<Owner> {
        let services = self.hosts[host as usize].instances.iter().map(|it| Some(it.service));
        services.chain([None]).filter(|it| self.plan.has_own_token(*it)).collect()
    }

    pub(super) fn revoke_token(
        &mut self,
        host: NodeIndex,
        action: u32,
        owner: Owner,
        begins: bool,
    ) {
        let revocations = &mut self.hosts[host as usize].tokens.revocations;
        revocations.retain(|it| it.0 != action);
        revocations.extend(begins.then_some((action, owner)));
    }

    /// Reports the tokens that have got their rights in what this server was the first to apply. Returns the facts about those
    /// that have lost them.
    pub(super) fn observe_own_tokens(&mut self, server: NodeIndex) -> Vec<ServerFact> {
        let mut revocations = Vec::new();
        let agent = self.hosts[server as usize].agent().filter(|_| self.plan.has_own_token(None));
        let Some(gate) = agent.map(|it| std::sync::Arc::clone(it.gate())) else {
            return revocations;
        };
        let (version, store) = (self.ledger.committed.acl_version(), &self.ledger.committed);
        let version = Some((self.ledger.cluster_id, store.restored_at(), version));
        if std::mem::replace(&mut self.ledger.tokens.version, version) == version {
            return revocations;
        }
        for host in (0..).take(self.hosts.len()) {
            for service in self.token_owners(host) {
                let it = &mut self.hosts[host as usize];
                let right = match service {
                    Some(it) => Resource::Service.write(&self.plan.services[it as usize].name),
                    None => Resource::Node.write(&it.context.node),
                };
                let rights = gate.resolve(store, &secret(host, service), Duration::default);
                let is_valid = rights.as_ref().is_some_and(|it| it.allows(right));
                it.tokens.stored.retain(|it| *it != service);
                it.tokens.stored.extend(rights.map(|_| service));
                let fact = ServerFact::OwnToken { host, service, is_valid };
                if is_valid && it.tokens.valid.insert(service) {
                    self.facts.emit(server, fact);
                } else if !is_valid && it.tokens.valid.remove(&service) {
                    revocations.push(fact);
                }
            }
        }
        revocations
    }

    /// The tool of a host makes one change, if the cluster differs from what it wants.
    pub(super) fn provision(&mut self, host: NodeIndex) {
        self.queue.push(self.facts.now + POLL_INTERVAL, Event::Provision(host));
        let (owners, it) = (self.token_owners(host), &mut self.hosts[host as usize]);
        let is_idle = it.process.as_ref().is_some_and(|it| !it.is_provisioning);
        if it.state != HostState::Up || !is_idle {
            return;
        }
        let is_wanted = |owner: &Owner| it.tokens.revocations.iter().all(|it| it.1 != *owner);
        let Some(owner) =
            owners.into_iter().find(|own| is_wanted(own) != it.tokens.valid.contains(own))
        else {
            return self.configure_agent_token(host);
        };
        let accessor = id(0xac, host, owner);
        let mut body = json!({"AccessorID": accessor, "SecretID": secret(host, owner).expose()});
        let (own_path, is_wanted) = (format!("/v1/acl/token/{accessor}"), is_wanted(&owner));
        match owner {
            _ if !is_wanted => {}
            Some(service) => {
                let name = &self.plan.services[service as usize].name;
                body["ServiceIdentities"] = json!([{"ServiceName": name}]);
            }
            None => {
                let (node, datacenter) = (&it.context.node, &it.context.datacenter);
                body["NodeIdentities"] = json!([{"NodeName": node, "Datacenter": datacenter}]);
            }
        }
        // Under `default_policy = "allow"` a token without links still has every right.
        let allows = self.plan.acls().default_policy == DefaultPolicy::Allow;
        let deletes = !is_wanted && (allows || it.rng.below(2) == 0);
        let path = if it.tokens.stored.contains(&owner) { &own_path } else { "/v1/acl/token" };
        it.process.iter_mut().for_each(|it| it.is_provisioning = true);
        let request = [if deletes { "DELETE" } else { "PUT" }, path, &body.to_string()];
        self.call(host, Caller::Provision, request);
    }

    /// As `consul acl set-agent-token` does, with persistence.
    fn configure_agent_token(&mut self, host: NodeIndex) {
        if !std::mem::replace(&mut self.hosts[host as usize].tokens.is_configured, true) {
            let mut tokens = super::acl::settings(&self.plan).tokens;
            tokens.insert(TokenKind::Agent, secret(host, None));
            self.give(host, Task::SetTokens(tokens));
        }
    }
}
