//! `report.html`: one self-contained page. Scripts draw only the recorded run.

use uwasa_sim_base::{counted, trimmed};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::{ExpectOutcome, Outcome};

use super::facts::{Facts, places};
use super::figures::Figure;
use super::markup::{Page, escape};
use super::{
    Configuration, Rerun, first, invariants, overlay, real, see, split_checks, tables, zones,
};

/// The whole page. Each figure comes with its SVG, if it has one; `first` are those on the first screen.
pub(super) fn page(
    pool: &PoolSummary<'_>,
    configuration: &Configuration,
    figures: &[(Figure, Option<String>)],
    first: &[first::Picture],
    recorded: Option<&see::Recorded<'_>>,
) -> String {
    let PoolSummary { scenario, results, outcome, .. } = pool;
    let facts = Facts::new(scenario);
    let styles = [
        if first.len() > 1 { first::TABS } else { "" },
        zones::measured(pool).map_or("", |_| zones::STYLE),
        recorded.map_or("", |_| see::STYLE),
        pool.real.as_ref().map_or("", real::style),
        if split_checks::splits(pool).is_empty() { "" } else { split_checks::page::STYLE },
    ];
    let kind = if pool.real.is_some() { "report of a real run" } else { "simulation report" };
    let mut page = Page::new(&format!("{} – {kind}", scenario.name), &styles.concat());
    first::screen(&mut page, pool, configuration, first);
    if let Some(real) = &pool.real {
        let own = figures.iter().filter(|it| it.0.stem.starts_with(overlay::REAL));
        real::section(&mut page, pool, real, &Vec::from_iter(own.filter_map(|it| it.1.as_deref())));
    }
    verdicts(&mut page, pool);
    invariants::section(&mut page, pool);
    zones::lock_section(&mut page, pool);
    if let Some(recorded) = recorded {
        page.raw(see::section(recorded));
    }
    pictures(&mut page, figures, first);
    page.fold("Key numbers", "medians and worst runs", false, |page| {
        tables::key_numbers(page, pool, &facts);
    });
    notes(&mut page, outcome);
    if pool.real.is_none() {
        page.fold("Totals", "datagrams, bytes, probes of all seeds", false, |page| {
            tables::totals(page, results);
        });
    }
    page.fold("Results by seed", &counted(results.len(), "seed"), false, |page| {
        tables::seeds(page, pool);
    });
    Rerun::of_run(pool).section(&mut page, configuration);
    page.finish()
}

/// What was expected in detail. It is open if something was missed.
fn verdicts(page: &mut Page, pool: &PoolSummary<'_>) {
    let outcome = &pool.outcome;
    let all = outcome.expects.len();
    let met = outcome.expects.iter().filter(|it| it.met).count();
    let gist =
        if all == 0 { "nothing".to_owned() } else { format!("{met} of {all} expectations met") };
    page.fold("Expectations", &gist, met < all, |page| {
        if all == 0 {
            page.element("p class=\"none\"", "The scenario file has no expectations.");
        } else {
            expectations(page, pool);
        }
    });
}

fn expectations(page: &mut Page, pool: &PoolSummary<'_>) {
    page.raw(
        "<div class=\"wide\"><table>\n<tr><th>Expectation</th><th>Verdict</th><th>Measured</th>",
    );
    page.raw("<th class=\"n\">Seeds</th>");
    if !pool.serf_expects.is_empty() {
        page.element("th", "Under Serf's rules");
    }
    page.raw("</tr>\n");
    for (index, (expect, place)) in
        pool.outcome.expects.iter().zip(places(pool.scenario)).enumerate()
    {
        page.raw("<tr><td>");
        page.raw(escape(&expect.expected));
        if !expect.reason.is_empty() {
            page.element("small", &expect.reason);
        }
        page.element("small", &place);
        let (class, word) = if expect.met { ("pass", "PASS") } else { ("miss", "MISS") };
        page.raw(format_args!("</td><td><span class=\"tag {class}\">{word}</span></td><td>"));
        measured(page, expect);
        page.raw(format_args!("</td><td class=\"n\">{}", met_in(expect)));
        if expect.seeds_ppm < 1_000_000 {
            let share = trimmed(f64::from(expect.seeds_ppm) / 1e4, 4);
            page.element("small", &format!("{share} % required"));
        }
        if let Some(serf) = pool.serf_expects.get(index) {
            let tag = if serf.met { "" } else { "<span class=\"tag miss\">missed</span><br/>" };
            page.raw(format_args!("</td><td>{tag}{}", met_in(serf)));
            page.element("small", &serf.measured);
        }
        page.raw("</td></tr>\n");
    }
    page.raw("</table></div>\n");
}

fn met_in(expect: &ExpectOutcome) -> String {
    format!("met in {} of {}", expect.held, counted(expect.seeds, "seed"))
}

/// A miss leads with a seed that missed, because the median of all seeds may look like a pass.
fn measured(page: &mut Page, expect: &ExpectOutcome) {
    const LISTED: usize = 3;
    let lead = expect.first_miss();
    page.raw(escape(lead.as_ref().unwrap_or(&expect.measured)));
    for miss in expect.misses.iter().take(LISTED).skip(usize::from(lead.is_some())) {
        page.element("small", &format!("seed {}: {}", miss.seed, miss.measured));
    }
    if expect.misses.len() > LISTED {
        let more = format!("and {} more seeds, all in summary.json", expect.misses.len() - LISTED);
        page.element("small", &more);
    }
    if lead.is_some_and(|it| it != expect.measured) && expect.seeds > 1 {
        page.element("small", &format!("all seeds: {}", expect.measured));
    }
}

/// Every picture but those on the first screen.
fn pictures(page: &mut Page, figures: &[(Figure, Option<String>)], first: &[first::Picture]) {
    let is_shown =
        |stem: &str| stem.starts_with(overlay::REAL) || first.iter().any(|it| it.stem == stem);
    let others = || figures.iter().filter(|(it, _)| !is_shown(&it.stem));
    let drawn = others().filter(|(_, drawing)| drawing.is_some()).count();
    page.fold("More charts", &counted(drawn, "chart"), false, |page| {
        for (figure, drawing) in others() {
            page.raw("<figure>\n");
            page.element("h3", &figure.title);
            match drawing {
                Some(svg) => {
                    page.raw(svg);
                    page.element("figcaption", &figure.caption);
                }
                None => page.element("figcaption", &format!("Not drawn: {}", figure.caption)),
            }
            page.raw("</figure>\n");
        }
    });
    let written = figures.iter().filter(|(_, drawing)| drawing.is_some());
    page.picture_files(&Vec::from_iter(written.map(|(it, _)| (&*it.title, &*it.stem))));
}

fn notes(page: &mut Page, outcome: &Outcome) {
    if outcome.notes.is_empty() {
        return;
    }
    page.fold("Notes", &counted(outcome.notes.len(), "note"), false, |page| {
        page.raw("<ul>\n");
        for note in &outcome.notes {
            let seeds = match note.seeds {
                0 => String::new(),
                some => format!(" (in {some} of {} seeds)", outcome.seeds.len()),
            };
            page.element("li", &format!("{}{seeds}", note.text));
        }
        page.raw("</ul>\n");
    });
}
