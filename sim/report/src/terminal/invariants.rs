//! The invariants of a run: one line if all held, and what broke them otherwise.

use uwasa_sim_base::{counted, nanos_text};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::InvariantOutcome;

use super::{Row, Text, Tone};

fn status(pool: &PoolSummary<'_>, text: &str) -> Text {
    match (pool.outcome.invariants.iter().any(|it| it.fail > 0), held(pool)) {
        (true, _) => Text::status(Tone::Bad, "FAIL", text),
        (false, 0) => Text::status(Tone::Warning, "NONE", text),
        (false, _) => Text::status(Tone::Good, "PASS", text),
    }
}

fn held(pool: &PoolSummary<'_>) -> usize {
    pool.outcome.invariants.iter().filter(|it| pool.has_held(it)).count()
}

/// `; violated: calm, drained`, or nothing if no invariant is wanted.
fn listed(
    pool: &PoolSummary<'_>,
    label: &str,
    is_wanted: fn(&&InvariantOutcome) -> bool,
) -> String {
    let all = pool.outcome.invariants.iter();
    let decided = all.filter(|it| it.fail > 0 || !pool.undecided.contains_key(it.name));
    let names = Vec::from_iter(decided.filter(is_wanted).map(|it| it.name));
    if names.is_empty() { String::new() } else { format!("; {label}: {}", names.join(", ")) }
}

/// The line that a terminal shows below the expectations.
pub(super) fn gist(pool: &PoolSummary<'_>) -> Option<Row> {
    let all = &pool.outcome.invariants;
    let is_off = |it: &&InvariantOutcome| pool.excuses.iter().any(|off| off.invariant == it.name);
    let off = match all.iter().filter(|it| pool.has_held(it)).filter(is_off).count() {
        0 => String::new(),
        1 => " (1 of them was not checked all the time)".into(),
        off => format!(" ({off} of them were not checked all the time)"),
    };
    let violated = listed(pool, "violated", |it| it.fail > 0);
    let text = format!("{} held{off}{violated}", counted(held(pool), "invariant"));
    all.first().map(|_| Row::main(status(pool, &text)).screen_only())
}

/// The list that follows the figures.
pub(super) fn rows(pool: &PoolSummary<'_>) -> Vec<Row> {
    let all = &pool.outcome.invariants;
    if all.is_empty() {
        return Vec::new();
    }
    let text = format!(
        "{} of {} held{}{}",
        held(pool),
        counted(all.len(), "invariant"),
        listed(pool, "violated", |it| it.fail > 0),
        listed(pool, "not exercised", |it| it.pass + it.fail == 0 && !it.unchecked)
    );
    let below = |text: &String| format!("        {text}");
    let mut rows = vec![Row::detail(""), Row::detail(status(pool, &text))];
    let passed = Vec::from_iter(all.iter().filter(|it| pool.has_held(it)).map(|it| it.name));
    rows.extend(
        (!passed.is_empty()).then(|| Row::detail(below(&format!("held: {}", passed.join(", "))))),
    );
    // The undecided invariants come first, and only they change the verdict's line.
    let caveats = crate::invariants::caveats(pool).into_iter().enumerate();
    rows.extend(caveats.map(|(index, it)| Row::new(index < pool.undecided.len(), below(&it))));
    rows.extend(crate::invariants::off_lines(&pool.excuses).iter().map(below).map(Row::detail));
    for broken in all {
        let Some(first) = &broken.first else { continue };
        let seeds = counted(pool.outcome.seeds.len(), "seed");
        rows.push(Row::blank().screen_only());
        rows.push(Row::main(Text::status(
            Tone::Bad,
            "FAIL",
            &format!("invariant {}", broken.name),
        )));
        let lines = [
            format!("violated in {} of {seeds}", broken.fail),
            format!("seed {} at {}: {}", first.seed, nanos_text(first.at), first.text),
            format!("replay: {}", pool.replay_command(first.seed)),
        ];
        rows.extend(lines.iter().map(below).map(Row::main));
    }
    rows
}
