//! Full state exchange: writing the local state, merging a remote one.

use smallvec::SmallVec;

use super::sessions::Sender;
use super::{Node, Turn};
use crate::layer::Action;
use crate::msg::serf::SerfMessageType;
use crate::msg::swim::{PushPullHeader, PushPullNode};
use crate::pool::{NodeId, Pool, Vsn};
use crate::serf::state::Origin;
use crate::stats::{DropReason, bump};
use crate::swim::{RemoteEntry, RemoteVersions};
use crate::trace::{MemberState, Trace};
use crate::wire::serf::decode_state_knowing;
use crate::wire::swim::{PushPull, PushPullNodes, encode_push_pull_header};
use crate::wire::told::Tables;

/// Distinct version bytes one remote state may show; more is refused as nonsense.
const VERSIONS_MAX: usize = 64;
/// Before an answer to an unheard leave arrives, the same leave may be forced again so many times: a later one of the same
/// time as the answer would stand against it for ever, since a state exchange finds nothing newer on either side.
const UNHEARD_LEAVES_MAX: u64 = 64;

/// The own full state as it was last written. In a quiet cluster the peer's state has the same bytes, and need not be
/// read at all.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Said {
    /// Of the member table.
    version: u64,
    /// Hash of all entries.
    nodes: u64,
    /// Hash of all statuses.
    statuses: u64,
}

impl Node {
    /// Appends the own push/pull message to `out`: every record, then the Serf state. `shared`: what another node may have
    /// said in the same words; `None` if there is none.
    pub(super) fn encode_state(
        &mut self,
        join: bool,
        pool: &Pool,
        user_state: &mut Vec<u8>,
        shared: Option<&mut Tables>,
        out: &mut Vec<u8>,
    ) {
        let said = self.is_said(|_| true).then_some(self.said);
        let told = said.zip(shared.as_deref());
        let nodes = told.and_then(|(said, tables)| tables.nodes.find(said.nodes));
        let statuses = told.and_then(|(said, tables)| tables.statuses.find(said.statuses));
        user_state.clear();
        let status_bytes =
            self.serf.encode_state((self.now, join), &self.swim, pool, statuses, user_state);
        let count = |len: usize| u32::try_from(len).expect("capped far below 2^32");
        let header = PushPullHeader {
            nodes: count(self.swim.members_len()),
            user_state_bytes: count(user_state.len()),
            join,
        };
        encode_push_pull_header(&header, out);
        let start = out.len();
        match nodes {
            Some(nodes) => out.extend_from_slice(nodes),
            None => self.encode_entries(pool, out),
        }
        if nodes.is_none() || statuses.is_none() {
            let (nodes, statuses) = (&out[start..], &user_state[user_state.len() - status_bytes..]);
            self.said = Said {
                version: self.swim.version(),
                nodes: pool.hash_bytes(nodes),
                statuses: pool.hash_bytes(statuses),
            };
            if let Some(tables) = shared {
                tables.nodes.keep(self.said.nodes, nodes);
                tables.statuses.keep(self.said.statuses, statuses);
            }
        }
        out.extend_from_slice(user_state);
    }

    fn encode_entries(&self, pool: &Pool, out: &mut Vec<u8>) {
        for (_, member) in self.swim.members() {
            let template = pool.template(member.profile);
            template.encode(member.incarnation, member.state as u8, out);
        }
    }

    /// Why the admission rule refuses a remote state: a join for one refused member, any other exchange if all are refused.
    pub(super) fn refusal(&self, join: bool, state: &PushPull<'_>) -> Option<String> {
        if !self.config.has_admission() {
            return None;
        }
        let alive =
            state.nodes().flatten().filter(|entry| entry.state == MemberState::Alive as i64);
        let mut refusals = alive.filter_map(|entry| {
            let claim = self.check_claim(&entry)?;
            Some(self.config.refusal(claim.name, claim.port, claim.meta))
        });
        if join {
            return refusals.flatten().next();
        }
        refusals.next()?.filter(|_| refusals.all(|refusal| refusal.is_some()))
    }

    /// Merges a remote state; false if it is refused, or its versions cannot live with ours.
    pub(super) fn merge(
        &mut self,
        join: bool,
        sender: Sender,
        state: &PushPull<'_>,
        turn: &mut Turn<'_>,
    ) -> bool {
        if self.refusal(join, state).is_some() {
            self.stats.drop(DropReason::NotAllowed);
            return false;
        }
        let nodes = turn.pool.hash_bytes(state.node_bytes());
        let news = if self.is_said(|said| said.nodes == nodes) && !self.swim.has_suspects() {
            // The peer knows what this node knows, no more and no less.
            debug_assert!(self.read_news(state, turn.pool).iter().all(|(entry, id)| {
                let known = self.swim.member(*id);
                known.is_some_and(|known| {
                    known.state as i64 == entry.state && known.incarnation == entry.incarnation
                })
            }));
            Vec::new()
        } else {
            self.read_news(state, turn.pool)
        };
        if !remote_versions(&news).is_some_and(|versions| self.swim.admits_versions(&versions)) {
            self.stats.drop(DropReason::Version);
            return false;
        }
        for (entry, guess) in &news {
            self.merge_entry(entry, *guess, turn);
        }
        if !state.user_state().is_empty() {
            self.merge_user_state(join, sender, state.user_state(), turn);
        }
        true
    }

    /// The entries that may change something here, each with the id its name probably has.
    ///
    /// Left out are those about members alive on both sides, with the same profile, at an incarnation we have or have
    /// overtaken: the alive rule ignores them, and their versions are among our own.
    fn read_news<'a>(
        &mut self,
        state: &PushPull<'a>,
        pool: &Pool,
    ) -> Vec<(PushPullNode<'a>, NodeId)> {
        let mut news = Vec::new();
        let mut entries = state.nodes();
        // Peers list members mostly in the order of their ids, which here is mostly ours too.
        let mut guess = NodeId(0);
        loop {
            if self.skip_old_news(&mut entries, guess, pool) {
                guess = NodeId(guess.0.saturating_add(1));
                continue;
            }
            match entries.next() {
                None => return news,
                Some(Err(_)) => self.stats.drop(DropReason::Decode),
                Some(Ok(entry)) => {
                    let known = pool.find_near(entry.name, guess).unwrap_or(guess);
                    news.push((entry, known));
                    guess = NodeId(known.0.saturating_add(1));
                }
            }
        }
    }

    fn skip_old_news(&self, entries: &mut PushPullNodes<'_>, guess: NodeId, pool: &Pool) -> bool {
        let Some(known) = self.swim.member(guess) else { return false };
        if known.state != MemberState::Alive {
            return false;
        }
        let before = entries.clone();
        match entries.next_like(&pool.template(known.profile)) {
            Some((incarnation, state)) if state == 0 && incarnation <= known.incarnation => true,
            Some(_) => {
                *entries = before;
                false
            }
            None => false,
        }
    }

    fn merge_entry(&mut self, entry: &PushPullNode<'_>, guess: NodeId, turn: &mut Turn<'_>) {
        // Unknown state numbers are ignored, as by Go's memberlist.
        let Some(state) = MemberState::from_wire(entry.state) else { return };
        let claim = self
            .check_claim(entry)
            .filter(|claim| claim.incarnation > 0 || state != MemberState::Alive);
        let Some(claim) = claim else {
            self.stats.drop(DropReason::Invalid);
            return;
        };
        let known = turn.pool.find_near(claim.name, guess);
        let (swim, mut cx) = self.swim(turn);
        swim.merge_entry(&RemoteEntry { claim, state }, known, &mut cx);
    }

    pub(super) fn merge_user_state(
        &mut self,
        join: bool,
        sender: Sender,
        bytes: &[u8],
        turn: &mut Turn<'_>,
    ) {
        let state = match bytes.split_first() {
            Some((&number, body)) if number == SerfMessageType::PushPull as u8 => {
                decode_state_knowing(body, |statuses| {
                    let statuses = turn.pool.hash_bytes(statuses);
                    self.is_said(|said| said.statuses == statuses)
                })
            }
            _ => {
                self.stats.drop(DropReason::SerfMessageType);
                return;
            }
        };
        let Ok(state) = state else {
            self.stats.drop(DropReason::Decode);
            return;
        };
        // A peer that knows a newcomer already may exchange states with it before its own join is answered.
        let serf_skips_events =
            (join || self.serf.is_newcomer()) && self.joins.ignores_old_events();
        let shared_since =
            serf_skips_events.then(|| self.shared_since(&state, turn.pool)).flatten();
        let is_back = self.is_back(&state, turn.pool);
        // Joins and departures of this exchange come before what the Serf state says about them.
        self.carry_out(turn);
        if join {
            self.serf.note_join(self.now);
        }
        let origin = Origin {
            has_same_statuses: state.knows_statuses() && self.is_said(|_| true),
            is_self: sender.may_be_own && state.clocks.event <= self.serf.events.time(),
            serf_skips_events,
            shared_since,
            is_back,
        };
        // What others hold about whoever comes back is of its earlier life: nobody forces that to leave again.
        let margin = if join { 0 } else { UNHEARD_LEAVES_MAX };
        let answer = self.joins.asked.is_empty().then_some(margin);
        let (serf, swim, mut cx) = self.serf(turn);
        serf.merge_state(&state, origin, answer, swim, &mut cx);
    }

    /// Whether the own state is still as it was last written, and that was as `matches` says.
    fn is_said(&self, matches: impl FnOnce(&Said) -> bool) -> bool {
        self.said.version == self.swim.version() && matches(&self.said)
    }

    /// Counts and traces the end of an exchange.
    pub(super) fn push_pull_ended(
        &mut self,
        initiator: bool,
        join: bool,
        merged: bool,
        turn: &mut Turn<'_>,
    ) {
        let stats = &mut self.stats;
        bump(if merged { &mut stats.push_pulls } else { &mut stats.push_pulls_failed });
        if self.config.trace {
            let trace = Trace::PushPullEnded { initiator, join, merged };
            turn.scratch.actions.push(Action::Trace(trace));
        }
    }
}

/// The distinct version bytes of remote entries; `None` if there are absurdly many.
fn remote_versions(news: &[(PushPullNode<'_>, NodeId)]) -> Option<SmallVec<[RemoteVersions; 4]>> {
    let mut versions: SmallVec<[RemoteVersions; 4]> = SmallVec::new();
    for (entry, _) in news {
        let vsn = entry.vsn.and_then(|vsn| vsn.try_into().ok()).map(Vsn);
        let found = RemoteVersions { vsn, alive: entry.state == MemberState::Alive as i64 };
        if versions.last() != Some(&found) && !versions.contains(&found) {
            if versions.len() >= VERSIONS_MAX {
                return None;
            }
            versions.push(found);
        }
    }
    Some(versions)
}
