//! Suspicion timers: long at first, shorter with every independent confirmation (Lifeguard, LHA-Suspicion).

mod accusers;

use smallvec::SmallVec;

use self::accusers::{Accusers, Tally, short_hash};
use crate::base::math::{shrunk_suspicion, suspicion_timeout};
use crate::base::time::{Instant, SECOND, duration_nanos};
use crate::config::Config;

/// `suspicion_mult` × `probe_interval` of the LAN profile, in nanoseconds.
const LAN_TIMEOUT: u64 = 4 * SECOND;

/// One running suspicion.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    start: Instant,
    min: u64,
    accusers: Accusers,
    deadline: Instant,
    /// `None` without `verify_deaths`.
    pub(super) check: Option<Check>,
}

const _: () =
    assert!(size_of::<Suspicion>() <= 72, "a partition causes one for each pair of members");

/// This node's own test of a suspect; see [`super::verify`].
#[derive(Clone, Debug, Default)]
pub(super) struct Check {
    /// When the next step is due. It has a timer of its own.
    pub(super) due: Maybe<Instant>,
    /// The ping that is not answered.
    pub(super) sent: Maybe<Sent>,
    /// This node's own link seemed to work when it sent that ping.
    pub(super) is_trusted: bool,
    /// The suspect has answered, so the next step fetches its refutation.
    pub(super) is_answered: bool,
    /// Confirmations do not move the deadline before this time.
    pub(super) not_before: Instant,
    /// Set while the node follows a verdict before its own shortest timeout: the number of pings that it still has to send.
    pub(super) pings_left: Option<u8>,
}

/// When a ping was sent, and its sequence number. Packed, because a partition causes one for each pair of members.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
pub(super) struct Sent(pub(super) Instant, pub(super) u32);

/// An `Option` that takes no more room than its value: a time that never comes stands for `None`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Maybe<T: Timed>(T);

/// A value with a time.
pub(super) trait Timed: Copy {
    const NEVER: Self;
    fn time(self) -> Instant;
}

impl Timed for Instant {
    const NEVER: Self = Self::MAX;
    fn time(self) -> Self {
        self
    }
}

impl Timed for Sent {
    const NEVER: Self = Self(Instant::MAX, 0);
    fn time(self) -> Instant {
        self.0
    }
}

impl<T: Timed> Maybe<T> {
    pub(super) fn get(self) -> Option<T> {
        (self.0.time() != Instant::MAX).then_some(self.0)
    }
}

impl<T: Timed> Default for Maybe<T> {
    fn default() -> Self {
        Self(T::NEVER)
    }
}

impl<T: Timed> From<Option<T>> for Maybe<T> {
    fn from(value: Option<T>) -> Self {
        Self(value.unwrap_or(T::NEVER))
    }
}

impl<T: Timed> From<Maybe<T>> for Option<T> {
    fn from(value: Maybe<T>) -> Self {
        value.get()
    }
}

impl Suspicion {
    /// A suspicion first raised by the accuser with this name hash, in a table of `n` members.
    pub(crate) fn new(config: &Config, n: usize, accuser: u64, now: Instant) -> Self {
        let min =
            suspicion_timeout(config.suspicion_mult, n, duration_nanos(config.probe_interval));
        let wanted =
            config.lifeguard.confirmations.unwrap_or(config.suspicion_mult.saturating_sub(2));
        // With fewer other members than confirmations wanted, waiting for them is pointless.
        let reachable = n as u64 >= u64::from(wanted) + 2;
        let shrinks = config.lifeguard.suspicion_shrink && reachable;
        let (wanted, max_mult) =
            (if shrinks { wanted } else { 0 }, config.suspicion_max_timeout_mult);
        let timeout = if wanted == 0 { min } else { min.saturating_mul(max_mult.into()) };
        let names = SmallVec::from_buf_and_len([short_hash(accuser); 4], 1);
        let accusers = Tally { names, wanted, max_mult }.into();
        Self { start: now, min, accusers, deadline: now.plus_nanos(timeout), check: None }
    }

    /// When the suspect is declared dead.
    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// The deadline that it would have with all its confirmations.
    pub(super) fn earliest(&self) -> Instant {
        let not_before = self.check.as_ref().map_or(Instant::ZERO, |it| it.not_before);
        self.start.plus_nanos(self.min).max(not_before)
    }

    /// The deadline that it would have with all its confirmations under the LAN profile, but not before `soonest`. Returns `None`
    /// unless that is earlier than this node's own settings allow.
    pub(super) fn lan_deadline(&self, soonest: Instant, config: &Config) -> Option<Instant> {
        let own = u128::from(config.suspicion_mult) * config.probe_interval.as_nanos();
        let timeout = (u128::from(self.min) * u128::from(LAN_TIMEOUT)).checked_div(own)?;
        let not_before = self.check.as_ref()?.not_before.max(soonest);
        let deadline = self.start.plus_nanos(u64::try_from(timeout).ok()?).max(not_before);
        (deadline < self.start.plus_nanos(self.min).min(self.deadline)).then_some(deadline)
    }

    /// The shortest timeout in nanoseconds.
    pub(super) fn timeout_min(&self) -> u64 {
        self.min
    }

    /// Moves the deadline. The caller moves the timer.
    pub(super) fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = deadline;
    }

    /// Shortens the timeout, as far as the check allows.
    fn shorten(&mut self, timeout: u64) {
        let deadline = self.start.plus_nanos(timeout);
        self.deadline = match &self.check {
            Some(check) => deadline.max(check.not_before).min(self.deadline),
            None => deadline,
        };
    }

    /// Independent confirmations so far, and how many bring the timer to its minimum.
    pub(crate) fn confirmations(&self) -> (u32, u32) {
        self.accusers.confirmations()
    }

    /// Reads fields that lie apart.
    pub(super) fn preload(&self) -> u32 {
        u32::from(self.is_confirmed()) ^ u32::from(self.check.is_some()) ^ short_hash(self.min)
    }

    /// Whether it has all the confirmations that count.
    pub(super) fn is_confirmed(&self) -> bool {
        matches!(self.accusers, Accusers::Enough(_))
    }

    /// Shortest and longest timeout in nanoseconds. Once it has all its confirmations, both are the same.
    #[cfg(test)]
    pub(crate) fn bounds(&self) -> (u64, u64) {
        (
            self.min,
            self.min.saturating_mul(self.accusers.tally().map_or(1, |it| it.max_mult.into())),
        )
    }

    /// No more confirmations are waited for: the shortest timeout counts. Returns whether that is news.
    pub(crate) fn hasten(&mut self) -> bool {
        let waited = !self.is_confirmed();
        if waited {
            self.accusers = Accusers::Enough(self.confirmations().0);
            self.shorten(self.min);
        }
        waited
    }

    /// Counts a further accuser. Returns whether it is new and still matters; the deadline may have moved forward,
    /// even into the past.
    pub(crate) fn confirm(&mut self, accuser: u64) -> bool {
        let name = short_hash(accuser);
        let Some(mut tally) = self.accusers.tally().filter(|it| !it.names.contains(&name)) else {
            return false;
        };
        tally.names.push(name);
        let max = self.min.saturating_mul(tally.max_mult.into());
        let timeout = shrunk_suspicion(self.min, max, tally.confirmations(), tally.wanted);
        self.accusers = tally.into();
        self.shorten(timeout);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::SECOND;
    use crate::config::Options;

    fn suspicion(n: usize) -> Suspicion {
        let config = Options::lan().validate().expect("a preset");
        Suspicion::new(&config, n, 1, Instant::ZERO)
    }

    fn seconds(suspicion: &Suspicion) -> u64 {
        suspicion.deadline().as_nanos() / SECOND
    }

    #[test]
    fn tiny_clusters_do_not_wait_for_confirmations() {
        assert_eq!(seconds(&suspicion(3)), 4);
        assert_eq!(suspicion(3).confirmations(), (0, 0));
        assert_eq!(suspicion(4).confirmations(), (0, 2));
    }

    #[test]
    fn only_new_accusers_count() {
        let mut suspicion = suspicion(10);
        assert_eq!(seconds(&suspicion), 24);
        assert!(!suspicion.confirm(1), "the first accuser is counted already");
        assert!(suspicion.confirm(2));
        assert_eq!(seconds(&suspicion), 11);
        assert!(suspicion.confirm(3));
        assert_eq!(seconds(&suspicion), 4);
        assert!(!suspicion.confirm(4), "enough confirmations");
    }

    #[test]
    fn the_number_of_confirmations_can_be_set_apart_from_the_multiplier() {
        let mut options = Options { suspicion_mult: 2, ..Options::lan() };
        options.lifeguard.confirmations = Some(3);
        let config = options.validate().expect("valid");
        let mut suspicion = Suspicion::new(&config, 10, 1, Instant::ZERO);
        assert_eq!((seconds(&suspicion), suspicion.confirmations()), (12, (0, 3)));
        assert!((2..=4).all(|accuser| suspicion.confirm(accuser)));
        assert_eq!(seconds(&suspicion), 2);
    }

    #[test]
    fn without_the_shrinking_part_the_timeout_is_fixed() {
        let mut options = Options::lan();
        options.lifeguard.suspicion_shrink = false;
        let config = options.validate().expect("valid");
        let mut suspicion = Suspicion::new(&config, 100, 1, Instant::ZERO);
        assert_eq!(seconds(&suspicion), 8);
        assert!(!suspicion.confirm(2));
    }
}
