//! The split checks on the first screen of the page.

use uwasa_sim_base::{counted, grouped};
use uwasa_sim_scenario::figures::EVENTS_LOST;
use uwasa_sim_summary::PoolSummary;

use super::{Check, Checks, Reading, SideName};
use crate::markup::{Page, escape};
use crate::notice;
use crate::wrong_verdicts::WrongVerdicts;

pub(crate) const STYLE: &str = include_str!("../../assets/checks.css");

/// The class and the word of a tag.
type Tag = (&'static str, &'static str);
const YES: Tag = ("pass", "yes");
/// A split that is shorter than its detection is no fault of the cluster.
const PARTLY: Tag = ("none", "partly");
const NO_CASE: Tag = ("none", "–");

/// All five checks, also those for which the runs have no case, and then the wrong verdicts.
pub(crate) fn list(page: &mut Page, pool: &PoolSummary<'_>, checks: &Checks) {
    let most = checks.mostly_noticed.as_ref().filter(|it| it.holds);
    let most = most.map(|it| format!("99 % of the pairs: {}", it.details));
    // The checks are no expectations, so they must not look like a failure of a run that has passed.
    let alarm = if pool.outcome.met { "none" } else { "miss" };
    let no = (alarm, "no");
    page.raw("<ul class=\"checks\">\n");
    item(page, &checks.kept, no, "", None);
    item(page, &checks.noticed, PARTLY, "one side has not survived", most);
    item(page, &checks.delivered, no, "no event was sent during the split", None);
    item(page, &checks.isolated, no, "not checked", None);
    item(page, &checks.merged, no, "there was no repair", None);
    if let Some(text) = notice::in_words(pool).filter(|_| notice::is_usual(pool)) {
        open(page, NO_CASE);
        page.raw(format_args!("<b>Own notice</b>: {}</p></li>\n", escape(&text)));
    }
    wrong_verdicts(page, pool, alarm);
    lost_events(page, pool, alarm);
    page.raw("</ul>\n");
}

fn open(page: &mut Page, (class, word): Tag) {
    page.raw(format_args!("<li><span class=\"tag {class}\">{word}</span><p>"));
}

fn item(page: &mut Page, check: &Check, otherwise: Tag, no_case: &str, remark: Option<String>) {
    let (tag, details) = match &check.all {
        Some(it) if it.holds => (YES, it.details.as_str()),
        Some(it) => (if it.holds_partly { PARTLY } else { otherwise }, it.details.as_str()),
        None => (NO_CASE, no_case),
    };
    open(page, tag);
    let (first, rest) = check.name.split_at(1);
    page.raw(format_args!("<b>{}{}</b>", first.to_uppercase(), escape(rest)));
    page.raw(format_args!("{}{}\n", if details.is_empty() { "" } else { ": " }, escape(details)));
    remark.iter().for_each(|it| page.element("small", it));
    if tag.0 == "none" && check.all.is_some() {
        page.element("small", "not an expectation");
    }
    if !check.sides.is_empty() {
        let side = |(SideName { name, .. }, it): &(SideName, Reading)| {
            format!("{name}: {}", if it.details.is_empty() { YES.1 } else { &it.details })
        };
        page.element(
            "small class=\"sides\"",
            &Vec::from_iter(check.sides.iter().map(side)).join(" · "),
        );
    }
    page.raw("</p></li>\n");
}

/// The checks above say only whether an event has reached its own side.
fn lost_events(page: &mut Page, pool: &PoolSummary<'_>, alarm: &'static str) {
    let lost = pool.total(EVENTS_LOST);
    if lost > 0 {
        open(page, (alarm, "some"));
        let lost = counted(lost, "event");
        page.raw(format_args!(
            "<b>{lost}</b> had not reached all live nodes at the end</p></li>\n"
        ));
    }
}

fn wrong_verdicts(page: &mut Page, pool: &PoolSummary<'_>, alarm: &'static str) {
    let it = WrongVerdicts::of(pool);
    open(page, if it.count == 0 { ("pass", "none") } else { (alarm, "some") });
    let noun = if it.count == 1 { "wrong verdict" } else { "wrong verdicts" };
    page.raw(format_args!("<b>{}</b> {noun}\n", grouped(it.count)));
    if it.count > 0 {
        page.element("small", &it.details());
    }
    page.raw("</p></li>\n");
}
