//! What the sides of a split did, check by check.

use uwasa_sim_base::{counted, reached, seconds};
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_engine::results::metrics::Split;
use uwasa_sim_engine::results::statistic::{Sample, Statistic};
use uwasa_sim_scenario::Nanos;

use super::row;

/// An event that is sent so shortly before a repair need not arrive before it.
const GRACE: Nanos = 2_000_000_000;

fn line(is_so: bool, text: &str) -> String {
    format!("{} {text}", if is_so { "yes" } else { "no " })
}

/// `None`: there was no case.
fn timed(what: &str, times: &Statistic, cases: &str) -> Option<String> {
    let it = times.quantiles();
    let rest = if it.never == it.seeds { String::new() } else { times.lacks(cases) };
    let text = format!("{what}: {}{rest}", times.range(3, " s"));
    (it.seeds > 0).then(|| line(it.never == 0, &text))
}

pub(super) fn lines(pool: &PoolSummary<'_>) -> Vec<String> {
    let all = pool.memberships.iter().flat_map(|it| &it.splits).flat_map(|it| &it.splits);
    let splits = Vec::from_iter(all);
    let (label, checks) = if splits.is_empty() {
        (
            "partial cut",
            Vec::from_iter(events("its events reached all nodes that had a path", pool)),
        )
    } else {
        ("split checks", of_splits(&splits, pool))
    };
    (0..).zip(checks).map(|(index, text)| row(if index == 0 { label } else { "" }, text)).collect()
}

fn of_splits(splits: &[&Split], pool: &PoolSummary<'_>) -> Vec<String> {
    let over = |splits: &[&Split], time: fn(&Split) -> Option<Nanos>| {
        Statistic::of(&mut splits.iter().map(|it| time(it).map(seconds).into()))
    };
    let dropped: usize = splits.iter().map(|it| it.dropped).sum();
    let mut kept = line(dropped == 0, "each side kept its members");
    if dropped > 0 {
        kept += &format!(": {} against live ones", counted(dropped, "verdict"));
    }
    let (all, most) = (over(splits, |it| it.detected), over(splits, |it| it.mostly_detected));
    let [all_by, most_by] = [&all, &most].map(|it| it.quantiles().max.unwrap_or(f64::INFINITY));
    let isolation = pool.outcome.invariants.iter().find(|it| it.name == "isolation");
    let has_healed =
        |it: &&Split| it.has_sides && it.healed.is_some_and(|at| at < pool.scenario.duration);
    let healed = Vec::from_iter(splits.iter().copied().filter(has_healed));
    let lines = [
        Some(kept),
        timed("each side noticed the other's absence", &all, "splits"),
        timed("99 % of the pairs did", &most, "splits").filter(|_| all_by > 1.5 * most_by),
        events("each side delivered its events", pool),
        isolation
            .filter(|it| it.pass + it.fail > 0)
            .map(|it| line(it.fail == 0, "nothing crossed")),
        timed("the sides merged after the repair", &over(&healed, |it| it.merged), "splits"),
    ];
    lines.into_iter().flatten().collect()
}

/// For each event that was sent while a link was cut: the time until it had reached all nodes to which it had a path.
fn events(what: &str, pool: &PoolSummary<'_>) -> Option<String> {
    let (mut times, mut late) = (Vec::<Sample>::new(), 0);
    for (result, it) in pool.results.iter().zip(&pool.memberships) {
        for (event, near) in result.events.iter().zip(&it.reachable) {
            let Some(cuts) = it.splits.as_ref().filter(|it| it.is_cut_at(event.sent_at)) else {
                continue;
            };
            let (delays, audience) = near
                .as_ref()
                .map_or((&event.delays, event.audience), |it| (&it.delays, it.audience));
            let (time, repair) =
                (reached(delays, audience, 1_000), cuts.repair_after(event.sent_at));
            late +=
                usize::from(repair.is_some_and(|at| time > Some(GRACE.max(at - event.sent_at))));
            times.push(time.map(seconds).into());
        }
    }
    let all = Statistic::of(&mut times.iter().copied());
    if late == 0 {
        return timed(what, &all, "events");
    }
    let figures = all.range(3, " s") + &all.lacks("events");
    Some(line(
        false,
        &format!("{what}: {late} of {} only after the repair; {figures}", times.len()),
    ))
}
