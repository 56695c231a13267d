//! The last line of `sim run`.

use uwasa_sim_base::counted;
use uwasa_sim_scenario::Caveat;
use uwasa_sim_scenario::figures::{EVENTS_HELD_BACK, EVENTS_LOST, EVENTS_TRAVELLING, Metric};
use uwasa_sim_summary::Summary;

use super::{Text, Tone};

const UNDELIVERED: [(&Metric, &str); 3] = [
    (EVENTS_LOST, "lost"),
    (EVENTS_HELD_BACK, "held back by a cut"),
    (EVENTS_TRAVELLING, "still travelling"),
];

/// Of all scenarios of a command.
#[derive(Default)]
pub struct Verdict {
    expectations: usize,
    missed: usize,
    invariants_held: usize,
    violated: usize,
    undecided: usize,
    /// One count for each of [`UNDELIVERED`].
    undelivered: [usize; 3],
    has_outage: bool,
    /// Real agents that have exited by themselves.
    exits: usize,
    /// Why the real runs of a scenario have no verdict.
    inconclusive: Option<&'static str>,
    caveats: Vec<Caveat>,
}

impl Verdict {
    pub fn add(&mut self, summary: &Summary<'_>) {
        if let Some(cause) = summary.root().inconclusive_cause() {
            self.inconclusive = Some(cause);
            return;
        }
        Caveat::merge(&mut self.caveats, crate::caveats::of(summary).cloned().collect());
        self.exits += summary.root().real.iter().flat_map(|it| it.exits()).count();
        for pool in &summary.datacenters {
            self.expectations += pool.outcome.expects.len();
            self.missed += pool.outcome.expects.iter().filter(|it| !it.met).count();
            for (sum, (metric, _)) in self.undelivered.iter_mut().zip(UNDELIVERED) {
                *sum += pool.total(metric);
            }
        }
        self.has_outage |= summary.ending().outage > 0;
        let root = summary.root();
        self.violated += root.outcome.invariants.iter().filter(|it| it.fail > 0).count();
        self.invariants_held +=
            root.outcome.invariants.iter().filter(|it| root.has_held(it)).count();
        self.undecided += root.undecided.len();
    }

    /// `is_complete`: every seed has run, and every file is written.
    pub fn line(&self, is_complete: bool, snapshot_differs: bool) -> Text {
        let said = |tone, word: &str, rest: &str| {
            Text::toned(tone, format!("verdict: {word}")).and(Tone::Plain, rest)
        };
        let has_failed = self.missed + self.violated + self.exits > 0 || snapshot_differs;
        if !is_complete && !has_failed {
            return said(Tone::Warning, "NONE", ", because the command did not finish");
        }
        if let Some(cause) = self.inconclusive.filter(|_| !has_failed) {
            return said(Tone::Warning, "INCONCLUSIVE", &format!(", because {cause}"));
        }
        let all = counted(self.expectations, "expectation");
        let mut parts = vec![
            match (self.expectations, self.missed) {
                (0, _) => "no expectations".into(),
                (_, 0) => format!("{all} met"),
                (_, missed) => format!("{missed} of {all} missed"),
            },
            match (self.invariants_held, self.violated) {
                (0, 0) => "no invariant checked".into(),
                (_, 0) => "no invariant violated".into(),
                (_, violated) => format!("{} violated", counted(violated, "invariant")),
            },
        ];
        parts.extend((self.undecided > 0).then(|| format!("{} undecided", self.undecided)));
        parts.extend(self.has_outage.then(|| "an outage has not ended".into()));
        for (count, (_, words)) in self.undelivered.into_iter().zip(UNDELIVERED) {
            parts.extend((count > 0).then(|| format!("{} {words}", counted(count, "event"))));
        }
        parts.extend((self.exits > 0).then(|| counted(self.exits, "unexpected exit")));
        parts.extend(snapshot_differs.then(|| "the snapshot differs".into()));
        let word = if has_failed { "FAIL" } else { "PASS" };
        let caveats = String::from_iter(self.caveats.iter().map(|it| format!("; {}", it.gist)));
        said(Tone::of_verdict(!has_failed), word, &format!(" ({})", parts.join(", ")))
            .and(Tone::Warning, caveats)
    }
}
