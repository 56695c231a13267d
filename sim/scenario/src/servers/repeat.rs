//! Blocks that stand for several actions: `cycle` on a lasting fault, and the waves of `terminate`.

use super::{Action, ActionKind};
use crate::Nanos;
use crate::draws::Chance;
use crate::fault::phases::{self, Named, Phase};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::units::format_duration;

/// Keeps the random streams of these blocks apart from those of host and network faults, which are numbered from 0 too.
const FIRST_BLOCK: u64 = 1 << 31;

/// The keys that repeat the action of a block.
pub(super) struct Repeat<'a> {
    cycle: Option<Field<'a>>,
    every: Option<Field<'a>>,
    batch: Option<Field<'a>>,
    restart_after: Option<Field<'a>>,
}

impl<'a> Repeat<'a> {
    pub(super) fn read(table: &mut Table<'a>) -> Self {
        let [cycle, every, batch, restart_after] =
            ["cycle", "every", "batch", "restart_after"].map(|key| table.field(key));
        Self { cycle, every, batch, restart_after }
    }

    /// All actions of the block with this number.
    pub(super) fn expand(
        &self,
        action: Action,
        (block, chance): (u64, &Chance),
        duration: Option<Nanos>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<Action>> {
        if let Some(cycle) = self.cycle.as_ref().filter(|_| !action.kind.lasts()) {
            cycle.refuse("is for faults that last: write a block for each time", problems);
            return None;
        }
        if action.kind == ActionKind::Terminate {
            return self.waves(&action, duration, problems);
        }
        // `busy_raft` has a key of the same name.
        let batch = if let ActionKind::BusyRaft(_) = action.kind { &None } else { &self.batch };
        for field in [&self.every, batch, &self.restart_after].into_iter().flatten() {
            let remedy = if action.kind.lasts() {
                "repeat this with `cycle`"
            } else {
                "write a block for each time"
            };
            field.refuse(format!("is for `terminate`: {remedy}"), problems);
        }
        let Some(cycle) = &self.cycle else { return Some(vec![action]) };
        let named = Named::Hosts(action.hosts.clone());
        let rhythm = phases::read(cycle, Some(&named), problems)?;
        let time = action.at..action.until.or(duration)?;
        let phases =
            rhythm.phases(&named, 0, time, (FIRST_BLOCK + block, chance), cycle, problems)?;
        let of =
            |Phase { at, until, nodes }| Action { at, until: Some(until), hosts: nodes, ..action };
        Some(phases.into_iter().map(of).collect())
    }

    /// A termination for each batch of hosts. Its end is their restart.
    fn waves(
        &self,
        action: &Action,
        duration: Option<Nanos>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<Action>> {
        let [step, down] =
            [&self.every, &self.restart_after].map(|it| it.as_ref()?.positive(problems));
        let size = match (&self.batch, &self.every) {
            (Some(batch), None) => {
                batch.refuse("needs the time between two batches: add every = \"10s\"", problems);
                return None;
            }
            (Some(batch), Some(_)) => {
                usize::try_from(batch.integer(1, action.hosts.len() as u64, problems)?).ok()?
            }
            (None, Some(_)) => 1,
            (None, None) => usize::MAX,
        };
        let wave = |(index, hosts): (u64, &[_])| {
            let at = action.at.saturating_add(step.unwrap_or(0).saturating_mul(index));
            Action {
                at,
                until: down.map(|down| at.saturating_add(down)),
                hosts: hosts.to_vec(),
                ..*action
            }
        };
        let waves: Vec<Action> = (0..).zip(action.hosts.chunks(size)).map(wave).collect();
        let last = waves.last().map(|it| it.until.unwrap_or(it.at))?;
        if let Some(field) = self.every.as_ref().or(self.restart_after.as_ref())
            && let Some(duration) = duration.filter(|duration| last > *duration)
        {
            let [last, end] = [last, duration].map(format_duration);
            let remedy = "shorten it, or make `duration` longer";
            field.refuse(
                format!(
                    "ends the last batch at {last}, after the end of the run at {end}: {remedy}"
                ),
                problems,
            );
        }
        Some(waves)
    }
}
