//! `at`, `every` and `for` in a `[[node]]` block: hosts that arrive later, and may go again.

use std::collections::BTreeMap;

use super::fault::{Placed, in_turn, refuse_after_end};
use super::field::{Field, Table};
use super::picker::Picker;
use super::problem::Problems;
use super::work::EXIT_AFTER;
use crate::{Fault, FaultKind, Nanos, NodeIndex, Work, WorkKind};

/// Of all blocks.
#[derive(Default)]
pub(super) struct Arrivals {
    pub(super) boots: BTreeMap<NodeIndex, Nanos>,
    departures: BTreeMap<NodeIndex, Nanos>,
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
        let crashes = read_exit(exit, problems)?;
        let field = stay?;
        let stay = field.positive(problems)?;
        for (&node, boot) in nodes.iter().zip(times) {
            let at = boot.saturating_add(stay);
            if duration.is_none_or(|end| at < end) {
                self.depart(node, at, crashes, &field);
            }
        }
        Some(())
    }

    /// Lets a host crash or leave. Messages about that name `field`.
    pub(super) fn depart(&mut self, node: NodeIndex, at: Nanos, crashes: bool, field: &Field<'_>) {
        let (place, path, nodes) = (field.place(), field.path.clone(), vec![node]);
        self.departures.insert(node, at);
        if crashes {
            let value = Fault { at, until: None, kind: FaultKind::Crash { nodes } };
            self.crashes.push(Placed { place, path, value });
        } else {
            let kind = WorkKind::Leave { nodes, exit_after: EXIT_AFTER };
            self.leaves.push(Placed { place, path, value: Work { at, kind, is_flagged: false } });
        }
    }

    /// Tells the picker when each host is there.
    pub(super) fn tell(&self, picker: &mut Picker) {
        for (node, at) in &self.boots {
            picker.note_boot(*node, *at);
        }
        for (node, at) in &self.departures {
            picker.note_departure(&[*node], *at);
        }
    }
}

/// Reads `exit`, and returns whether hosts depart by a crash.
pub(super) fn read_exit(exit: Option<Field<'_>>, problems: &mut Problems<'_>) -> Option<bool> {
    exit.map_or(Some(false), |it| it.word(&[("leave", false), ("crash", true)], problems))
}
