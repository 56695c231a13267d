//! Remembers the troubles that count only once they last or pile up, for this agent's report. A healthy agent stores nothing here.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use uwasa_core::time::{Instant, SECOND};
use uwasa_core::trace::MemberStatus;

use super::Shared;
use crate::agent::io::{DialFailure, DialStage, Input, LinkId, Member};
use crate::doctor::RefusalCause;
use crate::local::Item;

/// A dial or a sync counts after it has failed for this long.
const GRACE: u64 = 5 * SECOND;
/// Failures that are further apart belong to different attempts to use a server. No dial takes this long.
const DIAL_GAP_MAX: u64 = 20 * SECOND;
/// For this long a client's failure counts as recent.
const FAILURE_MEMORY: u64 = 600 * SECOND;

/// The unbroken series of failed dials to one address.
struct Streak {
    first: Instant,
    last: Instant,
    failure: Option<DialFailure>,
}

#[derive(Default)]
pub(in crate::agent) struct Troubles {
    dials: BTreeMap<SocketAddr, Streak>,
    /// What the catalog refuses, and since when. `None` is the node.
    refusals: BTreeMap<Option<Item>, (Instant, RefusalCause)>,
    /// On a server: when each client that has failed recently did so.
    failures: BTreeMap<String, Instant>,
}

impl Troubles {
    /// Notes that the catalog has refused an item, or with `None` that it no longer does.
    pub(in crate::agent) fn note_refusal(
        &mut self,
        item: Option<Item>,
        cause: Option<RefusalCause>,
        now: Instant,
    ) {
        match cause {
            Some(cause) => self.refusals.entry(item).or_insert((now, cause)).1 = cause,
            None => _ = self.refusals.remove(&item),
        }
    }

    /// Forgets the refusals of the services and checks that are no longer sent.
    pub(in crate::agent) fn retain_refusals(&mut self, is_sent: impl Fn(&Option<Item>) -> bool) {
        self.refusals.retain(|item, _| item.is_none() || is_sent(item));
    }

    pub(in crate::agent) fn has_refusals(&self) -> bool {
        !self.refusals.is_empty()
    }

    pub(super) fn refused(&self, now: Instant) -> BTreeMap<RefusalCause, usize> {
        let mut counts = BTreeMap::new();
        for (_, cause) in self.refusals.values().filter(|it| now.nanos_since(it.0) >= GRACE) {
            *counts.entry(*cause).or_default() += 1;
        }
        counts
    }

    /// `Some` if the dials to this address count as failing, with the reason if the driver has told one.
    pub(super) fn failed_dial(
        &self,
        addr: SocketAddr,
        now: Instant,
    ) -> Option<Option<&DialFailure>> {
        let streak = self.dials.get(&addr).filter(|it| now.nanos_since(it.last) < DIAL_GAP_MAX)?;
        (streak.last.nanos_since(streak.first) >= GRACE).then_some(streak.failure.as_ref())
    }

    /// How many clients have failed within the last ten minutes, and have neither returned nor been removed.
    pub(super) fn lost_clients(&self, now: Instant) -> usize {
        self.failures.values().filter(|at| now.nanos_since(**at) < FAILURE_MEMORY).count()
    }

    pub(super) fn forget_old_failures(&mut self, now: Instant) {
        self.failures.retain(|_, at| now.nanos_since(*at) < FAILURE_MEMORY);
    }
}

impl Shared {
    /// Notes what an input says about dials and failures, before the input is handled.
    pub(in crate::agent) fn note_troubles(&mut self, input: &Input) {
        match input {
            Input::DialFailed(link, failure) => self.note_failed_dial(*link, Some(failure)),
            Input::Closed(link) => self.note_failed_dial(*link, None),
            Input::Connected { link, .. } => {
                self.pending_dial(*link).map(|(addr, _)| self.troubles.dials.remove(&addr));
            }
            Input::Member(member) => self.note_failure(member),
            Input::Members(members) => members.iter().for_each(|it| self.note_failure(it)),
            Input::Reaped(name) => _ = self.troubles.failures.remove(name),
            _ => {}
        }
    }

    /// The address of a link that is not open, and whether gossip lists its server as alive.
    fn pending_dial(&self, link: LinkId) -> Option<(SocketAddr, bool)> {
        if let Some(link) = self.links.dialled.get(&link) {
            return link.open.is_none().then(|| (link.addr, self.discovery.is_alive(&link.name)));
        }
        let member = &self.wan.links.get(&link).filter(|it| !it.is_open())?.member;
        Some((member.server_addr(), member.status == MemberStatus::Alive))
    }

    fn note_failed_dial(&mut self, link: LinkId, failure: Option<&DialFailure>) {
        let Some((addr, is_alive)) = self.pending_dial(link) else { return };
        let (dials, now) = (&mut self.troubles.dials, self.now);
        dials.retain(|_, streak| now.nanos_since(streak.last) < DIAL_GAP_MAX);
        if !is_alive {
            // The time for which a server was down must not count against it when it returns.
            return drop(dials.remove(&addr));
        }
        let streak = dials.entry(addr).or_insert(Streak { first: now, last: now, failure: None });
        let is_news =
            streak.last.nanos_since(streak.first) < GRACE && now.nanos_since(streak.first) >= GRACE;
        streak.last = now;
        // A reset can overtake the TLS alert that has named the reason at the last attempt.
        let was_refused = streak.failure.as_ref().is_some_and(|it| it.stage == DialStage::Refused);
        if let Some(failure) = failure.filter(|it| !was_refused || it.stage != DialStage::HungUp) {
            streak.failure = Some(failure.clone());
        }
        if is_news {
            self.log_failed_dial(link, addr);
        }
    }

    fn log_failed_dial(&self, link: LinkId, addr: SocketAddr) {
        let failure = self.troubles.failed_dial(addr, self.now).flatten();
        // The driver logs a refused handshake and a missing certificate at once, with their causes.
        let is_logged = failure.is_some_and(|it| it.stage == DialStage::Refused)
            || self.obstacles.lacks_certificate();
        let own = self.links.dialled.get(&link).map(|it| &it.name);
        let name = own.or_else(|| self.wan.links.get(&link).map(|it| &it.member.name));
        if let Some(name) = name.filter(|_| !is_logged) {
            let why = failure.map_or("no connection", |it| &it.why);
            tracing::warn!(target: "agent", "server {name} is alive in gossip, but cannot be dialled at {addr}: {why}. Check that it runs, and that its port is reachable");
        }
    }

    fn note_failure(&mut self, member: &Member) {
        let was_alive = || self.members.get(&member.name).is_some_and(|it| !it.is_gone());
        if member.status != MemberStatus::Failed {
            self.troubles.failures.remove(&member.name);
        } else if member.server_port.is_none() && self.is_server() && was_alive() {
            self.troubles.failures.insert(member.name.clone(), self.now);
        }
    }
}

#[cfg(test)]
mod tests;
