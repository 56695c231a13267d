//! The state that the checkers of a federation share: paths, stable datacenters and applied writes.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;

use crate::base::seconds;
use crate::engine::fact::{CallResult, RemoteCall, WanFact, WanPath, WriteId};
use crate::scenario::{Datacenter, Nanos, RemoteClients, RemoteVerb};

const RECOVERS_WITHIN: Nanos = 10 * SECOND;
/// How long a datacenter must have been stable: by then its agents have left their failed servers.
const SETTLED_AFTER: Nanos = 10 * SECOND;

#[derive(Debug)]
pub(crate) struct Truth<'a> {
    pub(super) datacenters: &'a [Datacenter],
    /// Where each write was applied last: the datacenter, with Raft cluster and log index.
    pub(crate) applied: BTreeMap<WriteId, (usize, (u64, u64))>,
    /// Each path, and since when it is of its kind.
    paths: BTreeMap<(usize, usize), (WanPath, Nanos)>,
    stable_since: Vec<Option<Nanos>>,
    oldest_server: Vec<Nanos>,
    /// When the last request between two datacenters began that was answered.
    answered: BTreeMap<(usize, usize), Nanos>,
}

impl<'a> Truth<'a> {
    pub(super) fn new(datacenters: &'a [Datacenter]) -> Self {
        Self {
            datacenters,
            applied: BTreeMap::new(),
            paths: BTreeMap::new(),
            stable_since: vec![None; datacenters.len()],
            oldest_server: vec![Nanos::MAX; datacenters.len()],
            answered: BTreeMap::new(),
        }
    }

    pub(super) fn observe(&mut self, at: Nanos, fact: &WanFact) {
        match *fact {
            WanFact::Path { from, to, path } => drop(self.paths.insert((from, to), (path, at))),
            WanFact::Heard { from, to } => drop(self.paths.insert((from, to), (WanPath::Cut, at))),
            WanFact::Stable { datacenter, is_stable } => {
                self.stable_since[datacenter] = is_stable.then_some(at);
            }
            WanFact::OldestServer { datacenter, since } => self.oldest_server[datacenter] = since,
            WanFact::Applied { datacenter, entry, write } => {
                self.applied.insert(write, (datacenter, entry));
            }
            WanFact::Call { from, ref call } if call.result == CallResult::Ok => {
                let answering = match self.group(from, call).verb {
                    // An unknown datacenter is NXDOMAIN in DNS, so only instances show which one has answered.
                    RemoteVerb::Dns | RemoteVerb::Failover => call.origins.clone(),
                    _ => self.targets(from, call),
                };
                self.answered.extend(answering.into_iter().map(|to| ((from, to), call.began)));
            }
            WanFact::Call { .. } => {}
        }
    }

    pub(crate) fn name(&self, datacenter: usize) -> &str {
        self.datacenters.get(datacenter).map_or("no datacenter", |it| &it.name)
    }

    pub(crate) fn group(&self, from: usize, call: &RemoteCall) -> &RemoteClients {
        &self.datacenters[from].servers().expect("clients need servers").remote[call.group]
    }

    /// The other datacenters that a request asks.
    pub(crate) fn targets(&self, from: usize, call: &RemoteCall) -> Vec<usize> {
        self.group(from, call).datacenters.iter().copied().filter(|to| *to != from).collect()
    }

    pub(crate) fn describe(&self, from: usize, call: &RemoteCall) -> String {
        let targets: Vec<_> = self.targets(from, call).iter().map(|to| self.name(*to)).collect();
        let (from, to, began) = (self.name(from), targets.join(", "), seconds(call.began));
        format!("a request from {from} to {to} that began at {began:.3} s")
    }

    /// Whether the client's own datacenter is no excuse for a failed or late request.
    pub(crate) fn is_judged(&self, from: usize, call: &RemoteCall) -> bool {
        !matches!(call.result, CallResult::Interrupted | CallResult::NoAgent)
            && self.is_settled(from, call.began)
    }

    pub(crate) fn path(&self, from: usize, to: usize) -> (WanPath, Nanos) {
        self.paths.get(&(from, to)).copied().unwrap_or((WanPath::Cut, 0))
    }

    fn is_settled(&self, datacenter: usize, at: Nanos) -> bool {
        self.stable_since[datacenter].is_some_and(|since| since + SETTLED_AFTER <= at)
    }

    /// The round-trip time, if `to` must answer a request that begins then. One side must still run a server that knew
    /// the other: servers that have all restarted during a cut meet again only by `retry_join_wan`.
    pub(crate) fn must_answer(&self, from: usize, to: usize, began: Nanos) -> Option<Nanos> {
        let (WanPath::Clear { round_trip }, since) = self.path(from, to) else { return None };
        let oldest = self.oldest_server[from].min(self.oldest_server[to]);
        let is_known = self.answered.get(&(from, to)).is_some_and(|at| oldest <= *at);
        (is_known && since + RECOVERS_WITHIN <= began && self.is_settled(to, began))
            .then_some(round_trip)
    }
}
