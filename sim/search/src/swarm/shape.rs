//! What the faults of a random scenario must fit: its size, its settings, and how the cluster starts.

use toml::Table;
use uwasa_sim_scenario::Nanos;

use super::draw::SECOND;

/// What is drawn before any action.
#[derive(Debug)]
pub struct Shape {
    /// How many nodes have a name of their own.
    pub nodes: u32,
    /// Keys at the top of the file.
    pub top: Table,
    /// `[[link]]` blocks.
    pub links: Vec<Table>,
    /// `[[node]]` blocks about nodes that are there.
    pub blocks: Vec<Table>,
    /// When each node boots.
    pub boots: Vec<Nanos>,
    /// When the first action may be.
    pub begin: Nanos,
    /// How long actions go on.
    pub rough: Nanos,
    /// Whether nodes find others by a list of addresses, which must not be empty of live ones.
    pub seeded: bool,
    /// Keys that every node has, in base64; empty: no encryption.
    pub keys: Vec<String>,
    /// Whether queries are possible.
    pub queries: bool,
    /// How much slower than the LAN preset everything is, in tenths.
    pub pace: u64,
}

impl Shape {
    /// So many nodes that start warm, with default settings.
    pub fn plain(nodes: u32) -> Self {
        Self {
            nodes,
            top: Table::new(),
            links: Vec::new(),
            blocks: Vec::new(),
            boots: vec![0; nodes as usize],
            begin: 2 * SECOND,
            rough: 0,
            seeded: false,
            keys: Vec::new(),
            queries: true,
            pace: 10,
        }
    }
}
