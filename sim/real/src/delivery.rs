//! Checks `delivery` on the event streams of real agents: no user event or query is invented, changed, or delivered twice by one
//! process.
//!
//! Serf identifies an event by its Lamport time, name and payload. The sender's agent chooses the Lamport time, so the runner knows only
//! how often it has sent each name and payload. Serf promises neither that an event arrives, nor that a restarted agent skips it.
//!
//! A query also has a random id, which the stream does not show. Two queries can therefore look alike, if both were sent.

use std::collections::BTreeMap;

use uwasa_sim_base::counted;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, WorkKind, short};

use crate::journal::Fact;

const NAME_CHARS_MAX: usize = 60;

/// "event" or "query", the name, and the payload.
type Content<'a> = (&'static str, &'a str, &'a [u8]);

#[derive(Default)]
struct Sendings {
    count: usize,
    /// For each Lamport time, the most copies that one process has delivered.
    copies: BTreeMap<u64, usize>,
    /// The sum of `copies`: so many sendings are needed to explain the deliveries.
    needed: usize,
}

impl Sendings {
    /// Notes that a process has delivered so many copies with this Lamport time. Returns whether that needs a sending that is lacking.
    fn is_surplus(&mut self, ltime: u64, copies: usize) -> bool {
        let most = self.copies.entry(ltime).or_default();
        let is_new = copies > *most;
        (*most, self.needed) = (copies.max(*most), self.needed + usize::from(is_new));
        is_new && self.needed > self.count
    }
}

/// `has_damage`: the network has corrupted datagrams, which can change an event without any fault of the program.
pub(crate) fn check<'a>(
    scenario: &'a Scenario,
    facts: impl Iterator<Item = (Nanos, NodeIndex, &'a Fact)>,
    has_damage: bool,
) -> Finding {
    let (mut finding, mut sent) = (Finding::default(), BTreeMap::<Content<'_>, Sendings>::new());
    let mut delivered = vec![BTreeMap::<_, usize>::new(); scenario.nodes.len()];
    for (at, host, fact) in facts {
        if let Fact::Started { .. } = fact {
            delivered[host as usize].clear();
        } else if let Some(content) = sending(scenario, fact) {
            sent.entry(content).or_default().count += 1;
        }
        let Some((ltime, content @ (kind, name, _))) = delivery(fact) else { continue };
        finding.exercise();
        let sendings = sent.entry(content).or_default();
        let copies = delivered[host as usize].entry((ltime, content)).or_default();
        *copies += 1;
        let is_surplus = sendings.is_surplus(ltime, *copies) && !has_damage;
        let problem = if *copies > 1 && (is_surplus || matches!(fact, Fact::EventDelivered(_))) {
            " twice".to_owned()
        } else if !is_surplus {
            continue;
        } else if sendings.count == 0 {
            ", but no host has sent one with that name and payload".to_owned()
        } else {
            format!(
                ", but it was sent only {}, and has had another Lamport time each time",
                counted(sendings.count, "time")
            )
        };
        finding.violate(at, || {
            let (host, name) = (scenario.node_name(host), short(name, NAME_CHARS_MAX));
            format!("{host} delivered the {kind} {name:?} with Lamport time {ltime}{problem}")
        });
    }
    if has_damage {
        finding.excuse("corrupted datagrams, which can change an event", scenario.duration);
    }
    finding
}

fn sending<'a>(scenario: &'a Scenario, fact: &'a Fact) -> Option<Content<'a>> {
    if let Fact::EventIssued { name, payload, .. } = fact {
        Some(("event", name, payload))
    } else if let Fact::QueryIssued { work, .. } = fact
        && let WorkKind::Query(query) = &scenario.workload[*work as usize].kind
    {
        Some(("query", &query.name, &query.payload))
    } else {
        None
    }
}

fn delivery(fact: &Fact) -> Option<(u64, Content<'_>)> {
    if let Fact::EventDelivered(event) = fact {
        Some((event.ltime, ("event", &event.name, &event.payload)))
    } else if let Fact::QueryDelivered { ltime, name, payload } = fact {
        Some((*ltime, ("query", name, payload)))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use uwasa_core::event::UserEvent;
    use uwasa_sim_base::NodeSet;
    use uwasa_sim_scenario::Spec;

    use super::*;

    fn issued() -> (NodeIndex, Fact) {
        (
            0,
            Fact::EventIssued {
                name: "deploy".into(),
                payload: b"v1".to_vec(),
                is_coalesced: false,
            },
        )
    }

    fn delivered(host: NodeIndex, ltime: u64, payload: &'static str) -> (NodeIndex, Fact) {
        let event =
            UserEvent { ltime, name: "deploy".into(), payload: payload.into(), coalesce: false };
        (host, Fact::EventDelivered(event))
    }

    /// The first violation, or nothing.
    fn verdict(facts: &[(NodeIndex, Fact)], has_damage: bool) -> String {
        let spec = Spec::of(
            "title = 't'\nnodes = 2\nduration = '9s'\nwork = [{ at = '1s', query = 'up' }]",
        );
        let finding =
            check(spec.root(), facts.iter().map(|(host, fact)| (0, *host, fact)), has_damage);
        assert!(finding.exercised > 0);
        finding.first.map(|it| it.text).unwrap_or_default()
    }

    #[test]
    fn one_process_delivers_an_event_once_and_the_next_process_may_repeat_it() {
        let facts = |between| {
            [issued(), delivered(0, 1, "v1"), delivered(1, 1, "v1"), between, delivered(1, 1, "v1")]
        };
        assert_eq!(verdict(&facts((1, Fact::Started { life: 2 })), false), "");
        assert_eq!(
            verdict(&facts((0, Fact::Started { life: 2 })), true),
            "host2 delivered the event \"deploy\" with Lamport time 1 twice"
        );
    }

    #[test]
    fn a_changed_payload_is_a_violation_unless_the_network_corrupts_datagrams() {
        let facts = [issued(), delivered(1, 1, "v2")];
        assert!(
            verdict(&facts, false).ends_with("no host has sent one with that name and payload")
        );
        assert_eq!(verdict(&facts, true), "");
    }

    #[test]
    fn a_second_lamport_time_needs_a_second_sending() {
        let facts = [issued(), issued(), delivered(1, 1, "v1"), delivered(1, 2, "v1")];
        assert_eq!(verdict(&facts, false), "");
        assert!(verdict(&facts[1..], false).contains("was sent only 1 time"));
    }

    #[test]
    fn a_query_is_delivered_once_for_each_sending() {
        let asked =
            (0, Fact::QueryIssued { work: 0, name: "up".into(), audience: NodeSet::new(2) });
        let arrived =
            (1, Fact::QueryDelivered { ltime: 1, name: "up".into(), payload: Vec::new() });
        let facts = [asked.clone(), asked, arrived.clone(), arrived];
        assert_eq!(verdict(&facts, false), "", "two queries may have one Lamport time");
        assert!(
            verdict(&facts[1..], false).ends_with("the query \"up\" with Lamport time 1 twice")
        );
    }
}
