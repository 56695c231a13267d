//! Whole random scenarios, each from one seed.
//!
//! These generators draw the hosts, settings and work. They take most faults from `uwasa_sim_search::swarm`, which also draws them for
//! a user's cluster.

mod acl;
mod aliases;
mod api;
mod chains;
mod cluster;
mod discovery;
mod doctor;
#[cfg(test)]
mod drawn;
mod epilogue;
mod federation;
mod guards;
mod logins;
mod procedures;
mod reuse;
mod servers;
mod shape;
mod tuning;
mod views;
mod work;

use std::collections::BTreeSet;

use toml::Value;
use uwasa_sim_scenario::{Nanos, format_duration};
use uwasa_sim_search::swarm::document::{self, Document};
use uwasa_sim_search::swarm::draft::Draft;
use uwasa_sim_search::swarm::draw::{Draws, SECOND};
use uwasa_sim_search::swarm::shape::Shape;
use uwasa_sim_search::swarm::{Bounds, CALM_MAX, Due, Generated, faults, in_time, last};

pub use cluster::generate_cluster;
pub use federation::generate_federation;

/// The stream that decides what a scenario is about.
const SUBJECT: u64 = 9_001;

/// Makes the scenario of a seed. It depends on nothing else but `bounds`, and the parser accepts it. With a planted
/// bug of servers, it is that of [`generate_cluster`] or [`generate_federation`].
#[must_use]
pub fn generate(seed: u64, bounds: &Bounds) -> Generated {
    if bounds.mutant.as_deref().is_some_and(federation::has_mutant) {
        return generate_federation(seed, bounds);
    }
    if bounds.mutant.as_deref().is_some_and(cluster::has_mutant) {
        return generate_cluster(seed, bounds);
    }
    generate_gossip(seed, 20, bounds)
}

/// The scenario of a seed of plain `sim swarm`: about gossip, about servers, or with several datacenters. A planted bug
/// does not change what is drawn.
#[must_use]
pub fn generate_any(seed: u64, bounds: &Bounds) -> Generated {
    match Draws::new(seed).of(SUBJECT).number(0, 99) {
        0..47 => generate_cluster(seed, bounds),
        47..50 => generate_federation(seed, bounds),
        share => {
            let mutant = bounds.mutant.clone().filter(|name| !cluster::has_mutant(name));
            let bounds = &Bounds { mutant, ..bounds.clone() };
            if share < 82 {
                generate_gossip(seed, 10, bounds)
            } else {
                chains::generate(seed, bounds)
            }
        }
    }
}

/// `with_servers` is a percentage.
fn generate_gossip(seed: u64, with_servers: u32, bounds: &Bounds) -> Generated {
    let draws = Draws::new(seed);
    let mut labels = BTreeSet::new();
    let mut shape = shape::draw(&draws, bounds, &mut labels);
    let mut draft = Draft::new(&shape, labels);
    procedures::draw_outages(&draws, &shape, &mut draft);
    faults::draw(&draws, &shape, &mut draft);
    work::draw(&draws, &shape, &mut draft);
    procedures::draw_work(&draws, &shape, &mut draft);
    last::draw(&draws, &shape, &mut draft);
    let services = servers::draw(&draws, with_servers, &mut shape, &mut draft);
    reuse::draw(&draws, &shape, &mut draft);
    assemble(seed, shape, draft, services)
}

/// Writes a scenario about gossip, and ends it with a calm.
fn assemble(seed: u64, shape: Shape, draft: Draft, services: Vec<toml::Table>) -> Generated {
    let (draws, mut document) = (Draws::new(seed), Document::default());
    let head = [
        ("title", Value::String(format!("Swarm, seed {seed}"))),
        ("description", Value::String(description(draft.calm))),
        ("duration", document::span(draft.calm.saturating_add(CALM_MAX))),
        ("nodes", Value::Integer(shape.nodes.into())),
    ];
    document.0.extend(document::table(head));
    document.0.extend(shape.top);
    let stay = draft.free(draft.calm, Nanos::MAX);
    let gone = draft.gone_len();
    let Draft { faults, works, hosts, mut labels, calm, .. } = draft;
    document.set_blocks("link", shape.links);
    document.set_blocks("node", shape.blocks.into_iter().chain(hosts).collect());
    document.set_blocks("service", services);
    document.set_blocks("fault", in_time(faults));
    let mut works = in_time(works);
    document.set_blocks("work", works.clone());
    let due = Due::of(&document, gone);
    let mut end = calm.saturating_add(due.agreed);
    if let Some(event) = due.spread.and_then(|_| work::late(&draws, &stay, end)) {
        labels.insert("work event in agreement");
        end = end.saturating_add(due.spread.unwrap_or(0)).next_multiple_of(SECOND);
        works.push(event);
        document.set_blocks("work", works);
    }
    document.0.insert("duration".into(), document::span(end));
    Generated::new(seed, &document, labels)
}

fn description(calm: Nanos) -> String {
    format!("Made by sim swarm. Faults end by {}; what follows is calm.", format_duration(calm))
}
