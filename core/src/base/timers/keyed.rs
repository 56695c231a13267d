//! The ordered set of a node's keyed timers.

use std::collections::BTreeSet;

use super::TimerKind;
use super::suspicions::{Due, Suspicions};
use crate::base::time::Instant;

type Timer = (Instant, TimerKind);

#[derive(Clone, Debug, Default)]
pub(super) struct Keyed {
    suspicions: Suspicions,
    others: BTreeSet<Timer>,
}

fn of_suspicion(Due(at, node): Due) -> Timer {
    (at, TimerKind::Suspicion(node))
}

impl Keyed {
    pub(super) fn insert(&mut self, at: Instant, kind: TimerKind) {
        if let TimerKind::Suspicion(node) = kind {
            self.suspicions.set(Due(at, node), true);
        } else {
            self.others.insert((at, kind));
        }
    }

    pub(super) fn remove(&mut self, at: Instant, kind: TimerKind) {
        if let TimerKind::Suspicion(node) = kind {
            self.suspicions.set(Due(at, node), false);
        } else {
            self.others.remove(&(at, kind));
        }
    }

    pub(super) fn first(&self) -> Option<Timer> {
        let suspicion = self.suspicions.first().map(of_suspicion);
        suspicion.into_iter().chain(self.others.first().copied()).min()
    }
}
