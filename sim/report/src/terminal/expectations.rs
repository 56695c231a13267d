//! The expectations of one datacenter. A terminal shows them as a table, and a pipe as two lines each.

use uwasa_sim_base::{counted, percent};
use uwasa_sim_scenario::ONE_SEED_PPM;
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::ExpectOutcome;

use super::{Row, Text, Tone, one_line};
use crate::expectations::Subject;

/// Most missed seeds that are named one by one.
const SEEDS_SHOWN: usize = 12;
/// What precedes the text of an expectation, and the lines below it.
const INDENT: &str = "        ";
/// A wider terminal would only move the figures away from their expectations.
const WIDTH_MAX: usize = 120;
/// A narrower column of texts is not worth the table, whose figures then get a line of their own.
const TEXT_MIN: usize = 30;

type Cell = (Tone, String);

pub(super) fn rows(pool: &PoolSummary<'_>, width: usize) -> Vec<Row> {
    let expects = &pool.outcome.expects;
    let of_one = |(index, subject)| cells(pool, subject, index);
    let subjects = Subject::all(pool.scenario).into_iter().take(expects.len());
    let mut cells = Vec::from_iter(subjects.enumerate().map(of_one));
    cells.insert(0, headings(pool));
    let table = Table::new(&cells, expects, width);
    let mut rows = Vec::new();
    if !expects.is_empty() && !table.widths.iter().all(|it| *it == 0) {
        let above = format!("{:>1$}", "seeds met, by rules", table.width);
        rows.extend((!pool.serf_expects.is_empty()).then(|| Text::toned(Tone::Faint, above)));
        rows.extend(table.lines(Text::from(INDENT), "", &cells[0]));
    }
    let mut rows = Vec::from_iter(rows.into_iter().map(|it| Row::main(it).screen_only()));
    for (index, (expect, cells)) in expects.iter().zip(&cells[1..]).enumerate() {
        let (tone, word) = (Tone::of_verdict(expect.met), if expect.met { "PASS" } else { "MISS" });
        rows.push(Row::main(Text::status(tone, word, &expect.expected)).pipe_only());
        let lines = table.lines(Text::status(tone, word, ""), &expect.expected, cells);
        rows.extend(lines.into_iter().map(|it| Row::main(it).screen_only()));
        rows.extend(results(expect, pool));
        rows.extend(pool.serf_expects.get(index).map(under_serf));
    }
    rows
}

fn headings(pool: &PoolSummary<'_>) -> [Cell; 4] {
    let [median, worst] =
        if pool.results.len() == 1 { ["", "measured"] } else { ["median", "worst"] };
    let [own, serf] =
        if pool.serf_expects.is_empty() { ["seeds met", ""] } else { ["Uwasa's", "Serf's"] };
    [median, worst, own, serf].map(|it| (Tone::Faint, it.to_owned()))
}

fn cells(pool: &PoolSummary<'_>, subject: Subject<'_>, index: usize) -> [Cell; 4] {
    let (own, serf) = (&pool.outcome.expects[index], pool.serf_expects.get(index));
    let [median, worst] = subject.median_and_worst(pool, own).unwrap_or_default();
    // Serf's result does not decide the verdict, so its miss is not red.
    let share = |it: &ExpectOutcome, missed| {
        (if it.met { Tone::Plain } else { missed }, format!("{}/{}", it.held, it.seeds))
    };
    let none = || (Tone::Plain, String::new());
    [
        if own.seeds == 1 { none() } else { (Tone::Plain, median) },
        (Tone::Plain, worst),
        if own.seeds == 1 && serf.is_none() { none() } else { share(own, Tone::Bad) },
        serf.map_or_else(none, |it| share(it, Tone::Warning)),
    ]
}

struct Table {
    /// Of each column of figures, with the gap before it; 0: it has no figure and is left out.
    widths: [usize; 4],
    width: usize,
}

impl Table {
    /// The first of `cells` are the headings.
    fn new(cells: &[[Cell; 4]], expects: &[ExpectOutcome], terminal: usize) -> Self {
        let widths = [0, 1, 2, 3].map(|column| {
            let lengths = cells.iter().map(|it| it[column].1.chars().count());
            if lengths.clone().skip(1).all(|it| it == 0) {
                0
            } else {
                2 + lengths.max().unwrap_or(0)
            }
        });
        let text = expects.iter().map(|it| it.expected.chars().count()).max().unwrap_or(0);
        let needed = INDENT.len() + text + widths.iter().sum::<usize>();
        Self { widths, width: needed.min(terminal).min(WIDTH_MAX) }
    }

    /// The figures stand beside the start of the text. It may use the columns that are empty, and continues below itself.
    fn lines(&self, start: Text, text: &str, cells: &[Cell; 4]) -> Vec<Text> {
        let cells = self.widths.iter().zip(cells).filter(|(width, _)| **width > 0);
        let cells = Vec::from_iter(cells.skip_while(|(_, cell)| cell.1.is_empty()));
        let room =
            self.width.saturating_sub(INDENT.len() + cells.iter().map(|it| it.0).sum::<usize>());
        let figures = |line: Text| {
            cells
                .iter()
                .fold(line, |line, (width, (tone, it))| line.and(*tone, format!("{it:>width$}")))
        };
        let (first, rest) = split(text, room);
        if first.chars().count() > room || (room < TEXT_MIN && !rest.is_empty()) {
            let below = Text::from(" ".repeat(INDENT.len() + room));
            return vec![start.and(Tone::Plain, text), figures(below)];
        }
        let mut lines = vec![figures(start.and(Tone::Plain, format!("{first:<room$}")))];
        lines.extend((!rest.is_empty()).then(|| format!("{INDENT}{rest}").into()));
        lines
    }
}

/// Splits a text at the last space that leaves at most `room` characters before it, but not between a number and its unit.
fn split(text: &str, room: usize) -> (&str, &str) {
    if text.chars().count() <= room {
        return (text, "");
    }
    let spaces = text.char_indices().take(room + 1).filter(|(_, letter)| *letter == ' ');
    let halves = spaces.map(|(at, _)| text.split_at(at));
    let mut halves = halves.filter(|(first, _)| !first.ends_with(|it: char| it.is_ascii_digit()));
    let last = halves.by_ref().last();
    last.map_or((text, ""), |(first, rest)| (first, rest.trim_start()))
}

/// The lines below an expectation: what was measured, and for a miss the seed to look at.
fn results(expect: &ExpectOutcome, pool: &PoolSummary<'_>) -> Vec<Row> {
    let allowed = match (expect.misses_allowed, expect.seeds_ppm) {
        (_, 1_000_000) => String::new(),
        (_, ONE_SEED_PPM) => " (one required)".into(),
        (0, ppm) => format!(" ({} required: with so few seeds, all)", percent(ppm)),
        (allowed, ppm) => format!(" ({} required: {allowed} may miss)", percent(ppm)),
    };
    let (measured, has_seeds) = (&expect.measured, expect.seeds > 1);
    let held =
        format!("in {} of {}{allowed}: {measured}", expect.held, counted(expect.seeds, "seed"));
    let mut rows = vec![if has_seeds {
        Row::new(expect.held < expect.seeds, format!("{INDENT}{held}"))
            .on_screen(format!("{INDENT}met {held}"))
    } else {
        Row::new(!expect.met, format!("{INDENT}{measured}"))
    }];
    let Some(first) = expect.misses.first().filter(|_| !expect.met) else { return rows };
    let more = expect.misses.len().saturating_sub(SEEDS_SHOWN);
    let seeds = expect.misses.iter().take(SEEDS_SHOWN).map(|miss| miss.seed.to_string());
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    rows.extend([
        Row::detail(format!("{INDENT}where:  {}", expect.place)),
        Row::detail(format!("{INDENT}seeds:  {}{more}", Vec::from_iter(seeds).join(", "))),
    ]);
    let miss = expect.first_miss().filter(|it| it != measured);
    rows.extend(miss.map(|it| Row::new(has_seeds, format!("{INDENT}{it}"))));
    if !expect.reason.is_empty() {
        rows.push(Row::main(format!("{INDENT}reason: {}", one_line(&expect.reason))));
    }
    rows.push(Row::main(format!("{INDENT}replay: {}", pool.replay_command(first.seed))));
    rows
}

/// The wording differs from that of the scenario's own result, so that a script that looks for one does not find both.
fn under_serf(it: &ExpectOutcome) -> Row {
    let (word, seeds) = (if it.met { "met" } else { "missed" }, counted(it.seeds, "seed"));
    let text =
        format!("{INDENT}Serf's rules: {word}; {} of {seeds} meet it; {}", it.held, it.measured);
    let tone = if it.met { Tone::Plain } else { Tone::Warning };
    let shown = Text::toned(tone, format!("{INDENT}Serf's rules:"))
        .and(Tone::Plain, format!(" met in {} of {seeds}: {}", it.held, it.measured));
    Row::new(!it.met, text).on_screen(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_split_between_words_and_not_before_a_unit() {
        assert_eq!(split("waits at most 15 s", 18), ("waits at most 15 s", ""));
        assert_eq!(split("waits at most 15 s", 17), ("waits at most", "15 s"));
        assert_eq!(split("unbreakable", 5), ("unbreakable", ""));
    }
}
