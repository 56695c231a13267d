//! The history of a flight recording: one observer, and what it saw of the others.

use std::collections::BTreeMap;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::pool::NodeId;
use uwasa_core::recording::Replayed;
use uwasa_core::time::Instant;
use uwasa_core::why::View;

use super::document::{Document, view};
use super::forms::seconds;

/// Evidence that is closer than this to a verdict belongs to its chain of causes, in microseconds.
const CHAIN_MARGIN: u64 = 10_000_000;

impl Document {
    /// The history of a replay. Its times count from the first checkpoint.
    pub fn of_replay(name: &str, replayed: &Replayed) -> Self {
        let Replayed { node, pool, evidence, start, end, .. } = replayed;
        let micros = |at: Instant| at.nanos_since(*start) / 1_000;
        let observations = evidence.observations(node, pool, &|at| seconds(at.nanos_since(*start)));
        let mut subjects: Vec<NodeId> =
            observations.iter().map(|it| it.subject).filter(|it| *it != node.id()).collect();
        subjects.order_by_key(|id| pool.name(*id));
        subjects.dedup();
        subjects.insert(0, node.id());
        let index: BTreeMap<NodeId, u32> = subjects.iter().copied().zip(0..).collect_tree();
        let mut document = Self {
            scenario: name.to_owned(),
            duration: micros(*end).max(1),
            hosts: 1,
            members: 1,
            names: subjects.iter().map(|id| pool.name(*id).to_owned()).collect(),
            forms: vec!["{node} {text}".to_owned()],
            lives: vec![(0, 0, micros(*end), String::new())],
            ..Self::new()
        };
        let (mut time, mut last) = (0, BTreeMap::<NodeId, (u32, u64, View)>::new());
        for (row, it) in (0..).zip(observations) {
            let at = micros(it.at);
            let cause =
                last.insert(it.subject, (row, at, it.view)).filter(|(row, before, view)| {
                    *view != View::Alive
                        || (at - before <= CHAIN_MARGIN
                            && document.rows.cause[*row as usize] == 0
                            && *before > 0)
                });
            let rows = &mut document.rows;
            rows.at.push(at - std::mem::replace(&mut time, at));
            rows.node.push(0);
            rows.subject.push(index[&it.subject] + 1);
            rows.teller.push(0);
            rows.serial.push(0);
            rows.delay.push(0);
            rows.cause.push(cause.map_or(0, |(before, ..)| row - before));
            rows.form.push(0);
            rows.text.push(row);
            rows.view.push(if it.subject == node.id() { view::SAME } else { it.view as u8 });
            document.texts.push(it.text);
        }
        document
    }
}
