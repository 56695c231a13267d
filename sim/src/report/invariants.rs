//! The table of invariants: what was checked in every run, and what broke it.

use std::fmt::Write as _;

use super::markup::{Page, escape};
use super::stats::seconds;
use crate::outcome::{InvariantOutcome, Outcome};

/// What each invariant says.
const SAYS: [(&str, &str); 23] = [
    ("incarnation", "What a node knows of another never grows older."),
    ("edges", "Members change their state only as the protocols allow."),
    ("resurrection", "Nobody who was declared dead is alive again by old news."),
    ("self_view", "A running node never takes itself for failed, and contradicts who does."),
    ("profile", "Address and tags that others hold of a node are those it announced."),
    ("lamport", "Logical clocks only run forward, past everything that was heard."),
    ("delivery", "An event is delivered once to each process, unchanged, and only if it was sent."),
    ("query", "A query gets one ack and one answer of each node that it is for, in time."),
    ("bounds", "Datagrams and queues keep to their limits, and nothing malformed arrives."),
    ("causes", "Every suspicion follows from a failed probe, every death from a timer or a leave."),
    ("leave", "Who said goodbye is not shown as failed."),
    ("tombstone", "Those who are gone are remembered as long as the settings say."),
    ("ack_identity", "Only the node that was probed answers the probe."),
    ("convergence", "Once the world is calm, every view comes to equal the truth."),
    ("detection", "Once the world is calm, nobody takes an absent member for alive."),
    ("dissemination", "An event that is sent in a calm world reaches everybody."),
    ("calm", "In a calm world no probe of a running member fails."),
    ("drained", "In a calm world the queues of news run empty."),
    ("one_leader", "In each term at most one server leads."),
    ("acknowledged", "What servers agreed on stays, and every acknowledged write is among it."),
    (
        "linearizable",
        "Each key behaves as if there were one copy of it, whichever server is asked.",
    ),
    ("one_holder", "Two clients never work under the same lock at once."),
    ("indexes", "The tables of a server never go back, unless its power was cut."),
];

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
    for (count, what) in [(broken, "broken"), (untested, "not put to the test")] {
        if count > 0 {
            let _ = write!(gist, ", {count} {what}");
        }
    }
    page.fold("What must always hold", &gist, broken > 0, |page| {
        let mut html = String::new();
        html.push_str("<div class=\"wide\"><table>\n<tr><th>Invariant</th><th>Verdict</th>");
        html.push_str("<th class=\"n\">Held in</th><th class=\"n\">Broken in</th>");
        html.push_str("<th class=\"n\">Not put to the test in</th></tr>\n");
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
    let says = SAYS.iter().find(|(known, _)| known == name).map_or("", |(_, says)| says);
    let mut about = format!("{says}<small>{name}</small>");
    if *unchecked {
        about.push_str("<small>the scenario breaks it on purpose</small>");
    } else if *too_large {
        about.push_str("<small>not checked in so large a world</small>");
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

#[cfg(test)]
mod tests {
    use super::SAYS;

    #[test]
    fn every_invariant_has_its_sentence() {
        assert_eq!(SAYS.map(|(name, _)| name).as_slice(), crate::check::names());
    }
}
