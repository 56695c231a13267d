//! Reconciles the catalog with gossip: the leader registers members that join, marks those that fail, and deregisters
//! those that leave. It commits one change at a time, because each may settle a conflict of names or ids.

use std::collections::BTreeSet;
use std::ops::Bound;

use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;

use super::{Membership, nodes};
use crate::agent::io::ClusterError;
use crate::agent::requests::{Origin, Purpose};
use crate::agent::shared::{CHECK, Shared, Timer, alive};
use crate::entry::Change;
use crate::rpc::RpcRequest;

const INTERVAL: u64 = 60 * SECOND;
/// The pause after a change has failed.
const RETRY_INTERVAL: u64 = 3 * SECOND;

#[derive(Default)]
pub(super) struct Reconciler {
    /// A change is under way.
    is_waiting: bool,
    /// The last member that this pass has looked at; `None` before the first.
    cursor: Option<String>,
    /// Something has changed since this pass began.
    is_requested: bool,
    /// Nodes to deregister, unless gossip knows them again.
    forgotten: BTreeSet<String>,
    /// The nodes that gossip did not know at the last periodic pass.
    missed: Vec<String>,
}

impl Membership<'_> {
    /// A node is deregistered only when it is missed twice in a row: a new leader may not know all members yet.
    pub(in crate::agent) fn reconcile_periodically(&mut self) {
        self.shared.set_timer(Timer::Reconcile, INTERVAL);
        let missed = if self.shared.is_leader() {
            nodes::unknown(&self.shared.view.store, &self.shared.members)
        } else {
            Vec::new()
        };
        let before = std::mem::replace(&mut self.reconciler.missed, missed);
        self.forget(before);
    }

    pub(in crate::agent) fn forget(&mut self, nodes: impl IntoIterator<Item = String>) {
        if self.shared.is_leader() {
            self.reconciler.forgotten.extend(nodes);
            self.request_reconcile();
        }
    }

    /// An agent's registration of itself may arrive after gossip has said that it has failed or left.
    pub(in crate::agent) fn after_registration(&mut self, node: &str) {
        let Shared { members, view, .. } = &self.shared;
        if members.get(node).is_some_and(|member| member.status != MemberStatus::Alive)
            && view.store.checks().get(node, CHECK).is_some_and(|row| row.check == alive())
        {
            self.request_reconcile();
        }
    }

    /// Begins a pass over all members, on the leader.
    pub(in crate::agent) fn request_reconcile(&mut self) {
        if !self.shared.is_leader() || !self.shared.members.is_started {
            return;
        }
        if self.reconciler.is_waiting {
            self.reconciler.is_requested = true;
        } else {
            self.continue_pass();
        }
    }

    pub(in crate::agent) fn on_reconciled(&mut self, result: Result<(), ClusterError>) {
        self.reconciler.is_waiting = false;
        if !self.shared.is_leader() {
            *self.reconciler = Reconciler::default();
            return;
        }
        match result {
            Ok(()) => {}
            // One node that the state store refuses must not hold up the others.
            Err(error) if matches!(error, ClusterError::Refused(_)) || error.is_full() => {
                tracing::warn!(target: "agent", "the catalog lags behind the members: {error}");
            }
            Err(error) => {
                tracing::warn!(target: "agent", "the catalog lags behind the members: {error}");
                self.reconciler.cursor = None;
                return self.shared.set_timer(Timer::RetryReconcile, RETRY_INTERVAL);
            }
        }
        self.continue_pass();
    }

    fn continue_pass(&mut self) {
        loop {
            if let Some(change) = self.next_member_change().or_else(|| self.next_removal()) {
                self.reconciler.is_waiting = true;
                let request = RpcRequest::Apply(change).into();
                let mut task = self.requests().new_task(Origin::Own(Purpose::Reconcile), request);
                // What a former leader thinks of the members must not reach the new one.
                task.is_pinned = true;
                return self.requests().begin(task);
            }
            self.reconciler.cursor = None;
            if !std::mem::take(&mut self.reconciler.is_requested) {
                return;
            }
        }
    }

    fn next_member_change(&mut self) -> Option<Change> {
        let members = &self.shared.members;
        let after = self.reconciler.cursor.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let rest = members.by_name.range::<String, _>((after, Bound::Unbounded));
        let mut others = rest.filter(|(name, _)| **name != self.shared.settings.context.node);
        let found = others.find_map(|(name, member)| {
            if let Some(change) = nodes::former_server(
                &self.shared.view.store,
                member,
                &self.shared.view.status.servers,
            ) {
                return Some((name.clone(), change));
            }
            let wanted = nodes::wanted(&self.shared.view.store, member, members);
            let wanted =
                wanted.inspect_err(|conflict| tracing::warn!(target: "agent", "{conflict}"));
            Some((name.clone(), wanted.ok()??))
        });
        let (name, change) = found?;
        self.reconciler.cursor = Some(name);
        // A former server's node may need a second change.
        self.reconciler.is_requested |=
            matches!(&change, Change::Deregister(it) if it.service_id.is_some());
        Some(change)
    }

    fn next_removal(&mut self) -> Option<Change> {
        while let Some(node) = self.reconciler.forgotten.pop_first() {
            if nodes::is_unknown(&self.shared.view.store, &self.shared.members, &node) {
                tracing::info!(target: "agent", "node {node} leaves the catalog: gossip knows it no longer");
                return Some(nodes::gone(node));
            }
        }
        None
    }
}
