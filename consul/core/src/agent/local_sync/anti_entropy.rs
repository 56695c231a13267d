//! Anti-entropy: makes the catalog follow the services and checks of this agent.
//!
//! A round fetches this node's rows, registers the node if it differs, and commits the differences in batches, one [`Stage`]
//! after another. Only the leader is sure to read its own writes. Any other agent may find no difference in rows that lag, so it
//! compares what it has written once more a little later. A follower that lags by more than that has the leader answer in its place.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::LocalSync;
use super::push::Pushes;
use super::reverted::log_reverted;
use super::verification::VERIFY_DELAY;
use super::withdrawal::{Deputy, Remedy, Withdrawals, has_unreported_node_failure};
use crate::acl::Denied;
use crate::agent::io::{ClusterError, NodeConflict, Response};
use crate::agent::requests::Purpose;
use crate::agent::shared::Timer;
use crate::doctor::RefusalCause;
use crate::entry::{Change, Registration};
use crate::http::TokenKind;
use crate::local::{Item, Local, Source, Stage, item_of};
use crate::rpc::{Credential, RpcRequest, RpcResponse};
use crate::store::{Snapshot, Store};

/// How often the catalog's entries for this node are compared in full with the local state.
const FULL_SYNC_INTERVAL: u64 = 60 * SECOND;
/// How often a client fetches the other nodes that its alias checks follow.
const ALIAS_INTERVAL: u64 = 2 * SECOND;
/// The pause after a failed round.
const RETRY_INTERVAL: u64 = 3 * SECOND;
/// When changes are sent again that were refused by ACLs or at the memory limit.
const REFUSAL_RETRY_INTERVAL: u64 = 15 * SECOND;
/// Changes that are under way at once, so that they share the servers' fsyncs.
const IN_FLIGHT: usize = 64;
/// Each round of a client fetches all that the catalog has of its node. It then pauses this long per check or service, up to
/// [`PAUSE_MAX`], so that a stream of changes costs a bounded share of the server's time.
const PAUSE_PER_ROW: u64 = MILLISECOND / 20;
const PAUSE_MAX: u64 = SECOND;

pub(super) struct AntiEntropy {
    pub(super) round: Option<Round>,
    /// No round begins before this time.
    paused_until: Instant,
    next_full: Instant,
    /// Something has changed since the round began.
    is_requested: bool,
    /// Changes to compare again, with the time at which that is due.
    pub(super) written: VecDeque<(Instant, Vec<Change>)>,
    /// The next round compares all local items again.
    pub(super) verifies_all: bool,
    /// Local changes were compared with rows that may be far behind, and so may lack a row that is to be removed.
    pub(super) has_compared_old_rows: bool,
    /// What ACLs keep out of the catalog, and why. `None` is the node.
    pub(super) blocked: BTreeMap<Option<Item>, Denied>,
    /// With ACLs: the items whose latest registration the catalog has taken.
    accepted: BTreeSet<Item>,
    withdrawals: Withdrawals,
    pub(super) pushes: Pushes,
}

impl AntiEntropy {
    /// Who sends a change of the round, if it stands in for a refused one.
    fn deputy(&self, at: usize) -> Option<&Deputy> {
        self.round.as_ref()?.substitutes.get(&at)
    }

    /// Makes up for a change that the catalog has refused, or else keeps services out that it would offer without their node's
    /// checks. `is_denied`: its token lacks the right.
    fn on_refusal(&mut self, at: usize, is_denied: bool, rows: (&Local, &Store), now: Instant) {
        let (Some(round), (local, store)) = (&mut self.round, rows) else { return };
        let change = &round.changes[at];
        if round.is_push {
            // Only a comparison shows what the catalog lacks.
            round.lacks_node_failure |= Stage::of(change) == Stage::FailingNodeChecks;
            round.needs_comparison |= !is_denied
                || matches!(change, Change::Register(refused) if !refused.checks.is_empty());
            return;
        }
        // Somebody has removed the service from the catalog, and only a full comparison brings it back.
        round.needs_comparison |= !round.is_full && !is_denied && lacks_service(change, store);
        let refused = (change, round.substitutes.get(&at));
        match is_denied.then(|| self.withdrawals.remedy(refused, local, store, now)).flatten() {
            Some(Remedy::Send(change, deputy)) => {
                // It goes before the later stages. Only other substitutes are ahead of it, so no recorded position moves.
                let at = round.batch.end + round.substitutes.range(round.batch.end..).count();
                round.substitutes.insert(at, deputy);
                round.changes.insert(at, change);
            }
            Some(Remedy::Wait(until)) => self.next_full = self.next_full.min(until),
            None => {
                round.lacks_node_failure |= has_unreported_node_failure(change, is_denied, rows)
            }
        }
    }

    pub(super) fn blocked(&self) -> impl Iterator<Item = (String, &Denied)> {
        self.blocked.iter().map(|(item, denied)| (describe(item.as_ref()), denied))
    }

    pub(super) fn advance_full_sync(&mut self, at: Instant) {
        self.next_full = self.next_full.min(at);
    }
}

impl Default for AntiEntropy {
    fn default() -> Self {
        Self {
            round: None,
            paused_until: Instant::ZERO,
            next_full: Instant::ZERO,
            is_requested: false,
            written: VecDeque::new(),
            verifies_all: false,
            has_compared_old_rows: false,
            blocked: BTreeMap::new(),
            accepted: BTreeSet::new(),
            withdrawals: Withdrawals::default(),
            pushes: Pushes::default(),
        }
    }
}

#[derive(Default)]
pub(in crate::agent) struct Round {
    /// It compares everything, not only what has changed locally.
    pub(super) is_full: bool,
    /// It compares nothing, and sends only what requests wait for.
    is_push: bool,
    /// The catalog has refused a change, and may lack the node or the service that the change builds on.
    needs_comparison: bool,
    /// The leader's rows of this node, if this server lags.
    rows: Option<Arc<Store>>,
    changes: Vec<Change>,
    /// The changes that are under way, and how many of them have not returned.
    batch: Range<usize>,
    outstanding: usize,
    /// Those that stand in for refused ones, and whose token each goes with.
    substitutes: BTreeMap<usize, Deputy>,
    /// The catalog has refused a critical node check of the last batch, so no new service may follow.
    lacks_node_failure: bool,
    error: Option<ClusterError>,
    was_refused: bool,
}

impl LocalSync<'_> {
    /// Schedules a round as soon as one may begin.
    pub(in crate::agent) fn request_sync(&mut self, is_full: bool) {
        let state = &mut self.anti_entropy;
        state.is_requested = true;
        if is_full {
            state.next_full = Instant::ZERO;
        }
        if state.round.is_none() && self.shared.members.is_started {
            self.shared.timers.advance(Timer::AntiEntropy, state.paused_until.max(self.now));
        }
    }

    /// Sends what requests wait for, unless a round is under way.
    pub(super) fn begin_push(&mut self) {
        let state = &mut self.anti_entropy;
        if state.round.is_some() || state.pushes.is_empty() {
            return;
        }
        // Any round takes the items along, and a stream of requests must not starve the others.
        let is_due = state.is_requested && self.now >= state.paused_until;
        if self.now >= state.next_full || is_due || state.withdrawals.is_holding() {
            return self.begin_sync();
        }
        let changes = self.shared.local.unconditional_changes(&state.pushes.take());
        state.round = Some(Round { is_push: true, changes, ..Round::default() });
        self.send_batch();
    }

    pub(in crate::agent) fn begin_sync(&mut self) {
        let state = &mut self.anti_entropy;
        if state.round.is_some() {
            state.is_requested = true;
            return;
        }
        self.shared.timers.clear(Timer::AntiEntropy);
        let is_full = self.now >= state.next_full;
        if is_full {
            state.next_full = self.now.plus_nanos(FULL_SYNC_INTERVAL);
            self.shared.local.omits_timings = false;
        }
        (state.round, state.is_requested) = (Some(Round { is_full, ..Round::default() }), false);
        if self.shared.is_server() && !self.shared.lags() {
            self.register_self();
        } else {
            let request = RpcRequest::Nodes(self.shared.local.follows());
            self.requests().submit_own(Purpose::FetchNodes, request);
        }
    }

    pub(in crate::agent) fn on_nodes(&mut self, result: Result<Response, ClusterError>) {
        let snapshot = result.and_then(|response| match response.render() {
            RpcResponse::Nodes(bytes) => Ok(Snapshot::decode(&bytes)?),
            response => Err(ClusterError::of_response(response)),
        });
        // Services have tokens of their own, and are synced even if the agent's is refused.
        let snapshot = snapshot.or_else(|error| match error {
            ClusterError::Denied(_) => Ok(Snapshot::of(&Store::default())),
            error => Err(error),
        });
        self.note_fetch(snapshot.as_ref().err());
        match snapshot {
            Ok(snapshot) => {
                let (index, is_server) = (snapshot.index, self.shared.is_server());
                let rows = Arc::new(snapshot.store(index));
                match &mut self.anti_entropy.round {
                    Some(round) if is_server => round.rows = Some(rows),
                    _ => self.shared.fetched = rows,
                }
                self.register_self();
            }
            Err(error) => {
                self.note_error(None, &error);
                self.fail_sync(&error);
            }
        }
    }

    fn register_self(&mut self) {
        match self.own_registration_if_needed() {
            Ok(Some(mut change)) => {
                self.shared.local.add_node_failures(&mut change, &self.shared.store());
                self.requests().submit_own(Purpose::RegisterSelf, RpcRequest::Apply(change));
            }
            Ok(None) => self.on_registered(Ok(())),
            // Without a leader the catalog is old, and the rival may be this node before its move.
            Err(_) if self.shared.is_server() && self.shared.view.status.leader.is_none() => {
                self.fail_sync(&self.shared.unavailable())
            }
            Err(conflict) => {
                // `consul doctor` finds a shared id in gossip.
                let cause =
                    matches!(conflict, NodeConflict::Name { .. }).then_some(RefusalCause::Name);
                self.shared.troubles.note_refusal(None, cause, self.now);
                self.fail_sync(&conflict);
            }
        }
    }

    pub(in crate::agent) fn on_registered(&mut self, result: Result<(), ClusterError>) {
        result.as_ref().err().inspect(|error| self.note_error(None, error));
        match result {
            Err(ClusterError::Denied(denied)) => self.note_blocked(None, Some(denied)),
            // The checks that the catalog has must still be updated.
            Err(error) if error.is_full() => {
                tracing::warn!(target: "agent", "the catalog refused this node: {error}");
                self.retry_refused();
            }
            Err(error) => return self.fail_sync(&error),
            Ok(()) => self.note_blocked(None, None),
        }
        let store = self.shared.store();
        // With local changes pending, a difference cannot be attributed to an edit of the catalog.
        let pushed = self.anti_entropy.pushes.take();
        let is_calm = !self.shared.local.has_changes()
            && pushed.is_empty()
            && self.anti_entropy.blocked.is_empty();
        // In this order, or the second comparison would count as a change and ask for a third.
        self.note_old_rows();
        self.mark_for_verification();
        self.anti_entropy.withdrawals.release(&mut self.shared.local);
        let Some(round) = &mut self.anti_entropy.round else { return };
        let store = round.rows.take().unwrap_or(store);
        if round.is_full {
            self.shared.local.compare_all(&store);
            self.anti_entropy.withdrawals.forget_removed(&self.shared.local);
            self.anti_entropy.accepted.retain(|item| self.shared.local.knows(item));
        }
        round.changes = self.shared.local.take_changes_with(&store, &pushed);
        if round.is_full && self.shared.troubles.has_refusals() {
            let sent: BTreeSet<_> = round.changes.iter().map(item_of).collect_tree();
            self.anti_entropy.blocked.retain(|item, _| item.is_none() || sent.contains(item));
            self.shared.troubles.retain_refusals(|item| sent.contains(item));
        }
        round.changes.iter().filter(|_| is_calm).for_each(|change| log_reverted(change, &store));
        self.send_batch();
    }

    /// Sends the next changes of one stage.
    fn send_batch(&mut self) {
        let store = self.shared.store();
        let Some(round) = &mut self.anti_entropy.round else { return };
        if std::mem::take(&mut round.lacks_node_failure) {
            if round.is_push {
                round.needs_comparison = true;
                return self.end_sync();
            }
            // Substitutes come first among these and are never held back, so they keep their positions.
            let rest = round.changes.split_off(round.batch.end);
            round.changes.extend(self.anti_entropy.withdrawals.hold_back(
                rest,
                &self.shared.local,
                &store,
            ));
        }
        let rest = &round.changes[round.batch.end..];
        let Some(first) = rest.first() else { return self.end_sync() };
        let is_alike = |change: &&Change| Stage::of(change) == Stage::of(first);
        let count = rest.iter().take(IN_FLIGHT).take_while(is_alike).count();
        (round.batch, round.outstanding) = (round.batch.end..round.batch.end + count, count);
        round.batch.clone().for_each(|at| self.send_change(at, false));
    }

    /// A registration goes with its own token. A removal goes with the agent's first, because its own may be gone.
    fn send_change(&mut self, at: usize, is_repeated: bool) {
        let Some(change) = self.anti_entropy.round.as_ref().map(|it| it.changes[at].clone()) else {
            return;
        };
        let was_accepted =
            item_of(&change).is_some_and(|item| self.anti_entropy.accepted.contains(&item));
        let deputy = self.anti_entropy.deputy(at);
        let owner = match deputy {
            Some(Deputy::Service(id)) => Some(Item::Service(id.clone())),
            Some(Deputy::Agent) | None => item_of(&change),
        };
        let credential = match owner.map(|item| self.shared.local.token_of(&item)) {
            _ if deputy == Some(&Deputy::Agent) => self.shared.own_credential(),
            _ if !is_repeated
                && self.shared.local.is_own_removal(
                    &change,
                    &self.shared.store(),
                    was_accepted,
                ) =>
            {
                self.shared.own_credential()
            }
            Some((token, _)) if !token.is_empty() => Credential::Token(token),
            Some((_, Source::File)) => self.shared.credential(TokenKind::Registration),
            _ => self.shared.credential(TokenKind::Default),
        };
        let request = match self.shared.local.details_of(&change) {
            Some(details) => RpcRequest::Sync(change, Box::new(details)),
            None => RpcRequest::Apply(change),
        };
        self.requests().submit_as(Purpose::Sync(at, is_repeated), request, credential);
    }

    fn note_accepted(&mut self, at: usize, is_taken: bool) {
        let AntiEntropy { round: Some(round), accepted, withdrawals, .. } = &mut self.anti_entropy
        else {
            return;
        };
        let change = &round.changes[at];
        match change {
            _ if !self.shared.local.has_acls() => {}
            Change::Register(Registration { service, checks, .. }) if is_taken => {
                service.iter().for_each(|it| withdrawals.note_listed(it));
                accepted.extend(item_of(change));
                accepted.extend(checks.iter().map(|check| Item::Check(check.id.clone())));
            }
            _ => item_of(change).iter().for_each(|item| _ = accepted.remove(item)),
        }
    }

    /// Notes an error for this agent's report, if it is a refusal.
    fn note_error(&mut self, item: Option<Item>, error: &ClusterError) {
        let cause = match error {
            ClusterError::Denied(_) => RefusalCause::Acl,
            _ if error.is_full() => RefusalCause::Memory,
            _ if error.is_refusal() => RefusalCause::Other,
            _ => return,
        };
        self.shared.troubles.note_refusal(item, Some(cause), self.now);
    }

    /// Notes whether ACLs refuse an item, and logs a new refusal.
    fn note_blocked(&mut self, item: Option<Item>, denied: Option<Denied>) {
        let Some(denied) = denied else {
            self.anti_entropy.blocked.remove(&item);
            return self.shared.troubles.note_refusal(item, None, self.now);
        };
        self.retry_refused();
        if denied.is_unchecked() {
            // The primary datacenter may be reached in a moment, as after a start.
            let next = &mut self.anti_entropy.next_full;
            *next = self.now.plus_nanos(RETRY_INTERVAL).min(*next);
        }
        if self.anti_entropy.blocked.insert(item.clone(), denied.clone()).as_ref() != Some(&denied)
        {
            let remedy = if item.is_some() {
                "register it with another token"
            } else {
                "set acl.tokens.agent"
            };
            tracing::warn!(target: "agent", "ACLs block the sync of {}: {denied}; {remedy}", describe(item.as_ref()));
        }
    }

    pub(in crate::agent) fn on_synced(
        &mut self,
        at: usize,
        is_repeated: bool,
        result: Result<(), ClusterError>,
    ) {
        let Some(change) = self.anti_entropy.round.as_ref().map(|round| &round.changes[at]) else {
            return;
        };
        let (item, is_removal) = (item_of(change), matches!(change, Change::Deregister(_)));
        let denied = if let Err(ClusterError::Denied(denied)) = &result {
            Some(denied.clone())
        } else {
            None
        };
        if denied.is_some() && is_removal && !is_repeated {
            return self.send_change(at, true);
        }
        if let (Err(error), None) = (&result, self.anti_entropy.deputy(at)) {
            self.note_error(item.clone(), error);
        }
        if result.as_ref().is_err_and(ClusterError::is_full) {
            self.retry_refused();
            self.send_checks_alone(at);
        }
        if denied.is_some() || result.as_ref().is_err_and(ClusterError::is_refusal) {
            let (is_denied, store) =
                (denied.as_ref().is_some_and(|it| !it.is_unchecked()), self.shared.store());
            self.anti_entropy.on_refusal(at, is_denied, (&self.shared.local, &store), self.now);
        }
        if (result.is_ok() || denied.is_some()) && self.anti_entropy.deputy(at).is_none() {
            item.iter().filter(|_| is_removal).for_each(|item| self.shared.local.end_removal(item));
            self.note_accepted(at, result.is_ok());
            self.note_blocked(item, denied);
        }
        let Some(round) = &mut self.anti_entropy.round else { return };
        match result {
            Err(ClusterError::Denied(_)) => round.was_refused = true,
            Err(error) if !error.is_refusal() => round.error = Some(error),
            Err(_) if round.is_push || round.needs_comparison => {}
            Err(error) => {
                round.was_refused = true;
                tracing::warn!(target: "agent", "the catalog refused a service or check of this host: {error}");
            }
            Ok(()) => {}
        }
        round.outstanding -= 1;
        if round.outstanding > 0 {
            return;
        }
        let Some(error) = round.error.take() else { return self.send_batch() };
        round.changes[round.batch.start..]
            .iter()
            .for_each(|change| self.shared.local.mark_unsynced(change));
        self.fail_sync(&error);
    }

    fn retry_refused(&mut self) {
        let next = &mut self.anti_entropy.next_full;
        *next = self.now.plus_nanos(REFUSAL_RETRY_INTERVAL).min(*next);
    }

    /// Adds the health updates that were refused together with new data to the round, one by one.
    fn send_checks_alone(&mut self, at: usize) {
        let (store, lags) = (self.shared.store(), self.shared.lags());
        // A refused push is followed by a round that compares.
        let Some(round) = self.anti_entropy.round.as_mut().filter(|it| !it.is_push) else { return };
        let Change::Register(mut rest) = round.changes[at].clone() else { return };
        if rest.service.take().is_none() && rest.checks.len() < 2 {
            return;
        }
        for check in std::mem::take(&mut rest.checks) {
            if lags
                || store
                    .checks()
                    .get(&rest.node.name, &check.id)
                    .is_some_and(|row| row.check != check)
            {
                round
                    .changes
                    .push(Change::Register(Registration { checks: vec![check], ..rest.clone() }));
            }
        }
    }

    fn fail_sync(&mut self, error: &dyn Display) {
        if self.shared.knows_servers() {
            tracing::warn!(target: "agent", "the catalog lags behind: {error}");
        } else {
            tracing::warn!(
                target: "agent",
                "no server is known, and nobody hears of the services here: name one in retry_join"
            );
        }
        let state = &mut self.anti_entropy;
        (state.round, state.paused_until) = (None, self.now.plus_nanos(RETRY_INTERVAL));
        self.abandon_waits();
        self.request_sync(true);
    }

    fn end_sync(&mut self) {
        if let Some(round) = self.anti_entropy.round.take_if(|it| it.needs_comparison) {
            round.changes.iter().for_each(|change| self.shared.local.mark_unsynced(change));
            self.anti_entropy.next_full = Instant::ZERO;
            return self.begin_sync();
        }
        let is_push = self.anti_entropy.round.as_ref().is_some_and(|it| it.is_push);
        // What the catalog refuses waits for the next full sync.
        let round =
            self.anti_entropy.round.take().filter(|it| !it.changes.is_empty() && !it.was_refused);
        if let Some(round) = round.filter(|_| !self.shared.is_leader()) {
            let due = self.now.plus_nanos(VERIFY_DELAY);
            self.anti_entropy.written.push_back((due, round.changes));
            self.shared.timers.advance(Timer::VerifyWritten, due);
        }
        if !is_push {
            self.schedule_sync();
        } else if self.anti_entropy.is_requested {
            self.request_sync(false);
        }
        self.confirm_pushes();
        self.begin_push();
    }

    fn schedule_sync(&mut self) {
        let (mut next, mut pause) = (self.anti_entropy.next_full, 0);
        if !self.shared.is_server() {
            if self.shared.local.follows().len() > 1 {
                next = next.min(self.now.plus_nanos(ALIAS_INTERVAL));
            }
            let rows = self.shared.local.services().count() + self.shared.local.checks().count();
            pause = PAUSE_PER_ROW.saturating_mul(rows as u64).min(PAUSE_MAX);
        }
        let state = &mut self.anti_entropy;
        state.paused_until = self.now.plus_nanos(pause);
        if state.is_requested {
            next = self.now;
        }
        self.shared.timers.set(Timer::AntiEntropy, next.max(state.paused_until));
    }
}

/// Whether a change has a check whose service is neither in that change nor in the catalog.
fn lacks_service(change: &Change, store: &Store) -> bool {
    let Change::Register(Registration { node, service: None, checks, .. }) = change else {
        return false;
    };
    let mut services = checks.iter().map(|it| &it.service_id).filter(|id| !id.is_empty());
    services.any(|id| store.services().get(&node.name, id).is_none())
}

fn describe(item: Option<&Item>) -> String {
    match item {
        Some(Item::Service(id)) => format!("service {id:?}"),
        Some(Item::Check(id)) => format!("check {id:?}"),
        None => "this node".to_owned(),
    }
}
