//! Servers in some of the scenarios about gossip, where every fault of hosts and networks affects them too.

use toml::{Table, Value};
use uwasa_sim_search::swarm::clients;
use uwasa_sim_search::swarm::document::{span, table, texts};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Draws, MILLISECOND, SECOND};
use uwasa_sim_search::swarm::shape::Shape;

const STREAM: u64 = 4_001;

/// Adds servers and their clients to this percentage of the scenarios. Returns its `[[service]]` blocks.
pub(super) fn draw(
    draws: &Draws,
    percent: u32,
    shape: &mut Shape,
    draft: &mut Draft,
) -> Vec<Table> {
    let mut dice = draws.of(STREAM);
    if !dice.percent(percent) {
        return Vec::new();
    }
    draft.labels.insert("servers");
    // `consul` cannot coalesce member events. That would hide a server's new address from the other agents.
    if let Some(Value::Table(config)) = shape.top.get_mut("config") {
        config.retain(|key, _| !matches!(key, "coalesce_period" | "quiescent_period"));
        draft.labels.remove("config coalescing");
    }
    let most = if shape.nodes >= 5 && dice.percent(40) { 5 } else { 3 };
    let mut servers = table([("count", Value::Integer(most))]);
    if dice.percent(20) {
        draft.labels.insert("servers with slow disks");
        let slow =
            [("median", span(5 * MILLISECOND)), ("p99", span(dice.time(SECOND / 10, SECOND)))];
        servers.insert("sync".into(), Value::Table(table(slow)));
    }
    shape.top.insert("servers".into(), Value::Table(servers));
    let services = clients::services(draws, draft);
    clients::draw(draws, (draft.begin, draft.calm), !services.is_empty(), draft);
    let mut dice = draws.of(STREAM + 1);
    if dice.percent(25) {
        draft.labels.insert("fault disk hangs");
        for _ in 0..dice.small(1, 3) {
            let length = dice.time(SECOND / 10, 8 * SECOND);
            let at = draft.moment(&mut dice, length);
            let server = name(dice.pick(&[0, 1, 2]));
            draft.lasting(at, at.saturating_add(length), [("hang_disk", texts([server]))]);
        }
    }
    services
}
