//! Dispatches what the server reports, the results of the agent's own requests, and changes of the members.

use std::sync::Arc;

use super::Agent;
use crate::agent::io::{ClusterError, Member, Output, Response, outcome};
use crate::agent::requests::{Purpose, Trier};
use crate::replica::Answer;
use crate::rpc::Message;
use crate::server::{self, Failed, View};
use crate::store::Watched;

impl Agent {
    pub(super) fn take_server_outputs(&mut self) {
        let outputs = self.shared.server.as_mut().map(|server| server.take_effects());
        outputs.into_iter().flatten().for_each(|output| self.on_server_output(output));
    }

    pub(super) fn on_server_output(&mut self, output: server::Output) {
        match output {
            server::Output::Raft(to, bytes) => {
                self.connections().send_to_server(to, Message::Raft(bytes))
            }
            server::Output::Bootstrap(to, message) => {
                self.connections().send_to_server(to, Message::Bootstrap(message));
            }
            server::Output::Hello(hello) => self.connections().set_hello(hello),
            server::Output::Update(view, changes) => self.on_view(view, &changes),
            server::Output::Answer(number, result) => self.on_server_answer(number, result),
            server::Output::Disk(job) => self.shared.emit(Output::Disk(job)),
            server::Output::SessionEnded(id, why) => {
                self.shared.emit(Output::SessionEnded(id, why));
            }
        }
    }

    fn on_view(&mut self, view: Arc<View>, changes: &[Watched]) {
        let before = std::mem::replace(&mut self.shared.view, view);
        if self.shared.view.store.index() < before.store.index() {
            // The log was set aside, so the cursors of subscribers are void.
            self.shared.process_id = self.shared.rng.next_u64();
        }
        self.connections().review_hello();
        self.shared.measure_lag();
        self.shared.note_commits(self.shared.view.store.index() > before.store.index());
        self.requests().date_changes(before.store.modify_index());
        self.requests.health.on_view(&before, &self.shared);
        self.acl_duties().on_acl_changes(&before.store);
        self.requests().wake_readers(&before.store, changes);
        if self.shared.view.store.restored_at() != before.store.restored_at() {
            // The local state is newer than the backup.
            self.local_sync().request_sync(true);
            self.connections().resync_clients();
            self.membership().request_reconcile();
        }
        if Arc::ptr_eq(&before.status, &self.shared.view.status) {
            return;
        }
        self.connections().announce_leaderless();
        if self.shared.is_leader() && !before.status.leads {
            self.acl_duties().begin_acl_duties();
        }
        self.requests().review_tasks();
        if self.shared.is_leader() && !before.status.leads {
            // A new leader catches up on what the previous one left undone. It registers its own node by anti-entropy.
            self.membership().request_reconcile();
            self.local_sync().request_sync(false);
        }
        if self.shared.members.is_started && self.shared.view.status.leader.is_some() {
            self.local_sync().verify_all_soon();
        }
        if self.shared.members.is_started
            && self.shared.view.status.servers != before.status.servers
        {
            self.connections().discover();
            self.membership().request_reconcile();
        }
        self.membership().review_leave();
    }

    fn on_server_answer(&mut self, number: u64, result: Result<Answer, Failed>) {
        if let Some(registered) = self.requests().on_answer(number, result) {
            self.membership().after_registration(&registered.node);
            self.requests().acknowledge(registered);
        }
    }

    pub(super) fn on_member(&mut self, member: Arc<Member>) {
        let runs_consul = member.consul.is_some();
        if self.membership().note_member(member) {
            self.connections().discover();
        }
        if runs_consul {
            self.connections().review_hello();
        }
        self.membership().request_reconcile();
    }

    pub(super) fn on_members(&mut self, members: Vec<Arc<Member>>) {
        self.connections().take_turn(&members);
        self.membership().note_members(members);
        self.connections().review_hello();
        self.connections().discover();
        self.membership().request_reconcile();
    }

    pub(super) fn on_reaped(&mut self, name: String) {
        if self.membership().note_reaped(&name) {
            self.connections().discover();
        }
        self.membership().forget([name]);
    }

    pub(super) fn on_own_result(
        &mut self,
        purpose: Purpose,
        result: Result<Response, ClusterError>,
    ) {
        match purpose {
            Purpose::FetchNodes => self.local_sync().on_nodes(result),
            Purpose::RegisterSelf => self.local_sync().on_registered(outcome(result)),
            Purpose::Sync(at, is_repeated) => {
                self.local_sync().on_synced(at, is_repeated, outcome(result))
            }
            Purpose::Reconcile => self.membership().on_reconciled(outcome(result)),
            Purpose::Coordinate(sent) => {
                self.local_sync().on_coordinate_sent(sent, outcome(result))
            }
            // The next reports replace a batch that has failed.
            Purpose::CoordinateBatch => {}
            Purpose::Removal => self.membership().on_configuration(result),
            Purpose::Lookup(key) => self.requests().on_lookup(key, result),
            Purpose::Aliases(read) => self.local_sync().on_alias_read(*read, result),
            Purpose::Fetch(key, round) => self.requests().on_fetched(&key, round, result),
            Purpose::Load(id) => self.requests().on_load_report(id, result),
            Purpose::Trial(trial) => Trier(self.requests()).on_result(trial, result),
            Purpose::AclDuty => self.acl_duties().on_acl_duty(outcome(result)),
            Purpose::Copy(run) => self.acl_duties().on_copy(run, result),
            Purpose::Copied(run) => self.acl_duties().on_copied(run, outcome(result)),
        }
    }
}
