//! The requests that are logged when they succeed. Those that change an agent's own services and checks are not among them:
//! only [`Local`](crate::local::Local) knows whether such a request has changed anything.
#![deny(clippy::wildcard_enum_match_arm, reason = "a new request must say whether it is logged")]

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde_json::Value;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

use crate::acl::Kind;
use crate::action::Action;
use crate::api::{self, AclMutation, Mutation, Operation, Operator, Step};
use crate::entry::{self, Check, Registration, RowVerb, folded};
use crate::http::{AgentRequest, Parsed};
use crate::login::LoginWrite;
use crate::store::Store;

/// Most registrations in the catalog that an agent remembers. Beyond that, some repeats are logged.
const REGISTRATIONS_MAX: usize = 65_536;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Table {
    Nodes,
    Services,
    Checks,
}

/// What must be known about an action beside its line.
enum Effect {
    Plain,
    /// The response shows the ACL object, whose id the leader may have chosen.
    WritesAcl,
    /// The servers accept any id of a policy or role, and older ones that of a token. So it may be a secret that was pasted in its place.
    DeletesAcl(Kind, Uuid),
    /// With a hash of what is registered.
    Registers(Table, u64),
    /// The same for a row that this server does not have.
    Creates(Table, u64),
    Deregisters(Table),
}

/// What a request will have done if it succeeds.
pub struct Intent {
    datacenter: String,
    steps: Vec<(Action, Effect)>,
}

impl Intent {
    /// `None` for a request that is not logged, and then nothing is allocated. `own` is this agent's datacenter.
    #[must_use]
    pub fn of(parsed: &Parsed, own: &str) -> Option<Self> {
        let (datacenter, steps) = match parsed {
            Parsed::Response(_) | Parsed::Local(_) => return None,
            Parsed::Agent { request: AgentRequest::In(datacenter, request), .. } => {
                (&**datacenter, vec![(of_agent(request)?, Effect::Plain)])
            }
            Parsed::Agent { request, .. } => ("", vec![(of_agent(request)?, Effect::Plain)]),
            Parsed::Servers(request) => (&*request.datacenter, of_servers(&request.operation)?),
        };
        let datacenter = if api::is_local(datacenter, own) { "" } else { datacenter };
        Some(Self { datacenter: datacenter.to_owned(), steps })
    }

    /// The other datacenter that the request is for; empty for the own one.
    #[must_use]
    pub fn datacenter(&self) -> &str {
        &self.datacenter
    }

    /// Learns from a server's state, before the request is made, what a client cannot know.
    pub fn compare(&mut self, store: &Store) {
        let is_local = self.datacenter.is_empty();
        self.steps.retain_mut(|(Action { object, node, .. }, effect)| {
            if let Effect::DeletesAcl(kind, id) = *effect {
                if store.acls().create_index(kind, id).is_some() {
                    *object = id.to_string();
                }
                return store.acls().token_by_secret(&id.to_string()).is_none();
            }
            if let Effect::Registers(table, hash) = *effect {
                let exists = match table {
                    Table::Nodes => store.nodes().get(object).is_some(),
                    Table::Services => store.services().get(node, object).is_some(),
                    Table::Checks => store.checks().get(node, object).is_some(),
                };
                if is_local && !exists {
                    *effect = Effect::Creates(table, hash);
                }
            }
            true
        });
    }

    /// Adds the datacenter of the backup to the line of a restore.
    pub fn name_backup(&mut self, datacenter: &str) {
        for (action, _) in &mut self.steps {
            *action = std::mem::take(action).with("backup of datacenter", datacenter);
        }
    }

    /// The lines for a response with this status and body.
    pub fn finish(self, status: u16, body: &[u8], known: &mut Registrations) -> Vec<Action> {
        // A check-and-set that fails has the status 200.
        if status != 200 || body.trim_ascii() == b"false" {
            return Vec::new();
        }
        let line = |(mut action, effect): (Action, Effect)| {
            action.datacenter.clone_from(&self.datacenter);
            match effect {
                Effect::Plain | Effect::DeletesAcl(..) => {}
                Effect::WritesAcl => {
                    let shown: Value = serde_json::from_slice(body).unwrap_or_default();
                    let id = shown["AccessorID"].as_str().or(shown["ID"].as_str());
                    id.unwrap_or_default().clone_into(&mut action.object);
                }
                Effect::Registers(table, hash) => known.put(&action, table, hash).then_some(())?,
                Effect::Creates(table, hash) => _ = known.put(&action, table, hash),
                Effect::Deregisters(table) => known.forget(&action, table),
            }
            Some(action)
        };
        self.steps.into_iter().filter_map(line).collect()
    }
}

/// What was last registered in the catalog through this agent, by hashes of the node and of the id. The servers' reply does not
/// say whether a registration has changed anything.
#[derive(Default)]
pub struct Registrations(BTreeMap<(u64, Table, u64), u64>);

impl Registrations {
    fn key(action: &Action, table: Table) -> (u64, Table, u64) {
        let (node, id) = if table == Table::Nodes {
            (&action.object, "")
        } else {
            (&action.node, &*action.object)
        };
        (hash(&(folded(&action.datacenter), folded(node))), table, hash(&id))
    }

    /// Returns whether it differs from the last registration of its row.
    fn put(&mut self, action: &Action, table: Table, hash: u64) -> bool {
        let last = self.0.insert(Self::key(action, table), hash);
        if self.0.len() > REGISTRATIONS_MAX {
            self.0.pop_first();
        }
        last != Some(hash)
    }

    /// Forgets a row, and with a node all rows on it.
    fn forget(&mut self, action: &Action, table: Table) {
        let key @ (node, ..) = Self::key(action, table);
        self.0.remove(&key);
        if table == Table::Nodes {
            let rows = (node, Table::Nodes, 0)..=(node, Table::Checks, u64::MAX);
            self.0.extract_if(rows, |_, _| true).for_each(drop);
        }
    }
}

fn hash(value: &impl Debug) -> u64 {
    xxh3_64(format!("{value:?}").as_bytes())
}

/// A monitor reports a new output with each run, which is no change of the registration.
fn without_output(check: &Check) -> Check {
    Check { output: String::new(), ..check.clone() }
}

/// The start of an id that may be a secret. It is enough to find the object in earlier lines.
fn abridged(id: Uuid) -> String {
    format!("{}…", &id.to_string()[..8])
}

fn of_agent(request: &AgentRequest) -> Option<Action> {
    use AgentRequest as Request;
    let (name, object) = match request {
        Request::Join { address, wan: false } => ("join done", &**address),
        Request::Join { address, wan: true } => ("WAN join done", &**address),
        Request::Leave => ("leave done", ""),
        Request::LeaveWan => ("WAN leave done", ""),
        Request::ForceLeave { node, prune } | Request::ForceLeaveWan { node, prune } => {
            let option = if *prune { "prune" } else { "" };
            return Some(Action::new("force-leave done", node).with("option", option));
        }
        Request::Reload => ("reload done", ""),
        Request::Fire(event) => ("event fired", &*event.name),
        Request::InstallKey(_) => ("keyring key installed", ""),
        Request::UseKey(_) => ("keyring key made primary", ""),
        Request::RemoveKey(_) => ("keyring key removed", ""),
        // The response is a stream, and what has been sent is out even if it breaks off.
        Request::Save { .. } => ("snapshot download started", ""),
        Request::Restore(_) => ("snapshot restored", ""),
        Request::SetToken(kind, token) if token.is_empty() => ("agent token cleared", kind.name()),
        Request::SetToken(kind, _) => ("agent token set", kind.name()),
        Request::ClaimClients => ("clients claimed", ""),
        Request::In(_, request) => return of_agent(request),
        Request::Service { .. }
        | Request::Describe
        | Request::Members { .. }
        | Request::FilteredMembers { .. }
        | Request::Monitor { .. }
        | Request::Metrics { .. }
        | Request::Host
        | Request::Events { .. }
        | Request::ListKeys
        | Request::ListLocalKeys
        | Request::WanCoordinates
        | Request::Ui
        | Request::UiAgent
        | Request::Datacenters
        | Request::Why { .. }
        | Request::AclReport
        | Request::Version
        | Request::Doctor => return None,
    };
    Some(Action::new(name, object))
}

fn of_servers(operation: &Operation) -> Option<Vec<(Action, Effect)>> {
    let plain = |name, object: &str| (Action::new(name, object), Effect::Plain);
    let mutation = match operation {
        Operation::Write(write) => &*write.0,
        Operation::Acl(write) => return Some(vec![of_acl(&write.0)]),
        Operation::Operator(Operator::RemoveById(peer) | Operator::RemoveByAddress(peer)) => {
            return Some(vec![plain("Raft peer removed", peer)]);
        }
        Operation::Operator(Operator::Transfer(id)) => {
            return Some(vec![plain("leadership transferred", id.as_deref().unwrap_or_default())]);
        }
        Operation::Operator(_)
        | Operation::Read(_)
        | Operation::Renew(_)
        | Operation::Changes
        | Operation::Replication => return None,
    };
    Some(vec![match mutation {
        // Applications make these all the time, and `consul kv history` has the keys.
        Mutation::Key { .. }
        | Mutation::CreateSession(_)
        | Mutation::DestroySession(_)
        | Mutation::Coordinate(..) => return None,
        Mutation::Transaction(steps) => {
            return Some(Vec::from_iter(steps.iter().filter_map(of_step)))
                .filter(|it| !it.is_empty());
        }
        Mutation::Register(wanted, definitions) => {
            return Some(of_registration(wanted, definitions, &()));
        }
        Mutation::RegisterListeners(wanted, definitions, listeners) => {
            return Some(of_registration(wanted, definitions, listeners));
        }
        Mutation::Deregister(gone) => match (&gone.check_id, &gone.service_id) {
            (Some(id), _) => of_row(Table::Checks, &gone.node, id, None),
            (None, Some(id)) => of_row(Table::Services, &gone.node, id, None),
            (None, None) => of_row(Table::Nodes, "", &gone.node, None),
        },
        Mutation::CreateQuery(query, _) => plain("prepared query created", &query.name),
        Mutation::UpdateQuery(query, _) => plain("prepared query updated", &query.name),
        Mutation::DeleteQuery(id) => plain("prepared query deleted", &abridged(*id)),
        Mutation::SetAutopilot(..) => plain("autopilot configuration set", ""),
        Mutation::Ca(_) => plain("auto_encrypt CA deleted", ""),
    }])
}

/// `written` has the hash of a registration and the detail of its line; `None` for a deregistration.
fn of_row(table: Table, node: &str, id: &str, written: Option<(u64, &str)>) -> (Action, Effect) {
    let (registered, deregistered, label) = match table {
        Table::Nodes => ("catalog node registered", "catalog node deregistered", "address"),
        Table::Services => ("catalog service registered", "catalog service deregistered", "name"),
        Table::Checks => ("catalog check registered", "catalog check deregistered", "status"),
    };
    let action = |name| Action { node: node.to_owned(), ..Action::new(name, id) };
    match written {
        Some((hash, detail)) => {
            (action(registered).with(label, detail), Effect::Registers(table, hash))
        }
        None => (action(deregistered), Effect::Deregisters(table)),
    }
}

/// A line for the service and one for each check, or else one for the node. A monitor may report each check in a request of its own, so
/// every row is compared by itself.
fn of_registration(
    wanted: &Registration,
    definitions: &impl Debug,
    listeners: &impl Debug,
) -> Vec<(Action, Effect)> {
    let Registration { node, service, checks, .. } = wanted;
    let (of_node, definitions) = (hash(node), hash(definitions));
    let service = service.iter().map(|it| {
        of_row(
            Table::Services,
            &node.name,
            &it.id,
            Some((hash(&(of_node, it, listeners)), &it.name)),
        )
    });
    let checks = checks.iter().map(|it| {
        let all = hash(&(of_node, without_output(it), definitions));
        of_row(Table::Checks, &node.name, &it.id, Some((all, &it.status)))
    });
    let mut rows = Vec::from_iter(service.chain(checks));
    if rows.is_empty() {
        rows.push(of_row(Table::Nodes, "", &node.name, Some((of_node, &node.address))));
    }
    rows
}

fn of_step(step: &Step) -> Option<(Action, Effect)> {
    use entry::Operation::{Check, Key, Node, Refused, Service, Test, Wrong};
    let (verb, table, node, id, written) = match &step.operation {
        Key { .. } | Test { .. } | Wrong(_) | Refused(_) => return None,
        Node { verb, node } => (verb, Table::Nodes, "", &node.name, (hash(node), &*node.address)),
        Service { verb, node, service } => {
            let all = hash(&(service, &step.listeners));
            (verb, Table::Services, &**node, &service.id, (all, &*service.name))
        }
        Check { verb, node, check } => {
            let all = hash(&(without_output(check), &step.definition));
            (verb, Table::Checks, &**node, &check.id, (all, &*check.status))
        }
    };
    match verb {
        RowVerb::Get => None,
        RowVerb::Set | RowVerb::SetIf(_) => Some(of_row(table, node, id, Some(written))),
        RowVerb::Delete | RowVerb::DeleteIf(_) => Some(of_row(table, node, id, None)),
    }
}

fn of_acl(mutation: &AclMutation) -> (Action, Effect) {
    let written =
        |name, label, text: &str| (Action::new(name, "").with(label, text), Effect::WritesAcl);
    let plain = |name, object: &str| (Action::new(name, object), Effect::Plain);
    match mutation {
        AclMutation::Bootstrap(_) => written("ACL bootstrap done", "", ""),
        AclMutation::Policy { id: None, policy } => {
            written("ACL policy created", "name", &policy.name)
        }
        AclMutation::Policy { policy, .. } => written("ACL policy updated", "name", &policy.name),
        AclMutation::Role { id: None, name, .. } => written("ACL role created", "name", name),
        AclMutation::Role { name, .. } => written("ACL role updated", "name", name),
        AclMutation::Token { id: None, .. } => written("ACL token created", "", ""),
        AclMutation::Token { .. } => written("ACL token updated", "", ""),
        AclMutation::CloneToken { id, .. } => {
            written("ACL token cloned", "original", &id.to_string())
        }
        AclMutation::Delete(kind, id) => {
            let name = match kind {
                Kind::Policy => "ACL policy deleted",
                Kind::Role => "ACL role deleted",
                Kind::Token => "ACL token deleted",
            };
            (Action::new(name, &abridged(*id)), Effect::DeletesAcl(*kind, *id))
        }
        AclMutation::Login(write) => match write {
            LoginWrite::PutMethod(method) => plain("ACL auth method set", &method.name),
            LoginWrite::DeleteMethod(name) => plain("ACL auth method deleted", name),
            LoginWrite::CreateRule(it) => {
                written("ACL binding rule created", "auth method", &it.method)
            }
            LoginWrite::UpdateRule(it) => {
                written("ACL binding rule updated", "auth method", &it.method)
            }
            LoginWrite::DeleteRule(id) => plain("ACL binding rule deleted", &abridged(*id)),
            LoginWrite::Login(it) => written("ACL login done", "auth method", &it.method),
            LoginWrite::Logout => plain("ACL logout done", ""),
        },
    }
}
