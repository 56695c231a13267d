//! Finds what a KV prefix held at a point in the history, which an index or a time names.

use std::ops::ControlFlow::{Break, Continue};

use super::clocks::{Clocks, Stamp, TOLERANCE};
use super::keys::{Prefix, Rows};
use super::reader::{Entry, Event, HistoryError, read};
use crate::acl::parse_time;
use crate::mutant::Planted;
use crate::storage::Files;

/// A point in the history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Point {
    /// Just before the entry with this index.
    Index(u64),
    /// Just before the first entry at or after this time, in nanoseconds since 1970.
    Time(u64),
    /// After the last entry.
    End,
}

impl Point {
    /// Parses a time of RFC 3339.
    #[must_use]
    pub fn at(text: &str) -> Option<Self> {
        parse_time(text).map(Self::Time)
    }
}

/// The keys under a prefix at a point in the history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Earlier {
    pub rows: Rows,
    /// The index of the last entry before that point.
    pub index: u64,
    /// The first entry that has changed these keys and is not known to be committed.
    pub uncommitted: Option<u64>,
}

/// A prefix on its way through the history.
struct Cursor<'a> {
    prefix: Prefix<'a>,
    uncommitted: Option<u64>,
}

impl<'a> Cursor<'a> {
    fn new(prefix: &'a [u8]) -> Self {
        Self { prefix: Prefix::new(prefix), uncommitted: None }
    }

    /// Moves past an entry, and returns whether it has changed the prefix.
    fn take(&mut self, entry: &Entry<'_>) -> bool {
        let has_changed = !self.prefix.take(entry).is_empty();
        if has_changed && !entry.is_committed {
            self.uncommitted.get_or_insert(self.prefix.index);
        }
        has_changed
    }

    fn keys(&self) -> Earlier {
        let Prefix { rows, index, .. } = &self.prefix;
        Earlier { rows: rows.clone(), index: *index, uncommitted: self.uncommitted }
    }
}

/// The keys under a prefix at a point. `progress` gets the percentage that has been read.
///
/// # Errors
/// Those of [`read`], or the point is outside the history or in a gap, or the recorded times do not settle it.
pub fn keys_before(
    files: &dyn Files,
    prefix: &[u8],
    point: Point,
    progress: &mut dyn FnMut(usize),
) -> Result<Earlier, HistoryError> {
    match point {
        Point::Index(index) => by_index(files, prefix, Some(index), progress),
        Point::End => by_index(files, prefix, None, progress),
        Point::Time(time) => {
            // Only later entries show that a clock was wrong. That is rare, so the first pass trusts every time.
            let (found, clocks) = by_time(files, prefix, time, &Clocks::default(), progress);
            if clocks.have_jumped() {
                by_time(files, prefix, time, &clocks, progress).0
            } else {
                found
            }
        }
    }
}

/// The keys before the entry with an index, or else after the last entry.
fn by_index(
    files: &dyn Files,
    prefix: &[u8],
    wanted: Option<u64>,
    progress: &mut dyn FnMut(usize),
) -> Result<Earlier, HistoryError> {
    let is_reached = |index: u64| wanted.is_some_and(|wanted| index >= wanted);
    let (mut cursor, mut damage, mut outcome) = (Cursor::new(prefix), None, None);
    read(files, Planted::default(), &mut |event| {
        match event {
            Event::Progress(percent) => {
                progress(percent);
                return Continue(());
            }
            Event::Damage(error) => {
                damage.get_or_insert_with(|| error.clone());
                return Continue(());
            }
            Event::Start(state) | Event::Gap(state) => {
                let (first, last) = (cursor.prefix.index + 1, state.modify_index());
                let error = damage.take().unwrap_or(if matches!(event, Event::Start(_)) {
                    HistoryError::TooEarly(last + 1)
                } else {
                    HistoryError::InGap(first, last)
                });
                outcome = is_reached(last).then_some(Err(error));
                cursor.prefix.reset(state);
            }
            Event::Entry(entry) if is_reached(entry.state.modify_index()) => outcome = Some(Ok(())),
            Event::Entry(entry) => _ = cursor.take(&entry),
        }
        // The entry at the point itself is not needed, so it may be missing or damaged.
        if is_reached(cursor.prefix.index.saturating_add(1)) {
            outcome.get_or_insert(Ok(()));
        }
        if outcome.is_some() { Break(()) } else { Continue(()) }
    })?;
    let at_end = || wanted.map_or(Ok(()), |_| Err(HistoryError::TooLate(cursor.prefix.index)));
    outcome.unwrap_or_else(at_end).map(|()| cursor.keys())
}

/// Why the keys may have got their rows only after the wanted time.
enum Doubt {
    /// They come from a snapshot, or from an entry without a time.
    Undated,
    Because(HistoryError),
}

/// The search for a time. It yields the keys only if every change of them is certainly before or certainly after that time.
struct Search<'a> {
    cursor: Cursor<'a>,
    wanted: i128,
    /// What an earlier pass has learned.
    known: &'a Clocks,
    observed: Clocks,
    doubt: Option<Doubt>,
    /// The result, from the first entry on that is certainly not before the wanted time.
    found: Option<Result<Earlier, HistoryError>>,
    /// The index at which the keys first differed from that result.
    changed_since: Option<u64>,
}

impl Search<'_> {
    /// The error, if the keys are in doubt before the entry with this index.
    fn check(&mut self, index: u64) -> Result<(), HistoryError> {
        match self.doubt.take() {
            None => Ok(()),
            Some(Doubt::Undated) => Err(HistoryError::Undated(index)),
            Some(Doubt::Because(error)) => Err(error),
        }
    }

    fn take(&mut self, entry: &Entry<'_>) {
        let (index, term, cluster) = (entry.state.modify_index(), entry.term, entry.state.at());
        let stamp = self.cursor.prefix.time_of(entry).map(|wall| Stamp { term, cluster, wall });
        stamp.into_iter().for_each(|it| self.observed.observe(it));
        let times = stamp.map(|it| self.known.possible_times(it).into_inner());
        if self.found.is_none() && times.is_some_and(|(earliest, _)| earliest >= self.wanted) {
            self.found = Some(self.check(index).map(|()| self.cursor.keys()));
        }
        let has_changed = self.cursor.take(entry);
        let is_before = |margin: u64| {
            times.is_some_and(|(_, latest)| latest + i128::from(margin) < self.wanted)
        };
        if self.found.is_some() {
            self.changed_since = self.changed_since.or(has_changed.then_some(index));
            // The clock passes the wanted time more than once, and the keys differ between those points.
            if let Some(change) = self.changed_since.filter(|_| is_before(TOLERANCE)) {
                self.found = Some(Err(HistoryError::ClockJump(change)));
            }
        } else if is_before(0) {
            self.doubt = None;
        } else if has_changed {
            let jump = Doubt::Because(HistoryError::ClockJump(index));
            self.doubt = Some(if times.is_some() { jump } else { Doubt::Undated });
        }
    }
}

/// Reads the whole history. Also returns what it shows of the clocks.
fn by_time(
    files: &dyn Files,
    prefix: &[u8],
    time: u64,
    known: &Clocks,
    progress: &mut dyn FnMut(usize),
) -> (Result<Earlier, HistoryError>, Clocks) {
    let mut search = Search {
        cursor: Cursor::new(prefix),
        wanted: time.into(),
        known,
        observed: Clocks::default(),
        doubt: None,
        found: None,
        changed_since: None,
    };
    let mut damage = None;
    let ending = read(files, Planted::default(), &mut |event| {
        match event {
            Event::Progress(percent) => progress(percent),
            Event::Damage(error) => _ = damage.get_or_insert_with(|| error.clone()),
            Event::Start(state) | Event::Gap(state) => {
                search.cursor.prefix.reset(state);
                search.doubt = Some(damage.take().map_or(Doubt::Undated, Doubt::Because));
                if search.found.is_some() {
                    search.changed_since.get_or_insert(state.modify_index());
                }
            }
            Event::Entry(entry) => search.take(&entry),
        }
        Continue(())
    });
    // Damage after the point does not concern the keys before it.
    let found = search.found.take().unwrap_or_else(|| {
        let last = search.cursor.prefix.index;
        ending.and_then(|()| search.check(last + 1)).and(Err(HistoryError::TooLate(last)))
    });
    (found, search.observed)
}
