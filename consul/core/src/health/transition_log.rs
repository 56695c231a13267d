//! The leader's line in the log for each change of an instance's health, and the limits on the rate of those lines.

use uwasa_core::time::SECOND;

use super::Health;
use super::past::{Key, Onset, Record};
use crate::store::Grounds;

const WINDOW: u64 = 60 * SECOND;
/// The most lines in a window: for all instances, and for one, so that a flapping check leaves room for the others.
const LINES_MAX: usize = 200;
const LINES_OF_INSTANCE_MAX: usize = 6;

#[derive(Default)]
pub(super) struct TransitionLog {
    window_start: u64,
    written: usize,
    skipped: usize,
}

impl TransitionLog {
    /// Logs the last change of a record.
    pub(super) fn write(&mut self, key: &Key, record: &Record, grounds: &Grounds, wall: u64) {
        let Some(last) = record.changes.back() else { return };
        // The agent that has registered the instance logs that.
        if last.onset == Onset::Registration {
            return;
        }
        self.advance(wall);
        let recent = record.changes_since(self.window_start).take(LINES_OF_INSTANCE_MAX + 1);
        if self.written >= LINES_MAX || recent.count() > LINES_OF_INSTANCE_MAX {
            self.skipped += 1;
            return;
        }
        self.written += 1;
        let ([service, node], id) = (record.names(key), &key[2]);
        let check = &grounds.check;
        let status = match last.condition.health {
            Health::Passing => "is passing".to_owned(),
            Health::Warning => format!("has a warning: check {check:?} is warning"),
            Health::Critical => format!("is out of discovery: check {check:?} is critical"),
            Health::Deregistered => "is out of discovery: deregistered".to_owned(),
        };
        let origin = if grounds.is_restored { " (a backup was restored)" } else { "" };
        tracing::info!(target: "agent", "the instance {id:?} of the service {service:?} on {node:?} {status}{origin}");
    }

    /// Begins the next window if this one is over.
    pub(super) fn advance(&mut self, wall: u64) {
        if wall.abs_diff(self.window_start) >= WINDOW {
            let skipped = self.skipped;
            if skipped > 0 {
                tracing::info!(target: "agent", "{skipped} more changes of health in one minute were not logged; see consul health -since=1h");
            }
            *self = Self { window_start: wall, ..Self::default() };
        }
    }
}
