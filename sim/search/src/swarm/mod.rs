//! Whole random scenarios, each from one seed.
//!
//! A seed first decides which faults, features and workloads exist at all (swarm testing: Groce and others, ISSTA 2012),
//! then draws what happens as a plain list of actions with times. The result is a scenario text like any other.

mod acl;
mod aliases;
mod api;
pub mod application;
pub mod campaign;
mod chains;
mod clients;
mod cluster;
mod damage;
mod discovery;
mod doctor;
pub mod document;
mod draft;
mod draw;
#[cfg(test)]
mod drawn;
mod epilogue;
mod faults;
mod federation;
mod guards;
mod last;
mod logins;
mod procedures;
mod repeats;
mod reuse;
mod servers;
mod shape;
mod tally;
pub mod target;
pub mod trial;
mod tuning;
mod views;
mod work;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use toml::Value;

pub use cluster::generate_cluster;
pub use federation::generate_federation;
pub use tally::{Tally, Verdicts};

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::check::limits::Limits;
use uwasa_sim_scenario::{Nanos, Spec, format_duration};

use document::Document;
use draft::Draft;
use draw::{Draws, SECOND};

/// The stream that decides what a scenario is about.
const SUBJECT: u64 = 9_001;
/// Longest calm.
const CALM_MAX: Nanos = 300 * SECOND;
/// What a calm has on top of what is due in it.
const CALM_MARGIN: Nanos = 5 * SECOND;

/// What every scenario of a swarm has in common.
#[derive(Clone, Debug)]
pub struct Bounds {
    /// How many nodes; 3 to 64. Small clusters are drawn more often.
    pub nodes: RangeInclusive<u32>,
    /// A planted bug, by name.
    pub mutant: Option<String>,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { nodes: 3..=16, mutant: None }
    }
}

/// A random scenario.
#[derive(Clone, Debug)]
pub struct Generated {
    /// The seed that it was made from; the run has the same.
    pub seed: u64,
    /// The scenario.
    pub document: Document,
    /// What is in it, in words: `fault crash`, `config encrypt`, `work query`.
    pub labels: BTreeSet<&'static str>,
}

impl Generated {
    /// The generators fit each fault to the phases of the others, and say so where a snapshot survives. The scenario must
    /// therefore leave neither to the defaults.
    fn new(seed: u64, document: &Document, labels: BTreeSet<&'static str>) -> Self {
        Self { seed, document: document.with_plain_choices(), labels }
    }
}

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
fn assemble(seed: u64, shape: shape::Shape, draft: Draft, services: Vec<toml::Table>) -> Generated {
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

/// How long the calm must be for everything to fall due in it.
struct Due {
    /// Until all agree. Slow settings in large clusters get less: there it stays unknown.
    agreed: Nanos,
    /// Until an event that is sent then has reached everybody; `None`: it is not known when all agree.
    spread: Option<Nanos>,
}

impl Due {
    /// Of a scenario in which so many nodes go for good.
    fn of(document: &Document, gone: usize) -> Self {
        let parsed = Spec::parse(&document.render(), Path::new("swarm.toml"), &[]);
        let limits = parsed.ok().and_then(|it| Limits::of(it.root()));
        let agreed = limits.map_or(CALM_MAX, |limits| limits.convergence(gone.max(1)));
        let agreed = agreed.saturating_add(CALM_MARGIN);
        let spread = limits.filter(|_| agreed <= CALM_MAX);
        Self {
            agreed: agreed.min(CALM_MAX).next_multiple_of(SECOND),
            spread: spread.map(|limits| limits.dissemination().saturating_add(CALM_MARGIN)),
        }
    }
}

fn description(calm: Nanos) -> String {
    format!("Made by sim swarm. Faults end by {}; what follows is calm.", format_duration(calm))
}

fn in_time(mut blocks: Vec<(Nanos, toml::Table)>) -> Vec<toml::Table> {
    blocks.order_by_key(|(at, _)| *at);
    blocks.into_iter().map(|(_, block)| block).collect()
}
