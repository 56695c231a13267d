//! The picture of a split: which groups of nodes see each other over time, beside the true network.

use uwasa_core::collections::Order as _;
use uwasa_core::time::SECOND;
use uwasa_sim_base::{counted, grouped, seconds, trimmed};
use uwasa_sim_engine::check::oracle::groups;
use uwasa_sim_engine::results::metrics::{Progress, Split, SplitHistory, SplitPoint};
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario, named};
use uwasa_sim_summary::PoolSummary;

use super::axis::Axis;
use super::chart::{
    Area, BLUE, Bar, Chart, Fill, GREEN, Lane, Lanes, ORANGE, PURPLE, SOFT, VERMILLION, row_name,
};
use super::facts::Facts;
use super::figures::Figure;
use super::flags;

pub(super) const STEM: &str = "split";
const TITLE: &str = "Which groups see each other";
const SEEN: Fill = Fill(BLUE, 0.55);
const WHOLE: Fill = Fill(SOFT, 0.12);
const CUT: Fill = Fill(VERMILLION, 0.9);
const PARTIAL: Fill = Fill(VERMILLION, 0.35);
const MISSED: Fill = Fill(PURPLE, 0.5);
const DETECTING: Fill = Fill(ORANGE, 0.55);
const MERGING: Fill = Fill(GREEN, 0.5);

/// Of the seed that the report shows; `None`: no fault has cut a link.
pub(super) fn figure(pool: &PoolSummary<'_>) -> Option<Figure> {
    let (scenario, (seed, membership)) = (pool.shown_scenario(), pool.shown_membership()?);
    let history = membership.splits.as_ref()?;
    if history.rows.iter().flatten().flatten().all(|it| it.linked >= 1.0) {
        return None;
    }
    let (end, groups) = (seconds(scenario.duration), groups(scenario));
    let mut lanes = Lanes { has_sentences: true, ..Lanes::default() };
    lanes.rows.push(Lane { label: "the network".into(), bars: network(history, scenario) });
    lanes.legend = vec![(SEEN, "listed as alive; dashed: has a link")];
    if !history.splits.is_empty() {
        let bars = reactions(&history.splits, end);
        let kinds = [
            (DETECTING, "until detected"),
            (MERGING, "until merged"),
            (MISSED, "not detected by all, or not merged"),
        ];
        lanes.legend.extend(kinds.into_iter().filter(|it| bars.iter().any(|bar| bar.fill == it.0)));
        lanes.rows.push(Lane { label: "the cluster".into(), bars });
    }
    for (index, rows) in history.rows.iter().enumerate() {
        let labels = if history.is_shuffled {
            ["nodes see their own side", "nodes see the other sides"].map(|it| Some(it.into()))
        } else {
            labels(scenario, &groups, index)
        };
        for (row, label) in rows.iter().zip(labels).filter_map(|(row, it)| Some((row, it?))) {
            let (shares, outline) =
                (steps(row, |it| it.seen, end), steps(row, |it| it.linked, end));
            lanes.areas.push(Area { row: lanes.rows.len(), fill: SEEN, shares, outline });
            lanes.rows.push(Lane { label, bars: Vec::new() });
        }
    }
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
         detected when no node lists one of another side as alive, and merged when every node lists all of them again.{}",
        if history.is_shuffled { String::new() } else { members_of(scenario, &groups) }
    );
    Some(Figure { stem: STEM.into(), title: TITLE.into(), caption, chart: Some(chart) })
}

/// `a, b`, `host3`, `host1–host5` or `12 hosts`, and whether that is one thing.
pub(super) fn name(
    scenario: &Scenario,
    group: &[NodeIndex],
    shorten: fn(&str) -> String,
) -> (String, bool) {
    let (members, regions) = (scenario.members(), &scenario.network.regions);
    let node = |host: &NodeIndex| shorten(scenario.node_name(*host));
    match group {
        _ if group.len() == members.len() => ("all nodes".into(), false),
        [only] => (node(only), true),
        _ if is_of_zones(scenario, group) => {
            let names = regions.iter().zip(regions_of(scenario, group)).filter(|(_, has)| *has);
            let names = Vec::from_iter(names.map(|(it, _)| shorten(it)));
            (names.join(", "), names.len() == 1)
        }
        _ => {
            let range = |run: &[NodeIndex]| match run {
                [first, .., last] => format!("{}–{}", node(first), node(last)),
                _ => node(&run[0]),
            };
            let ranges = Vec::from_iter(group.chunk_by(|a, b| a + 1 == *b).take(3).map(range));
            let many = || format!("{} and {}", node(&group[0]), counted(group.len() - 1, "other"));
            (if ranges.len() < 3 { ranges.join(", ") } else { many() }, false)
        }
    }
}

/// For each region, whether the group has a host in it.
fn regions_of(scenario: &Scenario, group: &[NodeIndex]) -> Vec<bool> {
    let mut has_region = vec![false; scenario.network.regions.len().max(1)];
    group.iter().for_each(|it| has_region[usize::from(scenario.nodes[*it as usize].region)] = true);
    has_region
}

/// Whether the group is made of whole zones.
fn is_of_zones(scenario: &Scenario, group: &[NodeIndex]) -> bool {
    let has_region = regions_of(scenario, group);
    scenario.members().iter().filter(|it| has_region[usize::from(it.region)]).count() == group.len()
}

/// The name of one of these groups: its zones, its only host, or `the 6`. With it, whether that is one thing.
pub(super) fn side_name(
    scenario: &Scenario,
    groups: &[Vec<NodeIndex>],
    index: usize,
) -> (String, bool) {
    let group = &groups[index];
    if group.len() < 2 || is_of_zones(scenario, group) {
        return name(scenario, group, row_name);
    }
    let alike = |all: &[Vec<NodeIndex>]| all.iter().filter(|it| it.len() == group.len()).count();
    let size = grouped(group.len() as u64);
    let name = match (alike(groups), alike(&groups[..index])) {
        (1, _) => format!("the {size}"),
        (2, 0) => format!("the first {size}"),
        (2, _) => format!("the other {size}"),
        _ => format!("the {size} with {}", scenario.node_label(group[0])),
    };
    (name, false)
}

/// Which hosts the groups that are named by their size have, as sentences of a caption.
fn members_of(scenario: &Scenario, groups: &[Vec<NodeIndex>]) -> String {
    let sentence = |index| {
        let (side, hosts) =
            (side_name(scenario, groups, index).0, name(scenario, &groups[index], row_name).0);
        (side != hosts).then(|| format!(" “{side}” are {hosts}."))
    };
    (0..groups.len()).filter_map(sentence).collect()
}

/// Of the two rows of a group; `None`: it has no such pairs.
fn labels(scenario: &Scenario, groups: &[Vec<NodeIndex>], index: usize) -> [Option<String>; 2] {
    let (own, is_one) = side_name(scenario, groups, index);
    let other = if groups.len() == 2 {
        side_name(scenario, groups, 1 - index).0
    } else {
        "the others".into()
    };
    let (verb, itself) = if is_one { ("sees", "itself") } else { ("see", "each other") };
    [
        (groups[index].len() > 1).then(|| format!("{own} {verb} {itself}")),
        (groups.len() > 1).then(|| format!("{own} {verb} {other}")),
    ]
}

fn steps(row: &[SplitPoint], share: fn(&SplitPoint) -> f64, end: f64) -> Vec<(f64, f64)> {
    let ends = row.iter().skip(1).map(|it| seconds(it.at)).chain([end]);
    row.iter()
        .zip(ends)
        .flat_map(|(it, until)| [(seconds(it.at), share(it)), (until, share(it))])
        .collect()
}

fn network(history: &SplitHistory, scenario: &Scenario) -> Vec<Bar> {
    let ends = history.splits.iter().flat_map(|it| [Some(it.at), it.healed]).flatten();
    let mut times =
        Vec::from_iter(ends.chain(history.cuts.iter().copied()).chain([0, scenario.duration]));
    times.order();
    times.dedup();
    let bar = |span: &[Nanos]| {
        let begun = &history.splits[..history.splits.partition_point(|it| it.at <= span[0])];
        let (fill, texts) = match begun.last().filter(|it| it.healed.is_none_or(|at| span[0] < at))
        {
            Some(split) => {
                let sizes =
                    Vec::from_iter(split.sizes.iter().map(|it| grouped((*it).into()))).join(" | ");
                (CUT, vec![format!("split: {sizes} nodes"), sizes, "split".into()])
            }
            None if history.is_cut_at(span[0]) => (PARTIAL, partial(scenario, span[0])),
            None => (WHOLE, vec!["whole".into()]),
        };
        Bar { from: seconds(span[0]), until: seconds(span[1]), fill, texts, spills: false }
    };
    times.windows(2).map(bar).collect()
}

/// Words for a cut that begins at this time and leaves some path, the longest first.
#[expect(clippy::wildcard_enum_match_arm, reason = "few faults have a name")]
fn partial(scenario: &Scenario, at: Nanos) -> Vec<String> {
    let named = scenario.faults.iter().filter(|it| it.at == at).find_map(|it| match &it.kind {
        FaultKind::Ring { reach } => Some(("ring", format!("each node reaches {}", 2 * reach))),
        FaultKind::Partition { groups, one_way: true } => {
            Some(("one-way", format!("nothing leaves {}", name(scenario, &groups[0], named).0)))
        }
        FaultKind::Partition { .. } => Some(("bridge", "the sides have no direct link".into())),
        _ => None,
    });
    let (word, more) = named.unwrap_or(("partial cut", "some links are down".into()));
    vec![format!("{word}: {more}"), word.into()]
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
            fill: time.map_or(MISSED, |_| fill),
            texts,
            spills: true,
        };
        let words = |word: &str, time: Option<Nanos>| {
            time.map_or_else(
                || format!("not {word}"),
                |it| format!("{word} in {} s", trimmed(seconds(it), 1)),
            )
        };
        let brief = |time| format!("{} s", trimmed(seconds(time), 1));
        let Progress { detected, merged, .. } = split.progress;
        let (all, most) = (words("detected", detected), words("99 %", split.mostly_detected));
        let share = trimmed(split.progress.noticed_percent().unwrap_or(0.0), 1);
        let texts = match (detected, split.mostly_detected) {
            (None, Some(_)) => {
                vec![
                    format!("detected: {most}, {share} % in the end"),
                    format!("detected: {most}"),
                    most,
                ]
            }
            (Some(all_at), Some(at)) if all_at > at + SECOND => vec![
                format!("{all}; {most}"),
                format!("{}; {most}", all.replace("detected in ", "")),
                format!("99 %: {}", brief(at)),
            ],
            (Some(time), _) => vec![all, brief(time)],
            (None, None) => vec![
                format!("{share} % of the pairs noticed"),
                format!("{share} % noticed"),
                format!("{share} %"),
            ],
        };
        bars.push(bar(seconds(split.at), detected, healed.unwrap_or(end), DETECTING, texts));
        let merge = healed.filter(|at| *at < end && split.has_sides);
        bars.extend(merge.map(|at| {
            let mut texts = vec![words("merged", merged)];
            // The last one has room behind it.
            texts.extend(merged.filter(|_| next < end).map(brief));
            bar(at, merged, next, MERGING, texts)
        }));
    }
    bars
}
