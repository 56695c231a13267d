//! What `sim tune` prints: the changes, each expectation before and after them, their price, and the files.

use std::path::Path;

use uwasa_sim_base::shell_word;
use uwasa_sim_report::terminal::{Row, Text, Tone, outage};
use uwasa_sim_scenario::Command;

use super::super::findings;
use crate::study::sweep::page::PAGE;
use crate::study::tune::{AGENT, SCENARIO, Standing, Tuning};

/// The most expectations that hold before and after the change and are listed on a terminal without `--verbose`.
const UNCHANGED_MAX: usize = 4;

/// `out`: the directory, if the files have been written.
pub(super) fn rows(tuning: &Tuning<'_>, out: Option<&Path>, verbose: bool) -> Vec<Row> {
    let mut rows = answer(tuning, verbose);
    rows.extend(out.into_iter().flat_map(|it| files(tuning, it)));
    let caveats = String::from_iter(tuning.caveats.iter().map(|it| format!("; {}", it.gist)));
    let verdict = Text::toned(tone(tuning.standing()), format!("{}{caveats}.", tuning.verdict()));
    rows.push(Row::main(verdict));
    rows
}

const fn tone(standing: Standing) -> Tone {
    match standing {
        Standing::Met => Tone::Good,
        Standing::Unproven => Tone::Warning,
        Standing::Missed => Tone::Bad,
    }
}

fn answer(tuning: &Tuning<'_>, verbose: bool) -> Vec<Row> {
    let root = tuning.question.subject.spec.root();
    let mut rows = vec![
        Row::main(Text::toned(Tone::Strong, format!("{}: {}", root.name, root.title))),
        Row::main(format!("  {}", tuning.effort())),
    ];
    rows.extend(
        tuning.remarks.iter().map(|it| Row::main(Text::toned(Tone::Faint, format!("  {it}")))),
    );
    rows.extend(outage(tuning.ending()));
    rows.push(Row::blank());
    if tuning.standing() == Standing::Missed {
        rows.extend(
            tuning.conflict_words().into_iter().flat_map(|it| [Row::main(it), Row::blank()]),
        );
        let nearest = tuning.nearest();
        rows.extend((!nearest.is_empty()).then(|| Row::main("The nearest candidates:")));
        for (changes, missed) in nearest {
            rows.push(Row::main(Text::toned(Tone::Strong, format!("  {changes}"))));
            rows.extend(missed.iter().map(|it| Row::main(Text::status(Tone::Bad, "  MISS", it))));
        }
    } else {
        rows.extend(passing(tuning, verbose));
    }
    rows.push(Row::main(format!("  The cluster ended {}.", tuning.ending().in_words())));
    rows.push(Row::blank());
    rows.extend(price(tuning));
    rows.push(Row::blank());
    rows.extend(tuning.warnings().iter().map(|it| findings::warning(it)));
    rows
}

/// The changes, and the expectations before and after them.
fn passing(tuning: &Tuning<'_>, verbose: bool) -> Vec<Row> {
    let mut rows = Vec::new();
    for [key, own, value] in tuning.changes() {
        let change = Text::from("  set ").and(Tone::Strong, format!("{key} = {value}"));
        rows.push(Row::main(change.and(Tone::Plain, format!(" (now {own})"))));
    }
    rows.extend((!rows.is_empty()).then(Row::blank));
    let mut unchanged = 0;
    for (answer, own) in tuning.answers() {
        let was_met = own.is_none_or(|it| it.is_met());
        unchanged += usize::from(was_met);
        let is_main = !was_met || unchanged <= UNCHANGED_MAX;
        let word = if answer.standing == Standing::Met { "PASS" } else { "OPEN" };
        rows.push(Row::new(is_main, Text::status(tone(answer.standing), word, &answer.wish)));
        rows.push(Row::new(is_main, format!("        {}", answer.measured)));
        let before =
            own.map(|it| Text::toned(Tone::Faint, format!("        before: {}", it.measured())));
        rows.extend(before.map(|it| Row::new(is_main, it)));
    }
    if unchanged > UNCHANGED_MAX && !verbose {
        let text =
            format!("and {} more, met as before (--verbose shows them)", unchanged - UNCHANGED_MAX);
        rows.push(Row::main(Text::toned(Tone::Faint, format!("        {text}"))).screen_only());
    }
    rows
}

fn price(tuning: &Tuning<'_>) -> Vec<Row> {
    let is_nearest = tuning.standing() == Standing::Missed;
    let heading =
        if is_nearest { "What the nearest candidate changes:" } else { "What else changes:" };
    let mut rows = Vec::from_iter((!tuning.changes().is_empty()).then(|| Row::main(heading)));
    for (label, sentence) in tuning.silences() {
        rows.push(Row::main(format!("  {:<7} {sentence}", format!("{label}:"))));
    }
    for it in tuning.effects() {
        let (title, before, after) = (it.name.title(), it.before, it.after);
        rows.push(Row::main(format!("  {title}: from {before} to {after} (medians)")));
    }
    rows.push(Row::main(format!("  {}", tuning.scope())));
    rows
}

/// The files, and what to do with them.
fn files(tuning: &Tuning<'_>, out: &Path) -> Vec<Row> {
    let path = |name: &str| shell_word(&out.join(name).display().to_string()).to_string();
    let mut rows = Vec::new();
    if let Some(configuration) = tuning.configuration() {
        let agent = configuration.agent.name();
        rows.push(Row::main(format!("configuration: {agent} agent -config-file {}", path(AGENT))));
        rows.extend(configuration.file().0.lines().map(|it| Row::detail(format!("  {it}"))));
    }
    let scenario =
        || Row::main(format!("scenario:      {}", Command::new("run", &out.join(SCENARIO))));
    rows.extend(tuning.has_scenario().then(scenario));
    rows.extend([Row::main(format!("report:        {}", out.join(PAGE).display())), Row::blank()]);
    rows
}
