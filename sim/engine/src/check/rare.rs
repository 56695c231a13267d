//! The rare states of servers that a run has reached. A swarm that never reaches one says nothing about it.

use uwasa_core::time::MILLISECOND;
use uwasa_sim_scenario::{Nanos, Trigger};

use crate::fact::{DiskDamage, Moment, ServerFact};

/// A fault counts as striking a trigger if it follows within this time.
const WINDOW: Nanos = 20 * MILLISECOND;

/// In the order of [`Trigger::ALL`], then of [`State`].
const NAMES: [&str; 17] = [
    "a fault hit an election",
    "a fault hit a new leader",
    "a fault hit a leadership transfer",
    "a fault hit a snapshot write",
    "a fault hit a snapshot install",
    "a fault hit a membership change",
    "a fault hit a restarted server",
    "a fault hit a restore",
    "two servers acted as leader",
    "a client asked beside two leaders",
    "a term had no leader",
    "uncommitted entries were replaced",
    "a follower installed a snapshot",
    "a WAL write was torn",
    "a server refused to start",
    "a cluster was recovered",
    "the end of a session freed a lock",
];

#[derive(Clone, Copy)]
enum State {
    TwoLeaders = 8,
    RequestBesideTwoLeaders,
    TermWithoutLeader,
    EntriesReplaced,
    SnapshotInstalled,
    TornWrite,
    Refusal,
    Recovery,
    LockFreed,
}

#[derive(Clone, Debug, Default)]
pub struct RareStates {
    reached: [bool; NAMES.len()],
    triggered: [Option<Nanos>; Trigger::ALL.len()],
    /// The servers that act as leader, as bits.
    leaders: u32,
    term: u64,
    /// The last log entry of each running server: its index and term.
    log_ends: super::Map<u32, (u64, u64)>,
}

impl RareStates {
    /// Every state, and whether the run has reached it.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, bool)> {
        NAMES.into_iter().zip(self.reached)
    }

    pub fn add(&mut self, other: &Self) {
        self.reached.iter_mut().zip(other.reached).for_each(|(own, other)| *own |= other);
    }

    /// A fault of the scenario begins.
    pub(crate) fn observe_fault(&mut self, at: Nanos) {
        for (reached, since) in self.reached.iter_mut().zip(self.triggered) {
            *reached |= since.is_some_and(|since| at - since <= WINDOW);
        }
    }

    pub(crate) fn observe(&mut self, Moment { at, node }: Moment, fact: &ServerFact) {
        let mut note = |state: State, holds: bool| self.reached[state as usize] |= holds;
        match *fact {
            ServerFact::Triggered(trigger) => {
                self.triggered[trigger as usize] = Some(at);
                note(State::SnapshotInstalled, trigger == Trigger::SnapshotInstall);
            }
            ServerFact::Leads { term } => {
                note(State::TwoLeaders, self.leaders != 0);
                note(State::TermWithoutLeader, self.term > 0 && term > self.term + 1);
                (self.leaders, self.term) = (self.leaders | 1 << node, term);
            }
            ServerFact::Follows | ServerFact::Ended => self.leaders &= !(1 << node),
            ServerFact::Began { .. } => _ = self.log_ends.remove(&node),
            ServerFact::Call(_) => {
                note(State::RequestBesideTwoLeaders, self.leaders.count_ones() > 1)
            }
            ServerFact::Written { index, term } => {
                let before = self.log_ends.insert(node, (index, term));
                note(State::EntriesReplaced, before.is_some_and(|it| index <= it.0 && term > it.1));
            }
            ServerFact::DiskDamaged(DiskDamage::Torn) => note(State::TornWrite, true),
            ServerFact::Refused(_) => note(State::Refusal, true),
            ServerFact::Recovered { .. } => note(State::Recovery, true),
            ServerFact::SessionEnded { held, .. } => note(State::LockFreed, held),
            _ => {}
        }
    }
}
