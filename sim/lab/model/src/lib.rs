//! `protocol`: a model of one node, which runs beside the real one and follows the rules of the protocol.
//!
//! sim/lab/model/README.md says which part checks each rule. Besides data types and small helpers, the model shares the codecs, the
//! matcher of tag filters and the check of node names with `core`. It cannot find a mistake in a shared part, because it makes the same
//! mistake as the node.
//!
//! The model gets the commands, datagrams and stream data that the node gets, and the time of its clock. After each input:
//!
//! 1. The member table, the three clocks, the health score, the keyring and the lengths of the queues must equal the model's.
//! 2. Every message, event, snapshot line and completed command that the model predicts must be among the outputs, and no other. With
//!    `buggify_driver`, that includes application messages, the results of path tests and the count of lost events.
//! 3. The node must have a timer no later than its next duty. A missing timer fails the run at once, not at some deadline.
//!
//! Where the protocol leaves a choice, the model reads it from the node's trace or packets, and checks that it was allowed. Such choices
//! are the target of a probe, relays, gossip targets, the ids of queries, and the order of timers that are due together.
//!
//! If the inputs do not tell what is right, the model leaves a process until its next start, and the summary counts that time. The other
//! checkers go on. Each `Stop::Undecided` names such a case. Most are of these kinds:
//!
//! - The process's push/pull is abridged, or its loops are `stuck` in a send.
//! - A bit flip has forged a Lamport time from 2⁵⁵ on, a negative timeout or an absurd coordinate.
//! - It has more than 1,024 queued messages, 127 streams or 512 held events, or `members_max` is below 4,096.
//! - The outcome depends on something that the node does not show, such as which of two due timers fires first at a coalescer.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "each part of the model picks the inputs and outputs that its rules are about"
)]

/// Returns a violation unless the condition holds. The text continues a sentence that begins with the name of the host.
macro_rules! ensure {
    ($holds:expr, $($text:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            return Err($crate::Stop::broken(format!($($text)+)));
        }
    }};
}

mod ages;
mod arrival;
mod commands;
mod conflict;
mod coordinates;
mod events;
mod gossip;
mod healing;
mod keys;
mod late_acks;
mod loss;
mod mass_failure;
mod members;
mod messages;
mod nonces;
mod order;
mod pipeline;
mod plugin;
mod probe;
mod process;
mod queries;
mod reach;
mod requests;
mod resend;
mod retries;
mod shares;
mod snapshot;
mod step;
mod streams;
mod suspicion;
mod table;
mod transfers;
mod wire;

use uwasa_core::io::Output;
use uwasa_sim_engine::check::{Finding, GossipChecker, Kind, Map, Stage};
use uwasa_sim_engine::fact::{Fact, Moment};
use uwasa_sim_engine::observer::Io;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use process::Process;
use step::Recording;

pub use plugin::WithModel;

/// Why the model of a process ends.
enum Stop {
    Broken(String),
    /// The protocol allows more than the model can follow.
    Undecided(&'static str),
    /// The node has shut itself down, as it should.
    Ended,
}

const PAGE: &str = "docs/protocol.md";
/// The section of it that each part of the model begins with.
const SECTIONS: [(&str, &str); 24] = [
    ("ages", "ages"),
    ("arrival", "missed-events"),
    ("commands", "joining"),
    ("conflict", "name-conflicts"),
    ("coordinates", "network-coordinates"),
    ("events", "user-events"),
    ("gossip", "gossip"),
    ("healing", "healing"),
    ("keys", "keys"),
    ("mass_failure", "mass-failure"),
    ("members", "members"),
    ("messages", "application-messages"),
    ("nonces", "encryption"),
    ("order", "order"),
    ("pipeline", "event-pipeline"),
    ("probe", "probe"),
    ("queries", "queries"),
    ("requests", "queries"),
    ("retries", "joining"),
    ("snapshot", "snapshot"),
    ("streams", "pushpull"),
    ("suspicion", "suspicion"),
    ("table", "member-states"),
    ("transfers", "application-messages"),
];

impl Stop {
    /// Adds the section of the caller's part.
    #[track_caller]
    fn broken(text: String) -> Self {
        let part = std::panic::Location::caller().file().trim_end_matches(".rs");
        let section = SECTIONS
            .iter()
            .find(|it| part.rsplit(['/', '\\']).next() == Some(it.0))
            .map_or("overview", |it| it.1);
        Self::Broken(text + &format!(" ({PAGE}#{section})"))
    }
}

const FORGED: Stop = Stop::Undecided("messages forged by bit flips");

type Verdict<T = ()> = Result<T, Stop>;

#[derive(Default)]
struct Checker {
    /// For each host that has run: its model, or why and since when it has none.
    processes: Map<NodeIndex, Result<Box<Process>, (&'static str, Nanos)>>,
    /// The call that is under way.
    recording: Recording,
}

impl Checker {
    fn excuse(&self, host: NodeIndex, at: Nanos, finding: &mut Finding) {
        if let Some(&Err((reason, since))) = self.processes.get(&host) {
            finding.excuse(reason, (at - since) / self.processes.len() as u64);
        }
    }

    fn stop(
        &mut self,
        Moment { at, node }: Moment,
        stop: Stop,
        stage: Stage<'_>,
        to: &mut Finding,
    ) {
        match stop {
            Stop::Broken(text) => {
                self.processes.remove(&node);
                to.violate(at, || format!("{} {text}", stage.host(node)));
            }
            Stop::Ended => drop(self.processes.remove(&node)),
            Stop::Undecided(reason) => _ = self.processes.insert(node, Err((reason, at))),
        }
    }
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Process]
    }

    fn wants_io(&self) -> bool {
        true
    }

    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, _: Stage<'_>, finding: &mut Finding) {
        if let Fact::Ended(_) = fact
            && self.processes.contains_key(&moment.node)
        {
            self.excuse(moment.node, moment.at, finding);
            self.processes.remove(&moment.node);
        }
    }

    fn observe_io(&mut self, moment: Moment, io: Io<'_>, stage: Stage<'_>, finding: &mut Finding) {
        let process = self.processes.get_mut(&moment.node).and_then(|it| it.as_mut().ok());
        let outcome = match (io, process) {
            (Io::Started { now, file, is_warm, driver }, _) => {
                let started =
                    Process::start(moment.node, now, file, (is_warm, driver), stage.scene);
                self.recording.begin(now, None);
                started.map(|it| _ = self.processes.insert(moment.node, Ok(Box::new(it))))
            }
            (_, None) | (Io::NoncesRenewed, _) => return,
            (Io::LostTime(nanos), Some(process)) => return process.lost_time += nanos,
            (Io::Stuck, _) => Err(Stop::Undecided("loops that are stuck in a send")),
            (Io::Input { now, input }, _) => return self.recording.begin(now, Some(input)),
            (Io::RejoinSeeds { now, op, seeds, .. }, _) => {
                return self.recording.begin_rejoin(now, op, seeds);
            }
            (Io::Stopped { now, file }, Some(process)) => process.journal.check(file, now),
            (Io::PowerLost { now, file }, Some(process)) => process.journal.check_synced(file, now),
            (Io::Call { now, call }, _) => return self.recording.begin_call(now, call),
            (Io::JoinStep(step), Some(process)) => process.retries.check(step),
            (Io::Note(note), _) => return self.recording.add_note(note),
            (Io::Message(message), _) => return self.recording.add_message(message),
            // A node that stops writes its member clock.
            (Io::Output(Output::Persist(line)), Some(it)) if !self.recording.is_active() => {
                return it.journal.append(line, it.now);
            }
            (Io::Output(output), _) => return self.recording.add(output),
            (Io::Drained, Some(process)) => {
                let Some(call) = self.recording.end() else { return };
                finding.exercise();
                let input = call.cause.name();
                process.step(moment.node, call, stage.scene).map_err(|stop| {
                    if let Stop::Broken(text) = stop {
                        Stop::Broken(format!("{text}, after {input}"))
                    } else {
                        stop
                    }
                })
            }
        };
        if let Err(stop) = outcome {
            self.recording.end();
            self.stop(moment, stop, stage, finding);
        }
    }

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        (0..).take(stage.scene.nodes.len()).for_each(|host| self.excuse(host, at, finding));
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_engine::check::Invariants;
    use uwasa_sim_engine::fact::WorldView;
    use uwasa_sim_engine::observer::Observer;
    use uwasa_sim_engine::run::{Options, Simulation, run};
    use uwasa_sim_scenario::{Scenario, Spec};
    use uwasa_sim_servers::ServerPlugin;

    use super::*;

    const SCENARIO: &str = "
title = 't'
nodes = 5
duration = '90s'
fault = [
  { at = '2s', for = '10s', partition = 'host1' },
  { at = '30s', crash = 'host5' },
]
work = [
  { at = '5s', event = 'deploy', from = 'host2' },
  { at = '20s', query = 'load', from = 'host2', nodes = ['host3'] },
  { at = '22s', set_tags = { role = 'db' }, nodes = ['host3'] },
  { at = '25s', leave = ['host4'] },
]
";

    fn options() -> Options<'static> {
        Options { plugin: Some(&WithModel(&ServerPlugin)), ..Options::default() }
    }

    fn violation(config: &str) -> Option<String> {
        let spec = Spec::of(&format!("{config}{SCENARIO}"));
        let all = run(&spec, 1, &options()).into_root().invariants;
        let it = all.into_iter().find(|it| it.name == "protocol").expect("it applies");
        assert!(it.exercised > 0);
        it.first.map(|it| it.text)
    }

    /// Otherwise a capsule would not repeat the run from which `sim run` wrote it.
    #[test]
    fn a_seed_makes_the_same_decisions_with_and_without_the_model() {
        let sampled = "title = 't'\nnodes = 300\nduration = '3s'
            work = [{ at = '1s', event = 'deploy' }]";
        for text in [SCENARIO, &format!("config.buggify = true\n{SCENARIO}"), sampled] {
            let spec = Spec::of(text);
            assert_eq!(spec.root().samples_bytes(), text == sampled);
            let [mut with, without] =
                [options(), Options::default()].map(|it| run(&spec, 1, &it).into_root());
            assert_eq!(with.trace_hash, without.trace_hash);
            let model = with.invariants.pop().expect("the model is the last checker of gossip");
            assert!(model.name == "protocol" && model.exercised > 0);
            assert_eq!(with.invariants, without.invariants);
        }
    }

    #[test]
    fn each_section_of_the_protocol_has_a_checker_or_a_reason() {
        let table = include_str!("../README.md");
        let lines = include_str!("../../../../docs/protocol.md").lines();
        let titles = lines.filter_map(|it| it.strip_prefix("## ").or(it.strip_prefix("### ")));
        let anchors =
            Vec::from_iter(titles.map(|it| it.to_lowercase().replace(' ', "-").replace('/', "")));
        let missing = anchors.iter().filter(|it| !table.contains(&format!("#{it})")));
        assert_eq!(Vec::from_iter(missing), [""; 0], "add them to sim/lab/model/README.md");
        assert!(SECTIONS.iter().all(|it| anchors.iter().any(|anchor| anchor == it.1)));
    }

    /// Judges a world by the rules of another scenario.
    #[derive(Debug)]
    struct Judge<'a>(&'a Scenario, Invariants, &'a mut String);

    impl Observer for Judge<'_> {
        fn observe(&mut self, _: Moment, _: &Fact<'_>, _: WorldView<'_>) {}

        fn observe_io(&mut self, moment: Moment, io: Io<'_>, world: WorldView<'_>) {
            self.1.observe_io(moment, io, WorldView { scenario: self.0, ..world });
        }

        fn observe_end(&mut self, world: WorldView<'_>) {
            let verdicts = self.1.judge(world.fabric.now, world);
            self.2.extend(verdicts.into_iter().filter_map(|it| Some(it.first?.text)));
        }
    }

    #[test]
    fn it_finds_that_serfs_order_of_the_queues_starves_events() {
        let long = "x".repeat(470);
        let text = format!(
            "title = 't'\nnodes = 16\nduration = '9s'
            work = [{{ at = '1s', set_tags = {{ a = '{long}' }}, nodes = ['*'] }},
            {{ at = '2s', event = 'e', payload = '{}' }}]",
            &long[..400]
        );
        // Any one switch makes the queues fair, and this one changes nothing else in a run without leaves.
        let with = |is_fair: bool| {
            Spec::of(&format!("config = {{ rules = 'serf', pace_leaves = {is_fair} }}\n{text}"))
        };
        let fair = with(true);
        for is_fair in [false, true] {
            let (spec, mut found) = (with(is_fair), String::new());
            let invariants =
                Invariants::only(fair.root(), None, Some(Box::<Checker>::default()), &|it| {
                    it == "protocol"
                });
            let judge = Box::new(Judge(fair.root(), invariants, &mut found));
            _ = Simulation::observed(&spec, 1, &options(), Some(judge)).finish();
            let is_found =
                ["starves its user events", "after its turn"].iter().any(|it| found.contains(it));
            assert_eq!(is_found, !is_fair, "{found}");
        }
    }

    #[test]
    fn it_names_what_a_planted_bug_does_wrong() {
        assert_eq!(violation(""), None);
        for (mutant, words) in [
            ("event_forwarded_changed", "leaves out of a packet the event"),
            ("event_delivered_twice", "without a reason"),
            ("filter_ignored", "delivers the query"),
            ("stale_profile_kept", "Update of host3"),
            ("suspicion_never_expires", "does not declare a suspect dead"),
            ("transmit_limit_ignored", "in its queue"),
            ("probe_skips_last", "has not probed"),
            ("reaps_too_early", "too early"),
        ] {
            let text = violation(&format!("config.mutant = '{mutant}'")).unwrap_or_default();
            assert!(text.contains(words) && text.contains("), after "), "{mutant}: {text}");
        }
    }
}
