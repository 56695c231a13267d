//! When an agent joins its seeds and checks them: docs/protocol.md, "Joining".

use uwasa_core::retry::Step;
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::observer::JoinStep;
use uwasa_sim_scenario::Nanos;

use super::Verdict;

/// How soon an agent notices that it is alone.
const LOOK: Nanos = 5 * SECOND;

#[derive(Default)]
pub(super) struct Retries {
    last: Option<Step>,
    /// The sum of the pauses before the first join.
    waited: Nanos,
    /// The last check of the seeds, and the last one with company.
    checked_at: Option<Nanos>,
    routine_at: Option<Nanos>,
}

impl Retries {
    pub(super) fn check(&mut self, it: JoinStep) -> Verdict {
        let JoinStep { now, step, interval, is_alone, is_answered } = it;
        let pause = if let Step::Wait(pause) = step { duration_nanos(pause) } else { 0 };
        match (self.last.replace(step), self.checked_at) {
            (Some(Step::Join), _) if is_answered => {
                ensure!(step == Step::Rejoin, "does not check its seeds after its first join");
            }
            (Some(Step::Join), _) => {
                let left = interval.checked_sub(self.waited).filter(|it| *it > 0);
                let due = left.map_or(interval, |left| left.min(self.waited + SECOND));
                ensure!(pause == due, "does not retry its join after {}", nanos_text(due));
                self.waited += pause;
            }
            (_, None) => ensure!(step == Step::Join, "does not attempt its first join"),
            (Some(Step::Wait(_)), Some(_)) if step == Step::Rejoin => ensure!(
                is_alone || self.routine_at.is_none_or(|at| now - at >= interval),
                "checks its seeds more often than its retry interval says"
            ),
            (last, Some(at)) => {
                ensure!(
                    last == Some(Step::Rejoin) || !is_alone && now - at < interval.max(LOOK),
                    "does not check its seeds"
                );
                let most = if is_alone { interval.max(LOOK) } else { LOOK };
                ensure!((1..=most).contains(&pause), "takes the step {step:?} between two checks");
            }
        }
        if step == Step::Rejoin {
            self.checked_at = Some(now);
            self.routine_at = if is_alone { self.routine_at } else { Some(now) };
        }
        Ok(())
    }
}
