//! The history of a flight recording: one observer, and what it saw of the others.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::why::View;

use super::document::{Document, LISTED_FORM, view};

/// Evidence that is closer than this to a verdict belongs to its chain of causes, in microseconds.
const CHAIN_MARGIN: u64 = 10_000_000;

/// One thing that a flight recording says.
#[derive(Clone, Debug)]
pub struct Recorded {
    /// Microseconds since the start of the recording.
    pub at: u64,
    pub subject: String,
    pub view: View,
    /// A sentence without its first word, the name of the observer.
    pub text: String,
    /// It is only listed, and `view` is a claim that the observer may have ignored.
    pub is_listed: bool,
}

impl Document {
    /// The history of a flight recording that lasts `duration` microseconds.
    pub fn of_recording(
        name: &str,
        observer: &str,
        duration: u64,
        mut records: Vec<Recorded>,
    ) -> Self {
        records.order_by_key(|it| it.at);
        let duration = duration.max(records.last().map_or(0, |it| it.at));
        let subjects = BTreeSet::from_iter(records.iter().map(|it| &*it.subject));
        let others = subjects.into_iter().filter(|it| *it != observer);
        let names = Vec::from_iter([observer].into_iter().chain(others).map(str::to_owned));
        let index: BTreeMap<String, u32> = names.iter().cloned().zip(0..).collect_tree();
        let mut document = Self {
            scenario: name.to_owned(),
            duration: duration.max(1),
            hosts: 1,
            members: 1,
            names,
            forms: vec!["{node} {text}".to_owned(), LISTED_FORM.to_owned()],
            lives: vec![(0, 0, duration, String::new())],
            ..Self::new()
        };
        let (mut time, mut last) = (0, BTreeMap::<u32, (u32, u64, View)>::new());
        for (row, it) in (0..).zip(records) {
            let (at, subject, is_listed) = (it.at, index[&it.subject], it.is_listed);
            let previous = if is_listed { None } else { last.insert(subject, (row, at, it.view)) };
            let cause = previous.filter(|(row, before, view)| {
                *view != View::Alive
                    || (at - before <= CHAIN_MARGIN
                        && document.rows.cause[*row as usize] == 0
                        && *before > 0)
            });
            let rows = &mut document.rows;
            rows.at.push(at - std::mem::replace(&mut time, at));
            rows.node.push(0);
            rows.subject.push(subject + 1);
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
