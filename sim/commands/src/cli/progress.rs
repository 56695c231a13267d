//! How far a run has come: a bar on a terminal, now and then a plain line when piped, nothing when quiet.

use std::io::{IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use uwasa_core::text;
use uwasa_sim_base::{real_time, seconds};
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::Nanos;

const BAR_PERIOD: Duration = Duration::from_millis(100);
const LINE_PERIOD: Duration = Duration::from_secs(5);
const ESTIMATE_AFTER: Duration = Duration::from_secs(3);
/// The noun of a search for a scenario, which usually ends long before its budget of runs is spent.
pub(super) const BUDGETED: &str = "allowed runs";

/// What there is to do.
pub(super) struct Work {
    /// What it is called.
    pub(super) name: String,
    /// What is counted: `seeds`.
    pub(super) noun: &'static str,
    /// How many.
    pub(super) runs: usize,
    /// Virtual time of all of them, weighted if their sizes differ.
    pub(super) total: Nanos,
}

/// Runs `work`, which `stop` ends early, while another thread shows how far it is.
pub(super) fn shown_work<T>(
    mut todo: Work,
    quiet: bool,
    stop: &Arc<AtomicBool>,
    work: impl FnOnce(&Progress) -> T,
) -> T {
    todo.name = text::shown(&todo.name, "").into_owned();
    let progress = Progress::until(stop.clone());
    if quiet {
        return work(&progress);
    }
    let terminal = std::io::stderr().is_terminal();
    std::thread::scope(|scope| {
        let (done, finished) = channel::<()>();
        let view = View { todo, started: Instant::now(), progress: &progress };
        scope.spawn(move || {
            let period = if terminal { BAR_PERIOD } else { LINE_PERIOD };
            let bar = terminal.then(|| view.bar());
            while let Err(RecvTimeoutError::Timeout) = finished.recv_timeout(period) {
                match &bar {
                    Some(bar) => view.draw(bar),
                    None => view.line(),
                }
            }
            if let Some(bar) = bar {
                bar.finish_and_clear();
            }
        });
        let result = work(&progress);
        // Also on a panic: dropping the sender ends the thread that shows.
        drop(done);
        result
    })
}

struct View<'a> {
    todo: Work,
    started: Instant,
    progress: &'a Progress,
}

impl View<'_> {
    fn bar(&self) -> ProgressBar {
        let bar =
            ProgressBar::with_draw_target(Some(self.todo.total), ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template("{prefix} [{bar:20}] {wide_msg}");
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("=> "));
        bar.set_prefix(self.todo.name.clone());
        bar
    }

    fn draw(&self, bar: &ProgressBar) {
        bar.set_message(self.words());
        bar.set_position(self.progress.weighted_nanos());
    }

    fn line(&self) {
        // A closed standard error is no reason to stop simulating.
        let _closed = writeln!(std::io::stderr().lock(), "{}: {}", self.todo.name, self.words());
    }

    fn words(&self) -> String {
        let done = self.progress.seeds_done();
        let elapsed = self.started.elapsed().as_secs_f64().max(0.001);
        let speed = real_time(seconds(self.progress.virtual_nanos()) / elapsed);
        let percent = (u128::from(self.progress.weighted_nanos()) * 100)
            .checked_div(self.todo.total.into())
            .map_or_else(String::new, |percent| format!(", {percent} %"));
        let share = seconds(self.progress.weighted_nanos()) / seconds(self.todo.total);
        let mut left = time_left(share, self.started.elapsed());
        if self.todo.noun == BUDGETED {
            left = left.replace("about", "up to");
        }
        format!("{done} of {} {}{percent}, {speed}{left}", self.todo.runs, self.todo.noun)
    }
}

/// `, about 3 min left`, if the rest goes at the speed so far. Empty at the beginning, when that says little.
pub(super) fn time_left(share: f64, elapsed: Duration) -> String {
    let left = elapsed.as_secs_f64() * (1.0 - share) / share;
    match left {
        _ if elapsed < ESTIMATE_AFTER || !left.is_finite() || left <= 0.0 => String::new(),
        ..90.0 => format!(", about {:.0} s left", left.ceil()),
        90.0..5_400.0 => format!(", about {:.0} min left", left / 60.0),
        _ => format!(", about {:.1} h left", left / 3_600.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_from_the_share_that_is_done() {
        let left = |share, elapsed| time_left(share, Duration::from_secs(elapsed));
        assert_eq!([left(0.25, 10), left(0.25, 60)], [", about 30 s left", ", about 3 min left"]);
        assert_eq!([left(0.0, 10), left(0.5, 1), left(1.0, 10)], ["", "", ""]);
    }

    #[test]
    fn the_time_that_a_budget_leaves_is_no_estimate() {
        let words = |noun| {
            let progress = Progress::default();
            let spec = uwasa_sim_scenario::Spec::of("title = 't'\nnodes = 2\nduration = '1s'");
            progress.run(&spec, None, 1, None).unwrap();
            let todo = Work { name: "t".into(), noun, runs: 800, total: 800_000_000_000 };
            let started = Instant::now().checked_sub(ESTIMATE_AFTER).unwrap();
            View { todo, started, progress: &progress }.words()
        };
        assert!(words(BUDGETED).contains(", up to ") && words("seeds").contains(", about "));
    }
}
