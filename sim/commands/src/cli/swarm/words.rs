//! What `sim swarm` prints about its scenarios: the verdict, and on request the tables.

use std::time::Duration;

use uwasa_sim_base::{counted, grouped};
use uwasa_sim_engine::check::Excuse;
use uwasa_sim_report::invariants::off_lines;
use uwasa_sim_search::swarm::campaign::Outcome;
use uwasa_sim_search::swarm::{Tally, Verdicts};

/// `rate` is the wall time, and the scenarios per minute.
pub(super) fn summary(
    outcome: &Outcome,
    excuses: &[Excuse],
    (elapsed, per_minute): (Duration, u64),
    is_verbose: bool,
) -> Vec<String> {
    let tally = &outcome.tally;
    let names = |wanted: fn(&Verdicts) -> bool| {
        Vec::from_iter(
            tally.invariants.iter().filter(|(_, it)| wanted(it)).map(|(name, _)| name.to_string()),
        )
    };
    let (held, idle) =
        (names(|it| it.fail == 0 && it.pass > 0), names(|it| it.fail + it.pass == 0));
    let scenarios = counted(usize::try_from(tally.scenarios).unwrap_or(usize::MAX), "scenario");
    let verdict = match outcome.broken.len() {
        0 if held.is_empty() => "NONE  no invariant was exercised".to_owned(),
        0 => format!("PASS  {} held", counted(held.len(), "invariant")),
        broken => format!(
            "FAIL  {} violated {}",
            counted(broken, "scenario"),
            names(|it| it.fail > 0).join(", ")
        ),
    };
    let mut lines = vec![
        verdict,
        format!(
            "      {scenarios} in {:.1} s, {} per minute",
            elapsed.as_secs_f64(),
            grouped(per_minute)
        ),
    ];
    lines.extend((!idle.is_empty()).then(|| format!("      not exercised: {}", idle.join(", "))));
    if is_verbose {
        lines.extend(tables(tally, excuses));
    } else {
        lines.push("      --verbose lists each invariant, when it was off, and what the scenarios contained".into());
    }
    lines
}

/// The printed form of a tally key. The keys themselves are part of the `--json` output and cannot change.
fn label(key: &str) -> &str {
    match key {
        "clients that swap" => "clients that compare-and-set",
        "clients that read at any server" => "clients with consistent reads",
        "clients that read old tables" => "clients with stale reads",
        "fault crash at last" => "fault final crash",
        "work leave at last" => "work final leave",
        "work event in agreement" => "work event after convergence",
        "a live member was declared dead" => "a false positive occurred",
        "all agreed at the end" => "the cluster converged at the end",
        "a failed member came back soon" => "a member flapped",
        "a record was erased" => "a member was reaped",
        "a name was voted about" => "a name conflict was put to a vote",
        "an answer came again" => "a response was duplicated",
        "an answer was relayed" => "a response was relayed",
        "a datagram came twice" => "a datagram was duplicated",
        other => other,
    }
}

fn tables(tally: &Tally, excuses: &[Excuse]) -> Vec<String> {
    let mut lines = vec![
        String::new(),
        format!(
            "  {:<28} {:>8} {:>8} {:>8} {:>12}",
            "invariant", "pass", "fail", "unknown", "exercised"
        ),
    ];
    for (name, verdicts) in &tally.invariants {
        lines.push(format!(
            "  {name:<28} {:>8} {:>8} {:>8} {:>12}",
            grouped(verdicts.pass),
            grouped(verdicts.fail),
            grouped(verdicts.unknown),
            grouped(verdicts.exercised)
        ));
    }
    lines.extend((!excuses.is_empty()).then(String::new));
    lines.extend(off_lines(excuses).iter().map(|it| format!("  {it}")));
    for (title, rows) in
        [("features generated", &tally.labels), ("events observed", &tally.sometimes)]
    {
        lines.push(String::new());
        lines.push(format!("  {title:<36} scenarios"));
        for (what, count) in rows {
            let never = if *count == 0 { "  never" } else { "" };
            lines.push(format!("  {:<36} {:>9}{never}", label(what), grouped(*count)));
        }
    }
    lines
}
