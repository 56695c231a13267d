//! The first screen: the verdict, the answers that the scenario is about, and the picture that shows them. With servers it has
//! several pictures, of which one is seen.

use super::ReportError;
use super::answers::{self, Run, Topic};
use super::canvas::{self, Size};
use super::chart::Chart;
use super::facts::Facts;
use super::figures::Figure;
use super::markup::Page;
use super::{keys, servers, zones};
use crate::base::{counted, seconds, trimmed};
use crate::results::outcome::Shown;
use crate::scenario::short;

/// The style of several pictures in one place.
pub(super) const TABS: &str = include_str!("../../assets/tabs.css");
/// The picture on a screen.
const WIDE: Size = (1_200, 500);
/// The same with servers, where the table of zones needs room.
const BELOW_TABLE: Size = (1_400, 480);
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
    pub(super) fn all(run: Run<'_>, figures: &[Figure]) -> Result<Vec<Self>, ReportError> {
        let drawn = |stem: &str| figures.iter().find(|it| it.stem == stem && it.chart.is_some());
        let of_servers = [zones::STEM, servers::LEADERS, servers::LOGS, keys::STEM];
        let told = figures.iter().filter(|it| of_servers.contains(&it.stem.as_str()));
        let told: Vec<&Figure> = told.filter(|it| it.chart.is_some()).collect();
        if !told.is_empty() {
            return told
                .into_iter()
                .filter_map(|it| Self::of(it, BELOW_TABLE).transpose())
                .collect();
        }
        let topics = Topic::all(run.scenario, run.results);
        let mut wanted = topics.iter().map(|topic| topic.picture(run.scenario)).chain(ALWAYS);
        let Some(figure) = wanted.find_map(drawn) else { return Ok(Vec::new()) };
        Ok(Self::of(figure, WIDE)?.into_iter().collect())
    }

    fn of(figure: &Figure, wide: Size) -> Result<Option<Self>, ReportError> {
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

/// Everything on it, and what the scenario says about itself below.
pub(super) fn screen(page: &mut Page, run: Run<'_>, pictures: &[Picture], facts: &Facts) {
    let scenario = run.scenario;
    let heading = if scenario.title.is_empty() { &scenario.name } else { &scenario.title };
    page.raw("<header>\n");
    page.element("h1", heading);
    verdict(page, run);
    match zones::measured(run) {
        Some(writes) => zones::screen(page, run, writes),
        None => tiles(page, run),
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
    if zones::measured(run).is_some() {
        tiles(page, run);
    }
    page.element("p class=\"lead\"", &unwrapped(&scenario.description));
    let setting = format!(
        "Scenario {}: {}, {} s of virtual time each. Configuration {:016x}.",
        scenario.name,
        facts.setting(run.results.len()),
        trimmed(seconds(scenario.duration), 3),
        scenario.config_hash
    );
    page.element("p class=\"none\"", &setting);
}

fn tiles(page: &mut Page, run: Run<'_>) {
    page.raw("<ul class=\"answers\">\n");
    for answer in answers::all(run) {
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

fn figure(page: &mut Page, Picture { title, caption, wide, narrow, .. }: &Picture) {
    page.raw("<figure>\n");
    page.element("h2", title);
    page.raw(format_args!("<div class=\"on-wide\">{wide}</div>\n"));
    page.raw(format_args!("<div class=\"on-narrow\">{narrow}</div>\n"));
    page.raw("<figcaption><details>\n<summary>How to read it</summary>\n");
    page.element("p", caption);
    page.raw("</details></figcaption>\n</figure>\n");
}

fn verdict(page: &mut Page, run: Run<'_>) {
    let outcome = run.outcome;
    let broken: Vec<_> = outcome.invariants.iter().filter(|it| it.fail > 0).collect();
    let missed: Vec<_> = outcome.expects.iter().filter(|it| !it.met).collect();
    let (class, verdict) = match (outcome.expects.len(), outcome.met) {
        (_, false) if !broken.is_empty() => (
            "verdict miss",
            format!("MISS: {} of the protocol violated", counted(broken.len(), "invariant")),
        ),
        (0, _) => {
            ("verdict none", "This scenario has no expectations; it only measures.".to_owned())
        }
        (count, true) => ("verdict pass", format!("PASS: {} met", counted(count, "expectation"))),
        (count, false) => (
            "verdict miss",
            format!("MISS: {} of {} not met", missed.len(), counted(count, "expectation")),
        ),
    };
    page.raw("<p class=\"status\">");
    page.element(&format!("span class=\"{class}\""), &verdict);
    let first = broken.first().map(|it| format!("Violated: {}", it.name));
    let first = first.or_else(|| Some(format!("Expected: {}", missed.first()?.expected)));
    match first {
        Some(first) if broken.len() + missed.len() > 1 => {
            page.element("span", &format!("{}, and more below", short(&first, 120)));
        }
        Some(first) => page.element("span", &short(&first, 140)),
        None => {}
    }
    if let Some(text) = recorded_seed(run) {
        page.element("span class=\"none\"", &text);
    }
    if let Some((label, files)) = run.configuration.first() {
        page.element("span class=\"none\"", &format!("With {label}: {}.", short(files, 80)));
    }
    page.raw("</p>\n");
}

/// Which seed is shown in detail, where it matters: after a miss, and for the charts of servers.
fn recorded_seed(run: Run<'_>) -> Option<String> {
    let matters = run.results.len() > 1 && (!run.outcome.met || run.writes.is_some());
    let seed = run.recorded.filter(|_| matters)?.seed;
    Some(match Shown::of(run.outcome, run.results, run.writes) {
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
