//! Decides whether the agent at a seed's address belongs to this cluster, and may be joined again.
//!
//! docs/protocol.md, "Same cluster". Addresses are reused, and so are names that derive from them. A join cannot be undone, so
//! in doubt the clusters stay apart.
//!
//! The *caller* is the node that checks a seed, and the *target* is the agent that answers.
//!
//! **A seed at whose address there is no live member.** Call the member that the caller last saw at this address the *previous member*.
//! The caller joins in each of these cases:
//!
//! - The caller has never known another member. It then joins whatever answers.
//! - The target knows the caller.
//! - The previous member has failed, and the target has its name.
//! - The target has been fresh for 5 s, and either the previous member has failed or the target has its name.
//! - The target's `Seeds` matches the caller's seed list. The only seed of any cluster may list just itself, so a list with a single
//!   address counts only if a failed or reaped member had that address, or if the target has the name of the previous member.
//!
//! For example, all hosts list the seeds 10.0.0.1 and 10.0.0.2. The first seed leaves, and a host with another name and the same seed
//! list takes its address. The callers join that host because the lists match. They would not join a host with other seeds.
//!
//! **A new address of a seed's DNS name,** at which the caller has not seen a member yet. A matching seed list does not count here,
//! because the name may have been pointed at another cluster. The caller joins if it has never known another member, or if the target
//! knows the caller. During the first hour after the address has appeared, it also joins in these two cases:
//!
//! - The target has the name of a failed member, and none of the caller's seeds is alive.
//! - The target has been fresh for 5 s, and the caller has no live peer. A caller that is one of its own seeds also requires that the
//!   target sends no `Seeds`.
//!
//! For example, `seed.example.com` moves to a host that has just started alone. A caller that has lost all its peers joins that host. A
//! caller that still has peers does not, because the host may be the first of another cluster.

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};

use crate::base::collections::CollectTree as _;
use crate::base::time::{Instant, SECOND};
use crate::config::StateRules;
use crate::layer::SwimCx;
use crate::note::Note;
use crate::pool::{NodeId, Pool};
use crate::serf::Serf;
use crate::swim::Swim;
use crate::trace::MemberStatus;
use crate::wire::standing::Standing;

/// How long a seed is left alone that answered without becoming a member.
const ANSWERED_PAUSE: u64 = 600 * SECOND;
/// How long a new address behind a seed's name may be that of its successor. If no agent comes up there, it may go to anybody.
const NEW_FOR: u64 = 3_600 * SECOND;
/// How long an agent must have known nobody before it counts as restarted, and not as on its way into another cluster.
const FRESH_FOR: u64 = 5 * SECOND;
/// Beyond so many addresses, those that are no longer listed are forgotten. Until then they outlast a failed DNS lookup.
const SEEDS_MAX: usize = 1_024;

#[derive(Clone, Debug, Default)]
struct Seed {
    /// The member that was last seen at this address.
    member: Option<NodeId>,
    /// Until then it is new: a name in the seed list has begun to resolve to it, and no member was seen there yet.
    new_until: Instant,
    /// Since then it has answered as an agent that knows nobody.
    fresh_since: Option<Instant>,
    paused_until: Instant,
    /// The last check has dialed it, or would have but for the pause.
    is_dialed: bool,
}

/// What a node has seen at the addresses of its seeds.
#[derive(Clone, Debug, Default)]
pub(super) struct Seeds {
    by_addr: BTreeMap<SocketAddr, Seed>,
    /// This node has known another member.
    has_met: bool,
    /// The digest of the addresses of the last check.
    digest: Option<u32>,
    /// The address of that check, if it had just one.
    only: Option<SocketAddr>,
}

impl Seed {
    /// A seed's name has moved here, and no member was here yet. It may have been pointed at another cluster.
    fn is_unproven(&self) -> bool {
        self.member.is_none() && self.new_until != Instant::ZERO
    }
}

impl Seeds {
    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(self.by_addr.values().filter_map(|it| it.member));
    }
}

impl Serf {
    /// Until the first check of the seeds, those of the first join stand in for them. That join can take `tcp_timeout`.
    pub(crate) fn assume_seed_list(&mut self, seeds: &[SocketAddr], swim: &Swim, cx: &SwimCx<'_>) {
        let own = cx.pool.profile(swim.own().profile).socket_addr();
        self.has_joined_other |= !cx.config.rules().is_serf() && seeds.iter().any(|it| *it != own);
        if self.seed_list.is_none() {
            self.set_seed_list(seeds, swim, cx);
        }
    }

    /// The digest includes this node's address, since only callers that have it as a seed compare it.
    fn set_seed_list(&mut self, seeds: &[SocketAddr], swim: &Swim, cx: &SwimCx<'_>) {
        if cx.config.rules().compare_seed_lists && !seeds.is_empty() {
            let own = cx.pool.profile(swim.own().profile).socket_addr();
            self.seed_list = Some(digest(&[seeds, &[own]].concat()));
        }
    }

    /// The only seed of any cluster may list just itself. So a list of one address counts only if its member has failed.
    fn is_evidence(&self, listed: &[SocketAddr], swim: &Swim, pool: &Pool) -> bool {
        let addr = |id| Some(pool.profile(swim.record(id)?.profile).socket_addr());
        let mut absent =
            self.departed.failed().filter_map(addr).chain(self.formers().map(|(_, at)| at));
        listed.iter().any(|it| *it != listed[0]) || absent.any(|it| listed.contains(&it))
    }

    /// Takes the addresses to which the seed list resolves now. Returns those to dial.
    pub(crate) fn seeds_to_dial(
        &mut self,
        listed: &[SocketAddr],
        swim: &Swim,
        cx: &SwimCx<'_>,
    ) -> Vec<SocketAddr> {
        let has_met = !self.is_fresh(swim);
        self.set_seed_list(listed, swim, cx);
        let is_evidence =
            cx.config.rules().compare_seed_lists && self.is_evidence(listed, swim, cx.pool);
        let seeds = self.seeds.get_or_insert_default();
        seeds.digest = is_evidence.then(|| digest(listed));
        seeds.only = listed.first().copied().filter(|one| listed.iter().all(|it| it == one));
        let new_until =
            if seeds.by_addr.is_empty() { Instant::ZERO } else { cx.now.plus_nanos(NEW_FOR) };
        seeds.has_met |= has_met;
        seeds.by_addr.values_mut().for_each(|seed| seed.is_dialed = false);
        let (members, mut dialed) = (members_by_addr(swim, cx.pool), Vec::new());
        if seeds.by_addr.len() > SEEDS_MAX {
            seeds.by_addr.retain(|addr, _| listed.contains(addr));
        }
        for addr in listed {
            let seed =
                seeds.by_addr.entry(*addr).or_insert_with(|| Seed { new_until, ..Seed::default() });
            match members.get(addr) {
                Some(&(member, MemberStatus::Alive | MemberStatus::Leaving)) => {
                    *seed = Seed { member: Some(member), ..Seed::default() };
                    continue;
                }
                // A member of the snapshot gets its record late, so the last answer was judged without it.
                Some(&(member, MemberStatus::Failed)) if seed.member.is_none() => {
                    (seed.member, seed.paused_until) = (Some(member), Instant::ZERO);
                }
                Some(&(member, _)) => seed.member = Some(member),
                None => {}
            }
            if !core::mem::replace(&mut seed.is_dialed, true) && seed.paused_until <= cx.now {
                dialed.push(*addr);
            }
        }
        dialed
    }

    /// The seeds at whose address there is no live member.
    pub(crate) fn dialed_seeds(&self) -> impl Iterator<Item = SocketAddr> {
        let seeds = self.seeds.iter().flat_map(|seeds| &seeds.by_addr);
        seeds.filter(|(_, seed)| seed.is_dialed).map(|(addr, _)| *addr)
    }

    /// An agent has answered at `addr`; Go's says nothing about its standing. Returns whether to join it.
    pub(crate) fn trusts_seed(
        &mut self,
        addr: SocketAddr,
        standing: Option<Standing<'_>>,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) -> bool {
        let Some(seeds) = &mut self.seeds else { return false };
        let status = |id: Option<NodeId>| Some(swim.record(id?)?.status);
        let has_seed =
            seeds.by_addr.values().any(|it| status(it.member) == Some(MemberStatus::Alive));
        let is_only = seeds.only == Some(addr);
        let Some(seed) = seeds.by_addr.get_mut(&addr) else { return false };
        let peer = standing.and_then(|it| cx.pool.find(it.name));
        let is_fresh = standing.is_some_and(|it| it.is_fresh);
        seed.fresh_since = is_fresh.then(|| seed.fresh_since.unwrap_or(cx.now));
        let is_failed = status(seed.member) == Some(MemberStatus::Failed);
        let is_same = seed.member.is_some() && peer == seed.member;
        let (rules, is_new) = (cx.config.rules(), cx.now < seed.new_until);
        let is_strict = !rules.is_serf();
        let expected = match is_strict {
            true if seed.is_unproven() => None,
            true if is_same && is_only && rules.compare_seed_lists => Some(digest(&[addr])),
            _ => seeds.digest,
        };
        let has_same_seeds = expected.is_some() && standing.and_then(|it| it.seed_list) == expected;
        let has_moved =
            is_new && (!is_strict || !has_seed && status(peer) == Some(MemberStatus::Failed));
        let is_known =
            standing.is_some_and(|it| it.knows_caller) || is_failed && is_same || has_same_seeds;
        let is_trusted = is_known || has_moved || !seeds.has_met;
        // The name may have been pointed at the first host of another cluster. Only a node that has lost all members follows it.
        let follows = swim.alive_len() <= 1 || !is_strict;
        let has_waited =
            seed.fresh_since.is_some_and(|since| cx.now.nanos_since(since) >= FRESH_FOR);
        // It may not have noticed that loss yet.
        let may_follow = follows || !has_waited || swim.has_suspects();
        let may_be_restarted = is_fresh && (is_same || is_failed || is_new && may_follow);
        // Beside a live seed, a lone agent whose own seeds do not lead here may be the first of another cluster.
        let may_be_founder = has_seed && standing.is_some_and(|it| it.seed_list.is_some());
        let is_settled = has_waited && (is_same || is_failed || follows && !may_be_founder);
        if !is_trusted && may_be_restarted && !is_settled {
            return false;
        }
        let is_trusted = (is_trusted || may_be_restarted) && peer != Some(swim.me());
        // A live member may answer at a second address.
        if !is_trusted || status(peer) == Some(MemberStatus::Alive) {
            seed.paused_until = cx.now.plus_nanos(ANSWERED_PAUSE);
        }
        // A failed member that runs Go's agent is found by name.
        if !is_trusted && peer != Some(swim.me()) && (standing.is_some() || !is_failed) {
            let former = seed.member;
            cx.note(|| Note::Stranger { addr, former });
        }
        is_trusted
    }

    /// What this node tells a caller that asks for its standing.
    pub(crate) fn standing<'a>(
        &self,
        (name, addr): (&str, Option<SocketAddr>),
        rules: &StateRules,
        swim: &Swim,
        pool: &'a Pool,
    ) -> Standing<'a> {
        let is_member = |id| match swim.record(id) {
            Some(it) => {
                it.status != MemberStatus::Left
                    && Some(pool.profile(it.profile).socket_addr()) == addr
            }
            None => self.formers().any(|(former, at)| former == id && Some(at) == addr),
        };
        let seed = self.seeds.as_ref().zip(addr).and_then(|(it, addr)| it.by_addr.get(&addr));
        let is_strict = !rules.is_serf() && !self.is_fresh(swim);
        let is_seed = seed.is_some_and(|it| it.is_dialed && !(is_strict && it.is_unproven()));
        let knows_caller = is_seed || pool.find(name).is_some_and(is_member);
        // The only seed of a cluster has no reason to join anybody.
        let has_moved_on = |list| {
            self.has_joined_other
                && list == digest(&[pool.profile(swim.own().profile).socket_addr()])
        };
        Standing {
            name: pool.name(swim.me()),
            knows_caller,
            seed_list: self.seed_list.filter(|it| !knows_caller && !has_moved_on(*it)),
            is_fresh: self.is_fresh(swim),
            knows_name: pool.find(name).is_some_and(|id| swim.record(id).is_some()),
        }
    }

    /// Whether this node knows of no other member, in any status.
    fn is_fresh(&self, swim: &Swim) -> bool {
        swim.records_len() <= 1 && self.absent_len() == 0
    }
}

/// The CRC-32 of the distinct addresses in order, one per line.
fn digest(seeds: &[SocketAddr]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    let seeds: BTreeSet<_> = seeds.iter().copied().collect_tree();
    seeds.iter().for_each(|addr| hasher.update(format!("{addr}\n").as_bytes()));
    hasher.finalize()
}

/// The member at each address; a live one takes precedence.
fn members_by_addr(swim: &Swim, pool: &Pool) -> BTreeMap<SocketAddr, (NodeId, MemberStatus)> {
    let with = |is_alive| {
        let records =
            swim.records().filter(move |(_, it)| (it.status == MemberStatus::Alive) == is_alive);
        records.map(|(id, it)| (pool.profile(it.profile).socket_addr(), (id, it.status)))
    };
    with(false).chain(with(true)).collect_tree()
}
