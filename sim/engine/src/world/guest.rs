//! Runs a user's application on every host. Unlike [`HostSoftware`](super::application::HostSoftware), it uses only its gossip
//! node, and has no say in joins and faults.

use std::fmt::Debug;

use bytes::Bytes;
use uwasa_core::command::Command;
use uwasa_core::event::Event;
use uwasa_core::internal::{self, FLUSH_MAX};
use uwasa_core::io::{Control, Message};
use uwasa_core::time::Instant;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::World;
use super::application::Context;
use super::workload::OperationKind;
use crate::fact::WorldView;

/// The user's application on all hosts of one world, with the user's invariants.
pub trait Guest: Debug + Send {
    /// Takes note of something, for a later [`Self::step`].
    fn notify(&mut self, host: NodeIndex, notice: Notice<'_>, world: WorldView<'_>);

    /// When the next step is due; [`Nanos::MAX`]: never.
    fn deadline(&self) -> Nanos;

    /// Returns what hosts ask of their nodes.
    fn step(&mut self, context: &mut Context<'_>) -> Vec<(NodeIndex, Action)>;

    /// Whether a longer run could decide an invariant.
    fn is_waiting(&self, now: Nanos) -> bool;

    /// By the names of the invariants.
    fn findings(&self) -> Vec<(&'static str, Checked)>;
}

/// What the checks of one invariant have found. They end at its first violation.
#[derive(Clone, Default)]
pub struct Checked {
    pub exercised: u64,
    pub first: Option<(Nanos, String)>,
}

pub enum Notice<'a> {
    /// `is_warm`: its node knows all members, and reports none of them.
    Started {
        is_warm: bool,
    },
    Stopped,
    /// The host loses its disk.
    Wiped,
    /// A broadcast waits no longer.
    EventSent,
    /// A pause has ended, or the host's clock has changed.
    Resumed,
    Event(&'a Event),
    /// The node has found that it has lost at least this many user events.
    EventsLost(u64),
    Message(Message),
    Response {
        query: u64,
        from: &'a str,
        payload: &'a [u8],
    },
    QueryEnded(u64),
    QueryRefused(u64),
}

pub enum Action {
    /// With the application's number for a query.
    Command(Command, Option<u64>),
    Message {
        to: String,
        payload: Bytes,
    },
}

/// A member that sends what it has accepted before it leaves, as `Node::leave` does.
#[derive(Debug)]
pub(super) struct Flush {
    host: NodeIndex,
    life: u32,
    until: Instant,
    exit_after: Nanos,
}

impl World<'_> {
    pub(super) fn begin_flush(&mut self, host: NodeIndex, exit_after: Nanos) {
        let (life, until) = (self.fabric.presence(host).life, self.local_now(host) + FLUSH_MAX);
        if self.tell(host, Control::BeginFlush) {
            self.flushes.push(Flush { host, life, until, exit_after });
            self.end_flush(host);
        }
    }

    pub(super) fn end_flush(&mut self, host: NodeIndex) {
        let (life, now) = (self.fabric.presence(host).life, self.local_now(host));
        if let Some(at) = self.flushes.iter().position(|it| (it.host, it.life) == (host, life))
            && let Some(node) = &mut self.nodes[host as usize]
            && (!internal::unflushed(node).1 || now >= self.flushes[at].until)
        {
            let Flush { exit_after, .. } = self.flushes.remove(at);
            self.leave_gossip(host, OperationKind::Leave { exit_after });
        }
    }

    #[inline]
    pub(super) fn notify_guest(&mut self, host: NodeIndex, notice: Notice<'_>) {
        if let Some(guest) = &mut self.guest {
            guest.notify(host, notice, view!(self));
            self.guest_due = guest.deadline();
        }
    }

    pub(super) fn show_guest(&mut self, host: NodeIndex, event: &Event) {
        let Event::QueryResponse { op, from, payload } = event else {
            return self.notify_guest(host, Notice::Event(event));
        };
        if let Some(OperationKind::GuestQuery(query)) = self.operations.get(&op.0).map(|it| it.kind)
        {
            self.notify_guest(host, Notice::Response { query, from, payload });
        }
    }

    pub(super) fn step_guest(&mut self) {
        self.advance(self.guest_due);
        let Some(guest) = &mut self.guest else { return };
        let actions = guest.step(&mut context!(self));
        self.guest_due = guest.deadline();
        for (host, action) in actions {
            match action {
                Action::Command(command, query) => {
                    if let Command::SetTags(tags) = &command {
                        self.hosts[host as usize].tags = tags.clone();
                    }
                    let kind = if matches!(command, Command::UserEvent { .. }) {
                        OperationKind::GuestEvent
                    } else {
                        OperationKind::Unattended
                    };
                    self.issue(host, query.map_or(kind, OperationKind::GuestQuery), command);
                }
                Action::Message { to, payload } => {
                    if self.tell(host, Control::SendMessage { to: &to, payload: &payload }) {
                        self.after_input(host, uwasa_core::why::Source::Own);
                    }
                }
            }
        }
    }
}
