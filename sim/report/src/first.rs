//! The first screen: the verdict, the headline figures and the main chart. With servers it has a tab for each of several charts.

use uwasa_sim_base::{counted, seconds, trimmed};
use uwasa_sim_scenario::short;
use uwasa_sim_summary::{Ending, PoolSummary};

use super::answers::{self, Topic};
use super::canvas::{self, Size};
use super::chart::Chart;
use super::facts::Facts;
use super::figures::Figure;
use super::markup::Page;
use super::missed::Missed;
use super::split_checks::{self, Checks};
use super::{Configuration, ReportError, keys, latency, servers, split, wrong_verdicts, zones};

/// The style of several pictures in one place.
pub(super) const TABS: &str = include_str!("../assets/tabs.css");
/// The picture on a screen.
const WIDE: Size = (1_200, 500);
/// The same with servers, where the table of zones needs space.
pub(super) const BELOW_TABLE: Size = (1_400, 480);
/// The picture on a phone.
const NARROW: Size = (560, 520);
/// Figures that every run has, for scenarios whose own has nothing to show.
const ALWAYS: [&str; 2] = ["view", "bytes"];

/// The picture of the first screen, drawn for wide and for narrow ones.
#[derive(Debug)]
pub(super) struct Picture {
    /// The figure that it is.
    pub(super) stem: String,
    title: String,
    caption: String,
    wide: String,
    narrow: String,
}

impl Picture {
    /// Those that show what was asked, in their order; none if nothing was measured. `of_miss` names the first ones.
    pub(super) fn all(
        pool: &PoolSummary<'_>,
        figures: &[Figure],
        of_miss: &[String],
    ) -> Result<Vec<Self>, ReportError> {
        let drawn = |stem: &str| figures.iter().find(|it| it.stem == stem && it.chart.is_some());
        let of_servers = [zones::STEM, servers::LEADERS, servers::LOGS, keys::STEM];
        let mut usual = Vec::from_iter(
            figures
                .iter()
                .filter(|it| of_servers.contains(&it.stem.as_str()) && it.chart.is_some()),
        );
        let size = if usual.is_empty() { WIDE } else { BELOW_TABLE };
        if usual.is_empty() {
            let scenario = pool.shown_scenario();
            let of_topics =
                Topic::all(scenario, &pool.results).into_iter().map(|it| it.picture(scenario));
            usual.extend([split::STEM].into_iter().chain(of_topics).chain(ALWAYS).find_map(drawn));
        } else {
            usual.extend(drawn(split::STEM));
        }
        let at = if is_healthy(pool) { 0 } else { usual.len().min(1) };
        usual.splice(at..at, drawn(latency::STEM));
        usual.retain(|it| !of_miss.contains(&it.stem));
        let all = of_miss.iter().filter_map(|it| drawn(it)).chain(usual);
        all.filter_map(|it| Self::of(it, size).transpose()).collect()
    }

    pub(super) fn of(figure: &Figure, wide: Size) -> Result<Option<Self>, ReportError> {
        let Some(chart) = &figure.chart else { return Ok(None) };
        // The page says what it is, and of what.
        let bare = Chart { title: String::new(), subtitle: String::new(), ..chart.clone() };
        Ok(Some(Self {
            stem: figure.stem.clone(),
            title: figure.title.clone(),
            caption: figure.caption.clone(),
            wide: canvas::svg(&bare, &figure.title, bare.size(wide))?,
            narrow: canvas::svg(&bare, &figure.title, bare.size(NARROW))?,
        }))
    }
}

/// The first screen, and the description of the scenario below it.
pub(super) fn screen(
    page: &mut Page,
    pool: &PoolSummary<'_>,
    configuration: &Configuration,
    pictures: &[Picture],
) {
    let scenario = pool.scenario;
    verdict(page, pool, std::slice::from_ref(pool));
    let missed = Missed::first(pool);
    status(page, pool, configuration);
    ending(page, &pool.ending());
    super::caveats::show(page, &pool.outcome.caveats);
    missed.iter().for_each(|it| it.statement(page, ""));
    missed_under_serf(page, pool);
    if zones::measured(pool).is_some() {
        wrong_verdicts::statement(page, pool, "");
    }
    // There is room for one of these above the picture, unless a missed expectation takes it. The others follow the picture.
    let (writes, checks) = (zones::measured(pool), Checks::of(pool));
    let overview = |page: &mut Page| match (writes, &checks) {
        (Some(_), _) => zones::screen(page, pool),
        (None, Some(checks)) => split_checks::page::list(page, pool, checks),
        (None, None) => tiles(page, pool),
    };
    if missed.is_none() {
        overview(page);
    }
    tabs(page, pictures);
    if missed.is_some() {
        overview(page);
    }
    page.raw("</header>\n");
    if let Some(checks) = checks.as_ref().filter(|_| writes.is_some()) {
        split_checks::page::list(page, pool, checks);
    }
    if writes.is_some() || checks.is_some() {
        tiles(page, pool);
    }
    zones::requests(page, pool);
    page.element("p class=\"lead\"", &unwrapped(&scenario.description));
    let setting = format!(
        "Scenario {}: {}, {} s of {} time each{}. Configuration {:016x}.",
        scenario.name,
        Facts::new(scenario).setting(pool.results.len()),
        trimmed(seconds(scenario.duration), 3),
        if pool.real.is_some() { "real" } else { "virtual" },
        if pool.real.is_some() { String::new() } else { format!(", on {}", scenario.agent()) },
        scenario.config_hash
    );
    page.element("p class=\"none\"", &setting);
}

/// The outages that have not ended, and the state in which the cluster ended. They come before all results.
pub fn ending(page: &mut Page, ending: &Ending) {
    if let Some(text) = ending.outages() {
        page.element("p class=\"warning miss\"", &text);
    }
    if ending.is_known() {
        page.element("p class=\"ended\"", &format!("The cluster ended {}.", ending.in_words()));
    }
}

/// Whether clients had no outage in the seed that is shown, or none that a fault caused.
fn is_healthy(pool: &PoolSummary<'_>) -> bool {
    let shown = pool.writes.as_ref().zip(pool.shown_index()).and_then(|(it, at)| it.seeds.get(at));
    pool.outcome.invariants.iter().all(|it| it.fail == 0)
        && (!zones::has_faults(pool.scenario) || shown.is_some_and(|it| it.impact.is_unharmed()))
}

fn tabs(page: &mut Page, pictures: &[Picture]) {
    if pictures.len() > 1 {
        page.raw("<div class=\"tabs\">\n");
        for (index, picture) in pictures.iter().enumerate() {
            let (stem, checked) = (&picture.stem, if index == 0 { " checked=\"\"" } else { "" });
            page.raw(format_args!(
                "<input type=\"radio\" name=\"picture\" id=\"picture-{stem}\"{checked}/>"
            ));
            page.element(&format!("label for=\"picture-{stem}\""), &picture.title);
        }
    }
    pictures.iter().for_each(|picture| figure(page, picture));
    if pictures.len() > 1 {
        page.raw("</div>\n");
    }
}

fn tiles(page: &mut Page, pool: &PoolSummary<'_>) {
    page.raw("<ul class=\"answers\">\n");
    for answer in answers::all(pool) {
        page.raw("<li>");
        page.element("b", &answer.value);
        page.element("span", &answer.label);
        if !answer.note.is_empty() {
            page.element("small", &answer.note);
        }
        page.raw("</li>\n");
    }
    page.raw("</ul>\n");
}

pub(super) fn figure(page: &mut Page, Picture { title, caption, wide, narrow, .. }: &Picture) {
    page.raw("<figure>\n");
    page.element("h2", title);
    page.raw(format_args!("<div class=\"on-wide\">{wide}</div>\n"));
    page.raw(format_args!("<div class=\"on-narrow\">{narrow}</div>\n"));
    page.raw("<figcaption><details>\n<summary>How to read it</summary>\n");
    page.element("p", caption);
    page.raw("</details></figcaption>\n</figure>\n");
}

/// Starts the header with the title and the verdict of `root`, and leaves the status line open. The expectations are those
/// of `datacenters`.
pub(super) fn verdict(page: &mut Page, root: &PoolSummary<'_>, datacenters: &[PoolSummary<'_>]) {
    let PoolSummary { scenario, outcome, .. } = root;
    let broken =
        Vec::from_iter(outcome.invariants.iter().filter(|it| it.fail > 0).map(|it| it.name));
    let expects = Vec::from_iter(datacenters.iter().flat_map(|it| &it.outcome.expects));
    let missed = expects.iter().filter(|it| !it.met).count();
    let (all, violated) =
        (counted(expects.len(), "expectation"), counted(broken.len(), "invariant"));
    let has_exits = root.real.as_ref().is_some_and(|it| it.exits().next().is_some());
    let (class, text) = match outcome.met {
        _ if root.is_inconclusive() => {
            ("none", format!("INCONCLUSIVE: {}", root.inconclusive_cause().unwrap_or_default()))
        }
        false if has_exits => ("miss", "FAIL: an agent has crashed or exited by itself".into()),
        false if broken.is_empty() => ("miss", format!("MISS: {missed} of {all} not met")),
        false if scenario.is_wan => ("miss", format!("FAIL: violated {}", broken.join(", "))),
        false if outcome.has_application() => {
            ("miss", format!("FAIL: {violated} of the application violated"))
        }
        false => ("miss", format!("FAIL: {violated} of the protocol violated")),
        true if scenario.is_wan => ("pass", format!("PASS: {all} met, no invariant violated")),
        true if !expects.is_empty() => ("pass", format!("PASS: {all} met")),
        true => ("none", "This scenario has no expectations; it only measures.".into()),
    };
    page.raw("<header>\n");
    let title = if scenario.title.is_empty() { &scenario.name } else { &scenario.title };
    page.element("h1", &super::real::headline(root.real.as_ref(), title));
    page.raw("<p class=\"status\">");
    page.element(&format!("span class=\"verdict {class}\""), &text);
}

/// The rest of the status line: the first violation, the result under Serf's rules, the seed that is shown, and the configuration files.
fn status(page: &mut Page, pool: &PoolSummary<'_>, configuration: &Configuration) {
    let mut broken = pool.outcome.invariants.iter().filter(|it| it.fail > 0);
    if let Some(first) = broken.next() {
        let has_more = broken.next().is_some() || pool.outcome.expects.iter().any(|it| !it.met);
        let more = if has_more { ", and more below" } else { "" };
        page.element("span", &format!("Violated: {}{more}", short(first.name, 120)));
    }
    if !pool.serf_expects.is_empty() {
        let (met, all) =
            (pool.serf_expects.iter().filter(|it| it.met).count(), pool.serf_expects.len());
        page.element("span", &format!("Under Serf's rules: {met} of {all} met."));
    }
    if let Some(text) = recorded_seed(pool) {
        page.element("span class=\"none\"", &text);
    }
    if let Some((label, files)) = configuration.first() {
        page.element("span class=\"none\"", &format!("With {label}: {}.", short(files, 80)));
    }
    page.raw("</p>\n");
}

/// Names the expectations that only Serf's rules miss, since showing them is the purpose of the comparison.
fn missed_under_serf(page: &mut Page, pool: &PoolSummary<'_>) {
    const NAMED: usize = 2;
    let pairs = pool.serf_expects.iter().zip(&pool.outcome.expects);
    let missed = Vec::from_iter(pairs.filter(|(serf, own)| own.met && !serf.met).map(|it| it.0));
    let named = missed
        .iter()
        .take(NAMED)
        .map(|it| format!("{} (met in {} of {})", it.expected, it.held, counted(it.seeds, "seed")));
    let more = (missed.len() > NAMED).then(|| format!("and {} more", missed.len() - NAMED));
    if !missed.is_empty() {
        let all = Vec::from_iter(named.chain(more)).join("; ");
        page.element("p class=\"warning\"", &format!("Missed only under Serf's rules: {all}."));
    }
}

/// Which seed is shown in detail, where it matters: after a miss, for the charts of servers, and for the faults that it has drawn.
fn recorded_seed(pool: &PoolSummary<'_>) -> Option<String> {
    let matters = pool.results.len() > 1
        && (!pool.outcome.met || pool.writes.is_some() || pool.scenario.draws_per_seed());
    let seed = pool.history.as_ref().filter(|_| matters)?.seed;
    Some(match pool.shown() {
        Some(shown) if shown.seed == seed => format!("Shown: seed {seed}, {}.", shown.why),
        Some(_) | None => format!("Shown: seed {seed}."),
    })
}

/// Text without the line breaks of the file it was written in; empty lines still divide paragraphs.
pub(super) fn unwrapped(text: &str) -> String {
    let paragraphs: Vec<String> = text
        .trim()
        .split("\n\n")
        .map(|paragraph| paragraph.lines().map(str::trim).collect::<Vec<_>>().join(" "))
        .collect();
    paragraphs.join("\n\n")
}
