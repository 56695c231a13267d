//! Writes the text of one random scenario.

use std::path::Path;

use uwasa_core::rng::Rng;
use uwasa_sim_scenario::{ScenarioErrors, Spec};

/// A scenario in the making. Times are in milliseconds.
pub(super) struct Draft {
    rng: Rng,
    pub(super) nodes: u64,
    /// The hosts after these arrive later, and have their `[[node]]` block.
    pub(super) first_nodes: u64,
    pub(super) duration: u64,
    /// The keys of `network`.
    pub(super) network: String,
    /// Further top-level keys.
    pub(super) keys: String,
    pub(super) blocks: String,
}

impl Draft {
    pub(super) fn new(seed: u64, (low, high): (u64, u64)) -> Self {
        let mut rng = Rng::from_seed_stream(*b"uwasa audit of gossip rules, v1.", seed);
        let nodes = low + rng.below(high - low + 1);
        let network = "latency = { median = \"500us\", p99 = \"3ms\" }".into();
        Self {
            rng,
            nodes,
            first_nodes: nodes,
            duration: 0,
            network,
            keys: String::new(),
            blocks: String::new(),
        }
    }

    /// A number in `low..=high`.
    pub(super) fn number(&mut self, low: u64, high: u64) -> u64 {
        low + self.rng.below(high.saturating_sub(low) + 1)
    }

    pub(super) fn work(&mut self, at: u64, keys: &str) {
        self.blocks.push_str(&format!("\n[[work]]\nat = \"{at}ms\"\n{keys}\n"));
    }

    /// A fault without `lasts` is permanent or instantaneous.
    pub(super) fn fault(&mut self, at: u64, lasts: Option<u64>, keys: &str) {
        let lasts = lasts.map_or_else(String::new, |it| format!("for = \"{it}ms\"\n"));
        self.blocks.push_str(&format!("\n[[fault]]\nat = \"{at}ms\"\n{lasts}{keys}\n"));
    }

    /// An unrelated host gets the address of `host1`.
    pub(super) fn stranger(&mut self, at: u64) {
        self.blocks.push_str(&format!(
            "\n[[node]]\nname = \"stranger\"\ntakes = \"host1\"\nat = \"{at}ms\"\n"
        ));
    }

    pub(super) fn text(&self, title: &str) -> String {
        let Self { nodes, duration, network, keys, blocks, .. } = self;
        format!(
            "title = \"{title}\"\nnodes = {nodes}\nduration = \"{duration}ms\"\nnetwork = {{ {network} }}\n{keys}{blocks}"
        )
    }
}

pub(super) fn parsed(text: &str, sets: &[String]) -> Result<Spec, ScenarioErrors> {
    Spec::parse(text, Path::new("audit.toml"), sets)
}
