//! The list of trials, and the checks that it is complete.

use std::cmp::Reverse;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};

use crate::{acts, comparer_tests, data, play, rpc, stage, table, tolerance};

/// A case that real time spoilt, on a busy machine for instance, is played again from the start, at most twice.
const ATTEMPTS: usize = 3;

/// The cases mostly wait, so more of them run at once than there are processors.
const AT_ONCE: usize = 20;

pub(crate) fn run() -> ExitCode {
    let mut arguments = Arguments::from_args();
    stage::stop_passing_on_ignored_signals();
    let private = stage::private_networks();
    let threads = if private { AT_ONCE } else { 1 };
    arguments.test_threads = Some(arguments.test_threads.unwrap_or(threads).min(threads));
    // Trials start in this order. The longest come first: RPC conversations, then the cases with the most agents.
    let mut trials = rpc::trials(private);
    let mut cases: Vec<_> = data::recorded().cases.iter().enumerate().collect();
    cases.sort_by_key(|(_, case)| {
        Reverse(table::cases().find(|c| c.name == case.case).map(|setup| setup.cluster.len()))
    });
    for (number, case) in cases {
        let Some(setup) = table::cases().find(|c| c.name == case.case) else { continue };
        let all: Vec<usize> = (0..case.steps.len()).collect();
        let ignored = setup.needs_private && !private;
        let length = if setup.apart { 1 } else { all.len().div_ceil(setup.parts) };
        for steps in all.chunks(length) {
            let is_whole = !setup.apart && setup.parts == 1;
            let name =
                if is_whole { case.case.clone() } else { format!("{}/{:02}", case.case, steps[0]) };
            trials.push(
                trial(name, number, setup, steps.to_vec(), private).with_ignored_flag(ignored),
            );
        }
    }
    trials.extend(comparer_tests::trials());
    trials.push(Trial::test("every_case_is_run_or_listed", every_case_is_run_or_listed));
    trials.push(Trial::test("every_capture_is_compared", every_capture_is_compared));
    trials.push(Trial::test("every_tolerance_has_a_use", every_tolerance_has_a_use));
    libtest_mimic::run(&arguments, trials).exit_code()
}

fn trial(
    name: String,
    number: usize,
    setup: &'static acts::Case,
    steps: Vec<usize>,
    private: bool,
) -> Trial {
    Trial::test(name, move || {
        let mut played = Ok(());
        for _ in 0..ATTEMPTS {
            let recorded = &data::recorded().cases[number];
            let files = data::files().remove(setup.name).unwrap_or_default();
            let steps = steps.clone();
            played = stage::in_private_network(private, move || {
                play::play(setup, recorded, &files, &steps)
            });
            match &played {
                Ok(()) => return Ok(()),
                Err(why) => eprintln!(
                    "{}, an attempt: {}",
                    setup.name,
                    why.lines().next().unwrap_or_default()
                ),
            }
        }
        played.map_err(Failed::from)
    })
}

fn every_case_is_run_or_listed() -> Result<(), Failed> {
    let recorded: Vec<String> = data::recorded().cases.iter().map(|c| c.case.clone()).collect();
    let listed = |name: &str| {
        table::cases().filter(|c| c.name == name).count()
            + table::NOT_RUN.iter().filter(|(n, reason)| *n == name && !reason.is_empty()).count()
    };
    for name in &recorded {
        if listed(name) != 1 {
            return Err(format!("{name} is listed {} times", listed(name)).into());
        }
    }
    for d in table::DIFFERENCES {
        if d.reason.is_empty() || !is_recorded(d) {
            return Err(format!("{}: no reason, or not recorded: {:?}", d.case, d.from).into());
        }
    }
    let unknown = table::cases().find(|c| !recorded.iter().any(|r| r == c.name));
    unknown.map_or(Ok(()), |c| Err(format!("{} is not recorded", c.name).into()))
}

/// Whether what a difference is about has been recorded.
fn is_recorded(difference: &acts::Difference) -> bool {
    let has = |text: &String| text.contains(difference.from);
    let captured = data::files().remove(difference.case).unwrap_or_default();
    let cases = &data::recorded().cases;
    let case = cases.iter().find(|c| c.case == difference.case);
    let step = case.and_then(|c| c.steps.get(difference.step));
    step.is_some_and(|s| has(&s.stdout) || has(&s.stderr))
        || step.is_some() && captured.values().flatten().any(has)
}

/// What may vary has been recorded, what only we have has not: otherwise the entry hides something else.
fn every_tolerance_has_a_use() -> Result<(), Failed> {
    let cases = &data::recorded().cases;
    let steps = cases.iter().flat_map(|c| &c.steps).flat_map(|s| [&s.stdout, &s.stderr]);
    let captures = data::files();
    let texts: Vec<&String> =
        steps.chain(captures.values().flat_map(|f| f.values()).flatten()).collect();
    for tolerance in tolerance::RECORDS.iter().chain(tolerance::LINES) {
        let recorded = texts.iter().any(|text| text.contains(tolerance.text));
        let sound = match tolerance.may {
            tolerance::May::Vary => recorded,
            tolerance::May::Miss => true,
            tolerance::May::Add => !recorded,
        };
        if !sound || tolerance.why.is_empty() {
            return Err(format!("no reason, or no use: {tolerance:?}").into());
        }
    }
    Ok(())
}

fn every_capture_is_compared() -> Result<(), Failed> {
    for (case, files) in data::files() {
        let setup = table::cases().find(|c| c.name == case).ok_or(format!("{case} is not run"))?;
        let taken: Vec<&str> = setup.around.iter().flat_map(acts::At::labels).collect();
        for label in files.keys().filter(|l| !play::is_input(l)) {
            if !taken.contains(&label.as_str()) {
                return Err(format!("{case}: {label:?} is not compared").into());
            }
        }
    }
    Ok(())
}
