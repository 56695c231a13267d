//! Compares a history with the list of writes that the cluster has after the run. This finds a lost write that was overwritten before
//! anybody missed it, which linearizability allows.

use std::collections::BTreeSet;

use uwasa_sim_scenario::Nanos;

use super::{ABSENT, Action, Call, DAMAGED, Outcome};

/// The writes that the cluster has after the run.
#[derive(Debug)]
pub struct Kept {
    /// When the list was asked for. It says nothing about calls that ended later.
    pub asked: Nanos,
    /// The value of each write.
    pub values: BTreeSet<u64>,
}

impl Kept {
    /// Whether the list agrees with a call; `None`: the call says nothing about the list.
    ///
    /// The list must have every write that was acknowledged or read, and none that was refused.
    pub fn agrees_with(&self, call: &Call) -> Option<bool> {
        call.answered().filter(|it| *it < self.asked)?;
        let (Action::Put(value)
        | Action::Swap { to: value, .. }
        | Action::Read(value)
        | Action::StaleRead(value)) = call.action;
        (![ABSENT, DAMAGED].contains(&value))
            .then(|| self.values.contains(&value) == (call.outcome == Outcome::Done))
    }
}
