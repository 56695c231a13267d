//! The table of invariants: what was checked in every run, and what broke it.

use std::fmt::Write as _;

use super::markup::{Page, escape};
use crate::base::seconds;
use crate::results::outcome::{InvariantOutcome, Outcome};

/// The section of the page; none if nobody checked. It is open if something was broken.
pub(super) fn section(page: &mut Page, outcome: &Outcome) {
    let all = &outcome.invariants;
    if all.is_empty() {
        return;
    }
    let broken = all.iter().filter(|it| it.fail > 0).count();
    let held = all.iter().filter(|it| it.fail == 0 && it.pass > 0).count();
    let untested = all.len() - held - broken;
    let mut gist = format!("{held} held");
    for (count, what) in [(broken, "violated"), (untested, "not exercised")] {
        if count > 0 {
            let _ = write!(gist, ", {count} {what}");
        }
    }
    page.fold("Invariants", &gist, broken > 0, |page| {
        let mut html = String::new();
        html.push_str("<div class=\"wide\"><table>\n<tr><th>Invariant</th><th>Verdict</th>");
        html.push_str("<th class=\"n\">Held in</th><th class=\"n\">Violated in</th>");
        html.push_str("<th class=\"n\">Not exercised in</th></tr>\n");
        for invariant in all {
            row(invariant, &mut html);
        }
        html.push_str("</table></div>\n");
        page.raw(html);
    });
}

fn row(invariant: &InvariantOutcome, html: &mut String) {
    let InvariantOutcome { name, pass, fail, unknown, unchecked, too_large, first } = invariant;
    let (class, word) = match (fail, pass) {
        (0, 0) => ("none", "UNKNOWN"),
        (0, _) => ("pass", "PASS"),
        _ => ("miss", "FAIL"),
    };
    let says = crate::check::statement_of(name);
    let mut about = format!("{says}<small>{name}</small>");
    if *unchecked {
        about.push_str("<small>the scenario violates it on purpose</small>");
    } else if *too_large {
        about.push_str("<small>not checked at this cluster size</small>");
    }
    if let Some(first) = first {
        let at = seconds(first.at);
        let text = escape(&first.text);
        // Writing to a String cannot fail.
        let _ = write!(about, "<small>seed {} at {at:.3} s: {text}</small>", first.seed);
    }
    let _ = writeln!(
        html,
        "<tr><td>{about}</td><td><span class=\"tag {class}\">{word}</span></td><td class=\"n\">{pass}</td>\
         <td class=\"n\">{fail}</td><td class=\"n\">{unknown}</td></tr>"
    );
}
