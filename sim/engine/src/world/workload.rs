//! What the world does to nodes on purpose: boots, commands, leaves and user events.

use bytes::Bytes;
use uwasa_core::command::{Command, KeyOp, OpError, Reply};
use uwasa_core::trace::MemberState;
use uwasa_sim_base::nanos_text;
use uwasa_sim_scenario::{Claim, Claimed, KeyVerb, Nanos, NodeIndex, WorkKind};

use super::World;
use super::guest::Notice;
use crate::fact::{End, Fact, GroundTruth};
use crate::net::{EngineEvent, Power, Waiting};

/// Notes about refused answers to queries before they are only counted.
const REFUSALS_NOTED: u32 = 4;

/// A command under way.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(super) node: NodeIndex,
    pub(super) life: u32,
    pub(super) kind: OperationKind,
    /// Taken when the node is given it.
    pub(super) command: Option<Command>,
}

/// What a command is for.
#[derive(Clone, Copy, Debug)]
pub enum OperationKind {
    /// A join by the start plan.
    Join,
    /// A join the workload asked for.
    WorkJoin,
    Leave {
        exit_after: Nanos,
    },
    /// The leave of a `consul` agent, which decides itself when it exits.
    AgentLeave,
    Event {
        event: u32,
    },
    Query {
        query: u32,
    },
    /// A query of a user's application, with its number.
    GuestQuery(u64),
    /// One of its broadcasts.
    GuestEvent,
    /// An answer to a query.
    Answer,
    /// A keyring that was stored.
    Stored,
    Keys {
        verb: KeyVerb,
    },
    /// One whose result nobody looks at.
    Unattended,
    /// Anything else that the workload asks of a node.
    Other,
}

impl World<'_> {
    /// A host boots: its process starts and will join when discovery answers.
    pub(crate) fn on_boot(&mut self, node: NodeIndex) {
        if self.fabric.presence(node).is_up() {
            return;
        }
        let claim = self.scenario.nodes[node as usize].claim;
        if let Some(Claim { owner, what: Claimed::Address, .. }) = claim {
            self.fabric.topology.take_over(node, owner);
        }
        if self.hosts[node as usize].is_late {
            self.emit_truth(GroundTruth::Disturbed);
        }
        self.bring_up(node);
    }

    /// Asks a node for something, at once or when it goes on.
    pub fn issue(&mut self, node: NodeIndex, kind: OperationKind, command: Command) {
        let presence = self.fabric.presence(node);
        if !presence.is_up() {
            return;
        }
        let op = self.next_operation;
        self.next_operation += 1;
        let operation = Operation { node, life: presence.life, kind, command: Some(command) };
        self.operations.insert(op, operation);
        if presence.power == Power::Paused || presence.slow {
            self.hosts[node as usize].backlog.push(Waiting::Command(op));
            self.work(node);
        } else {
            self.give(op);
        }
    }

    /// Hands a command to its node, now that it can take it.
    pub(crate) fn give(&mut self, op: u64) {
        let Some(operation) = self.operations.get_mut(&op) else { return };
        let (node, kind) = (operation.node, operation.kind);
        if self.nodes[node as usize].is_none() {
            // It shut itself down over the input before.
            self.operations.remove(&op);
            return;
        }
        let Some(command) = operation.command.take() else { return };
        if let OperationKind::Event { event } = kind {
            self.emit_truth(GroundTruth::EventSubmitted(event));
        }
        if let OperationKind::Query { query } = kind {
            self.submit_query(node, query, op);
        }
        self.feed_command(node, op, command);
    }

    /// A command was answered.
    pub(crate) fn on_answer(&mut self, op: u64, result: Result<Reply, OpError>) {
        let Some(Operation { node, life, kind, .. }) = self.operations.remove(&op) else { return };
        if self.fabric.presence(node).life != life {
            return;
        }
        match kind {
            OperationKind::Join => self.on_join_done(node, life, result.is_ok()),
            OperationKind::Event { event } => {
                let ltime =
                    if let Ok(Reply::EventSent { ltime }) = result { Some(ltime) } else { None };
                self.emit_truth(GroundTruth::EventDone { from: node, event, ltime });
                self.note_refusal(node, result);
            }
            OperationKind::Query { query } => {
                self.emit_truth(GroundTruth::QueryDone { query, is_refused: result.is_err() });
                self.note_refusal(node, result);
            }
            OperationKind::Answer => {
                if result.is_err() {
                    self.refused_answers += 1;
                    if self.refused_answers <= REFUSALS_NOTED {
                        self.note_refusal(node, result);
                    }
                }
            }
            OperationKind::GuestQuery(query) => {
                let notice = if result.is_ok() { Notice::QueryEnded } else { Notice::QueryRefused };
                self.notify_guest(node, notice(query));
            }
            OperationKind::GuestEvent => self.notify_guest(node, Notice::EventSent),
            OperationKind::Unattended => {}
            OperationKind::Keys { verb } => self.note_keys(node, verb, result),
            OperationKind::WorkJoin | OperationKind::Stored | OperationKind::Other => {
                self.note_refusal(node, result)
            }
            OperationKind::AgentLeave => {
                self.note_refusal(node, result);
                if let Some(application) = &mut self.application {
                    application.on_left(node);
                }
            }
            OperationKind::Leave { exit_after } => {
                self.note_refusal(node, result);
                let at = self.fabric.now.saturating_add(exit_after);
                self.fabric.queue.push(at, EngineEvent::Exit { node, life });
            }
        }
    }

    fn note_refusal(&mut self, node: NodeIndex, result: Result<Reply, OpError>) {
        let (at, name) = (nanos_text(self.fabric.now), self.scenario.node_name(node));
        match result {
            Ok(_) => {}
            Err(error @ OpError::BroadcastTimeout) => {
                self.notes.push(format!("at {at} {name} timed out: {error}."));
            }
            Err(error) => self.notes.push(format!("at {at} {name} refused: {error}.")),
        }
    }

    /// Adds a note if a key operation failed or was a listing.
    fn note_keys(&mut self, node: NodeIndex, verb: KeyVerb, result: Result<Reply, OpError>) {
        let (at, name) = (nanos_text(self.fabric.now), self.scenario.node_name(node));
        let word = match verb {
            KeyVerb::Install => "install",
            KeyVerb::Use => "use",
            KeyVerb::Remove => "remove",
            KeyVerb::List => "list",
        };
        match result {
            Ok(Reply::Keys(report)) if verb == KeyVerb::List => {
                let everywhere = report.keys.values().filter(|on| **on == report.nodes).count();
                self.notes.push(format!(
                    "at {at} {name} listed {} keys, {everywhere} of them on every member: {report}.",
                    report.keys.len()
                ));
            }
            Err(OpError::KeysFailed(report)) => {
                let first = report.messages.iter().find(|(_, message)| !message.is_empty());
                let detail =
                    first.map_or_else(String::new, |(who, what)| format!("; {who}: {what}"));
                self.notes
                    .push(format!("at {at} keys = \"{word}\" of {name} failed: {report}{detail}."));
            }
            result => self.note_refusal(node, result),
        }
    }

    /// A node that left ends its process; its host stays on.
    pub(crate) fn on_exit(&mut self, node: NodeIndex, life: u32) {
        let presence = self.fabric.presence(node);
        if presence.life != life {
            return;
        }
        if presence.power == Power::Paused {
            // A stopped process cannot exit; it will when it goes on.
            self.hosts[node as usize].exit_overdue = true;
        } else if presence.is_up() {
            self.quit(node, End::Quit);
        }
    }

    /// A piece of workload is due.
    pub(crate) fn on_work(&mut self, index: u32) {
        self.give_odd_command();
        self.make_rare_call();
        let work = &self.scenario.workload[index as usize];
        let is_flagged = work.is_flagged;
        match &work.kind {
            WorkKind::Event { from, name, payload } => {
                self.send_event(*from, name, payload, is_flagged);
            }
            WorkKind::Leave { nodes, exit_after } => {
                self.emit_truth(GroundTruth::Disturbed);
                for &node in nodes {
                    self.leave(node, *exit_after);
                }
            }
            WorkKind::Join { nodes, seeds } => {
                for &node in nodes {
                    let seeds = self.addrs(node, seeds);
                    if is_flagged {
                        let command = Command::Join { seeds, replay_events: true };
                        self.issue(node, OperationKind::WorkJoin, command);
                    } else {
                        self.issue_join(node, seeds, OperationKind::WorkJoin);
                    }
                }
            }
            WorkKind::Query(query) => self.send_query(index, query),
            WorkKind::SetTags { nodes, tags } => {
                let all = Vec::from_iter(
                    nodes.iter().map(|&node| (node, self.with_tags_of_agent(node, tags))),
                );
                for (node, tags) in all.iter().filter(|it| self.fabric.presence(it.0).is_up()) {
                    self.hosts[*node as usize].tags = tags.clone();
                }
                for (node, tags) in all {
                    self.issue(node, OperationKind::Other, Command::SetTags(tags));
                }
            }
            WorkKind::Keys { from, verb, key, relay_factor } => {
                self.change_keys(*from, *verb, key, *relay_factor);
            }
            WorkKind::ForceLeave { from, node, prune } => {
                let name = self.scenario.node_name(*node);
                let what = format!("force_leave of {name}");
                let Some(from) = self.acting_node(*from, &what) else { return };
                self.emit_truth(GroundTruth::Disturbed);
                let command = Command::ForceLeave { name: name.into(), prune: *prune };
                self.issue(from, OperationKind::Other, command);
            }
        }
    }

    fn change_keys(&mut self, from: Option<NodeIndex>, verb: KeyVerb, key: &[u8], relays: u8) {
        let Some(from) = self.acting_node(from, "a key operation") else { return };
        let key = Bytes::copy_from_slice(key);
        let op = match verb {
            KeyVerb::Install => KeyOp::Install(key),
            KeyVerb::Use => KeyOp::Use(key),
            KeyVerb::Remove => KeyOp::Remove(key),
            KeyVerb::List => KeyOp::List,
        };
        let command = Command::Keys { op, relay_factor: relays };
        self.issue(from, OperationKind::Keys { verb }, command);
    }

    fn send_event(&mut self, from: Option<NodeIndex>, name: &str, payload: &[u8], coalesce: bool) {
        let Some(from) = self.acting_node(from, &format!("event `{name}`")) else { return };
        let event = self.events_issued;
        self.events_issued += 1;
        let coalesce = self.buggifies(40) || coalesce;
        let is_coalesced = coalesce && self.scenario.has_coalescer();
        self.emit_truth(GroundTruth::EventIssued { from, name, payload, is_coalesced });
        let command = Command::UserEvent {
            name: name.into(),
            payload: Bytes::copy_from_slice(payload),
            coalesce,
        };
        self.issue(from, OperationKind::Event { event }, command);
    }

    /// A live node, drawn from the workload stream.
    pub(crate) fn draw_live_node(&mut self) -> Option<NodeIndex> {
        let running: Vec<_> = (0..self.scenario.members_len())
            .filter(|&node| {
                self.live.contains(node) && self.fabric.presence(node).power == Power::Up
            })
            .collect();
        if running.is_empty() {
            None
        } else {
            Some(running[self.workload_rng.index(running.len())])
        }
    }

    fn leave(&mut self, node: NodeIndex, exit_after: Nanos) {
        if self.guest.is_some() {
            self.begin_flush(node, exit_after);
        } else if !self.application.as_mut().is_some_and(|it| it.leave(node, exit_after)) {
            self.leave_gossip(node, OperationKind::Leave { exit_after });
        }
    }

    pub fn leave_gossip(&mut self, node: NodeIndex, kind: OperationKind) {
        if self.fabric.presence(node).is_up() {
            self.depart(node, MemberState::Left);
            self.emit(node, &Fact::LeaveAsked);
            self.issue(node, kind, Command::Leave);
            self.ask_leaver(node);
        }
    }

    /// Records that a node goes away.
    pub fn depart(&mut self, node: NodeIndex, state: MemberState) {
        self.live.set(node, false);
        self.emit_truth(GroundTruth::Departed { node, state });
        self.emit_truth(GroundTruth::Settled);
    }
}
