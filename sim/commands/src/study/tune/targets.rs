//! `sim tune --want`: writes a scenario with one crash, whose expectations are the targets.

use std::fmt::Write as _;

use uwasa_sim_base::{count, counted, seconds, trimmed};
use uwasa_sim_report::silence::Silence;
use uwasa_sim_scenario::{Nanos, ScenarioErrors, Spec, format_duration};

use super::Subject;
use super::output::SCENARIO;
use super::rate::Proof;
use super::wish::{Pauses, Want};

/// The share of the crashes and of the events that must be in time.
const IN_TIME: f64 = 0.95;
/// The second at which the event is sent, and that of the crash.
const EVENT_AT: f64 = 5.0;
const CRASH_AT: f64 = 10.0;
/// A false positive takes a whole suspicion to appear, so a shorter run would hide too many.
const RATE_SECONDS: f64 = 60.0;
/// The host that crashes. The first one sends the event, and the last ones pause.
const VICTIM: u32 = 2;

/// The conditions and targets of the command line.
pub(crate) struct Targets {
    /// At least three.
    pub(crate) nodes: u32,
    /// The share of lost datagrams and segments of streams, from 0 to below 1.
    pub(crate) loss: f64,
    /// The median and the 99th percentile of the one-way delay.
    pub(crate) latency: (Nanos, Nanos),
    pub(crate) pauses: Option<Pauses>,
    pub(crate) wants: Vec<Want>,
}

/// The scenario for some targets, and what the search must know beyond it.
pub(crate) struct Written {
    pub(crate) subject: Subject,
    /// The strictest target for the rate of false positives.
    pub(crate) proof: Option<Proof>,
    /// The number of fresh seeds that the confirmation needs.
    pub(crate) confirmations: usize,
    pub(crate) remarks: Vec<String>,
}

impl Targets {
    /// `confirmations` is raised if so few seeds cannot prove the rate of false positives.
    ///
    /// # Errors
    /// If the conditions make no valid scenario.
    pub(crate) fn write(&self, mut confirmations: usize) -> Result<Written, ScenarioErrors> {
        let (mut text, mut remarks) = (self.conditions(), Vec::new());
        let plain = Spec::parse(&format!("{text}duration = \"1s\""), SCENARIO.as_ref(), &[])?;
        let default = Silence::of(plain.root()).map_or(0.0, |it| it.crash_known(IN_TIME));
        let rates = self.wants.iter().filter_map(Want::rate);
        let rate = rates.min_by(|a, b| a.per_node_second().total_cmp(&b.per_node_second()));
        // The run goes on after each deadline, so that a candidate which misses it shows by how much.
        let deadlines = self.wants.iter().filter_map(|it| it.deadline(default)).map(seconds);
        let end = CRASH_AT + 1.5 * deadlines.fold(default, f64::max);
        let end = libm::ceil(end.max(rate.map_or(0.0, |_| RATE_SECONDS)));
        let proof = rate.map(|rate| Proof { rate, node_seconds: f64::from(self.nodes) * end });
        let _ = writeln!(text, "duration = \"{end}s\"");
        text += &self.faults();
        for want in &self.wants {
            text.extend(expectation(want, default));
            if let (Want::Faster(times), Some(deadline)) = (want, want.deadline(default)) {
                remarks.push(format!(
                    "By formula, the profile lan detects 95 % of crashes within {default:.2} s; {times} times as fast is {} s.",
                    trimmed(seconds(deadline), 2)
                ));
            }
        }
        if let Some(proof) = proof {
            confirmations = confirmations.max(proof.runs_needed());
            text += &rate_expectation(proof, confirmations);
        }
        let spec = Spec::parse(&text, SCENARIO.as_ref(), &[])?;
        let subject = Subject { text, file: SCENARIO.into(), sets: Vec::new(), spec };
        Ok(Written { subject, proof, confirmations, remarks })
    }

    /// The number of hosts that pause. The sender of the event and the victim do not.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "at most the nodes"
    )]
    fn paused(&self) -> u32 {
        // Without the allowance, 0.07 of 100 nodes would be rounded up to 8.
        let wanted = self.pauses.map_or(0.0, |it| it.share) * f64::from(self.nodes) - 1e-9;
        (libm::ceil(wanted) as u32).min(self.nodes - VICTIM)
    }

    /// The top-level keys, except the duration.
    fn conditions(&self) -> String {
        let Self { nodes, loss, .. } = self;
        let [median, p99] = <[_; 2]>::from(self.latency).map(format_duration);
        let pausing = match self.paused() {
            0 => String::new(),
            paused => format!(", with pauses on {paused}"),
        };
        format!(
            "title = \"{} at {} % loss{pausing}\"\nnodes = {nodes}\nstart = \"warm\"\n\
             network = {{ latency = {{ median = \"{median}\", p99 = \"{p99}\" }}, loss = {loss} }}\n",
            counted(*nodes as usize, "host"),
            trimmed(100.0 * loss, 6)
        )
    }

    /// The crash, the pauses and the event.
    fn faults(&self) -> String {
        let mut text = format!("[[fault]]\nat = \"{CRASH_AT}s\"\ncrash = \"host{VICTIM}\"\n");
        if let Some(Pauses { on, p99, off, .. }) = self.pauses.filter(|_| self.paused() > 0) {
            let (first, last) = (self.nodes - self.paused() + 1, self.nodes);
            let [median, p99, gap] = [on, p99, off].map(format_duration);
            // The hosts begin one after the other, and all before the crash, so that even a short run has a pause of each.
            for (index, host) in (0..).zip(first..=last) {
                let at =
                    format_duration(off.min(10_000_000_000) / u64::from(self.paused()) * index);
                let _ = writeln!(
                    text,
                    "[[fault]]\nat = \"{at}\"\npause = \"host{host}\"\n\
                     cycle = {{ on = {{ median = \"{median}\", p99 = \"{p99}\" }}, off = \"{gap}\" }}"
                );
            }
        }
        if self.wants.iter().any(|it| matches!(it, Want::Event { .. })) {
            let _ = writeln!(text, "[[work]]\nat = \"{EVENT_AT}s\"\nevent = \"deploy\"");
        }
        text
    }
}

/// `default`: the seconds in which the profile `lan` detects a crash. `None` for a rate, which has [`rate_expectation`].
fn expectation(want: &Want, default: f64) -> Option<String> {
    let within = want.deadline(default).map(format_duration).unwrap_or_default();
    let condition = match want {
        Want::Detect(_) | Want::Faster(_) => format!(
            "detected = {{ node = \"host{VICTIM}\", within = \"{within}\" }}\nseeds_share = {IN_TIME}"
        ),
        Want::Event { share, .. } => format!(
            "event_coverage = {{ event = \"deploy\", share = {share}, within = \"{within}\" }}\nseeds_share = {IN_TIME}"
        ),
        Want::Bytes(rate) => {
            format!("figure = {{ name = \"bytes_per_node_second\", at_most = \"{rate}B/s\" }}")
        }
        Want::FalseFailures(_) => return None,
    };
    Some(format!("[[expect]]\n{condition}\n"))
}

/// A seed may have as many false positives as the rate allows on average. Up to a tenth of the seeds may have more, as long as the
/// others could still prove the rate.
fn rate_expectation(proof: Proof, seeds: usize) -> String {
    let counts = Vec::from_iter(1..=(seeds / 10).min(1_000));
    let misses = counts.partition_point(|it| proof.holds(*it, seeds));
    format!(
        "[[expect]]\nfigure = {{ name = \"false_failed\", at_most = {} }}\nseeds_share = {:.4}\nreason = \"The target is {}.\"\n",
        libm::floor(proof.per_run()).min(1e9),
        libm::floor(1e4 * (1.0 - count(misses) / count(seeds))) / 1e4,
        proof.words()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(pauses: &str, wants: &[&str]) -> Written {
        let wants = wants.iter().map(|it| it.parse().unwrap()).collect();
        let (latency, pauses) = ((500_000, 3_000_000), pauses.parse().ok());
        Targets { nodes: 100, loss: 0.07, latency, pauses, wants }.write(100).unwrap()
    }

    #[test]
    fn each_target_becomes_an_expectation() {
        let wants =
            ["detect=5s", "false-failures=1/node-hour", "bytes=20kB/s", "t95=1s", "t100=3s"];
        for pauses in ["share=0.07,on=300ms,p99=2s,off=5s", "share=0.07,on=1s,off=5m"] {
            let Written { subject, confirmations, .. } = written(pauses, &wants);
            assert_eq!((subject.spec.expectations(), confirmations), (5, 100));
            assert_eq!(subject.spec.root().title, "100 hosts at 7 % loss, with pauses on 7");
        }
    }

    #[test]
    fn the_strictest_rate_decides_how_many_seeds_confirm_it() {
        let it = written("", &["false-failures=1/node-hour", "false-failures=1/node-week"]);
        assert_eq!(it.confirmations, 302);
        assert!(
            it.subject.text.contains("at_most = 0 }\nseeds_share = 1.0000"),
            "{}",
            it.subject.text
        );
    }
}
