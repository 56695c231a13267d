//! Why a lock was lost, and why the next holder got it no sooner.

use uwasa_sim_base::last_micro;
use uwasa_sim_engine::results::history::locks::{Tenure, tenures};
use uwasa_sim_engine::results::metrics::impact::{LostLock, SessionCause};
use uwasa_sim_engine::results::words::length;
use uwasa_sim_scenario::in_zone;

use super::Line;
use super::chain::{Choice, Run};

/// The holders of the lock on `key`, and the causes of one loss: by default the last.
pub fn text(run: Run<'_>, key: u32, choice: Choice) -> String {
    let (name, impact) = (&run.servers.keys[key as usize], &run.servers.impact);
    let losses = || impact.locks_lost.iter().filter(|it| it.key == *name);
    let all = tenures(run.servers, key, run.document.duration);
    let is_of = |lost: &LostLock, it: &Tenure| (lost.host, lost.acquired) == (it.host, it.from);
    let entry = |it: &Tenure| {
        let (until, end) = match losses().find(|lost| is_of(lost, it)) {
            Some(lost) => (lost.at, "lost"),
            None if it.until == run.document.duration => (it.until, "held at the end"),
            None => (it.until, "released"),
        };
        let held = length(until.saturating_sub(it.from));
        Line { at: it.from, text: format!("{} for {held}, {end}", run.name(it.host)) }
    };
    let list: Vec<Line> = all.iter().map(entry).collect();
    let mut candidates = losses().filter(|it| choice.zone.is_none_or(|zone| zone == it.zone));
    let chosen = candidates.rfind(|it| choice.at.is_none_or(|at| it.acquired <= last_micro(at)));
    let heading = format!("Holders of lock \"{name}\":");
    let Some(lost) = chosen else {
        let zone = choice.zone.map(|zone| in_zone(impact.zone_name(zone))).unwrap_or_default();
        let by = choice.at.map(|at| format!(" who had acquired it by {}", length(at)));
        let text = run.text(&heading, &list, None, Vec::new());
        return format!("{text}\nNo holder{zone}{} lost it.\n", by.unwrap_or_default());
    };
    run.text(&heading, &list, all.iter().position(|it| is_of(lost, it)), causes(run, lost))
}

fn causes(run: Run<'_>, lost: &LostLock) -> Vec<Line> {
    let holder = run.name(lost.host);
    let zone = in_zone(run.servers.impact.zone_name(lost.zone));
    let line = |at: u64, text: String| Line { at, text };
    let end = lost.at.saturating_add(lost.handover);
    let period = run.period(lost.at, end);
    let mut lines = vec![line(lost.acquired, format!("{holder}{zone} acquires the lock"))];
    lines.extend(run.context(&period));
    lines.extend(run.host_lines(lost.host, &period));
    if let Some((at, cause)) = &lost.session_ended {
        if matches!(cause, SessionCause::CheckCritical(_) | SessionCause::NodeGone) {
            lines.extend(run.serf_health(lost.host, &(lost.acquired..=*at)));
        }
        lines.push(line(*at, format!("the session of {holder} ends because {}", cause.words())));
        let delay_ends = at.saturating_add(lost.lock_delay);
        if lost.lock_delay > 0 && delay_ends <= end {
            lines.push(line(
                delay_ends,
                format!("the lock delay of {} ends", length(lost.lock_delay)),
            ));
        }
    }
    lines.push(match &lost.stopped {
        Some((at, stop)) => line(*at, format!("{holder} stops working: {}", stop.words())),
        None => line(run.document.duration, format!("{holder} still works as if it held the lock")),
    });
    let after = length(lost.handover);
    lines.push(match lost.next {
        Some((at, next)) => {
            line(at, format!("{} acquires the lock, {after} after the loss", run.name(next)))
        }
        None => line(end, format!("the run ends without a new holder, {after} after the loss")),
    });
    lines
}
