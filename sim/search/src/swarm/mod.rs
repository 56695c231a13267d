//! The swarm: it draws random faults for a scenario from each seed, and runs them until an invariant fails.
//!
//! A seed first decides which faults exist at all (swarm testing: Groce and others, ISSTA 2012), then draws what happens as a plain
//! list of actions with times. The result is a scenario text like any other. `sim/lab` draws whole scenarios from the same parts.

pub mod application;
pub mod campaign;
pub mod clients;
pub mod cluster;
pub mod damage;
pub mod document;
pub mod draft;
pub mod draw;
pub mod faults;
pub mod last;
mod repeats;
pub mod shape;
mod tally;
pub mod target;
pub mod trial;
pub mod wan;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::check::limits::Limits;
use uwasa_sim_scenario::{Nanos, Spec};

use document::Document;
use draw::SECOND;
pub use tally::{Tally, Verdicts};

/// Longest calm.
pub const CALM_MAX: Nanos = 300 * SECOND;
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
    pub fn new(seed: u64, document: &Document, labels: BTreeSet<&'static str>) -> Self {
        Self { seed, document: document.with_plain_choices(), labels }
    }
}

/// How long the calm must be for everything to fall due in it.
pub struct Due {
    /// Until all agree. Slow settings in large clusters get less: there it stays unknown.
    pub agreed: Nanos,
    /// Until an event that is sent then has reached everybody; `None`: it is not known when all agree.
    pub spread: Option<Nanos>,
}

impl Due {
    /// Of a scenario in which so many nodes go for good.
    pub fn of(document: &Document, gone: usize) -> Self {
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

pub fn in_time(mut blocks: Vec<(Nanos, toml::Table)>) -> Vec<toml::Table> {
    blocks.order_by_key(|(at, _)| *at);
    blocks.into_iter().map(|(_, block)| block).collect()
}
