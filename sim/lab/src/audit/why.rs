//! Scores the agents' `why` against the true cause, over random faults of one host.

use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use uwasa_core::why::{Diagnosis, Explanation};
use uwasa_sim_base::parallel;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::ScenarioErrors;

use super::draft::{Draft, parsed};

/// When the fault begins, in milliseconds.
const START: u64 = 20_000;
const MILLISECOND: u64 = 1_000_000;

/// A kind of fault of `host1`.
struct Fault {
    name: &'static str,
    /// The right answers of another member about the host.
    about_host: &'static [Diagnosis],
    /// The right answers of the host, about itself and others; empty if it is not asked.
    at_host: &'static [Diagnosis],
    /// Adds the fault, with its duration if it has one.
    draw: fn(&mut Draft, u64),
}

const OWN_LINK: &[Diagnosis] = &[Diagnosis::ObserverCutOff];
const OWN_LOSS: &[Diagnosis] = &[Diagnosis::PacketLoss, Diagnosis::ObserverCutOff];
const KILLED: &str = "process killed";

const FAULTS: [Fault; 11] = [
    Fault {
        name: "host powered off",
        about_host: &[Diagnosis::Unreachable],
        at_host: &[],
        draw: |it, _| it.fault(START, None, "crash = \"host1\""),
    },
    // Scenarios have no such fault: `ask` kills the process.
    Fault { name: KILLED, about_host: &[Diagnosis::ProcessDown], at_host: &[], draw: |_, _| () },
    Fault {
        name: "process paused",
        about_host: &[Diagnosis::ProcessPaused],
        at_host: &[Diagnosis::ObserverPaused],
        draw: |it, lasts| it.fault(START, Some(lasts), "pause = \"host1\""),
    },
    Fault {
        name: "link cut",
        about_host: &[Diagnosis::Unreachable],
        at_host: OWN_LINK,
        draw: |it, lasts| it.fault(START, Some(lasts), "partition = \"host1\""),
    },
    Fault {
        name: "cannot send",
        about_host: &[Diagnosis::Unreachable],
        at_host: OWN_LINK,
        draw: |it, lasts| it.fault(START, Some(lasts), "cut = { from = \"host1\" }"),
    },
    Fault {
        name: "cannot receive",
        about_host: &[Diagnosis::Unreachable],
        at_host: OWN_LINK,
        draw: |it, lasts| it.fault(START, Some(lasts), "cut = { to = \"host1\" }"),
    },
    Fault {
        name: "heavy loss",
        about_host: &[Diagnosis::PacketLoss],
        at_host: OWN_LOSS,
        draw: heavy_loss,
    },
    Fault {
        name: "saturated link",
        about_host: &[Diagnosis::PacketLoss],
        at_host: OWN_LOSS,
        draw: saturated,
    },
    Fault { name: "wrong key", about_host: &[Diagnosis::WrongKey], at_host: &[], draw: wrong_key },
    Fault {
        name: "address reused",
        about_host: &[Diagnosis::AddressReused],
        at_host: &[],
        draw: address_reused,
    },
    Fault {
        name: "graceful leave",
        about_host: &[Diagnosis::Left],
        at_host: &[],
        draw: |it, _| it.work(START, "leave = \"host1\""),
    },
];

fn heavy_loss(draft: &mut Draft, lasts: u64) {
    let percent = draft.number(40, 80);
    for end in ["from", "to"] {
        draft.fault(
            START,
            Some(lasts),
            &format!("degrade = {{ loss = 0.{percent}, {end} = \"host1\" }}"),
        );
    }
}

/// A full queue on the way out: long delays, and tail drops.
fn saturated(draft: &mut Draft, lasts: u64) {
    let (delay, percent) = (draft.number(1_000, 4_000), draft.number(10, 60));
    let latency = format!("{{ low = \"{}ms\", high = \"{delay}ms\" }}", delay / 2);
    draft.fault(
        START,
        Some(lasts),
        &format!("degrade = {{ latency = {latency}, loss = 0.{percent}, from = \"host1\" }}"),
    );
}

fn wrong_key(draft: &mut Draft, _: u64) {
    draft.blocks.push_str("\n[config]\nencrypt = \"AAECAwQFBgcICQoLDA0ODw==\"\n");
    draft.fault(
        START,
        None,
        "rekey = { nodes = [\"host1\"], keys = [\"EBESExQVFhcYGRobHB0eHw==\"] }",
    );
}

fn address_reused(draft: &mut Draft, _: u64) {
    draft.fault(START, None, "crash = \"host1\"");
    draft.stranger(START + 10);
}

/// One row of the confusion matrix.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub(crate) fault: &'static str,
    /// Whether the faulty host was asked, or the others.
    pub(crate) at_host: bool,
    pub(crate) right: usize,
    pub(crate) cannot_tell: usize,
    pub(crate) wrong: usize,
    /// How often each cause was named.
    pub(crate) answers: Vec<(Diagnosis, usize)>,
}

impl Row {
    fn count(&mut self, answer: Diagnosis, right: &[Diagnosis]) {
        if right.contains(&answer) {
            self.right += 1;
        } else if matches!(answer, Diagnosis::Unknown | Diagnosis::Hearsay) {
            self.cannot_tell += 1;
        } else {
            self.wrong += 1;
        }
        match self.answers.iter_mut().find(|(known, _)| *known == answer) {
            Some((_, times)) => *times += 1,
            None => self.answers.push((answer, 1)),
        }
    }
}

/// The confusion matrix of the scenarios of `seeds`. Those that have not begun when `stop` is set are left out.
pub(crate) fn score(
    plugin: Option<&dyn Plugin>,
    seeds: &[u64],
    sets: &[String],
    stop: &AtomicBool,
) -> Result<Vec<Row>, ScenarioErrors> {
    let row = |fault: &Fault, at_host| Row {
        fault: fault.name,
        at_host,
        right: 0,
        cannot_tell: 0,
        wrong: 0,
        answers: Vec::new(),
    };
    let mut rows: Vec<_> =
        FAULTS.iter().map(|fault| [row(fault, false), row(fault, true)]).collect();
    let runs = parallel::map(seeds, &|_, &seed| {
        if stop.load(Ordering::Relaxed) { Ok(Vec::new()) } else { ask(plugin, seed, sets) }
    });
    for (seed, answers) in seeds.iter().zip(runs) {
        let fault = &FAULTS[kind_of(*seed)];
        for (at_host, why) in answers? {
            let right = if at_host { fault.at_host } else { fault.about_host };
            rows[kind_of(*seed)][usize::from(at_host)].count(why.cause, right);
        }
    }
    Ok(rows.into_iter().flatten().filter(|row| !row.answers.is_empty()).collect())
}

fn kind_of(seed: u64) -> usize {
    usize::try_from(seed % FAULTS.len() as u64).unwrap_or_default()
}

/// Runs a scenario to a random time during or after its fault. Returns the explanation of each verdict so far, and whether
/// the faulty host gave it.
fn ask(
    plugin: Option<&dyn Plugin>,
    seed: u64,
    sets: &[String],
) -> Result<Vec<(bool, Explanation)>, ScenarioErrors> {
    let fault = &FAULTS[kind_of(seed)];
    let mut draft = Draft::new(seed, (3, 64));
    // Small clusters have less evidence, and would be rare.
    draft.nodes = draft.number(3, draft.nodes);
    let (lasts, permille) = (draft.number(8_000, 60_000), draft.number(0, 1) * draft.number(0, 20));
    draft.network.push_str(&format!(", loss = 0.{permille:03}"));
    (fault.draw)(&mut draft, lasts);
    let asked_at = START + draft.number(8_000, 90_000);
    draft.duration = START + 91_000;
    let spec = parsed(&draft.text(fault.name), sets)?;
    let spec = spec.for_seed(seed);
    let mut simulation = Simulation::new(&spec, seed, &Options { plugin, ..Options::unchecked() });
    let world = simulation.root_mut();
    world.keep_evidence();
    world.run_until(START * MILLISECOND);
    if fault.name == KILLED {
        world.kill(0);
    }
    world.run_until(asked_at * MILLISECOND);
    let is_verdict =
        |why: &Explanation| why.changes.iter().any(|it| matches!(&*it.text, "failed" | "left"));
    let others = 1..spec.root().members_len();
    let mut answers: Vec<_> = others
        .clone()
        .filter_map(|it| world.explain(it, 0))
        .filter(is_verdict)
        .map(|why| (false, why))
        .collect();
    if !fault.at_host.is_empty() && world.fabric.presence(0).takes_input() {
        let about_itself = world.explain(0, 0).filter(|_| !answers.is_empty());
        let about_others = others.filter_map(|it| world.explain(0, it)).filter(is_verdict);
        answers.extend(about_itself.into_iter().chain(about_others).map(|why| (true, why)));
    }
    Ok(answers)
}
