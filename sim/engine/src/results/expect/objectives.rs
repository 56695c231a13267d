//! Judging the bounds on what clients experience.

use uwasa_sim_scenario::{Measure, Objective};

use crate::results::metrics::Verdict;
use crate::results::metrics::impact::Impact;
use crate::results::words::of_clients;

/// An outage that has not ended misses every upper bound, because its length is unknown. A figure without a sample misses all bounds.
pub(super) fn judge(objective: &Objective, impact: &Impact) -> Verdict {
    let Objective { measure, at_least, at_most, .. } = objective;
    let reading = impact.reading_for(objective);
    let value = if measure.is_time() { reading.value * 1_000 } else { reading.value };
    let held = !reading.is_missing
        && at_least.is_none_or(|bound| value >= bound)
        && at_most.is_none_or(|bound| value <= bound && !reading.unresolved);
    let is_of_locks = matches!(measure, Measure::LocksLost | Measure::LockHandover);
    let mut measured = of_clients(*measure, reading.sample(*measure), reading.out_of as f64);
    if reading.is_missing {
        measured =
            if is_of_locks { "no lock was ever acquired" } else { "no request was measured" }
                .into();
    } else if reading.unresolved {
        measured.push_str(", and it had not ended when the client or the run did");
    } else if *measure == Measure::LockHandover && value == 0 {
        measured = "no lock was lost".into();
    }
    Verdict { held, measured, at: (measure.is_time() && !reading.unresolved).then_some(value) }
}
