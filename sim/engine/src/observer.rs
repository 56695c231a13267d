//! The interface through which facts leave the engine. No observer can affect the run.

use std::any::Any;
use std::fmt::Debug;
use std::net::SocketAddr;

use uwasa_core::io::{Control, Input, Message, Output};
use uwasa_core::note::Note;
use uwasa_core::retry::Step;
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_scenario::Script;

use super::fact::{Fact, GroundTruth, Moment, ServerFact, WorldView};

/// Receives the facts of one world, in order.
pub trait Observer: Debug + Send {
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>);

    fn observe_server(&mut self, _moment: Moment, _fact: &ServerFact, _scene: WorldView<'_>) {}

    /// Only for [`Monitor::tapped_hosts`].
    fn observe_io(&mut self, _moment: Moment, _io: Io<'_>, _world: WorldView<'_>) {}

    /// The run has ended.
    fn observe_end(&mut self, _scene: WorldView<'_>) {}
}

/// The observer that measures a world. The world owns it, and returns it at the end.
pub trait Monitor: Observer + Any {
    /// Whether it needs each [`Fact`], of which there are several per input.
    fn wants_facts(&self) -> bool;

    /// Returns the time of the next sample.
    fn observe_truth(&mut self, fact: GroundTruth<'_>, world: WorldView<'_>) -> Nanos;

    /// Takes the samples that are due by `until`. Returns the time of the next one.
    fn sample(&mut self, until: Nanos, world: WorldView<'_>) -> Nanos;

    fn count_bytes(&mut self, now: Nanos, sent: Sent);

    /// The hosts whose [`Io`] it needs.
    fn tapped_hosts(&self) -> &[NodeIndex];

    /// Whether a liveness checker still waits for an outcome.
    fn is_waiting(&self, world: WorldView<'_>) -> bool;
}

/// What passes between a node and its driver. Times are those of the host's clock.
#[derive(Clone, Copy, Debug)]
pub enum Io<'a> {
    /// The node has been built. `file`: its snapshot, which is empty if it has none.
    Started {
        now: Nanos,
        file: &'a [u8],
        is_warm: bool,
        driver: Driver,
    },
    Input {
        now: Nanos,
        input: &'a Input<'a>,
    },
    RejoinSeeds {
        now: Nanos,
        op: u64,
        seeds: &'a [SocketAddr],
        replays: bool,
    },
    /// The process is killed, and leaves this snapshot. If it has closed the file, `now` is [`Nanos::MAX`].
    Stopped {
        now: Nanos,
        file: &'a [u8],
    },
    /// The machine has lost its power, and this is left of the snapshot.
    PowerLost {
        now: Nanos,
        file: &'a [u8],
    },
    Call {
        now: Nanos,
        call: Control<'a>,
    },
    NoncesRenewed,
    /// The node is told that its clock has missed so many nanoseconds.
    LostTime(i64),
    JoinStep(JoinStep),
    Output(&'a Output<'a>),
    Note(&'a Note),
    Message(&'a Message),
    /// The outputs of a call are complete.
    Drained,
    /// The node's sends block from now on.
    Stuck,
}

/// How a process uses its node.
#[derive(Clone, Copy, Debug)]
pub struct Driver {
    /// It takes notes and application messages.
    pub listens: bool,
    /// The agent has `-replay`.
    pub replays: bool,
}

impl Driver {
    pub(crate) fn of(is_buggified: bool, script: &Script, host: NodeIndex) -> Self {
        let replays = is_buggified && host % 4 == 2 || script.replaying.contains(&host);
        Self { listens: is_buggified, replays }
    }
}

/// A decision of a `serf` agent about its seeds, and what it was made from.
#[derive(Clone, Copy, Debug)]
pub struct JoinStep {
    pub now: Nanos,
    pub interval: Nanos,
    pub is_alone: bool,
    pub is_answered: bool,
    pub step: Step,
}

/// A payload that a host hands to the network.
#[derive(Clone, Copy)]
pub struct Sent {
    pub host: NodeIndex,
    /// `None`: no host has the address.
    pub to: Option<NodeIndex>,
    pub protocol: Protocol,
    pub bytes: usize,
}

impl Sent {
    pub(super) const fn gossip(host: NodeIndex, to: Option<NodeIndex>, bytes: usize) -> Self {
        Self { host, to, protocol: Protocol::Gossip, bytes }
    }
}

#[derive(Clone, Copy)]
pub enum Protocol {
    Gossip,
    Raft,
    Rpc,
}

/// The observers of one world. It caches what they want, so that most inputs need no dynamic call.
#[derive(Debug)]
pub struct Observers<'a> {
    pub monitor: Box<dyn Monitor>,
    /// Unlike the monitor, it may borrow from the caller.
    extra: Option<Box<dyn Observer + 'a>>,
    pub(super) wants_facts: bool,
    tapped: Vec<NodeIndex>,
    pub(super) next_sample: Nanos,
    /// Ground truth has changed since the last [`GroundTruth::Settled`].
    pub(super) is_unsettled: bool,
}

impl<'a> Observers<'a> {
    pub(crate) fn new(monitor: Box<dyn Monitor>, extra: Option<Box<dyn Observer + 'a>>) -> Self {
        let wants_facts = monitor.wants_facts() || extra.is_some();
        let tapped = monitor.tapped_hosts().to_vec();
        Self { monitor, extra, wants_facts, tapped, next_sample: 0, is_unsettled: false }
    }

    #[inline]
    fn each(&mut self, call: impl Fn(&mut dyn Observer)) {
        call(&mut *self.monitor);
        if let Some(extra) = &mut self.extra {
            call(&mut **extra);
        }
    }

    #[inline]
    pub(super) fn emit(&mut self, node: NodeIndex, fact: &Fact<'_>, world: WorldView<'_>) {
        if self.wants_facts {
            self.each(|it| it.observe(Moment { at: world.fabric.now, node }, fact, world));
        }
    }

    #[inline]
    pub(super) fn emit_io(&mut self, node: NodeIndex, io: Io<'_>, world: WorldView<'_>) {
        if self.tapped.contains(&node) {
            self.each(|it| it.observe_io(Moment { at: world.fabric.now, node }, io, world));
        }
    }

    pub fn emit_server(&mut self, moment: Moment, fact: &ServerFact, world: WorldView<'_>) {
        self.each(|it| it.observe_server(moment, fact, world));
    }

    pub(super) fn emit_truth(&mut self, fact: GroundTruth<'_>, world: WorldView<'_>) {
        self.is_unsettled = !matches!(fact, GroundTruth::Settled);
        self.next_sample = self.monitor.observe_truth(fact, world);
    }

    pub(super) fn emit_end(&mut self, world: WorldView<'_>) {
        self.each(|it| it.observe_end(world));
    }
}
