//! What proves that a waiting subscription is current: the [`Progress`] reports of its server.

use std::collections::BTreeMap;

use uwasa_core::time::{Instant, MILLISECOND};

use super::Requests;
use super::task::{Task, Wait};
use crate::agent::io::{LinkId, Proof};
use crate::api::DeltaCall;
use crate::rpc::Progress;
use crate::store::Store;

/// A server passes on no confirmation of another datacenter that is older.
const RELAYED_AGE_MAX: u64 = 1_500 * MILLISECOND;
/// Most calls that wait for a report. A subscriber that pings never has so many.
pub(super) const ANSWERED_MAX: usize = 1 << 16;

/// The confirmations of each dialled link: for the server's own datacenter, and for those to which it relays.
#[derive(Default)]
pub(in crate::agent) struct Confirmations {
    proofs: BTreeMap<LinkId, [Proof; 2]>,
    /// From a report whose pong has not arrived yet.
    lags: BTreeMap<LinkId, [u64; 2]>,
}

impl Confirmations {
    pub(super) fn on_report(&mut self, link: LinkId, report: &Progress) {
        self.lags.insert(link, report.lag);
    }

    /// The server has answered the ping that was sent at `at`.
    pub(in crate::agent) fn on_pong(&mut self, link: LinkId, at: Instant, has_leader: bool) {
        let [own, relayed] = self
            .lags
            .remove(&link)
            .unwrap_or_default()
            .map(|it| Proof { at, lag: it.saturating_mul(MILLISECOND) });
        let proofs = self.proofs.entry(link).or_insert([Proof::NONE; 2]);
        proofs[0].improve(if has_leader { own } else { Proof::NONE });
        proofs[1].improve(relayed);
    }

    pub(super) fn retain(&mut self, exists: impl Fn(LinkId) -> bool) {
        self.proofs.retain(|link, _| exists(*link));
        self.lags.retain(|link, _| exists(*link));
    }

    /// The proof for a call that no report has listed. A ping from before the call proves nothing.
    pub(super) fn of(&self, link: LinkId, sent: Instant, is_relayed: bool) -> Proof {
        let proof = self.proofs.get(&link).map(|it| it[usize::from(is_relayed)]);
        proof.filter(|it| sent < it.at).unwrap_or(Proof::NONE)
    }
}

impl Requests<'_> {
    /// A server's report to the caller on a link.
    pub(in crate::agent) fn report_progress(&self, link: LinkId, answered: Vec<u64>) -> Progress {
        let mut report = Progress { answered, ..Progress::default() };
        let is_foreign =
            self.shared.links.accepted.get(&link).is_some_and(|it| it.foreign.is_some());
        for (&(_, number), id) in self.tasks.inbound.range((link, 0)..=(link, u64::MAX)) {
            let Some((task, call)) =
                self.tasks.get(*id).and_then(|it| Some((it, it.followed_call()?)))
            else {
                continue;
            };
            let is_relayed = self.shared.is_for_elsewhere(&task.request);
            let lag = if is_relayed {
                self.relayed_lag(task)
            } else {
                let has_own_rules = is_foreign
                    || call.extract.as_ref().is_some_and(|it| it.extract.query().is_some());
                (has_current_rows(&self.shared.view.store, task, call)
                    && (!has_own_rules || self.has_current_rules(task, call)))
                .then(|| self.shared.view.bound(self.now).last_contact)
            };
            let known = &mut report.lag[usize::from(is_relayed)];
            match lag {
                Some(lag) => *known = lag.max(*known),
                None => report.unconfirmed.push(number),
            }
        }
        report
    }

    fn relayed_lag(&self, task: &Task) -> Option<u64> {
        let Wait::Remote(call) = task.wait else { return None };
        let age = self.confirmations.of(call.link, call.sent, false).age(self.now);
        (!task.is_listed && age <= RELAYED_AGE_MAX).then_some(age / MILLISECOND)
    }

    /// The subscriber cannot judge a token for another datacenter, nor the token of a prepared query.
    fn has_current_rules(&self, task: &Task, call: &DeltaCall) -> bool {
        let token = || self.token_of_query(&task.request).unwrap_or_else(|| task.secret());
        !self.has_acls_in_cluster()
            || self.rights_without_lookup(&token()).is_some_and(|it| it.rules_id() == call.rules)
    }
}

/// A follower judges a call that it has forwarded by its own replica.
fn has_current_rows(store: &Store, task: &Task, call: &DeltaCall) -> bool {
    match (&task.wait, &call.extract) {
        (Wait::Change { .. }, _) => true,
        (Wait::Remote(_), Some(extract)) => !extract.has_changed(store),
        (Wait::Remote(_), None) => {
            call.since.is_some_and(|it| store.topic_index(&call.subject.topic()) <= it.1)
        }
        _ => false,
    }
}
