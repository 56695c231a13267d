//! The recorded cases as they lie in `tests/data`.
#![allow(dead_code, reason = "`it` and `transcripts` use different parts of it")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

/// `cli.json`.
#[derive(Deserialize)]
pub(crate) struct Recorded {
    pub(crate) cases: Vec<RecordedCase>,
}

/// One case: a cluster and the commands given to it.
#[derive(Deserialize)]
pub(crate) struct RecordedCase {
    pub(crate) case: String,
    pub(crate) steps: Vec<Step>,
}

/// One command, or one run of an agent.
#[derive(Clone, Deserialize)]
pub(crate) struct Step {
    pub(crate) argv: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// Exit status; the negative number of the signal that ended it.
    pub(crate) exit: i32,
}

/// `cli-files.json`: per case the files it was given and the further captures, by label in the order taken.
pub(crate) type Files = BTreeMap<String, BTreeMap<String, Vec<String>>>;

/// How a command line is typed so that it says what Serf has made of it.
enum Retyped {
    /// Without its last words, which Serf has ignored.
    Without(usize),
    /// With `--` before its arguments, one of which looks like a flag.
    Separated,
}

/// The steps whose command lines this project's program refuses or warns of, as `it/misread.rs` tests. They are replayed as Serf has read them.
const RETYPED: [(&str, usize, Retyped); 11] = [
    ("agent-banner", 14, Retyped::Without(3)),
    ("event", 6, Retyped::Separated),
    ("event", 12, Retyped::Separated),
    ("flag-errors", 3, Retyped::Without(1)),
    ("force-leave", 8, Retyped::Separated),
    ("help-forms", 4, Retyped::Without(1)),
    ("info", 2, Retyped::Without(1)),
    ("keys", 17, Retyped::Without(1)),
    ("members-text", 5, Retyped::Without(3)),
    ("reachability", 2, Retyped::Without(1)),
    ("tags", 8, Retyped::Without(2)),
];

pub(crate) fn recorded() -> &'static Recorded {
    static PARSED: LazyLock<Recorded> = LazyLock::new(|| {
        let mut all: Recorded = serde_json::from_str(include_str!("../data/cli.json")).unwrap();
        for (name, step, retyped) in RETYPED {
            let case = all.cases.iter_mut().find(|it| it.case == name).unwrap();
            let argv = &mut case.steps[step].argv;
            match retyped {
                Retyped::Without(words) => argv.truncate(argv.len() - words),
                Retyped::Separated => argv.insert(1, "--".to_owned()),
            }
        }
        all
    });
    &PARSED
}

/// The steps of one case.
pub(crate) fn steps(case: &str) -> Vec<Step> {
    let found = recorded().cases.iter().find(|recorded| recorded.case == case);
    found.unwrap_or_else(|| panic!("a case {case}")).steps.clone()
}

pub(crate) fn files() -> Files {
    serde_json::from_str(include_str!("../data/cli-files.json")).unwrap()
}

/// Standard error without the remedies that follow Serf's messages. `it/hints.rs` tests those.
pub(crate) fn without_hints(stderr: &str) -> String {
    stderr.split_inclusive('\n').filter(|line| !line.starts_with("Hint: ")).collect()
}
