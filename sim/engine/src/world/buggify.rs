//! `config.buggify`: the application and the disk do what is legal but rare, so that the node's defences run.

use bytes::Bytes;
use uwasa_core::command::{Command, KeyOp, QueryParams, TagFilter};
use uwasa_core::event::QueryEvent;
use uwasa_core::tags::Tags;
use uwasa_sim_scenario::NodeIndex;

use super::World;
use super::workload::OperationKind;

/// A snapshot is compacted as early as its members allow.
pub(super) const COMPACT_BYTES_MIN: u64 = 0;

/// The parts of expressions in tag filters, with some that Go's syntax refuses.
const PATTERN_PARTS: [&str; 32] = [
    "db",
    "^",
    "$",
    ".*",
    "w+",
    "|",
    "(",
    ")",
    "a{2,}",
    "{",
    "x**",
    r"\Qd.b\E",
    r"\A",
    r"\b",
    r"\x64",
    r"\x{65}",
    r"\142",
    r"\t",
    r"\d",
    r"\S",
    r"\pL",
    r"\p{Greek}",
    r"\P{^Any}",
    r"\y",
    "[a-f]",
    r"[^\n-\r]",
    "[[:word:][:^space:]]",
    "[z-a]",
    "(?i)",
    "(?ms-U:b)",
    "(?P<n>e)",
    "(?:)?",
];

fn filler(len: usize) -> Bytes {
    vec![b'x'; len].into()
}

impl World<'_> {
    /// True with this chance in percent, and never without `buggify`.
    pub(super) fn buggifies(&mut self, percent: u32) -> bool {
        self.buggify_rng.as_mut().is_some_and(|it| it.chance(percent * 10_000))
    }

    fn draw_below(&mut self, bound: usize) -> usize {
        self.buggify_rng.as_mut().map_or(0, |it| it.index(bound))
    }

    /// Now and then gives a node a command that is at one of its limits, or beyond.
    pub(super) fn give_odd_command(&mut self) {
        if !self.buggifies(50) {
            return;
        }
        let (config, slack) = (&self.scenario.config, self.draw_below(128));
        let node = (0..).nth(self.draw_below(self.scenario.members().len())).unwrap_or(0);
        let query = QueryParams { name: "odd".into(), ..QueryParams::default() };
        let command = match self.draw_below(12) {
            0 | 1 => {
                let payload = filler(config.user_event_bytes_max.saturating_sub(slack / 2));
                let name = format!("odd{}", self.next_operation).into();
                Command::UserEvent { name, payload, coalesce: false }
            }
            2 => {
                let payload = filler(config.query_bytes_max.saturating_sub(100 + slack));
                Command::Query(QueryParams { payload, ..query })
            }
            3..=8 => {
                let parts =
                    (0..=slack % 4).map(|_| PATTERN_PARTS[self.draw_below(PATTERN_PARTS.len())]);
                let filter =
                    TagFilter { tag: "role".into(), expr: parts.collect::<String>().into() };
                Command::Query(QueryParams { filter_tags: vec![filter], ..query })
            }
            9 => {
                // Members without encryption refuse both.
                let op = if config.keyring.is_enabled() || slack < 64 {
                    KeyOp::List
                } else {
                    KeyOp::Install(filler(16))
                };
                Command::Keys { op, relay_factor: 0 }
            }
            10 => Command::SetTags(Tags::from_iter([("role", &*"x".repeat(513 + slack))])),
            _ => Command::Join { seeds: Vec::new(), replay_events: false },
        };
        self.issue(node, OperationKind::Unattended, command);
    }

    /// Now and then a response that is at the limit or beyond, or a second one.
    pub(super) fn respond_oddly(&mut self, event: &QueryEvent) {
        if self.buggifies(10) {
            let limit = self.scenario.config.query_response_bytes_max;
            let payload = filler(limit.saturating_sub(self.draw_below(128)));
            let command = Command::Respond { query: event.id, payload };
            self.requests.push((OperationKind::Unattended, command));
        }
    }

    /// Now and then a node that leaves is asked for what only a member can do.
    pub(super) fn ask_leaver(&mut self, node: NodeIndex) {
        if self.buggifies(30) {
            let command = match self.draw_below(4) {
                0 => Command::Leave,
                2 => Command::ForceLeave { name: "nobody".into(), prune: false },
                1 => Command::Join { seeds: self.addrs(node, &[0, 1]), replay_events: false },
                _ => Command::SetTags(self.hosts[node as usize].tags.clone()),
            };
            self.issue(node, OperationKind::Unattended, command);
        }
    }
}
