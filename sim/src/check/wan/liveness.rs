//! `fails_fast`: a request to a datacenter that is cut off ends within 3 s of its last message. `wan_recovers`: from 10 s after a cut has
//! healed, requests are answered. Both are judged only while the datacenters themselves are stable.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;

use crate::base::seconds;
use crate::check::Finding;
use crate::engine::fact::{CallResult, RemoteCall, WanFact, WanPath};
use crate::scenario::{Nanos, RemoteClients, RemoteVerb};

const FAILS_WITHIN: Nanos = 3 * SECOND;
const RECOVERS_WITHIN: Nanos = 10 * SECOND;
/// How long a datacenter must have been stable: by then its agents have left their failed servers.
const SETTLED_AFTER: Nanos = 10 * SECOND;
/// A client that gives up sooner may only have met a slow disk.
const TIMEOUT_MIN: Nanos = 10 * SECOND;

#[derive(Debug)]
pub(super) struct Liveness {
    pub(super) fails_fast: Finding,
    pub(super) recovers: Finding,
    /// Each path, and since when it is of its kind.
    paths: BTreeMap<(usize, usize), (WanPath, Nanos)>,
    stable_since: Vec<Option<Nanos>>,
    oldest_server: Vec<Nanos>,
    /// When the last request between two datacenters began that was answered.
    answered: BTreeMap<(usize, usize), Nanos>,
}

impl Liveness {
    pub(super) fn new(datacenters: usize) -> Self {
        Self {
            fails_fast: Finding::default(),
            recovers: Finding::default(),
            paths: BTreeMap::new(),
            stable_since: vec![None; datacenters],
            oldest_server: vec![Nanos::MAX; datacenters],
            answered: BTreeMap::new(),
        }
    }

    pub(super) fn hear(&mut self, at: Nanos, fact: &WanFact) {
        match *fact {
            WanFact::Path { from, to, path } => drop(self.paths.insert((from, to), (path, at))),
            WanFact::Heard { from, to } => drop(self.paths.insert((from, to), (WanPath::Cut, at))),
            WanFact::Stable { datacenter, is_stable } => {
                self.stable_since[datacenter] = is_stable.then_some(at)
            }
            WanFact::OldestServer { datacenter, since } => self.oldest_server[datacenter] = since,
            _ => {}
        }
    }

    fn path(&self, from: usize, to: usize) -> (WanPath, Nanos) {
        self.paths.get(&(from, to)).copied().unwrap_or((WanPath::Cut, 0))
    }

    fn is_settled(&self, datacenter: usize, at: Nanos) -> bool {
        self.stable_since[datacenter].is_some_and(|since| since + SETTLED_AFTER <= at)
    }

    /// The round-trip time, if `to` must answer a request that begins then. One side must still run a server that knew
    /// the other: servers that have all restarted during a cut meet again only by `retry_join_wan`.
    fn must_answer(&self, from: usize, to: usize, began: Nanos) -> Option<Nanos> {
        let (WanPath::Clear { round_trip }, since) = self.path(from, to) else { return None };
        let oldest = self.oldest_server[from].min(self.oldest_server[to]);
        let is_known = self.answered.get(&(from, to)).is_some_and(|at| oldest <= *at);
        (is_known && since + RECOVERS_WITHIN <= began && self.is_settled(to, began))
            .then_some(round_trip)
    }

    /// By when a request must have ended, if one of its datacenters is cut off and the others must answer.
    fn deadline(&self, from: usize, targets: &[usize], began: Nanos) -> Option<Nanos> {
        let (mut cut_at, mut round_trips) = (None, 0);
        for to in targets {
            match self.path(from, *to) {
                (WanPath::Cut, since) => cut_at = cut_at.max(Some(since)),
                _ => round_trips += self.must_answer(from, *to, began)?,
            }
        }
        Some(cut_at?.max(began) + FAILS_WITHIN + round_trips)
    }

    pub(super) fn judge<'a>(
        &mut self,
        (from, group): (usize, &RemoteClients),
        call: &RemoteCall,
        name: &dyn Fn(usize) -> &'a str,
    ) {
        let RemoteCall { began, ended, ref result, .. } = *call;
        let targets: Vec<usize> =
            group.datacenters.iter().copied().filter(|to| *to != from).collect();
        let what = || {
            let targets: Vec<&str> = targets.iter().map(|to| name(*to)).collect();
            format!(
                "a request from {} to {} that began at {:.3} s",
                name(from),
                targets.join(", "),
                seconds(began)
            )
        };
        let is_judged = !matches!(result, CallResult::Interrupted | CallResult::NoAgent)
            && self.is_settled(from, began);
        if let Some(deadline) = self.deadline(from, &targets, began).filter(|_| is_judged) {
            if ended > deadline {
                let took = seconds(ended - began);
                self.fails_fast.violate(ended, || {
                    format!("{} took {took:.3} s, although the link was cut", what())
                });
            } else if *result != CallResult::Timeout {
                self.fails_fast.exercise();
            }
        }
        let must_answer = !targets.is_empty()
            && targets.iter().all(|to| self.must_answer(from, *to, began).is_some());
        if is_judged
            && must_answer
            && (*result != CallResult::Timeout || group.timeout >= TIMEOUT_MIN)
        {
            self.recovers.exercise();
            if *result != CallResult::Ok {
                let how = if let CallResult::Error(text) = result { text } else { "timeout" };
                self.recovers
                    .violate(ended, || format!("{} failed on a working link: {how}", what()));
            }
        }
        // An unknown datacenter is NXDOMAIN in DNS, so there only instances show who has answered.
        let is_lookup = matches!(group.verb, RemoteVerb::Dns | RemoteVerb::Failover);
        for to in if is_lookup { &call.origins } else { &targets }
            .iter()
            .filter(|_| *result == CallResult::Ok)
        {
            self.answered.insert((from, *to), began);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::scenario::parse;

    const TEXT: &str = "title = 't'\nduration = '99s'\nnodes = 1\nservers = 1\n\
        datacenter = [{ name = 'a', work = [{ at = '0s', put = 'k', datacenter = 'b' }] }, { name = 'b' }]";
    const CLEAR: WanPath = WanPath::Clear { round_trip: 0 };

    /// The violations of `fails_fast` and `wan_recovers`, if the link is cut from 20 s until `healed`, and a request that
    /// begins and ends at these seconds fails.
    fn violations(
        healed: Option<u64>,
        (began, ended): (u64, u64),
        more: &[(u64, WanFact)],
    ) -> (u64, u64) {
        let scenario = parse(TEXT, Path::new("t.toml"), &[]).expect("a valid scenario");
        let plan = scenario.datacenters()[0].servers().expect("it has servers");
        let mut it = Liveness::new(2);
        let call = |it: &mut Liveness, began, ended, result| {
            let (began, ended) = (began * SECOND, ended * SECOND);
            let call = RemoteCall {
                client: 0,
                group: 0,
                began,
                ended,
                result,
                origins: Vec::new(),
                key: None,
            };
            it.judge((0, &plan.remote[0]), &call, &|_| "dc");
        };
        for datacenter in [0, 1] {
            it.hear(0, &WanFact::Stable { datacenter, is_stable: true });
            it.hear(0, &WanFact::OldestServer { datacenter, since: 0 });
        }
        it.hear(0, &WanFact::Path { from: 0, to: 1, path: CLEAR });
        call(&mut it, 15, 15, CallResult::Ok);
        for (at, path) in
            [Some((20, WanPath::Cut)), healed.map(|at| (at, CLEAR))].into_iter().flatten()
        {
            it.hear(at * SECOND, &WanFact::Path { from: 0, to: 1, path });
        }
        more.iter().for_each(|(at, fact)| it.hear(at * SECOND, fact));
        call(&mut it, began, ended, CallResult::Error("unreachable".into()));
        (it.fails_fast.violations, it.recovers.violations)
    }

    #[test]
    fn a_request_must_end_within_three_seconds_of_the_cut_or_of_its_start() {
        assert_eq!(
            [(15, 23), (15, 24), (30, 33), (30, 34)].map(|call| violations(None, call, &[]).0),
            [0, 1, 0, 1]
        );
        let election = [(25, WanFact::Stable { datacenter: 0, is_stable: true })];
        assert_eq!(violations(None, (30, 34), &election), (0, 0));
    }

    #[test]
    fn a_request_must_be_answered_from_ten_seconds_after_the_heal() {
        assert_eq!([(39, 39), (40, 40)].map(|call| violations(Some(30), call, &[]).1), [0, 1]);
        let restarts =
            [0, 1].map(|datacenter| (22, WanFact::OldestServer { datacenter, since: 22 * SECOND }));
        assert_eq!(
            [1, 2].map(|sides| violations(Some(30), (40, 40), &restarts[..sides]).1),
            [1, 0]
        );
    }
}
