//! The metrics of requests to other datacenters.

use uwasa_sim_scenario::Nanos;

/// What one group of `Servers::remote` experienced in one run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Route {
    /// Requests that ended before the run did.
    pub requests: u64,
    /// Those that ended with an error, SERVFAIL or the client's timeout.
    pub failed: u64,
    /// The longest time until an answer.
    pub slowest_answer: Option<Nanos>,
    /// The longest time until a failure.
    pub slowest_failure: Option<Nanos>,
    /// The longest time of one client from the start of a failed request to its next answer, or to its last failure.
    pub outage: Nanos,
    /// The longest time from the end of a cut to the next answer of a client whose requests had failed.
    pub recovery: Option<Nanos>,
    /// A client had no answer yet when it stopped or the run ended, so `outage` is a lower bound.
    pub is_unresolved: bool,
    /// That was so although a cut had ended since its first failure, so `recovery` leaves out the worst case.
    pub never_recovered: bool,
    /// The periods in which any client had an outage, in order.
    pub periods: Vec<(Nanos, Nanos)>,
}

impl Route {
    /// A client has had no answer from `since` until `now`.
    pub(crate) fn add_outage(&mut self, mut since: Nanos, now: Nanos) {
        self.outage = self.outage.max(now - since);
        while let Some((from, _)) = self.periods.pop_if(|(_, until)| *until >= since) {
            since = since.min(from);
        }
        self.periods.push((since, now));
    }
}
