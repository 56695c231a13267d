//! The table of invariants: what was checked in every run, and what broke it.

use std::fmt::Write as _;

use super::markup::{Page, escape};
use super::stats::seconds;
use crate::results::outcome::{InvariantOutcome, Outcome};

/// What each invariant says.
const SAYS: [(&str, &str); 33] = [
    ("incarnation", "A node's incarnation number for a member never decreases."),
    ("edges", "Member states make only the transitions that the protocols allow."),
    ("resurrection", "A stale message never revives a member that was declared dead."),
    ("self_view", "A running node never sees itself as failed, and refutes accusations."),
    ("profile", "Nodes hold only addresses and tags that the member announced."),
    ("lamport", "Lamport clocks only advance, and exceed every accepted time."),
    ("delivery", "An event is delivered once to each process, unchanged, and only if it was sent."),
    (
        "query",
        "A query gets at most one ack and one response per matching node, before its deadline.",
    ),
    ("bounds", "Datagrams and queues stay within their limits, and no malformed message arrives."),
    ("causes", "Every suspicion follows from a failed probe, every death from a timer or a leave."),
    ("leave", "A member that left gracefully is not shown as failed."),
    ("tombstone", "Records of departed members are kept for the configured time."),
    ("ack_identity", "Only the node that was probed answers the probe."),
    ("convergence", "After the last disturbance, every view converges to the true state."),
    ("detection", "After the last disturbance, every node detects the members that are down."),
    ("dissemination", "Without disturbances, an event reaches every member."),
    ("calm", "Without disturbances, no probe of a live member fails."),
    ("drained", "Without disturbances, the broadcast queues drain."),
    ("one_leader", "Each term has at most one leader."),
    ("acknowledged", "Committed entries are never lost, and include every acknowledged write."),
    ("linearizable", "The history of each key is linearizable."),
    ("one_holder", "Two clients never hold the same lock at once."),
    ("indexes", "Applied indexes and modify indexes never fall, across restores too."),
    ("replicas_equal", "Servers have the same state at the same log index."),
    ("blocking_queries", "No blocking query sleeps through a change."),
    ("catalog_converges", "The catalog converges to the services and checks that agents hold."),
    ("progress", "A healthy client that reaches a stable quorum gets answers."),
    ("restarts", "A server whose disk has lost nothing that was synced starts again."),
    (
        "revocation",
        "A revoked token writes nothing, reads nothing newer, and leaves the caches in time.",
    ),
    ("right_datacenter", "Writes land in the datacenter that they name, and answers come from it."),
    ("at_most_once", "No write is applied twice, even if its response is lost."),
    ("fails_fast", "A request to a datacenter that is cut off ends within 3 s."),
    (
        "wan_recovers",
        "From 10 s after a cut has healed, requests to other datacenters are answered.",
    ),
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
    let says = SAYS.iter().find(|(known, _)| known == name).map_or("", |(_, says)| says);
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

#[cfg(test)]
mod tests {
    use super::SAYS;

    #[test]
    fn every_invariant_has_its_sentence() {
        assert_eq!(SAYS.map(|(name, _)| name).as_slice(), crate::check::names());
    }
}
