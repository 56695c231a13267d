//! What happens on a client agent after the faults of a random cluster. Each story needs minutes or a quiet cluster.

use toml::Table;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::Size;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Draws, SECOND};

const STREAM: u64 = 4_955;
const SERVICE: &str = "quiet";

/// Adds to a scenario that lasts until `end`, and returns its new end.
pub(super) fn draw(
    draws: &Draws,
    size: Size,
    end: Nanos,
    services: &mut Vec<Table>,
    draft: &mut Draft,
) -> Nanos {
    let (mut dice, host, at) = (draws.of(STREAM), size.nodes - 1, draft.calm + 2 * SECOND);
    if host < size.servers + size.spare || !draft.is_free(host, at, Nanos::MAX) {
        return end;
    }
    let until = if dice.percent(4) {
        leave_in_maintenance(at, host, draft)
    } else if at < 30 * SECOND && dice.percent(5) {
        change_after_the_last_read(at, host, draft)
    } else {
        return end;
    };
    services.push(table([("name", SERVICE.into()), ("on", texts(["*"])), ("check", false.into())]));
    end.max(until)
}

/// The catalog loses the node with its maintenance, which must be back before its service.
fn leave_in_maintenance(at: Nanos, host: usize, draft: &mut Draft) -> Nanos {
    draft.labels.insert("work leave and return in maintenance");
    let (host, until) = (texts([name(host)]), at + 18 * SECOND);
    draft.lasting(at, until, [("maintenance", host.clone())]);
    draft.work(at + SECOND, [("leave", host.clone())]);
    draft.fault(at + 12 * SECOND, [("restart", host)]);
    until + SECOND
}

/// The agent stops following the view 30 s after its only read, so only a recheck shows it the change.
fn change_after_the_last_read(at: Nanos, host: usize, draft: &mut Draft) -> Nanos {
    draft.labels.insert("views that nobody reads any more");
    let (from, until) = (texts([name(host)]), at + 175 * SECOND);
    let keys = [("clients", whole(1)), ("cached", true.into()), ("until", span(at + SECOND))];
    let lookup = [("health", SERVICE.into()), ("from", from.clone()), ("every", span(SECOND / 5))];
    let mut block = table(keys);
    block.extend(table(lookup));
    block.insert("at".into(), span(at));
    draft.works.push((at, block));
    draft.lasting(at + 35 * SECOND, until, [("maintenance", from), ("service", SERVICE.into())]);
    until
}
