//! Reports a suspension of the machine to the node.

pub(super) use uwasa_platform_runtime::suspension::Suspensions;

use uwasa_core::io::Control;

use super::Driver;

impl Driver {
    /// Tells the node of a suspension, or the events that it has missed meanwhile would seem older than its start.
    pub(super) fn tell_lost_time(&mut self) {
        let Some(lost) = self.suspensions.take() else { return };
        let nanos = i64::try_from(lost.as_nanos()).unwrap_or(i64::MAX);
        self.tell(Control::LostTime(nanos));
    }
}
