//! Finds the user events that a node has lost for good (`catch_up_events`).
//!
//! core/src/README.md, "Lost events". The *window* is the last `event_buffer` Lamport times. A node accepts no event below it, so an
//! event that is missing there is lost. A loss shows in one of two ways:
//!
//! - A *gap* is a Lamport time for which the node has no event. Only events move the clock, so a gap is almost always a loss. But an
//!   agent of Serf can give two concurrent events one time and skip the next. That gap counts too, because a real loss after two
//!   events of one time looks the same.
//! - The two sides of a partition use the same Lamport times, so the events of one side leave no gap on the other. The node therefore
//!   remembers a mark of each event, and has lost an event whose mark it first sees below its window.
//!
//! The first merge after a partition overwrites the buffer of the side that was behind, so few members see its events. A node
//! therefore announces in its state the marks of the events that others may have missed in this way.

use core::ops::Range;
use std::collections::VecDeque;

use super::admit::{Admission, Membership};
use crate::base::time::{Moment, SECOND};
use crate::msg::serf::EventMark;

/// The number of marks that a node remembers. They take 512 KiB.
const MARKS_MAX: usize = 32_768;
/// The number of refused or historical events that are recorded between two merges. Each of them may move half of the marks in memory.
const REFUSALS_MAX: u32 = 4_096;
/// The number of marks that one state announces.
const ANNOUNCED_MAX: usize = 1_024;
/// The number of merges for which a mark is announced. Push/pulls reach all members in far fewer rounds.
const ANNOUNCEMENTS: u8 = 32;
/// A gap within the window counts as lost when it has lasted for both this many merges and this long.
const GAP_MERGES: u32 = 8;
const GAP_TIMEOUT: u64 = 120 * SECOND;
/// An age omits the time in the network and in the queues of Serf's agents, so an event may be older than it seems by this much.
const AGE_ERROR: u64 = 5 * SECOND;

/// How an event has reached a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// The node has sent it.
    Own,
    /// Gossip has brought it, and the node has buffered it.
    Gossip,
    /// A push/pull has brought it, and the node has buffered it. Gossip may therefore have missed other members too.
    PushPull,
    /// The node has not buffered it: it is a duplicate, it is too old, a join has skipped it, or the buffer is full.
    Refused,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    ltime: u64,
    digest: u32,
    is_own: bool,
    /// The event is lost, and no report has counted it yet.
    is_unreported: bool,
    /// The number of merges for which the mark is still announced.
    announcements: u8,
}

impl Entry {
    /// An entry that only keeps its event from counting as lost.
    const fn settled(EventMark { ltime, digest }: EventMark) -> Self {
        Self { ltime, digest, is_own: false, is_unreported: false, announcements: 0 }
    }

    const fn mark(&self) -> EventMark {
        EventMark { ltime: self.ltime, digest: self.digest }
    }
}

/// The node waits for peers to fill the gaps below a Lamport time.
#[derive(Clone, Copy, Debug)]
struct Wait {
    below: u64,
    since: Moment,
    merges: u32,
}

/// What a node knows about the events that it should have got.
#[derive(Clone, Debug)]
pub struct Losses {
    /// The events that the node has had, has lost or knows to be history, sorted by Lamport time and digest.
    entries: VecDeque<Entry>,
    /// Earlier Lamport times are from before the node's membership, or are forgotten.
    floor: u64,
    /// The end of the first merge since `floor` has risen. An event that was sent later counts even if its Lamport time is lower.
    floor_since: Option<Moment>,
    /// The gaps below this Lamport time have been counted. It is at least `floor`.
    counted_below: u64,
    /// The losses below `floor` that the next report includes.
    carried: u64,
    /// The refused or historical events that were recorded since the last merge.
    refusals: u32,
    wait: Option<Wait>,
    /// A failed member has returned, or a join within the node's cluster has skipped an event. So its gaps are no history.
    was_away: bool,
}

impl Default for Losses {
    fn default() -> Self {
        Self {
            entries: VecDeque::new(),
            floor: 1,
            floor_since: None,
            counted_below: 1,
            carried: 0,
            refusals: 0,
            wait: None,
            was_away: false,
        }
    }
}

impl Losses {
    /// Records that a failed member has returned.
    pub fn on_return(&mut self) {
        self.was_away = true;
    }

    /// Records an event that the node has sent.
    pub fn on_sent(&mut self, mark: EventMark) {
        self.record(mark, Receipt::Own);
    }

    /// Records an event of another member, whose Lamport time must be below the node's clock.
    pub fn on_offer(
        &mut self,
        mark: EventMark,
        sent: Option<Moment>,
        admission: Admission,
        receipt: Receipt,
    ) {
        // The first offer decides, because a member that was paused or has a backlog passes an old event on as a fresh one.
        if self.find(mark).is_ok() {
            return;
        }
        if matches!(admission, Admission::Withhold | Admission::Skip) {
            // The event is from before the membership, so all earlier ones are too.
            self.skip_below(mark.ltime + 1);
            self.record_history(mark);
            return;
        }
        // A sender that was cut off, or had not joined yet, gives a new event an old Lamport time.
        let is_recent =
            sent.zip(self.floor_since).is_some_and(|(sent, at)| sent.nanos_since(at) > AGE_ERROR);
        if mark.ltime < self.floor && !is_recent {
            // An event without an age may still prove to be recent, unless it has come with the floor.
            if sent.is_some() || self.floor_since.is_none() {
                self.record_history(mark);
            }
            return;
        }
        // Only a join with a peer of the node's own cluster refuses events, so the node has missed this one as a member.
        self.was_away |= admission == Admission::Refuse;
        // A refused event stays a gap if it can, because a peer that knows its age may still bring it.
        if admission == Admission::Run || self.has_event_at(mark.ltime) {
            self.record(mark, receipt);
        }
    }

    /// Records an event from before the membership, if there is room.
    fn record_history(&mut self, mark: EventMark) {
        if let Err(place) = self.find(mark)
            && self.entries.len() < MARKS_MAX
            && self.refusals < REFUSALS_MAX
        {
            self.entries.insert(place, Entry::settled(mark));
            self.refusals += 1;
        }
    }

    /// Records an event of the node's membership.
    fn record(&mut self, mark: EventMark, receipt: Receipt) {
        let EventMark { ltime, digest } = mark;
        let is_refused = receipt == Receipt::Refused;
        if is_refused && self.refusals == REFUSALS_MAX {
            return;
        }
        let Err(place) = self.find(mark) else { return };
        if self.entries.len() == MARKS_MAX {
            self.forget_oldest();
            if ltime >= self.floor {
                self.record(mark, receipt);
            }
            return;
        }
        let shares_time = self.has_event_at(ltime);
        // The first event that turns up in a counted gap is the one that was counted.
        let is_counted = !shares_time && (self.floor..self.counted_below).contains(&ltime);
        let is_unreported = is_refused && !is_counted;
        let is_own = receipt == Receipt::Own;
        self.entries
            .insert(place, Entry { ltime, digest, is_own, is_unreported, announcements: 0 });
        self.refusals += u32::from(is_refused);
        if shares_time && (is_refused || receipt == Receipt::PushPull) {
            // Two sides have used this Lamport time. If the peer's window begins here, it may lack this side's previous event too.
            for entry in self.entries.range_mut(self.places(ltime.saturating_sub(1)..ltime + 1)) {
                entry.announcements = ANNOUNCEMENTS;
            }
        }
    }

    /// The events below this Lamport time are from before the node's membership, and are no loss.
    pub fn skip_below(&mut self, ltime: u64) {
        if ltime > self.floor {
            for entry in self.entries.range_mut(self.places(self.floor..ltime)) {
                *entry = Entry::settled(entry.mark());
            }
            self.raise_floor(ltime);
        }
    }

    fn raise_floor(&mut self, ltime: u64) {
        self.floor_since = None;
        self.floor = self.floor.max(ltime);
        self.counted_below = self.counted_below.max(ltime);
    }

    /// The marks for the node's state, oldest first. A peer finds the events of the window in the state itself.
    #[must_use]
    pub fn announced(&self, window: &Range<u64>) -> Vec<EventMark> {
        let expired = self.entries.range(self.places(0..window.start));
        let announced = expired.filter(|it| it.announcements > 0);
        let mut marks = Vec::from_iter(announced.map(Entry::mark));
        if marks.len() > ANNOUNCED_MAX {
            // A peer that has caught up lacks only the oldest marks of a partition, and the newest may belong to a later one.
            marks.drain(ANNOUNCED_MAX / 2..marks.len() - ANNOUNCED_MAX / 2);
        }
        marks
    }

    /// Ends the merge of a state that has announced `marks`. Returns how many more events are now known to be lost.
    pub fn end_merge(
        &mut self,
        marks: impl Iterator<Item = EventMark>,
        window: &Range<u64>,
        member: &Membership,
        now: Moment,
    ) -> u64 {
        self.refusals = 0;
        for entry in &mut self.entries {
            entry.announcements = entry.announcements.saturating_sub(1);
        }
        self.floor_since.get_or_insert(now);
        for mark in marks.take(ANNOUNCED_MAX).filter(|it| it.ltime < window.start) {
            self.on_offer(mark, None, Admission::Run, Receipt::Refused);
        }
        if self.gaps_below(window.start) > 0 || self.entries.iter().any(|it| it.is_unreported) {
            // What has kept events from this node may have kept its own events from the others.
            let expired = self.entries.range_mut(self.places(0..window.start));
            for entry in expired.rev().filter(|it| it.is_own).take(ANNOUNCED_MAX / 2) {
                entry.announcements = ANNOUNCEMENTS;
            }
        }
        match self.overdue_below(window.end, now) {
            Some(below) if member.is_young(now) && !self.was_away => {
                // The node has met a cluster that no longer has its history, and nothing suggests that the node was away.
                self.skip_below(below);
                self.count_below(window.start)
            }
            Some(below) => self.count_below(below.max(window.start)),
            None if self.was_away => self.count_below(window.start),
            // Only the age of the oldest event in the window tells a loss from the history of a cluster that the node has just met.
            None if window.start >= self.counted_below && !self.has_event_at(window.start) => 0,
            None => self.count_below(window.start),
        }
    }

    /// Counts a merge. Returns the Lamport time below which the node has waited long enough for its gaps to be filled.
    fn overdue_below(&mut self, clock: u64, now: Moment) -> Option<u64> {
        let Some(mut wait) = self.wait.take().filter(|it| self.gaps_below(it.below) > 0) else {
            let has_gaps = self.gaps_below(clock) > 0;
            self.wait = has_gaps.then_some(Wait { below: clock, since: now, merges: 1 });
            return None;
        };
        wait.merges = wait.merges.saturating_add(1);
        if wait.merges >= GAP_MERGES && now.nanos_since(wait.since) >= GAP_TIMEOUT {
            return Some(wait.below);
        }
        self.wait = Some(wait);
        None
    }

    /// Counts the gaps below this Lamport time and all refused events, each only once.
    fn count_below(&mut self, ltime: u64) -> u64 {
        let mut count = core::mem::take(&mut self.carried) + self.gaps_below(ltime);
        self.counted_below = self.counted_below.max(ltime);
        for entry in &mut self.entries {
            count += u64::from(core::mem::take(&mut entry.is_unreported));
        }
        count
    }

    /// The number of gaps below this Lamport time that have not been counted.
    fn gaps_below(&self, ltime: u64) -> u64 {
        let mut gaps = ltime.saturating_sub(self.counted_below);
        let mut previous = None;
        for entry in self.entries.range(self.places(self.counted_below..ltime)) {
            gaps -= u64::from(previous.replace(entry.ltime) != Some(entry.ltime));
        }
        gaps
    }

    /// Forgets the events of the oldest Lamport time, but not what was lost up to it.
    fn forget_oldest(&mut self) {
        let Some(end) = self.entries.front().map(|it| it.ltime + 1) else { return };
        let oldest = self.entries.range(self.places(0..end));
        self.carried += oldest.filter(|it| it.is_unreported).count() as u64 + self.gaps_below(end);
        self.entries.drain(self.places(0..end));
        self.raise_floor(end);
    }

    /// The position of the entry with this mark, or else the position for it.
    fn find(&self, mark: EventMark) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&(mark.ltime, mark.digest), |it| (it.ltime, it.digest))
    }

    fn has_event_at(&self, ltime: u64) -> bool {
        self.entries.binary_search_by_key(&ltime, |it| it.ltime).is_ok()
    }

    /// The positions of the entries with these Lamport times.
    fn places(&self, ltimes: Range<u64>) -> Range<usize> {
        let start = self.entries.partition_point(|it| it.ltime < ltimes.start);
        start..self.entries.partition_point(|it| it.ltime < ltimes.end).max(start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(ltime: u64, digest: u32) -> EventMark {
        EventMark { ltime, digest }
    }

    fn merge(losses: &mut Losses, marks: &[EventMark], window: Range<u64>) -> u64 {
        losses.end_merge(marks.iter().copied(), &window, &Membership::default(), Moment::LONG_AGO)
    }

    #[test]
    fn a_gap_outlasts_the_marks_around_it_and_a_forgotten_event_is_no_loss() {
        let mut losses = Losses::default();
        for ltime in (1..40_000).filter(|it| *it != 7) {
            losses.record(mark(ltime, 0), Receipt::Gossip);
        }
        assert_eq!(losses.entries.len(), MARKS_MAX);
        assert_eq!(merge(&mut losses, &[mark(3, 0)], 39_488..40_000), 1);
        assert_eq!(merge(&mut losses, &[], 39_488..40_000), 0);
    }

    #[test]
    fn an_event_that_turns_up_in_a_counted_gap_is_not_counted_again() {
        let mut losses = Losses::default();
        losses.record(mark(2, 0), Receipt::PushPull);
        assert_eq!(merge(&mut losses, &[], 2..3), 1);
        assert_eq!(merge(&mut losses, &[mark(1, 5)], 2..3), 0);
        assert_eq!(merge(&mut losses, &[mark(1, 5), mark(1, 6)], 2..3), 1);
    }

    #[test]
    fn announced_marks_that_no_event_below_the_window_can_have_are_ignored() {
        let mut losses = Losses::default();
        losses.record(mark(1, 0), Receipt::Gossip);
        losses.record(mark(2, 0), Receipt::Gossip);
        assert_eq!(merge(&mut losses, &[mark(0, 1), mark(2, 1), mark(u64::MAX, 1)], 2..3), 0);
    }

    #[test]
    fn newer_marks_do_not_displace_the_one_from_before_the_first_shared_time() {
        let mut losses = Losses::default();
        for ltime in 1..2_000 {
            losses.record(mark(ltime, 0), Receipt::Gossip);
        }
        for ltime in 100..2_000 {
            losses.record(mark(ltime, 1), Receipt::PushPull);
        }
        let marks = losses.announced(&(1_900..2_000));
        assert_eq!(marks.len(), ANNOUNCED_MAX);
        assert_eq!([marks[0], marks[ANNOUNCED_MAX - 1]], [mark(99, 0), mark(1_899, 1)]);
    }

    #[test]
    fn a_lost_event_is_announced_for_a_limited_number_of_merges() {
        let mut losses = Losses::default();
        losses.record(mark(1, 0), Receipt::Gossip);
        losses.record(mark(2, 0), Receipt::Gossip);
        assert_eq!(losses.announced(&(2..3)), []);
        assert_eq!(merge(&mut losses, &[mark(1, 9)], 2..3), 1);
        for _ in 0..ANNOUNCEMENTS {
            assert_eq!(losses.announced(&(2..3)), [mark(1, 0), mark(1, 9)]);
            assert_eq!(merge(&mut losses, &[mark(1, 9)], 2..3), 0);
        }
        assert_eq!(losses.announced(&(2..3)), []);
    }
}
