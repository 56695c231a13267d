//! Which lines of a snapshot the release that wrote a file did not have.

use uwasa_sim_scenario::invariants::MODEL;
use uwasa_sim_summary::outcome::NO_FALSE_FAILURES;

/// The beginnings of the lines that 0.1.4, 0.1.5, 0.1.6 and 0.3.0 have added. A file without a caution is not failed by
/// one, whichever release wrote it.
const ADDED: [&[&str]; 5] = [
    &[
        "flaps:",
        "member events per node:",
        "query acks:",
        "query responses:",
        "split detected:",
        "split merged:",
    ],
    &["never happened,", NEVER_DETECTED, "undetected splits:", "unmerged splits:"],
    &[
        "pairs that noticed:",
        "own-side verdicts:",
        "late verdicts:",
        "split delivered:",
        "never happened, split delivered:",
    ],
    &[
        "ended:",
        "wrong verdicts:",
        "bytes between zones:",
        "deepest queue:",
        "failed members listed:",
    ],
    &["caution:"],
];
/// 0.1.4 had this line only for some splits.
const NEVER_DETECTED: &str = "split detected: never";
/// The invariant that 0.1.4 has added.
const ADDED_INVARIANT: &str = "isolation";
/// Before 0.3.0, the words for `no_false_failures` did not say what it leaves out.
const OLD_NO_FALSE_FAILURES: &str = "no live, reachable node is declared dead";
const NOT_EXERCISED: &str = "invariants not exercised: ";

/// How many entries of [`ADDED`] a file's release had.
#[derive(Clone, Copy)]
pub(super) struct Release(usize);

impl Release {
    /// The latest release of which the file has a line. Every file since 0.1.4 has flaps, and an empty one lacks nothing.
    pub(super) fn of(lines: &[String]) -> Self {
        let has = |added: &&[&str]| {
            lines.is_empty()
                || lines.iter().any(|line| {
                    added.iter().any(|it| *it != NEVER_DETECTED && line.starts_with(it))
                })
        };
        Self(ADDED.iter().rposition(has).map_or(0, |it| it + 1))
    }

    pub(super) fn lacks(self, line: &str) -> bool {
        ADDED.iter().skip(self.0).copied().flatten().any(|it| line.starts_with(it))
    }

    /// The line in the present words, and without the invariants that only one side may have. Before 0.3.0 every run had the model of gossip, and now only a
    /// run with `--model` has it.
    pub(super) fn adapt(self, line: String) -> Option<String> {
        if let Some(start) = line.strip_suffix(OLD_NO_FALSE_FAILURES) {
            return Some(format!("{start}{NO_FALSE_FAILURES}"));
        }
        let Some(names) = line.strip_prefix(NOT_EXERCISED) else {
            return Some(line);
        };
        let is_compared = |name: &&str| *name != MODEL && (self.0 > 0 || *name != ADDED_INVARIANT);
        let names = Vec::from_iter(names.split(", ").filter(is_compared));
        (!names.is_empty()).then(|| format!("{NOT_EXERCISED}{}", names.join(", ")))
    }
}
