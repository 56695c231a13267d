//! The picture of a split: which groups of nodes see each other over time, beside the true network.

use uwasa_sim_base::{counted, grouped, seconds, trimmed};
use uwasa_sim_engine::check::oracle::groups;
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_engine::results::metrics::{Split, SplitPoint};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, named};

use super::axis::Axis;
use super::chart::{Area, BLUE, Bar, Chart, Fill, GREEN, Lane, Lanes, ORANGE, SOFT, VERMILLION};
use super::facts::Facts;
use super::figures::Figure;
use super::flags;
use uwasa_core::time::SECOND;

pub(super) const STEM: &str = "split";
const TITLE: &str = "Which groups see each other";
const SEEN: Fill = Fill(BLUE, 0.55);
const WHOLE: Fill = Fill(SOFT, 0.12);
const CUT: Fill = Fill(VERMILLION, 0.9);
const DETECTING: Fill = Fill(ORANGE, 0.55);
const MERGING: Fill = Fill(GREEN, 0.5);

/// Of the seed that the report shows; `None`: no fault has cut a link.
pub(super) fn figure(pool: &PoolSummary<'_>) -> Option<Figure> {
    let (scenario, (seed, membership)) = (pool.scenario, pool.shown_membership()?);
    let history = membership.splits.as_ref()?;
    if history.rows.iter().flatten().flatten().all(|it| it.linked >= 1.0) {
        return None;
    }
    let (end, groups) = (seconds(scenario.duration), groups(scenario));
    let mut lanes = Lanes::default();
    if !history.splits.is_empty() {
        lanes.rows.push(Lane { label: "the network".into(), bars: network(&history.splits, end) });
        lanes
            .rows
            .push(Lane { label: "the cluster".into(), bars: reactions(&history.splits, end) });
    }
    for (index, (group, [own, others])) in groups.iter().zip(&history.rows).enumerate() {
        let (name, is_one) = name(scenario, group);
        let other = match &groups[..] {
            [_, _] => self::name(scenario, &groups[1 - index]).0,
            _ => "the others".into(),
        };
        let verb = if is_one { "sees" } else { "see" };
        for (row, label, is_shown) in [
            (
                own,
                format!("{name} {verb} {}", if is_one { "itself" } else { "each other" }),
                group.len() > 1,
            ),
            (others, format!("{name} {verb} {other}"), groups.len() > 1),
        ] {
            if is_shown {
                let (shares, outline) =
                    (steps(row, |it| it.seen, end), steps(row, |it| it.linked, end));
                lanes.areas.push(Area { row: lanes.rows.len(), fill: SEEN, shares, outline });
                lanes.rows.push(Lane { label, bars: Vec::new() });
            }
        }
    }
    lanes.legend = vec![(SEEN, "listed as alive; dashed: has a link")];
    let chart = Chart {
        title: TITLE.into(),
        subtitle: Facts::new(scenario).setting(1).replace("1 seed", &format!("seed {seed}")),
        x: Axis::to("time in seconds", end),
        y: Axis::to("", 1.0),
        flags: flags::of(scenario),
        lanes,
        ..Chart::default()
    };
    let caption = format!(
        "Seed {seed}. Each blue row is filled as far as the nodes of one group list those of another as alive, from none at its \
         bottom to all at its top. The dashed line is the truth: the share of those pairs that have a link in both directions. \
         Blue above the line is a cut that is not yet detected, and white below it is a member that is missed. A split is \
         detected when no node lists one of another side as alive, and merged when every node lists all of them again."
    );
    Some(Figure { stem: STEM.into(), title: TITLE.into(), caption, chart: Some(chart) })
}

/// `a, b`, `host3`, `host1–host5` or `12 hosts`, and whether that is one thing.
fn name(scenario: &Scenario, group: &[NodeIndex]) -> (String, bool) {
    let (members, regions) = (scenario.members(), &scenario.network.regions);
    let mut has_region = vec![false; regions.len().max(1)];
    group.iter().for_each(|it| has_region[usize::from(members[*it as usize].region)] = true);
    let node = |host: &NodeIndex| named(scenario.node_name(*host));
    match group {
        _ if group.len() == members.len() => ("all nodes".into(), false),
        [only] => (node(only), true),
        _ if members.iter().filter(|it| has_region[usize::from(it.region)]).count()
            == group.len() =>
        {
            let names =
                regions.iter().zip(has_region).filter(|(_, has)| *has).map(|(it, _)| named(it));
            let names = Vec::from_iter(names);
            (names.join(", "), names.len() == 1)
        }
        [first, .., last] if (last - first) as usize + 1 == group.len() => {
            (format!("{}–{}", node(first), node(last)), false)
        }
        _ => (counted(group.len(), "host"), false),
    }
}

fn steps(row: &[SplitPoint], share: fn(&SplitPoint) -> f64, end: f64) -> Vec<(f64, f64)> {
    let ends = row.iter().skip(1).map(|it| seconds(it.at)).chain([end]);
    row.iter()
        .zip(ends)
        .flat_map(|(it, until)| [(seconds(it.at), share(it)), (until, share(it))])
        .collect()
}

fn network(splits: &[Split], end: f64) -> Vec<Bar> {
    let whole =
        |from, until| Bar { from, until, fill: WHOLE, texts: vec!["whole".into()], spills: false };
    let (mut bars, mut since) = (Vec::new(), 0.0);
    for split in splits {
        let (from, until) = (seconds(split.at), split.healed.map_or(end, seconds));
        let sizes = Vec::from_iter(split.sizes.iter().map(|it| grouped((*it).into()))).join(" | ");
        let texts = vec![format!("split: {sizes} nodes"), sizes, "split".into()];
        bars.extend((from > since).then(|| whole(since, from)));
        bars.push(Bar { from, until, fill: CUT, texts, spills: false });
        since = until;
    }
    bars.extend((end > since).then(|| whole(since, end)));
    bars
}

/// The times to detect and to merge.
fn reactions(splits: &[Split], end: f64) -> Vec<Bar> {
    let mut bars = Vec::new();
    let nexts = splits.iter().skip(1).map(|it| seconds(it.at)).chain([end]);
    for (split, next) in splits.iter().zip(nexts) {
        let healed = split.healed.map(seconds);
        let bar = |from: f64, time: Option<Nanos>, limit, fill, texts| Bar {
            from,
            until: time.map_or(limit, |it| from + seconds(it)),
            fill,
            texts,
            spills: true,
        };
        let words = |word: &str, time: Option<Nanos>| {
            time.map_or_else(
                || format!("not {word}"),
                |it| format!("{word} in {} s", trimmed(seconds(it), 1)),
            )
        };
        let (all, most) = (words("detected", split.detected), words("99 %", split.mostly_detected));
        let texts = match (split.detected, split.mostly_detected) {
            (None, Some(_)) => {
                vec![format!("detected: {most}, never all"), format!("detected: {most}"), most]
            }
            (Some(all_at), Some(at)) if all_at > at + SECOND => vec![
                format!("{all}; {most}"),
                format!("{}; {most}", all.replace("detected in ", "")),
                all,
            ],
            _ => vec![all],
        };
        bars.push(bar(seconds(split.at), split.detected, healed.unwrap_or(end), DETECTING, texts));
        let merge = healed.filter(|at| *at < end);
        bars.extend(
            merge.map(|at| {
                bar(at, split.merged, next, MERGING, vec![words("merged", split.merged)])
            }),
        );
    }
    bars
}
