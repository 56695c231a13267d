//! `at`, `every` and `for` in a `[[node]]` block: hosts that arrive later, and may go again.

use std::collections::BTreeMap;

use super::fault::{Placed, in_turn, refuse_after_end};
use super::field::{Field, Table};
use super::problem::Problems;
use super::work::EXIT_AFTER;
use crate::{Fault, FaultKind, Nanos, NodeIndex, Work, WorkKind};

/// Of all blocks.
#[derive(Default)]
pub(super) struct Arrivals {
    pub(super) boots: BTreeMap<NodeIndex, Nanos>,
    pub(super) crashes: Vec<Placed<Fault>>,
    pub(super) leaves: Vec<Placed<Work>>,
}

/// The keys of one block.
pub(super) struct Keys<'a> {
    at: Option<Field<'a>>,
    every: Option<Field<'a>>,
    stay: Option<Field<'a>>,
    exit: Option<Field<'a>>,
}

impl<'a> Keys<'a> {
    pub(super) fn take(table: &mut Table<'a>) -> Self {
        let [at, every, stay, exit] = ["at", "every", "for", "exit"].map(|key| table.field(key));
        Self { at, every, stay, exit }
    }
}

impl Arrivals {
    /// Adds the `nodes` of one block. One whose time would be up after the end of the run stays.
    pub(super) fn add(
        &mut self,
        Keys { at, every, stay, exit }: Keys<'_>,
        nodes: &[NodeIndex],
        duration: Option<Nanos>,
        problems: &mut Problems<'_>,
    ) -> Option<()> {
        if let (Some(exit), None) = (&exit, &stay) {
            exit.refuse("needs `for`, how long each host stays", problems);
        }
        let Some(at) = at else {
            every.or(stay)?.refuse("needs `at`, when the first host boots", problems);
            return None;
        };
        let first = at.positive(problems)?;
        refuse_after_end(&at, first, duration, problems);
        let times = match &every {
            Some(every) => in_turn(first, nodes.len(), every, duration, problems)?,
            None => vec![first; nodes.len()],
        };
        self.boots.extend(nodes.iter().copied().zip(times.iter().copied()));
        let exits = [("leave", false), ("crash", true)];
        let crashes = exit.map_or(Some(false), |it| it.word(&exits, problems))?;
        let field = stay?;
        let stay = field.positive(problems)?;
        for (&node, boot) in nodes.iter().zip(times) {
            let (at, nodes) = (boot.saturating_add(stay), vec![node]);
            let (place, path) = (field.place(), field.path.clone());
            match crashes {
                _ if duration.is_some_and(|end| at >= end) => {}
                true => {
                    let value = Fault { at, until: None, kind: FaultKind::Crash { nodes } };
                    self.crashes.push(Placed { place, path, value });
                }
                false => {
                    let value = Work {
                        at,
                        kind: WorkKind::Leave { nodes, exit_after: EXIT_AFTER },
                        is_flagged: false,
                    };
                    self.leaves.push(Placed { place, path, value });
                }
            }
        }
        Some(())
    }
}
