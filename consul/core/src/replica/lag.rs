//! How old a server's state is. Contact with the leader says little: a follower with a full disk hears every heartbeat.

use std::collections::VecDeque;

use uwasa_core::time::Instant;

/// Most commit indexes that are remembered. Beyond that, the state counts as older than it is.
const MARKS_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct Lag {
    /// The commit indexes that are not applied yet, each with the first and the last time that it was announced.
    marks: VecDeque<(u64, Instant, Instant)>,
    /// The last time at which the leader had committed no more than is applied now.
    pub(super) current_at: Option<Instant>,
}

impl Lag {
    /// Notes the leader's commit index.
    pub(super) fn committed(&mut self, index: u64, now: Instant) {
        let is_full = self.marks.len() >= MARKS_MAX;
        match self.marks.back_mut() {
            Some(mark) if mark.0 == index || is_full => (mark.0, mark.2) = (index, now),
            _ => self.marks.push_back((index, now, now)),
        }
    }

    /// Notes the applied index.
    pub(super) fn applied(&mut self, index: u64) {
        while let Some(&(.., last)) = self.marks.front().filter(|mark| mark.0 <= index) {
            self.current_at = Some(last);
            self.marks.pop_front();
        }
    }

    /// For how long a committed entry has been known and not applied.
    pub(super) fn behind_for(&self, now: Instant) -> u64 {
        self.marks.front().map_or(0, |(_, first, _)| now.nanos_since(*first))
    }
}
