//! Judging the bounds on what clients experience.

use crate::results::metrics::Verdict;
use crate::results::metrics::impact::Impact;
use crate::scenario::{Measure, Objective};

/// An outage that has not ended misses every upper bound, because its length is unknown.
pub(super) fn judge(objective: &Objective, impact: &Impact) -> Verdict {
    let Objective { measure, zone, subject, at_least, at_most, .. } = objective;
    let reading = impact.reading(*measure, zone.as_deref(), subject.as_deref());
    let value = if measure.is_count() { reading.value } else { reading.value * 1_000 };
    let held = at_least.is_none_or(|bound| value >= bound)
        && at_most.is_none_or(|bound| value <= bound && !reading.unresolved);
    let mut measured = reading.words(*measure);
    if reading.unresolved {
        measured.push_str(", and it had not ended when the client or the run did");
    } else if *measure == Measure::LockHandover && value == 0 {
        measured = "no lock was lost".into();
    }
    Verdict { held, measured, at: (!measure.is_count() && !reading.unresolved).then_some(value) }
}
