//! What operators do to servers and to their data directories.

use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::api::{Operation, Operator, Request};
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};
use uwasa_consul_core::storage::{
    Files as _, MOVED, MOVED_NOW, MemoryFiles, RECOVER, StorageError, last_entry,
};
use uwasa_sim_engine::fact::{DiskDamage, ServerFact};
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_scenario::{ActionKind, Damage, Nanos, NodeIndex, Overrides, Trigger};

use super::Cluster;
use super::host::{Caller, Task};

const SERVER_DIR: &str = "server";

/// A copy of a server's files, by name.
pub(super) type Image = Vec<(String, Vec<u8>)>;

pub(super) fn image_of(files: &MemoryFiles) -> Image {
    let names = files.list(SERVER_DIR).unwrap_or_default().into_iter();
    let names = names.map(|name| format!("{SERVER_DIR}/{name}"));
    names.filter_map(|name| files.written(&name).ok().map(|bytes| (name, bytes))).collect()
}

impl Cluster {
    /// Why an operator cannot do this to a host now.
    pub(super) fn hindrance(&self, host: NodeIndex, kind: ActionKind) -> Option<&'static str> {
        let it = &self.hosts[host as usize];
        let needs_data = kind.target().is_some()
            || matches!(
                kind,
                ActionKind::Recover
                    | ActionKind::RequestRecovery
                    | ActionKind::RollBackDisk
                    | ActionKind::CopyDisk
                    | ActionKind::ConfirmMove
            );
        let moves = matches!(kind, ActionKind::MoveDisk(_) | ActionKind::MoveCopy(_));
        let needs_spare = moves || matches!(kind, ActionKind::StrayClone(_));
        let is_empty = || matches!(last_entry(&it.disk.files), Err(StorageError::Empty(_)));
        if kind == ActionKind::CloneDisk(host) {
            Some("is the target too")
        } else if moves && it.process.is_some() {
            Some("still runs")
        } else if needs_spare && kind.target().is_some_and(|to| self.hosts[to as usize].is_server) {
            Some("would replace the disk of a server")
        } else if needs_data && (!it.is_server || is_empty()) {
            Some("has no data of a server")
        } else if kind == ActionKind::ClaimClients
            && it.server().is_none_or(|it| it.hello().cluster.is_none())
        {
            Some("runs no server of a cluster")
        } else if kind == ActionKind::Doctor && it.process.is_none() {
            Some("runs no agent")
        } else if kind == ActionKind::RemovePeer && self.leader().is_none() {
            Some("cannot be removed without a leader")
        } else if kind != ActionKind::TransferLeader {
            None
        } else if self.leader().is_none_or(|leader| leader == host) {
            Some("follows no leader")
        } else {
            (!it.is_server).then_some("runs no server")
        }
    }

    pub(super) fn clone_disk(&mut self, original: NodeIndex, clone: NodeIndex) {
        let image = image_of(&self.hosts[original as usize].disk.files);
        self.make_new_server(clone, true);
        self.hosts[clone as usize].disk.new_files = image;
        self.facts.emit(clone, ServerFact::Configured { is_server: true });
        self.effects.push(Effect::Restart(clone));
    }

    pub(super) fn move_disk(&mut self, from: NodeIndex, to: NodeIndex) {
        let old = &mut self.hosts[from as usize];
        let (files, node) = (std::mem::take(&mut old.disk.files), old.node(from));
        self.make_new_server(to, false);
        let new = &mut self.hosts[to as usize];
        (new.disk.files, new.disk.has_moved, new.moved_node) = (files, true, Some(node));
        self.ledger.move_servers(from, to);
        self.facts.emit(to, ServerFact::Configured { is_server: true });
        self.facts.emit(to, ServerFact::DiskMoved { from });
        self.effects.push(Effect::Restart(to));
    }

    pub(super) fn copy_disk(&mut self, host: NodeIndex) {
        let disk = &mut self.hosts[host as usize].disk;
        disk.files.mark_copied();
        disk.has_moved = true;
        self.facts.emit(host, ServerFact::DiskCopied);
    }

    /// The command counts only for the process that runs now. It fails on a full disk.
    pub(super) fn confirm_move(&mut self, host: NodeIndex) {
        let it = &self.hosts[host as usize];
        if it.disk.files.replace(MOVED, MOVED_NOW).is_ok() && it.server().is_some() {
            self.facts.emit(host, ServerFact::MoveConfirmed);
        }
    }

    pub(super) fn roll_back_disk(&mut self, host: NodeIndex, action: u32, begins: bool) {
        let it = &mut self.hosts[host as usize];
        if begins {
            self.images.insert((action, host), image_of(&it.disk.files));
        } else if let Some(image) = self.images.remove(&(action, host)).filter(|_| it.is_server) {
            it.disk.new_files = image;
            self.damage_disk(host, DiskDamage::RolledBack);
            let mut servers = self.hosts.iter().filter(|it| it.is_server);
            if servers.all(|it| it.process.is_none() && it.disk.awaits_rollback())
                && self.plan.allowed.contains(&Damage::DataLoss)
            {
                self.ledger.rewind();
                self.hosts.iter_mut().for_each(|it| it.disk.is_rewound = it.is_server);
            }
        }
    }

    /// The manual's recovery from a lost quorum. It also starts a server that is down.
    pub(super) fn recover(&mut self, host: NodeIndex) {
        let disk = &mut self.hosts[host as usize].disk;
        disk.new_files.push((RECOVER.into(), Vec::new()));
        (disk.has_moved, disk.is_rewound) = (false, false);
        self.effects.push(Effect::Restart(host));
    }

    /// The same command without the restart. It fails on a full disk.
    pub(super) fn request_recovery(&mut self, host: NodeIndex) {
        let disk = &mut self.hosts[host as usize].disk;
        disk.has_moved &= disk.files.replace(RECOVER, b"").is_err();
    }

    pub(super) fn reconfigure(&mut self, host: NodeIndex, overrides: Overrides) {
        let it = &mut self.hosts[host as usize];
        it.overrides = overrides.or(it.overrides);
        if let Some(is_server) = overrides.server.filter(|role| *role != it.is_server) {
            (it.is_server, it.renewals) = (is_server, it.renewals + 1);
            it.members.clear();
            self.facts.emit(host, ServerFact::Configured { is_server });
        }
        self.effects.extend(it.process.is_some().then_some(Effect::Restart(host)));
    }

    pub(super) fn transfer_leader(&mut self, to: NodeIndex) {
        let Some(leader) = self.leader() else { return };
        let transfer = Operator::Transfer(Some(self.hosts[to as usize].context.node.clone()));
        let request = RpcRequest::Api(Request::new(Operation::Operator(transfer)));
        let caller = Caller::Transfer { to, began: self.facts.now };
        self.give(leader, Task::Submit(caller, Box::new(request)));
        self.trigger(leader, Trigger::Transfer);
    }

    pub(super) fn end_transfer(
        &mut self,
        host: NodeIndex,
        to: NodeIndex,
        began: Nanos,
        result: Result<Response, ClusterError>,
    ) {
        if matches!(result.map(Response::render), Ok(RpcResponse::Api(reply)) if reply.result.is_ok())
        {
            self.facts.emit(host, ServerFact::Transferred { to, began });
        }
    }
}
