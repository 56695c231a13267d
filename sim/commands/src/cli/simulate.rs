//! Runs the seeds of a command, with progress and errors on standard error.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use uwasa_sim_base::counted;
use uwasa_sim_engine::run::Run;
use uwasa_sim_engine::run::memory::{Footprint, least_bytes};
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::runner::run_seeds;
use uwasa_sim_scenario::Spec;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::{Note, Timing};

use super::{Console, Exit, memory, progress};

/// How a command runs seeds.
pub struct Batch<'a> {
    pub plugin: Option<&'a dyn Plugin>,
    /// The maximum of threads; `None`: one per CPU.
    pub jobs: Option<u16>,
    /// The maximum of records in the history of the first seed; `None`: no history.
    pub history: Option<usize>,
    /// Hides the progress.
    pub quiet: bool,
    pub stop: &'a Arc<AtomicBool>,
}

impl Batch<'_> {
    /// The seeds that finish before an interrupt.
    pub fn runs(
        &self,
        spec: &Spec,
        seeds: &[u64],
        console: &mut Console,
    ) -> Result<(Vec<Run>, Timing), Exit> {
        let _watch = memory::admit(Footprint::of(spec), least_bytes(spec), console)?;
        let (root, jobs) = (spec.root(), Footprint::of(spec).jobs(seeds.len(), self.jobs));
        if let Some(limited) = jobs.limited.filter(|_| !self.quiet) {
            console.error(format!("{}: {limited}", root.name));
        }
        let (started, total) = (Instant::now(), root.duration.saturating_mul(seeds.len() as u64));
        let work =
            progress::Work { name: root.name.clone(), noun: "seeds", runs: seeds.len(), total };
        let runs = progress::shown_work(work, self.quiet, self.stop, |progress| {
            run_seeds(spec, self.plugin, seeds, jobs.count, self.history, progress)
        });
        let runs = runs.map_err(|error| {
            console.error(format!("{}: {error}", root.file.display()));
            Exit::Failed
        })?;
        if let Some(text) = interruption(&runs, seeds) {
            console.error(format!("{}: {text}", root.name));
        }
        let timing = Timing::new(started.elapsed(), root.duration, runs.len(), jobs.count);
        Ok((runs, timing))
    }

    /// The verdict over those seeds.
    pub(super) fn summary<'s>(
        &self,
        spec: &'s Spec,
        seeds: &[u64],
        console: &mut Console,
    ) -> Result<Summary<'s>, Exit> {
        let (runs, timing) = self.runs(spec, seeds, console)?;
        let note = interruption(&runs, seeds).map(|text| Note { text, first_seed: 0, seeds: 0 });
        let mut summary = Summary::new(spec, runs, &timing);
        summary.root_mut().outcome.notes.splice(..0, note);
        Ok(summary)
    }
}

fn interruption(runs: &[Run], seeds: &[u64]) -> Option<String> {
    let (done, all) = (runs.len(), seeds.len());
    (done < all).then(|| format!("interrupted: {done} of {} are finished", counted(all, "seed")))
}
