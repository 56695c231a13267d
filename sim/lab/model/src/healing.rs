//! Whom a node dials and joins by itself: docs/protocol.md, "Reconnecting", "Healing" and "Same cluster".

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::config::StateRules;
use uwasa_core::io::StreamId;
use uwasa_core::msg::swim::Ping;
use uwasa_core::pool::{NodeId, Vsn};
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::MemberStatus::{self, Alive, Failed, Leaving, Left};
use uwasa_core::wire::msgpack::Reader;
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::process::Process;
use super::step::Step;
use super::table::Row;
use super::wire::address;

/// The sequence number of a ping that asks for the standing, and the flags of that.
pub(super) const STANDING: u32 = u32::MAX;
const KNOWS_CALLER: u8 = 1;
const IS_FRESH: u8 = 2;
const KNOWS_NAME: u8 = 4;
const REAPED_MAX: usize = 128;
const FRESH_FOR: Nanos = 5 * SECOND;
const REFUSED_FOR: Nanos = 600 * SECOND;
const NEW_FOR: Nanos = 3_600 * SECOND;
/// That a node makes no attempt while it owes this many has a chance of e^-25.
const OWED_MAX: f64 = 25.0;

#[derive(Default)]
struct Seed {
    /// The member that had this address.
    member: Option<NodeId>,
    new_until: Nanos,
    fresh_since: Option<Nanos>,
    refused_until: Nanos,
    /// No live member was there at the last check.
    is_vacant: bool,
}

#[derive(Default)]
pub(super) struct Healing {
    /// The members that were reaped as failed, oldest first.
    reaped: Vec<(NodeId, SocketAddr)>,
    seeds: BTreeMap<SocketAddr, Seed>,
    has_met: bool,
    /// The digest of its seeds that it compares, and the one that it sends.
    listed: Option<u32>,
    announced: Option<u32>,
    /// Its seeds at the last check, and whether it was ever told to join another node.
    last_list: Vec<SocketAddr>,
    has_joined_other: bool,
    /// The attempts that it owes to failed members, and to reaped ones, and until when they are counted.
    owed: [f64; 2],
    counted_at: Nanos,
    pub(super) reconnects: Reconnects,
}

/// Without `heal_partitions`, a whole `reconnect_interval` passes between the end of one attempt and the next.
#[derive(Default)]
pub(super) struct Reconnects {
    /// The node has announced an attempt, and has not dialed yet.
    is_announced: bool,
    running: Option<StreamId>,
    ended_at: Option<Nanos>,
}

impl Reconnects {
    pub(super) fn begin(&mut self, step: &Step<'_>) -> Verdict {
        let interval = duration_nanos(step.config.reconnect_interval);
        let is_due = self.ended_at.is_none_or(|at| step.now >= at + interval);
        ensure!(is_due, "reconnects before its interval has passed");
        self.is_announced = true;
        Ok(())
    }

    /// The dial that follows the trace of an attempt is that attempt.
    pub(super) fn on_dial(&mut self, id: StreamId) {
        if std::mem::take(&mut self.is_announced) {
            self.running = Some(id);
        }
    }

    pub(super) fn on_closed(&mut self, id: StreamId, now: Nanos) {
        if self.running.take_if(|it| *it == id).is_some() {
            self.ended_at = Some(now);
        }
    }
}

impl Healing {
    pub(super) fn remember(&mut self, id: NodeId, addr: SocketAddr) {
        self.reaped.drain(..usize::from(self.reaped.len() == REAPED_MAX));
        self.reaped.push((id, addr));
    }

    pub(super) fn reaped(&self) -> impl Iterator<Item = NodeId> {
        self.reaped.iter().map(|it| it.0)
    }

    pub(super) fn forget(&mut self, id: NodeId) {
        self.reaped.retain(|it| it.0 != id);
    }
}

/// The flags and the name in an ack.
fn standing(payload: Option<&[u8]>) -> Option<(u8, &str)> {
    let (flags, name) = payload?.split_first()?;
    Some((*flags, str::from_utf8(name).ok()?))
}

/// The digest of the seed list in the body of an ack.
pub(super) fn seed_list(body: &[u8]) -> Option<u32> {
    let mut reader = Reader::new(body);
    for _ in 0..reader.map().ok()? {
        if reader.key().ok()? == b"Seeds" {
            return reader.u32().ok();
        }
        reader.skip().ok()?;
    }
    None
}

fn digest(seeds: &[SocketAddr], own: Option<SocketAddr>) -> u32 {
    let all: BTreeSet<_> = seeds.iter().copied().chain(own).collect_tree();
    crc32fast::hash(String::from_iter(all.iter().map(|it| it.to_string() + "\n")).as_bytes())
}

/// Whether the node must join a member of its snapshot that has answered with this payload.
pub(super) fn joins_remembered(payload: Option<&[u8]>) -> bool {
    standing(payload).is_none_or(|it| it.0 != 0)
}

impl Process {
    /// The application names seeds, in a join or for their check.
    pub(super) fn on_seed_list(&mut self, seeds: &[SocketAddr], is_check: bool, step: &Step<'_>) {
        if !step.rules.compare_seed_lists {
            return;
        }
        self.healing.has_joined_other |=
            !is_check && !step.rules.is_serf() && seeds.iter().any(|it| *it != self.own().addr());
        if is_check {
            self.healing.last_list = seeds.to_vec();
            let failed = self.table.iter().filter(|it| it.status == Some(Failed)).map(Row::addr);
            let mut absent = failed.chain(self.healing.reaped.iter().map(|it| it.1));
            let counts =
                seeds.iter().any(|it| *it != seeds[0]) || absent.any(|it| seeds.contains(&it));
            self.healing.listed = counts.then(|| digest(seeds, None));
        }
        if !seeds.is_empty() && (is_check || self.healing.announced.is_none()) {
            self.healing.announced = Some(digest(seeds, Some(self.own().addr())));
        }
    }

    pub(super) fn is_absent(&self, id: NodeId) -> bool {
        self.status(Some(id)) == Some(Failed) || self.healing.reaped.iter().any(|it| it.0 == id)
    }

    fn status(&self, id: Option<NodeId>) -> Option<MemberStatus> {
        self.table.get(id?)?.status
    }

    fn is_fresh(&self) -> bool {
        self.table.count(|it| it.status.is_some()) <= 1 && self.healing.reaped.is_empty()
    }

    /// The address of a member that is to be found again.
    pub(super) fn absent_at(&self, id: NodeId) -> Option<SocketAddr> {
        let failed = self.table.get(id).filter(|it| it.status == Some(Failed)).map(Row::addr);
        let reaped = || self.healing.reaped.iter().find(|it| it.0 == id).map(|it| it.1);
        failed.or_else(reaped).filter(|_| self.commands.is_alive())
    }

    /// Checks the payload of the node's ack to a ping on a stream.
    pub(super) fn check_standing(
        &self,
        ping: &Ping<'_>,
        payload: Option<&[u8]>,
        seeds: Option<u32>,
        step: &Step<'_>,
    ) -> Verdict {
        if ping.seq_no != STANDING || step.rules == StateRules::serf() {
            ensure!(payload.is_none(), "sends a standing that it should not");
            return Ok(());
        }
        let (name, addr) = (ping.source.node, address(ping.source.addr, ping.source.port));
        let id = step.pool.find(name);
        let row = id.and_then(|it| self.table.get(it)).filter(|it| it.status.is_some());
        let knows_caller = row.is_some_and(|it| it.status != Some(Left) && Some(it.addr()) == addr)
            || id.zip(addr).is_some_and(|it| self.healing.reaped.contains(&it))
            || addr.and_then(|it| self.healing.seeds.get(&it)).is_some_and(|it| {
                it.is_vacant
                    && (it.member.is_some()
                        || it.new_until == 0
                        || self.is_fresh()
                        || step.rules.is_serf())
            });
        let knows_name = row.is_some() || self.restart.addr_of(name).is_some();
        let flags = u8::from(knows_caller) * KNOWS_CALLER
            + u8::from(self.is_fresh()) * IS_FRESH
            + u8::from(knows_name) * KNOWS_NAME;
        let open = u8::from(self.restart.may_remember(name)) * KNOWS_NAME;
        let found = standing(payload).filter(|it| it.1 == step.name(self.me)).map(|it| it.0);
        ensure!(
            !self.commands.is_alive() || found == Some(flags) || found == Some(flags | open),
            "tells {name} the standing {found:?} instead of {flags}"
        );
        ensure!(
            !self.commands.is_alive()
                || seeds
                    == self.healing.announced.filter(|it| !(knows_caller
                        || self.healing.has_joined_other
                            && *it == digest(&[self.own().addr()], None))),
            "tells {name} a wrong digest of its seeds"
        );
        Ok(())
    }

    /// An agent has answered to the name of a member that was absent at the dial. Returns whether the node must join it.
    pub(super) fn on_found(&mut self, id: NodeId, payload: Option<&[u8]>) -> bool {
        let flags = standing(payload).map(|it| it.0);
        let row = self.table.get(id).filter(|it| it.status.is_some());
        if self.absent_at(id).is_none() {
            return false;
        }
        let joins = match row {
            None => flags.is_some_and(|it| it & KNOWS_CALLER != 0),
            Some(it) if it.profile.vsn == Vsn::default() => !self.has_peers() || flags != Some(0),
            Some(_) => true,
        };
        if !joins {
            self.healing.forget(id);
        }
        joins
    }

    /// Returns the seeds that the node must ping.
    pub(super) fn vacant_seeds(&mut self, listed: &[SocketAddr], now: Nanos) -> Vec<SocketAddr> {
        self.healing.has_met |= !self.is_fresh();
        let (seeds, mut pinged) = (&mut self.healing.seeds, Vec::new());
        let new_until = if seeds.is_empty() { 0 } else { now + NEW_FOR };
        seeds.values_mut().for_each(|it| it.is_vacant = false);
        for addr in listed {
            let seed = seeds.entry(*addr).or_insert_with(|| Seed { new_until, ..Seed::default() });
            let there = self.table.iter().filter(|it| it.status.is_some() && it.addr() == *addr);
            if let Some(row) = there.max_by_key(|it| it.status == Some(Alive)) {
                let before = seed.member.replace(row.profile.node);
                if matches!(row.status, Some(Alive | Leaving)) {
                    *seed = Seed { member: seed.member, ..Seed::default() };
                    continue;
                } else if before.is_none() && row.status == Some(Failed) {
                    seed.refused_until = 0;
                }
            }
            let is_first = !std::mem::replace(&mut seed.is_vacant, true);
            pinged.extend((is_first && seed.refused_until <= now).then_some(*addr));
        }
        pinged
    }

    /// An agent has answered at a seed's address. Returns whether the node must join it.
    pub(super) fn trusts(
        &mut self,
        to: SocketAddr,
        ack: Option<&[u8]>,
        seeds: Option<u32>,
        step: &Step<'_>,
    ) -> bool {
        let (flags, name) = standing(ack).unwrap_or_default();
        let (peer, member) = (step.pool.find(name), self.healing.seeds[&to].member);
        let (is_failed, is_live) =
            (self.status(member) == Some(Failed), self.status(peer) == Some(Alive));
        let is_same = member.is_some() && peer == member;
        let is_strict = !step.rules.is_serf();
        let has_seed = self.healing.seeds.values().any(|it| self.status(it.member) == Some(Alive));
        let has_moved = !is_strict || !has_seed && self.status(peer) == Some(Failed);
        let is_back = is_strict
            && is_same
            && step.rules.compare_seed_lists
            && seeds == Some(digest(&self.healing.last_list, None));
        let has_company = self.table.count(|it| it.is_live() && it.profile.node != self.me) > 0;
        let follows = !has_company || !is_strict;
        let has_suspects =
            self.table.count(|it| it.state == Some(uwasa_core::trace::MemberState::Suspect)) > 0;
        let seed = self.healing.seeds.entry(to).or_default();
        let (is_new, is_added) =
            (step.now < seed.new_until, is_strict && member.is_none() && seed.new_until > 0);
        seed.fresh_since = (flags & IS_FRESH != 0).then(|| seed.fresh_since.unwrap_or(step.now));
        let is_known = flags & KNOWS_CALLER != 0
            || is_failed && is_same
            || seeds.is_some() && seeds == self.healing.listed && !is_added
            || is_back
            || is_new && has_moved
            || !self.healing.has_met;
        let restarted_at = seed.fresh_since.filter(|at| {
            is_same || is_failed || is_new && (follows || has_suspects || step.now - at < FRESH_FOR)
        });
        if !is_known
            && restarted_at.is_some_and(|at| {
                let may_be_founder = !follows || has_seed && seeds.is_some();
                step.now - at < FRESH_FOR || may_be_founder && !is_same && !is_failed
            })
        {
            return false;
        }
        let joins = (is_known || restarted_at.is_some()) && peer != Some(self.me);
        if !joins || is_live {
            seed.refused_until = step.now + REFUSED_FOR;
        }
        joins
    }

    /// The node has dialed an address. Returns whether an absent member has it.
    pub(super) fn count_attempt(&mut self, to: SocketAddr) -> bool {
        let is_failed = self.table.iter().any(|it| it.status == Some(Failed) && it.addr() == to);
        let is_reaped = self.healing.reaped.iter().any(|it| it.1 == to);
        for (owed, is_paid) in self.healing.owed.iter_mut().zip([is_failed, is_reaped]) {
            *owed = if is_paid { 0.0 } else { *owed };
        }
        is_failed || is_reaped
    }

    /// The attempts are random, so a node is wrong only once it is far behind. They are counted once per `reconnect_interval`.
    pub(super) fn check_attempts(&mut self, step: &Step<'_>) -> Verdict {
        let (interval, rules) = (duration_nanos(step.config.reconnect_interval), step.rules);
        let since = self.healing.counted_at.max(self.table.changed_at).max(self.late_at);
        let Reconnects { running, ended_at, .. } = self.healing.reconnects;
        let since = since.max(ended_at.unwrap_or(0));
        if interval == 0 || step.now < since + interval || running.is_some() {
            return Ok(());
        }
        self.healing.counted_at = step.now;
        let (failed, reaped) =
            (self.table.count(|it| it.status == Some(Failed)), self.healing.reaped.len());
        let others = self.table.count(|it| it.status.is_some() && it.status != Some(Failed));
        let live = self.table.count(Row::is_live).max(others);
        let ticks = match (failed, reaped) {
            _ if !self.commands.is_alive() => [0.0; 2],
            _ if !rules.heal_partitions => [1.0, 0.0],
            (_, 0) => [4.0, 0.0],
            (0, _) => [0.0, 2.0],
            _ => [3.0, 1.0],
        };
        for (kind, (count, word)) in [(failed, "failed"), (reaped, "reaped")].iter().enumerate() {
            let miss = 1.0 - (*count as f64 / live.max(1) as f64).min(0.99);
            self.healing.owed[kind] -= ticks[kind] * libm::log(miss);
            ensure!(self.healing.owed[kind] < OWED_MAX, "does not dial its {word} members");
        }
        Ok(())
    }
}
