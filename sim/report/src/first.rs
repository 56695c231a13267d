//! The first screen: the verdict, the headline figures and the main chart. With servers it has a tab for each of several charts.

use uwasa_sim_base::{counted, seconds, trimmed};
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_scenario::short;

use super::answers::{self, Topic};
use super::canvas::{self, Size};
use super::chart::Chart;
use super::facts::Facts;
use super::figures::Figure;
use super::markup::Page;
use super::split_checks::{self, Checks};
use super::{Configuration, ReportError, keys, servers, split, zones};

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
    /// Those that show what the scenario is about, in their order; none if nothing was measured.
    pub(super) fn all(
        pool: &PoolSummary<'_>,
        figures: &[Figure],
    ) -> Result<Vec<Self>, ReportError> {
        let drawn = |stem: &str| figures.iter().find(|it| it.stem == stem && it.chart.is_some());
        let of_servers = [zones::STEM, servers::LEADERS, servers::LOGS, keys::STEM];
        let tabs = figures.iter().filter(|it| of_servers.contains(&it.stem.as_str()));
        let tabs: Vec<&Figure> = tabs.filter(|it| it.chart.is_some()).collect();
        if !tabs.is_empty() {
            return tabs
                .into_iter()
                .chain(drawn(split::STEM))
                .filter_map(|it| Self::of(it, BELOW_TABLE).transpose())
                .collect();
        }
        let topics = Topic::all(pool.scenario, &pool.results);
        let of_topics = topics.iter().map(|topic| topic.picture(pool.scenario));
        let mut wanted = [split::STEM].into_iter().chain(of_topics).chain(ALWAYS);
        let Some(figure) = wanted.find_map(drawn) else { return Ok(Vec::new()) };
        Ok(Self::of(figure, WIDE)?.into_iter().collect())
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
    status(page, pool, configuration);
    // There is room for one of these above the picture. The others follow it.
    let (writes, checks) = (zones::measured(pool), Checks::of(pool));
    match (writes, &checks) {
        (Some(writes), _) => zones::screen(page, pool, writes),
        (None, Some(checks)) => split_checks::page::list(page, pool, checks),
        (None, None) => tiles(page, pool),
    }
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
    page.raw("</header>\n");
    if let Some(checks) = checks.as_ref().filter(|_| writes.is_some()) {
        split_checks::page::list(page, pool, checks);
    }
    if writes.is_some() || checks.is_some() {
        tiles(page, pool);
    }
    writes.into_iter().for_each(|it| zones::requests(page, it));
    page.element("p class=\"lead\"", &unwrapped(&scenario.description));
    let setting = format!(
        "Scenario {}: {}, {} s of {} time each. Configuration {:016x}.",
        scenario.name,
        Facts::new(scenario).setting(pool.results.len()),
        trimmed(seconds(scenario.duration), 3),
        if pool.real.is_some() { "real" } else { "virtual" },
        scenario.config_hash
    );
    page.element("p class=\"none\"", &setting);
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

/// The rest of the status line: the first failure, the seed that is shown, and the configuration files.
fn status(page: &mut Page, pool: &PoolSummary<'_>, configuration: &Configuration) {
    let broken: Vec<_> = pool.outcome.invariants.iter().filter(|it| it.fail > 0).collect();
    let missed: Vec<_> = pool.outcome.expects.iter().filter(|it| !it.met).collect();
    let first = broken.first().map(|it| format!("Violated: {}", it.name));
    let first = first.or_else(|| Some(format!("Expected: {}", missed.first()?.expected)));
    match first {
        Some(first) if broken.len() + missed.len() > 1 => {
            page.element("span", &format!("{}, and more below", short(&first, 120)));
        }
        Some(first) => page.element("span", &short(&first, 140)),
        None => {}
    }
    if let Some(text) = recorded_seed(pool) {
        page.element("span class=\"none\"", &text);
    }
    if let Some((label, files)) = configuration.first() {
        page.element("span class=\"none\"", &format!("With {label}: {}.", short(files, 80)));
    }
    page.raw("</p>\n");
}

/// Which seed is shown in detail, where it matters: after a miss, and for the charts of servers.
fn recorded_seed(pool: &PoolSummary<'_>) -> Option<String> {
    let matters = pool.results.len() > 1 && (!pool.outcome.met || pool.writes.is_some());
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
