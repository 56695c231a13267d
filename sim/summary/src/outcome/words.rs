//! Expectations in words.

use uwasa_sim_base::{PPM, limit_text, percent, short_seconds};
use uwasa_sim_engine::results::figure_bounds;
use uwasa_sim_engine::results::words::{state_word, status_word};
use uwasa_sim_scenario::{Expect, ExpectKind, NodeIndex, Scenario, named};

/// What it means that a cluster is whole again. `oracle::Whole` looks for the moment.
pub const WHOLE_AGAIN: &str = "Converged: every live member sees exactly the live members as alive, and none is declared failed later. The time counts from the \
    end of the last fault.";

/// What `no_false_failures` demands. Wrong verdicts of the other two kinds do not miss it.
pub const NO_FALSE_FAILURES: &str =
    "no live, reachable node is declared dead, not counting pauses and late verdicts";

/// Most nodes that are named one by one.
const NAMES_SHOWN: usize = 3;

/// What an expectation demands, in words.
#[must_use]
pub fn expectation_in_words(scenario: &Scenario, kind: &ExpectKind) -> String {
    match kind {
        ExpectKind::Figure(bound) => figure_bounds::in_words(bound),
        ExpectKind::FaultBegins { fault } => {
            let aimed = scenario.servers().and_then(|it| it.aimed_fault(*fault));
            format!(
                "the fault at {} s with when = \"{}\" begins",
                short_seconds(scenario.faults[*fault as usize].at),
                aimed.map_or("", |it| it.trigger.name())
            )
        }
        ExpectKind::EventCoverage { event, coverage_ppm, events_ppm, within } => {
            let share = match *events_ppm {
                PPM => String::new(),
                ppm => format!("{} of the time, ", percent(ppm)),
            };
            let whom = if scenario.coalesces(event) { "the handlers of " } else { "" };
            format!(
                "{share}event \"{event}\" reaches {whom}{} of the nodes within {}",
                percent(*coverage_ppm),
                limit_text(*within)
            )
        }
        ExpectKind::Detected { node, state, coverage_ppm, within } => format!(
            "{} of the others mark {} {} within {}",
            percent(*coverage_ppm),
            scenario.node_name(*node),
            state_word(Some(*state)),
            limit_text(*within)
        ),
        ExpectKind::NoFalseFailures => NO_FALSE_FAILURES.into(),
        ExpectKind::ConvergedBy { by } => {
            format!(
                "at {} s every node sees exactly the live nodes as alive or suspect",
                short_seconds(*by)
            )
        }
        ExpectKind::StateAt { at, observer, subject, state } => {
            let who = observer.map_or("every other node", |node| scenario.node_name(node));
            format!(
                "at {} s {who} sees {} as {}",
                short_seconds(*at),
                scenario.node_name(*subject),
                state_word(*state)
            )
        }
        ExpectKind::Query { .. }
        | ExpectKind::Coordinates { .. }
        | ExpectKind::Keys { .. }
        | ExpectKind::Tags { .. }
        | ExpectKind::Status { .. }
        | ExpectKind::ShutDown { .. }
        | ExpectKind::ToldOnce { .. }
        | ExpectKind::Queues { .. }
        | ExpectKind::Up { .. } => serf_in_words(scenario, kind),
        ExpectKind::JoinedThenFailed { observer, subject, by } => format!(
            "{} sees {} join and then fail by {} s",
            scenario.node_name(*observer),
            scenario.node_name(*subject),
            short_seconds(*by)
        ),
    }
}

/// Expectations about the Serf layer; the others are put into words by [`expectation_in_words`].
fn serf_in_words(scenario: &Scenario, kind: &ExpectKind) -> String {
    match kind {
        ExpectKind::Query { query, acks_ppm, responses_ppm, within } => {
            let part = |ppm: &Option<u32>, verb: &str| {
                ppm.map(|ppm| format!("{} of the matching nodes {verb}", percent(ppm)))
            };
            let parts: Vec<String> = [part(acks_ppm, "ack"), part(responses_ppm, "respond")]
                .into_iter()
                .flatten()
                .collect();
            let within = within.map_or_else(
                || "before it ends".into(),
                |within| format!("within {}", limit_text(within)),
            );
            format!("query \"{query}\": {} {within}", parts.join(" and "))
        }
        ExpectKind::Coordinates { share_ppm, error_ppm, by } => format!(
            "from {} s on {} of the pairs estimate their round-trip time with an error of at most {}",
            short_seconds(*by),
            percent(*share_ppm),
            percent(*error_ppm)
        ),
        ExpectKind::Keys { count, primary, by } => {
            let count = count.map(|count| format!("{count} keys"));
            let primary = primary.as_ref().map(|_| "the given primary key".to_owned());
            let parts: Vec<String> = [count, primary].into_iter().flatten().collect();
            format!("at {} s every live node has {}", short_seconds(*by), parts.join(" and "))
        }
        ExpectKind::Tags { nodes, tags, by } => {
            let pairs: Vec<String> =
                tags.iter().map(|(name, value)| format!("{name} = \"{value}\"")).collect();
            format!(
                "at {} s every live node knows {} of {}",
                short_seconds(*by),
                pairs.join(", "),
                who(scenario, nodes)
            )
        }
        ExpectKind::Status { subject, status, by } => format!(
            "at {} s every other live node keeps {} as {}",
            short_seconds(*by),
            scenario.node_name(*subject),
            status_word(*status)
        ),
        ExpectKind::ShutDown { node, by } => {
            format!("{} shuts itself down by {} s", scenario.node_name(*node), short_seconds(*by))
        }
        ExpectKind::ToldOnce { event, nodes } => {
            let who = who(scenario, nodes);
            format!("at the end {who} have delivered event \"{event}\" exactly once")
        }
        ExpectKind::Queues { most, by } => format!(
            "at {} s no queue of a live node holds more than {most} messages",
            short_seconds(*by)
        ),
        ExpectKind::Up { nodes } => {
            format!("at the end {} are still running", who(scenario, nodes))
        }
        ExpectKind::Figure(_)
        | ExpectKind::FaultBegins { .. }
        | ExpectKind::EventCoverage { .. }
        | ExpectKind::Detected { .. }
        | ExpectKind::NoFalseFailures
        | ExpectKind::ConvergedBy { .. }
        | ExpectKind::StateAt { .. }
        | ExpectKind::JoinedThenFailed { .. } => expectation_in_words(scenario, kind),
    }
}

/// The words for `whole_again` if the last fault ends at another time in each seed.
pub(super) fn recovery_in_words(pool: &Scenario, expect: &Expect) -> Option<String> {
    let ExpectKind::ConvergedBy { by } = expect.kind else { return None };
    let within = short_seconds(by.checked_sub(pool.last_fault()?)?);
    (pool.draws_per_seed() && expect.after_last_fault).then(|| {
        format!("{within} s after the last fault every node sees exactly the live nodes as alive or suspect")
    })
}

fn who(scenario: &Scenario, nodes: &[NodeIndex]) -> String {
    if nodes.len() > NAMES_SHOWN {
        return format!("{} nodes", nodes.len());
    }
    let names: Vec<&str> = nodes.iter().map(|node| scenario.node_name(*node)).collect();
    names.join(", ")
}

/// How to read the times in a table of zones.
pub const LONGEST: &str = "Each time is the longest uninterrupted period for one client";

/// `host7 (zone a)`, or `host7` in a scenario without regions.
pub fn host_in_zone(scenario: &Scenario, host: NodeIndex) -> String {
    let (name, regions) = (scenario.node_label(host), &scenario.network.regions);
    match scenario.nodes.get(host as usize).filter(|_| regions.len() > 1) {
        Some(node) => format!("{name} (zone {})", named(&regions[usize::from(node.region)])),
        None => name,
    }
}
