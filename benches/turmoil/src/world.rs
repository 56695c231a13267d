//! The experiment that all subjects run, and what each reports of it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub const CUT_AT: Duration = Duration::from_secs(5);
pub const REPAIR_AT: Duration = Duration::from_secs(65);

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct World {
    pub hosts: u16,
    pub is_split: bool,
    pub duration: Duration,
    /// The step of turmoil, and the latency for all subjects, because turmoil delivers only once per step.
    pub tick: Duration,
}

impl World {
    /// Whether the cut runs between these hosts.
    pub fn is_across(self, a: u16, b: u16) -> bool {
        self.is_split && (a < self.hosts / 2) != (b < self.hosts / 2)
    }
}

/// The evidence that the experiment took place.
#[derive(Default, Serialize, Deserialize)]
pub struct Outcome {
    /// The virtual time that the run reached.
    pub simulated: Duration,
    pub datagrams: u64,
    /// The payload of datagrams and streams.
    pub bytes: u64,
    /// The fewest live members that any host lists at the start, itself included.
    pub members_at_start: usize,
    pub members_at_end: usize,
    /// How often a host declared a member of its own side failed. An idle world has only one side.
    pub false_failures: u64,
    /// The percentage of the pairs across the cut in which the host no longer lists the member at the repair.
    pub noticed: Option<f64>,
    /// The time from the cut until that percentage reaches 99.
    pub detected: Option<Duration>,
    /// The time from the repair until every host lists all members, and does so to the end.
    pub healed: Option<Duration>,
}
