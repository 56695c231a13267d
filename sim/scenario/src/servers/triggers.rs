//! `when`: faults that wait for something to happen at a server.

use crate::fault::Placed;
use crate::field::Field;
use crate::problem::Problems;
use crate::{Fault, Nanos};

/// Something that begins at a server, and during which a fault does the most harm.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trigger {
    /// It asks for votes, or grants one.
    Election,
    /// It begins to serve as the leader.
    NewLeader,
    /// As the leader, it is asked to transfer the leadership or to leave.
    Transfer,
    /// It writes a snapshot of its own.
    Snapshot,
    /// It installs a snapshot from the leader.
    SnapshotInstall,
    /// It is the first to apply a change of the Raft configuration.
    MembershipChange,
    /// It has started again.
    Restart,
    /// It restores a backup.
    Restore,
}

impl Trigger {
    /// All of them, with their names in scenarios.
    pub const ALL: [(&str, Self); 8] = [
        ("election", Self::Election),
        ("new_leader", Self::NewLeader),
        ("transfer", Self::Transfer),
        ("snapshot", Self::Snapshot),
        ("snapshot_install", Self::SnapshotInstall),
        ("membership_change", Self::MembershipChange),
        ("restart", Self::Restart),
        ("restore", Self::Restore),
    ];

    pub const fn name(self) -> &'static str {
        Self::ALL[self as usize].0
    }
}

/// A fault that begins `delay` after the first trigger since its `at`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AimedFault {
    /// Its position in `Scenario::faults`.
    pub fault: u32,
    pub trigger: Trigger,
    pub delay: Nanos,
}

/// Reads `when` and `delay` of a block from which some of the `faults` come.
pub(super) fn read(
    block: &Field<'_>,
    faults: &[Placed<Fault>],
    problems: &mut Problems<'_>,
) -> Option<AimedFault> {
    let mut own = (0..).zip(faults).filter(|(_, it)| it.path == block.path);
    let (fault, _) = own.next()?;
    let mut table = block.table("a [[fault]] block", problems)?;
    let when = table.field("when")?;
    if own.next().is_some() || block.has_one_of(&["cycle"]) {
        when.refuse(
            "aims one fault, but this block repeats: write a block for each time",
            problems,
        );
    }
    let delay = table.field("delay").and_then(|it| it.duration(problems)).unwrap_or(0);
    Some(AimedFault { fault, trigger: when.word(&Trigger::ALL, problems)?, delay })
}
