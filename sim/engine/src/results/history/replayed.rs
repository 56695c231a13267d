//! The history of a flight recording: one observer, and what it saw of the others.

use std::collections::BTreeMap;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::pool::NodeId;
use uwasa_core::recording::Replayed;
use uwasa_core::time::Instant;
use uwasa_core::why::View;

use super::document::{Document, LISTED_FORM, view};
use super::forms::seconds;

/// Evidence that is closer than this to a verdict belongs to its chain of causes, in microseconds.
const CHAIN_MARGIN: u64 = 10_000_000;

impl Document {
    /// The history of a replay. Its times count from the first checkpoint.
    pub fn of_replay(name: &str, replayed: &Replayed) -> Self {
        let Replayed { account, listed, listed_periods, .. } = replayed;
        let (observer, start, end) = (account.observer(), account.start(), account.end());
        let micros = |at: Instant| at.nanos_since(start) / 1_000;
        let clock = |at: Instant| seconds(at.nanos_since(start));
        let observed = account.observations(&clock).into_iter().map(|it| (it, false));
        let mut observations: Vec<_> =
            observed.chain(listed.iter().map(|it| (it.clone(), true))).collect();
        observations.order_by_key(|(it, _)| it.at);
        let mut subjects: Vec<NodeId> =
            observations.iter().map(|(it, _)| it.subject).filter(|it| *it != observer).collect();
        subjects.order_by_key(|id| account.name(*id));
        let omitted = listed_periods.iter().map(|it| {
            format!("The period from {} to {} is only listed.", clock(it.from), clock(it.until))
        });
        subjects.dedup();
        subjects.insert(0, observer);
        let index: BTreeMap<NodeId, u32> = subjects.iter().copied().zip(0..).collect_tree();
        let mut document = Self {
            scenario: name.to_owned(),
            duration: micros(end).max(1),
            hosts: 1,
            members: 1,
            names: subjects.iter().map(|id| account.name(*id).to_owned()).collect(),
            forms: vec!["{node} {text}".to_owned(), LISTED_FORM.to_owned()],
            omitted: omitted.collect::<Vec<_>>().join(" "),
            lives: vec![(0, 0, micros(end), String::new())],
            ..Self::new()
        };
        let (mut time, mut last) = (0, BTreeMap::<NodeId, (u32, u64, View)>::new());
        for (row, (it, is_listed)) in (0..).zip(observations) {
            let at = micros(it.at);
            let previous =
                if is_listed { None } else { last.insert(it.subject, (row, at, it.view)) };
            let cause = previous.filter(|(row, before, view)| {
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
            rows.form.push(u8::from(is_listed));
            rows.text.push(row);
            rows.view.push(if is_listed || it.subject == observer {
                view::SAME
            } else {
                it.view as u8
            });
            document.texts.push(it.text);
        }
        document
    }
}
