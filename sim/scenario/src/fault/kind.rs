//! What breaks in a scenario, resolved and checked, and what is true of each kind of fault.

use std::borrow::Cow;
use std::net::SocketAddr;

use uwasa_core::keyring::Keyring;

use super::{Degradation, Key, Transport};
use crate::{Nanos, NodeIndex, Scenario};

/// One fault.
#[derive(Clone, Debug)]
pub struct Fault {
    /// When it starts.
    pub at: Nanos,
    /// When it ends, for faults that last; `None`: never.
    pub until: Option<Nanos>,
    /// What happens.
    pub kind: FaultKind,
}

/// What a fault does.
#[derive(Clone, Debug)]
pub enum FaultKind {
    /// The machine is switched off: nothing is sent or answered, connections go silent.
    Crash {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
    },
    /// The process is started again.
    Restart {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// What it finds on its disk.
        snapshot: OnDisk,
        /// Whether it may run until then: it is killed first.
        running: bool,
    },
    /// The process of a spare host is killed, if it runs, and started as a server.
    AddServer { nodes: Vec<NodeIndex> },
    /// A server is killed, if it runs, and started with an empty data directory.
    ReplaceServer { nodes: Vec<NodeIndex> },
    /// The process is killed, if it runs, and started again. Its application then finds nothing stored.
    Wipe { nodes: Vec<NodeIndex> },
    /// The process is stopped (SIGSTOP, a laptop asleep): timers and packets wait, the receive buffer fills.
    Pause {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// How it comes and goes; `None`: it lasts.
        cycle: Option<Cycle>,
    },
    /// What the process sends and what reaches it waits until the fault ends, in order, while its timers fire on time:
    /// the slow member of the Lifeguard paper.
    Block {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// How it comes and goes; `None`: it lasts.
        cycle: Option<Cycle>,
        /// Whether the loops that probe, gossip and exchange states get stuck in their next send, as memberlist's do.
        stuck: bool,
    },
    /// Every input costs processor time, and inputs wait for each other: the node takes each one when its work is done.
    /// Timers wait too, but overtake what came over the network.
    Slow {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// What one input costs; above 0.
        per_input: Nanos,
    },
    /// The clock that the processes of a machine read goes wrong.
    Clock {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// How much faster than time it runs until the fault ends, in millionths; negative: slower. What it is wrong by
        /// then stays.
        drift_ppm: i32,
        /// How far it is set forward when the fault begins.
        jump: Nanos,
    },
    /// The time of day that an application reads is wrong by `offset` nanoseconds. The monotonic clock stays right.
    /// With servers, `wall_clock` is an [`Action`](crate::Action) instead.
    WallClock { nodes: Vec<NodeIndex>, offset: i64 },
    /// The process is killed and started again with the same name at another address.
    Move {
        /// The node.
        node: NodeIndex,
        /// Where it is reached, and what it announces, from now on.
        to: SocketAddr,
        /// What it finds on its disk.
        snapshot: OnDisk,
    },
    /// The process is killed, if it runs, and started with another keyring.
    Rekey {
        /// The affected nodes.
        nodes: Vec<NodeIndex>,
        /// Its keys; none: no encryption.
        keyring: Keyring,
        /// What it finds on its disk.
        snapshot: OnDisk,
    },
    /// Groups cannot reach each other; nodes in no group reach all nodes.
    Partition {
        /// The sides; at least two.
        groups: Vec<Vec<NodeIndex>>,
        /// One-way: packets from the first group to the others are lost, the way back works.
        one_way: bool,
    },
    /// The members stand in a ring, by their order, and each reaches only some on either side of it. Hosts that carry
    /// another's name stand outside and reach all nodes.
    Ring {
        /// How many on each side.
        reach: u32,
    },
    /// Packets from some nodes to others are dropped.
    Cut {
        /// The senders; `None`: all.
        from: Option<Vec<NodeIndex>>,
        /// The receivers; `None`: all.
        to: Option<Vec<NodeIndex>>,
        /// Which packets.
        transport: Transport,
    },
    /// The network gets worse for a while.
    Degrade(Degradation),
}

/// The properties and labels of a kind of fault.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Nature<'a> {
    /// The key that writes it into a scenario.
    pub key: &'static str,
    /// Whose machines or processes it is about; `None`: the network between all of them.
    pub nodes: Option<&'a [NodeIndex]>,
    /// What it does to the process on each of them.
    pub effect: Effect,
    /// Whether local clocks run true under it, and whatever arrives was sent just so.
    pub faithful: bool,
    /// What it is called when it begins; `{}` stands for the nodes.
    pub begins: Cow<'static, str>,
    /// The label of its end; empty: the end is not shown.
    pub ends: &'static str,
    /// What several of them are called.
    pub several: &'static str,
}

/// What a fault does to the process on a host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// It ends.
    Ends,
    /// It starts.
    Starts {
        /// Whether it may run until then.
        running: bool,
        /// What it finds on its disk.
        snapshot: OnDisk,
    },
    /// It is started anew, elsewhere.
    Moves {
        /// The new address.
        to: SocketAddr,
        /// What it finds on its disk.
        snapshot: OnDisk,
    },
    /// It goes on, and suffers.
    Suffers,
}

impl FaultKind {
    /// What is true of the fault by its kind.
    #[must_use]
    pub fn nature(&self) -> Nature<'_> {
        let starts = |running, snapshot| Effect::Starts { running, snapshot };
        let anew = Nature::of_fresh_start;
        match self {
            Self::Crash { nodes } => {
                Nature::of("crash", nodes, Effect::Ends, ("{} down", "", "crashes"))
            }
            Self::Restart { nodes, snapshot, running } => {
                let (begins, several) =
                    if *running { ("{} restarted", "restarts") } else { ("{} back", "returns") };
                Nature::of("restart", nodes, starts(*running, *snapshot), (begins, "", several))
            }
            Self::AddServer { nodes } => anew("add_server", nodes, "{} added as server"),
            Self::ReplaceServer { nodes } => anew("replace_server", nodes, "{} replaced"),
            Self::Wipe { nodes } => anew("wipe", nodes, "{} wiped"),
            Self::Pause { nodes, .. } => {
                Nature::of("pause", nodes, Effect::Suffers, ("{} paused", "resumed", "pauses"))
            }
            Self::Block { nodes, .. } => {
                Nature::of("block", nodes, Effect::Suffers, ("{} blocked", "unblocked", "blocks"))
            }
            Self::Slow { nodes, .. } => {
                let words = ("{} slow", "normal speed", "slow CPUs");
                Nature::of("slow", nodes, Effect::Suffers, words)
            }
            Self::Clock { nodes, drift_ppm, .. } => {
                let ends = if *drift_ppm == 0 { "" } else { "clock steady" };
                let words = ("clock of {}", ends, "clock faults");
                let nature = Nature::of("clock", nodes, Effect::Suffers, words);
                Nature { faithful: false, ..nature }
            }
            Self::WallClock { nodes, .. } => {
                let words = ("wall clock of {} set", "wall clock right", "clock faults");
                let nature = Nature::of("wall_clock", nodes, Effect::Suffers, words);
                Nature { faithful: false, ..nature }
            }
            Self::Move { node, to, snapshot } => {
                let effect = Effect::Moves { to: *to, snapshot: *snapshot };
                let nature =
                    Nature::of("move", std::slice::from_ref(node), effect, ("", "", "moves"));
                Nature { begins: format!("{{}} moves to {to}").into(), ..nature }
            }
            Self::Rekey { nodes, snapshot, .. } => {
                let words = ("new keyring for {}", "", "keyring changes");
                Nature::of("rekey", nodes, starts(true, *snapshot), words)
            }
            Self::Partition { one_way: true, .. } => {
                let words = ("one-way partition", "healed", "one-way partitions");
                Nature::of_network("partition", words)
            }
            Self::Partition { one_way: false, .. } => {
                Nature::of_network("partition", ("partition", "healed", "partitions"))
            }
            Self::Ring { .. } => Nature::of_network("partition", ("ring", "healed", "rings")),
            Self::Cut { transport, .. } => {
                let begins = match transport {
                    Transport::Udp => "UDP cut",
                    Transport::Tcp => "TCP cut",
                    Transport::Both => "cut",
                };
                Nature::of_network("cut", (begins, "healed", "cuts"))
            }
            Self::Degrade(how) => {
                let words = ("network degraded", "network restored", "degraded networks");
                let damage = [how.corrupt_ppm, how.truncate_ppm, how.replay_ppm];
                let faithful = damage.iter().all(Option::is_none);
                Nature { faithful, ..Nature::of_network("degrade", words) }
            }
        }
    }

    /// The nodes that it starts again at the same address and with the same keys; `None`: it is no kind of restart.
    pub fn restarted(&self) -> Option<&[NodeIndex]> {
        let (Self::Restart { nodes, .. }
        | Self::AddServer { nodes }
        | Self::ReplaceServer { nodes }
        | Self::Wipe { nodes }) = self
        else {
            return None;
        };
        Some(nodes)
    }

    /// Whether its hosts run new servers afterwards.
    pub const fn makes_servers(&self) -> bool {
        matches!(self, Self::AddServer { .. } | Self::ReplaceServer { .. })
    }

    /// How many nodes it lists.
    pub(super) fn names(&self) -> usize {
        let some = |nodes: &Option<Vec<NodeIndex>>| nodes.as_ref().map_or(0, Vec::len);
        match self {
            Self::Partition { groups, .. } => groups.iter().map(Vec::len).sum(),
            Self::Cut { from, to, .. } | Self::Degrade(Degradation { from, to, .. }) => {
                some(from) + some(to)
            }
            Self::Crash { .. }
            | Self::Restart { .. }
            | Self::AddServer { .. }
            | Self::ReplaceServer { .. }
            | Self::Wipe { .. }
            | Self::Pause { .. }
            | Self::Block { .. }
            | Self::Slow { .. }
            | Self::Clock { .. }
            | Self::WallClock { .. }
            | Self::Move { .. }
            | Self::Rekey { .. }
            | Self::Ring { .. } => self.nature().nodes.map_or(0, <[NodeIndex]>::len),
        }
    }

    /// Whether it has phases of quiet.
    const fn comes_and_goes(&self) -> bool {
        matches!(self, Self::Pause { cycle: Some(_), .. } | Self::Block { cycle: Some(_), .. })
    }

    /// The nodes that it degrades: they are paused, blocked or slow, have a wrong clock, or a bad link to all others.
    /// Their false positives are counted separately.
    #[must_use]
    pub fn sick(&self) -> &[NodeIndex] {
        match self {
            Self::Pause { nodes, .. }
            | Self::Block { nodes, .. }
            | Self::Slow { nodes, .. }
            | Self::Clock { nodes, .. }
            | Self::WallClock { nodes, .. } => nodes,
            Self::Cut { from, to, .. } | Self::Degrade(Degradation { from, to, .. })
                if from.is_some() != to.is_some() =>
            {
                from.as_deref().or(to.as_deref()).unwrap_or_default()
            }
            Self::Crash { .. }
            | Self::Restart { .. }
            | Self::AddServer { .. }
            | Self::ReplaceServer { .. }
            | Self::Wipe { .. }
            | Self::Move { .. }
            | Self::Rekey { .. }
            | Self::Partition { .. }
            | Self::Ring { .. }
            | Self::Cut { .. }
            | Self::Degrade(_) => &[],
        }
    }

    /// Whose snapshots the fault leaves for the next process to read.
    #[must_use]
    pub fn snapshots_of(&self) -> &[NodeIndex] {
        let nature = self.nature();
        match nature.effect {
            Effect::Starts { snapshot, .. } | Effect::Moves { snapshot, .. }
                if snapshot != OnDisk::None =>
            {
                nature.nodes.unwrap_or_default()
            }
            Effect::Starts { .. } | Effect::Moves { .. } | Effect::Ends | Effect::Suffers => &[],
        }
    }
}

impl Scenario {
    /// The moment of the last fault: its end if it lasts, otherwise when it strikes or begins for good. `None`: there is no
    /// fault, or one comes and goes to the end of the run, so that there is no time after it.
    #[must_use]
    pub fn last_fault(&self) -> Option<Nanos> {
        last_fault(self.faults.iter(), self.duration)
    }
}

/// The same of these faults in a run this long.
pub(crate) fn last_fault<'a>(
    faults: impl Iterator<Item = &'a Fault>,
    duration: Nanos,
) -> Option<Nanos> {
    let mut last = None;
    for fault in faults.filter(|fault| fault.at < duration) {
        let goes_on = fault.until.map_or(fault.kind.comes_and_goes(), |until| until >= duration);
        if goes_on {
            return None;
        }
        last = last.max(Some(fault.until.unwrap_or(fault.at)));
    }
    last
}

impl<'a> Nature<'a> {
    /// A fault of machines or processes.
    fn of(
        key: &'static str,
        nodes: &'a [NodeIndex],
        effect: Effect,
        (begins, ends, several): (&'static str, &'static str, &'static str),
    ) -> Self {
        Self {
            key,
            nodes: Some(nodes),
            effect,
            faithful: true,
            begins: begins.into(),
            ends,
            several,
        }
    }

    /// A restart, also of a process that runs, after which the process finds no snapshot.
    fn of_fresh_start(key: &'static str, nodes: &'a [NodeIndex], begins: &'static str) -> Self {
        let effect = Effect::Starts { running: true, snapshot: OnDisk::None };
        Self::of(key, nodes, effect, (begins, "", "restarts"))
    }

    /// A fault of the network: every process may feel it.
    fn of_network(
        key: &'static str,
        (begins, ends, several): (&'static str, &'static str, &'static str),
    ) -> Self {
        let effect = Effect::Suffers;
        Self { key, nodes: None, effect, faithful: true, begins: begins.into(), ends, several }
    }

    /// Whether it goes on until it ends; otherwise it happens in one instant.
    #[must_use]
    pub fn lasts(&self) -> bool {
        Key::named(self.key).is_some_and(|it| it.lasts)
    }
}

/// What a process that starts finds of the snapshot of the one before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnDisk {
    /// All that was written: it rejoins the members in it.
    Kept,
    /// Nothing: it joins by the start plan.
    None,
    /// The file up to a drawn byte.
    Torn,
    /// The file as it was after a drawn record before the last.
    Stale,
}

/// The phases of an intermittent fault, the same at all its nodes. The first is active.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cycle {
    /// How long each active phase lasts; above 0.
    pub on: Nanos,
    /// How long each phase of quiet lasts; above 0.
    pub off: Nanos,
}
