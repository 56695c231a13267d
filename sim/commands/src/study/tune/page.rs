//! `report.html` of a search. Its first screen: whether the targets can be met, and with which configuration.

use uwasa_sim_base::{counted, thousands};
use uwasa_sim_engine::results::outcome::{Quantiles, figure};
use uwasa_sim_report::Page;

use super::pareto::picture;
use super::{Answer, Ask, Setting, Standing, Tried, Tuned, fresh_seeds, scenario};
use crate::study::sweep::plots::STYLE;

/// One goal on the first screen.
pub(super) struct Card {
    pub(super) answer: Answer,
    /// A second line below what was measured.
    pub(super) note: Option<String>,
}

/// The whole page. `whole_again_s` is of the best settings.
pub(super) fn page(
    ask: &Ask,
    tuned: &Tuned,
    whole_again_s: Option<&Quantiles>,
    remarks: &[String],
    warnings: &[String],
) -> String {
    let nodes = thousands(ask.nodes.into(), 0);
    let title = format!("Settings for {nodes} nodes at {} % loss", ask.loss_percent());
    let Some(best) = tuned.tried.first().filter(|it| it.trial.runs > 0) else {
        let mut page = Page::new(&title, STYLE);
        page.element("h1", &title);
        page.element("p class=\"none\"", "No run finished, so there are no results.");
        return page.finish();
    };
    let answers = best.trial.answers(ask);
    let worst = answers.iter().map(|it| it.standing).max().unwrap_or(Standing::Met);
    let cards = Vec::from_iter(answers.into_iter().map(|answer| Card { answer, note: None }));
    let mut page = begin(&title, (worst, worst.verdict().into()), remarks, warnings, &cards);
    page.raw("<div class=\"beside\">\n<div>\n");
    page.element("h2", "Configuration for your agents");
    page.element("pre", &best.setting.agent());
    page.raw(format_args!("</div>\n<figure>\n{}</figure>\n</div>\n", picture(ask, tuned)));
    page.raw("</header>\n");
    page.element("p class=\"lead\"", &cost(best, whole_again_s));
    page.element(
        "p class=\"none\"",
        "A target is met if the runs confirm it with 95 % confidence. It is unproven if they do not contradict it but \
         are too few; raise --budget for more runs.",
    );
    settings(&mut page, "Pareto front", &tuned.front());
    let simulated: Vec<_> = tuned.tried.iter().filter(|it| it.trial.runs > 0).collect();
    settings(&mut page, "All simulated settings, best first", &simulated);
    page.fold("The scenario", "sim run tuned.toml confirms it on fresh seeds", false, |page| {
        page.element("pre", &scenario(ask, &best.setting, &fresh_seeds(ask)));
    });
    page.finish()
}

/// Begins the page of any search, up to the goals. The caller adds the configuration, and closes the `header`.
pub(super) fn begin(
    title: &str,
    (standing, verdict): (Standing, String),
    remarks: &[String],
    warnings: &[String],
    cards: &[Card],
) -> Page {
    let class = |standing| if standing == Standing::Met { "pass" } else { "miss" };
    let mut page = Page::new(title, STYLE);
    page.element("h1", title);
    page.raw("<header>\n<p class=\"status\">");
    page.element(&format!("span class=\"verdict {}\"", class(standing)), &verdict);
    remarks.iter().for_each(|remark| page.element("span", &remark.replace('`', "")));
    page.raw("</p>\n");
    warnings.iter().for_each(|warning| page.element("p class=\"warning miss\"", warning));
    page.raw("<ul class=\"answers\">\n");
    for Card { answer, note } in cards {
        page.raw("<li>");
        page.element(
            &format!("b class=\"tag {}\"", class(answer.standing)),
            answer.standing.word(),
        );
        page.element("span", &answer.wish);
        page.element("small", &answer.measured);
        note.iter().for_each(|note| page.element("small", note));
        page.raw("</li>\n");
    }
    page.raw("</ul>\n");
    page
}

/// What comes with the settings, whether there was a target about it or not.
fn cost(best: &Tried, whole_again_s: Option<&Quantiles>) -> String {
    let mut text = format!(
        "With these settings a node sends {} B/s on average ({}).",
        thousands(best.trial.bytes_mean(), 0),
        counted(best.trial.runs, "run")
    );
    if let Some(whole) = whole_again_s.filter(|it| it.seeds > 0) {
        let [median, p99, worst] =
            [whole.median, whole.p99, whole.max].map(|it| figure(it, 2, " s"));
        text += &format!(
            " Time to converge after the last crash: median {median}, p99 {p99}, worst {worst}."
        );
    }
    text
}

fn settings(page: &mut Page, title: &str, all: &[&Tried]) {
    let head =
        ["#Detection, p95", "#B/s per node", "#False positives per node-week", "#Runs", "Settings"];
    let row = |it: &&Tried| {
        vec![
            figure(it.trial.detect_p95(), 2, " s"),
            thousands(it.trial.bytes_mean(), 0),
            thousands(it.trial.false_failures_per_node_week(), 2),
            it.trial.runs.to_string(),
            named(&it.setting),
        ]
    };
    let rows: Vec<_> = all.iter().map(row).collect();
    page.fold(title, &counted(rows.len(), "setting"), false, |page| page.table(&head, &rows));
}

/// A profile, or what differs from the default one.
fn named(setting: &Setting) -> String {
    if let Some(name) = setting.profile() {
        return format!("profile {name}");
    }
    let pair = |(key, value): (&str, String)| format!("{key}={}", value.trim_matches('"'));
    let pairs: Vec<_> = setting.differing(&Setting::LAN).map(pair).collect();
    format!("lan with {}", pairs.join(", "))
}
