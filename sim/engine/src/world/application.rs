//! The interface of what runs on the hosts beside their gossip nodes, such as `consul` agents.
//!
//! An application has its own event queue and random streams, so a run without one is unaffected by it.

use std::any::Any;
use std::fmt::Debug;

use uwasa_core::command::Command;
use uwasa_core::event::{MemberEvent, UserEvent};
use uwasa_core::node::Node;
use uwasa_core::pool::{NodeId, Pool};
use uwasa_core::tags::Tags;
use uwasa_core::time::Instant;
use uwasa_core::why::Evidence;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario};

use super::host::{Host, ProcessId};
use super::tap::Tapped;
use crate::clock::Clock;
use crate::digest::Digest;
use crate::fact::WorldView;
use crate::net::Fabric;
use crate::observer::Observers;
use uwasa_consul_types::Contact;

/// The application of one world, on all its hosts.
///
/// Methods without a [`Context`] only take note. The world then calls [`Self::catch_up`] and applies the effects, until neither
/// is pending.
pub trait HostSoftware: Any + Debug + Send {
    /// When something is due next; [`Nanos::MAX`]: never.
    fn deadline(&self) -> Nanos;

    /// Does what is due at [`Self::deadline`].
    fn step(&mut self, context: &mut Context<'_>);

    /// What is to be done before virtual time goes on.
    fn pending(&mut self) -> Option<Pending>;

    /// Does the work that [`Pending::Work`] stands for.
    fn catch_up(&mut self, context: &mut Context<'_>);

    /// The run is over.
    fn finish(&mut self, context: &mut Context<'_>);

    /// Emits the facts of the last call that had a [`Context`].
    fn report(&mut self, observers: &mut Observers<'_>, world: WorldView<'_>);

    /// A process has started or ended, or a fault has begun or ended.
    fn on_hosts_changed(&mut self);

    /// The gossip node of a process reports members.
    fn on_members(&mut self, process: ProcessId, event: &MemberEvent, pool: &Pool);

    /// The gossip node of a process delivers a user event.
    fn on_user_event(&mut self, _process: ProcessId, _event: &UserEvent) {}

    /// The gossip node of a process reports a query, a reply to one of its own, or the result of a path test.
    fn on_tapped(&mut self, process: ProcessId, told: Tapped);

    /// The contact of the process on this host with its cluster, which decides whether it joins its seeds again.
    fn contact(&self, host: NodeIndex, now: Instant) -> Contact;

    /// A gossip join of this host has ended, or is not needed.
    fn on_join_done(&mut self, host: NodeIndex);

    /// The scenario asks a host to leave. Returns whether the application does that, by [`Effect::LeaveGossip`] and
    /// [`Effect::Exit`].
    fn leave(&mut self, host: NodeIndex, exit_after: Nanos) -> bool;

    /// The gossip node of a host has left, as [`Effect::LeaveGossip`] asked.
    fn on_left(&mut self, host: NodeIndex);

    /// The next process on this host is a new server; `is_wiped`: with an empty data directory.
    fn renew(&mut self, host: NodeIndex, is_wiped: bool);

    /// The gossip tags that the next process on this host gives itself.
    fn tags(&self, host: NodeIndex) -> Option<Tags>;

    /// Whether a fault that is due must wait for [`Effect::BeginFault`].
    fn defers_fault(&mut self, fault: u32) -> bool;

    /// Whether a fault that is to end has never begun.
    fn misses_fault(&mut self, fault: u32) -> bool;

    /// Whether a fault names roles, so that [`Self::resolve_fault`] must choose its hosts.
    fn has_roles(&self, fault: u32) -> bool;

    /// That fault with the present hosts of its roles. `written` is the scenario without any resolved fault.
    fn resolve_fault(
        &mut self,
        fault: u32,
        written: &Scenario,
        context: &mut Context<'_>,
    ) -> FaultKind;
}

/// The part of the world that an application sees and changes.
pub struct Context<'a> {
    pub scenario: &'a Scenario,
    pub fabric: &'a mut Fabric,
    pub clocks: &'a [Clock],
    pub hosts: &'a [Host],
    pub nodes: &'a [Option<Node>],
    pub pool: &'a Pool,
    /// What each node keeps for `why`; empty unless it was asked for.
    pub evidence: &'a [Evidence],
    pub digest: &'a mut Digest,
    pub notes: &'a mut Vec<String>,
    /// How far the application's clocks are ahead of those of the hosts. It sets this itself.
    pub head_start: Nanos,
    /// How much of that head start it has yet to run through, while the world stands at time zero.
    pub behind: Nanos,
}

impl Context<'_> {
    /// What the application's clock on a host shows.
    #[inline]
    pub fn local(&self, node: NodeIndex) -> Instant {
        Instant::from_nanos(self.local_in_run(node).as_nanos() - self.behind)
    }

    /// The same, but during the head start, what it will show when the run begins.
    #[inline]
    pub fn local_in_run(&self, node: NodeIndex) -> Instant {
        let now = self.fabric.now;
        let clock = self.clocks.get(node as usize);
        Instant::from_nanos(
            clock.map_or(now, |clock| clock.local(now)).saturating_add(self.head_start),
        )
    }

    /// When it shows that.
    #[inline]
    pub fn when(&self, node: NodeIndex, local: Instant) -> Nanos {
        let local = local.as_nanos().saturating_sub(self.head_start);
        self.clocks.get(node as usize).map_or(local, |clock| clock.virtual_time(local))
    }
}

/// What an application waits for.
pub enum Pending {
    /// A call of [`HostSoftware::catch_up`].
    Work,
    Effect(Effect),
}

/// What the world must do for an application.
pub enum Effect {
    /// The application's graceful leave has reached gossip.
    LeaveGossip(NodeIndex),
    /// The process has left, and exits after this time.
    Exit { host: NodeIndex, life: u32, after: Nanos },
    /// The process exits without leaving.
    Quit(NodeIndex),
    /// Some other member forces this one to leave.
    ForceLeave(NodeIndex),
    /// The power fails.
    Crash(NodeIndex),
    /// The power is back, unless something else has started the host since this life.
    Boot { host: NodeIndex, life: u32 },
    /// The process is killed and started again.
    Restart(NodeIndex),
    /// The trigger of this fault has come.
    BeginFault(u32),
    /// The gossip node of the host broadcasts a user event or a query.
    Broadcast(NodeIndex, Box<Command>),
    /// It answers a query.
    Respond(NodeIndex, Box<Command>),
    /// It pings a member with a datagram of full size and over TCP.
    TestPath(NodeIndex, NodeId),
}
