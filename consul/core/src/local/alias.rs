//! Alias checks, which mirror the worst check of a service or node.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_core::time::Instant;

use super::table::{Target, severity};
use super::{Item, Local, Source};
use crate::acl::{Authorizer, Resource, Secret};
use crate::entry::{CRITICAL, Check, PASSING, WARNING};
use crate::store::Store;

type Verdict = (&'static str, String);

/// Whose rights an alias reads its target with.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Reader {
    Token(Secret),
    /// A request without a token has registered it.
    Default,
    /// A file defines it without a token.
    File,
}

/// The aliases that one request serves: those of one reader, for this node or for all others.
pub(crate) struct AliasRead {
    pub(crate) reader: Reader,
    pub(crate) is_remote: bool,
    /// Sorted by node.
    aliases: Vec<(Target, String)>,
}

impl AliasRead {
    pub(crate) fn key(&self) -> (Reader, bool) {
        (self.reader.clone(), self.is_remote)
    }

    pub(crate) fn nodes(&self) -> Vec<String> {
        let mut nodes: Vec<_> =
            self.aliases.iter().map(|(target, _)| target.node.clone()).collect();
        nodes.dedup();
        nodes
    }
}

/// The worst of some checks; among equally bad ones, the first by id.
fn worst<'a>(checks: impl IntoIterator<Item = Option<&'a Check>>) -> Option<&'a Check> {
    checks.into_iter().flatten().min_by_key(|check| (severity(check), &check.id))
}

fn verdict(failing: Option<&Check>) -> Verdict {
    let Some(check) = failing else { return (PASSING, "All checks passing.".to_owned()) };
    let status = if check.status == WARNING { WARNING } else { CRITICAL };
    (status, format!("Aliased check \"{}\" failing: {}", check.name, check.output))
}

/// The worst failing check of each service of a node, ignoring aliases.
fn failing_by_service<'a>(store: &'a Store, node: &str) -> BTreeMap<&'a str, &'a Check> {
    let mut found = BTreeMap::new();
    let checks = store.checks().of_node(node).map(|row| &row.check);
    for check in checks.filter(|check| check.status != PASSING && check.kind != "alias") {
        let known: &mut &Check = found.entry(check.service_id.as_str()).or_insert(check);
        if severity(check) < severity(known) {
            *known = check;
        }
    }
    found
}

impl Local {
    /// The nodes whose catalog rows the agent needs: its own and, without ACLs, those that its aliases follow.
    #[must_use]
    pub fn follows(&self) -> Vec<String> {
        let others = self
            .checks
            .remote_aliases()
            .filter(|_| !self.has_acls())
            .map(|(target, _)| &target.node);
        let mut nodes: Vec<&String> = others.chain([&self.node]).collect();
        nodes.order();
        nodes.dedup();
        nodes.into_iter().cloned().collect()
    }

    /// Re-evaluates alias checks. `store` holds the catalog rows of other nodes.
    pub fn follow(&mut self, store: Option<&Store>, now: Instant) {
        for service in self.checks.take_dirty() {
            let aliases: Vec<String> = self.checks.local_aliases(&service).cloned().collect();
            aliases.iter().for_each(|id| self.follow_local(id, now));
        }
        // Without data from the servers, an agent cannot conclude that all checks pass.
        if let Some(store) = store.filter(|store| store.index() > 0 && !self.has_acls()) {
            let aliases: Vec<_> = self.checks.remote_aliases().cloned().collect();
            self.follow_remote(&aliases, store, now);
        }
    }

    /// Evaluates a check if it is an alias of something on this node.
    pub(super) fn follow_local(&mut self, id: &str, now: Instant) {
        let target = self.checks.get(id).and_then(|own| self.checks.target(own));
        let Some(Target { service, .. }) = target.filter(|target| target.node.is_empty()) else {
            return;
        };
        // `None` until the token has been looked up: the alias then has the status, but not the output.
        let rights = if self.is_judged_locally(id) {
            self.alias_rights.get(&self.reader(id))
        } else {
            Some(Authorizer::open())
        };
        let is_readable = |check: &Check| {
            let owner = self.service(&check.service_id);
            let right = owner
                .map_or(Resource::Node.read(&self.node), |it| Resource::Service.read(&it.name));
            rights.is_some_and(|it| it.allows(right))
        };
        let failing = worst([self.checks.worst_of(""), self.checks.worst_of(&service)]);
        let (status, output) = if !service.is_empty() && self.service(&service).is_none() {
            self.missing(&service, &self.node)
        } else if failing.is_none_or(is_readable) {
            verdict(failing)
        } else {
            (verdict(failing).0, "An aliased check is failing. ACLs hide its output.".to_owned())
        };
        self.set_status(id, status, output, None, now);
    }

    fn follow_remote(&mut self, aliases: &[(Target, String)], store: &Store, now: Instant) {
        for of_node in aliases.chunk_by(|(one, _), (other, _)| one.node == other.node) {
            let failing = failing_by_service(store, &of_node[0].0.node);
            for (Target { node, service }, id) in of_node {
                let is_visible = store.nodes().get(node).is_some()
                    && (service.is_empty() || store.services().get(node, service).is_some());
                let (status, output) = if is_visible {
                    verdict(worst(["", service].map(|of| failing.get(of).copied())))
                } else {
                    self.missing(service, node)
                };
                self.set_status(id, status, output, None, now);
            }
        }
    }

    fn missing(&self, service: &str, node: &str) -> Verdict {
        let hint =
            if self.has_acls() { ", or the token of this check may not read it" } else { "" };
        if service.is_empty() {
            return (CRITICAL, format!("Node {node} could not be found{hint}"));
        }
        (CRITICAL, format!("Service {service} could not be found on node {node}{hint}"))
    }

    fn reader(&self, id: &str) -> Reader {
        let own = self.checks.get(id).filter(|own| own.spec.options.syncs_with_service);
        let pinned = own.map(|own| (own.spec.options.token.clone(), own.source));
        match pinned.unwrap_or_else(|| self.token_of(&Item::Check(id.to_owned()))) {
            (token, _) if !token.is_empty() => Reader::Token(token),
            (_, Source::File) if !self.is_judged_locally(id) => Reader::File,
            _ => Reader::Default,
        }
    }

    /// The author of the agent's files may read all its checks.
    fn is_judged_locally(&self, id: &str) -> bool {
        self.has_acls() && self.checks.get(id).is_some_and(|own| own.source == Source::Request)
    }

    pub(crate) fn has_judged_aliases(&self) -> bool {
        self.has_acls() && self.checks.aliases().next().is_some()
    }

    /// What the aliases need from the servers. The rights of tokens that are no longer used are dropped.
    pub(crate) fn alias_reads(&mut self) -> Vec<AliasRead> {
        let mut reads = BTreeMap::<_, Vec<_>>::new();
        for alias @ (target, id) in self.checks.aliases() {
            let is_remote = !target.node.is_empty();
            if is_remote || self.is_judged_locally(id) {
                reads.entry((self.reader(id), is_remote)).or_default().push(alias.clone());
            }
        }
        self.alias_rights.retain(|reader, _| reads.contains_key(&(reader.clone(), false)));
        reads
            .into_iter()
            .map(|((reader, is_remote), aliases)| AliasRead { reader, is_remote, aliases })
            .collect()
    }

    /// Evaluates aliases of other nodes by the rows that their token sees, unless they were redefined during the read.
    pub(crate) fn follow_rows(&mut self, mut read: AliasRead, rows: &Store, now: Instant) {
        read.aliases.retain(|(target, id)| {
            let current = self.checks.get(id).and_then(|own| self.checks.target(own));
            current.as_ref() == Some(target) && self.reader(id) == read.reader
        });
        self.follow_remote(&read.aliases, rows, now);
    }

    /// Evaluates aliases of this node by the rights of their token.
    pub(crate) fn follow_rights(&mut self, read: AliasRead, rights: Authorizer, now: Instant) {
        if self.alias_rights.get(&read.reader).is_none_or(|known| known.identity != rights.identity)
        {
            self.alias_rights.insert(read.reader, rights);
            read.aliases.iter().for_each(|(_, id)| self.follow_local(id, now));
        }
    }
}
