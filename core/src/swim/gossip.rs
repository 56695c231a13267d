//! Gossip: when it ticks, whom it goes to, and which facts ride along.

use crate::base::math::retransmit_limit;
use crate::base::time::{Instant, duration_nanos, next_tick};
use crate::base::timers::TimerKind;
use crate::config::{Config, Mutant};
use crate::layer::{Send, SwimCx};
use crate::pool::NodeId;
use crate::queue::{BroadcastQueue, Take, Taken};
use crate::swim::table::VsnCount;
use crate::swim::{MemberTable, PackedFact, Swim};
use crate::trace::MemberState;

impl Swim {
    /// Arms the gossip tick, if it is not armed: ticks happen only while something is queued, their phase is fixed.
    pub(crate) fn arm_gossip(&self, cx: &mut SwimCx<'_>) {
        if cx.timers.is_set(TimerKind::Gossip) || cx.config.gossip_nodes == 0 {
            return;
        }
        let interval = duration_nanos(cx.config.gossip_interval);
        if interval > 0 {
            let next = self
                .paid_at(cx.now)
                .unwrap_or_else(|| next_tick(cx.now, interval, self.gossip_phase));
            cx.timers.set(TimerKind::Gossip, next);
        }
    }

    /// Gossips now and keeps that rhythm from here on.
    pub(crate) fn gossip_at_once(&mut self, cx: &mut SwimCx<'_>) {
        let interval = duration_nanos(cx.config.gossip_interval);
        if interval > 0 && cx.config.gossip_nodes > 0 {
            self.gossip_phase = cx.now.as_nanos() % interval;
            cx.timers.set(TimerKind::Gossip, cx.now);
        }
    }

    /// Chooses the targets of one gossip tick; `node` fills one packet for each from what is queued.
    pub(super) fn on_gossip_tick(&mut self, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::Gossip);
        self.pay_round(cx);
        let (me, now, config) = (self.me, cx.now, cx.config);
        let neighbor = self.next_neighbor(cx);
        let mut chosen = self.next_reachable(neighbor, cx);
        chosen.extend(neighbor);
        let random = config.gossip_nodes as usize - chosen.len();
        let others = self.table.random(random, cx.rng, |table, id| {
            id != me && !chosen.contains(&id) && hears_gossip(table, id, now, config)
        });
        for target in chosen.into_iter().chain(others) {
            if let Some(member) = self.table.get(target) {
                cx.send(Send::Gossip { to: member.profile });
            }
        }
    }

    /// Whether facts are queued.
    pub(crate) fn has_broadcasts(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(crate) fn facts(&self) -> &BroadcastQueue<PackedFact> {
        &self.queue
    }

    pub(crate) fn facts_mut(&mut self) -> &mut BroadcastQueue<PackedFact> {
        &mut self.queue
    }

    /// Queued facts.
    pub(crate) fn broadcasts_len(&self) -> usize {
        self.queue.len()
    }

    /// How often each broadcast is sent in a table of the current size.
    pub(crate) fn transmit_limit(&self, config: &Config) -> u32 {
        if config.is_mutant(Mutant::TransmitLimitIgnored) {
            return u32::MAX;
        }
        retransmit_limit(config.retransmit_mult, self.table.len())
    }

    /// Whether eager rounds, the late round and the repeats under loss apply. Otherwise this node gossips with Serf's timing.
    ///
    /// An agent of Serf that restarts without a snapshot runs every event that gossip still brings, so gossip must not last longer than
    /// Serf's. Eager rounds without the late round would end sooner than Serf's, and a short blackout could swallow them all. So all
    /// members in the table must have the same mark as this node, including the dead and those that have left, because they may be
    /// restarting.
    pub(crate) fn gossips_eagerly(&self, config: &Config) -> bool {
        let is_alike = |pair: &[VsnCount; 2]| pair[0].vsn.has_mark() == pair[1].vsn.has_mark();
        config.rules().eager_gossip && self.table.versions().array_windows().all(is_alike)
    }

    /// Hands out facts that fit.
    pub(crate) fn take_broadcasts(&mut self, take: Take, emit: impl FnMut(&PackedFact)) -> Taken {
        self.queue.take(take, emit, |_finished| ())
    }
}

/// Suspects must hear of it to refute; the recently dead too. Those who left are not told.
pub(super) fn hears_gossip(table: &MemberTable, id: NodeId, now: Instant, config: &Config) -> bool {
    let is_recent = |at| now.nanos_since(at) <= duration_nanos(config.gossip_to_the_dead);
    table.get(id).is_some_and(|member| match member.state {
        MemberState::Alive | MemberState::Suspect => true,
        MemberState::Dead => table.changed_at(id).is_some_and(is_recent),
        MemberState::Left => false,
    })
}
