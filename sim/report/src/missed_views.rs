//! The chart of a missed expectation about member lists: what the nodes that were wrong saw over time.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::history::document::{Document, view};
use uwasa_sim_engine::results::metric_table::Unit;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::words::{state_word, status_word};
use uwasa_sim_scenario::{ExpectKind, Nanos, NodeIndex, named};
use uwasa_sim_summary::PoolSummary;

use super::axis::Axis;
use super::chart::{BLUE, Bar, Chart, Fill, Flag, Lane, Lanes, ORANGE, PURPLE, SOFT, VERMILLION};
use super::expectations::brief;
use super::figures::Figure;
use super::servers::time;
use super::why::{Why, word};
use super::{flags, timeline};

pub(super) const STEM: &str = "missed-views";
/// Most pairs of an observer and a subject that get a row.
const ROWS_MAX: usize = 6;
/// Most pairs that are searched for wrong ones. A large world has a hundred million.
const PAIRS_MAX: usize = 1_000_000;
/// The fill of each view, in the order of [`view::WORDS`].
const FILLS: [Fill; 6] = [
    Fill(SOFT, 0.25),
    Fill(BLUE, 0.85),
    Fill(ORANGE, 0.65),
    Fill(VERMILLION, 1.0),
    Fill(PURPLE, 0.4),
    Fill(PURPLE, 1.0),
];

/// All member lists of the recorded seed at one moment.
struct Lists<'a> {
    document: &'a Document,
    /// By observer and subject, the views that the observer's current process has changed.
    changed: BTreeMap<(NodeIndex, NodeIndex), u8>,
    /// The hosts whose process began with an empty list.
    started_empty: BTreeSet<NodeIndex>,
    /// For each member, whether it runs and has not begun to leave.
    live: Vec<bool>,
}

impl<'a> Lists<'a> {
    fn at(document: &'a Document, result: &SeedResult, micros: u64) -> Self {
        let (rows, mut now) = (&document.rows, 0);
        let (mut changed, mut started_empty) = (BTreeMap::new(), BTreeSet::new());
        for (row, (&node, &seen)) in rows.node.iter().zip(&rows.view).enumerate() {
            now += rows.at[row];
            if now > micros {
                break;
            }
            if seen == view::RESET {
                changed.extract_if((node, 0)..=(node, NodeIndex::MAX), |_, _| true).for_each(drop);
                started_empty.insert(node);
            } else if let Some(subject) =
                rows.subject[row].checked_sub(1).filter(|_| seen != view::SAME)
            {
                changed.insert((node, subject), seen);
            }
        }
        let mut live = vec![false; document.members as usize];
        for (host, from, until, end) in &document.lives {
            let name = &document.names[*host as usize];
            let mut departures = result.departures.iter().filter(|it| it.kind == "leave");
            let is_leaving = departures
                .any(|it| it.node == *name && (*from..=micros).contains(&(it.at / 1_000)));
            if let Some(live) = live.get_mut(*host as usize).filter(|_| *from <= micros) {
                *live = (micros < *until || end.is_empty()) && !is_leaving;
            }
        }
        Self { document, changed, started_empty, live }
    }

    fn is_live(&self, host: NodeIndex) -> bool {
        self.live.get(host as usize) == Some(&true)
    }

    fn view(&self, observer: NodeIndex, subject: NodeIndex) -> u8 {
        let knew_all = self.document.warm && !self.started_empty.contains(&observer);
        let initial = if knew_all { view::ALIVE } else { view::NONE };
        self.changed.get(&(observer, subject)).copied().unwrap_or(initial)
    }

    fn observers_of(&self, subject: NodeIndex) -> impl Iterator<Item = (NodeIndex, NodeIndex)> {
        let others = (0..self.document.members).filter(move |it| *it != subject);
        others.filter(|it| self.is_live(*it)).map(move |it| (it, subject))
    }

    /// The pairs of a subject in which the observer does not have the `wanted` view.
    fn disagreeing(&self, subject: NodeIndex, wanted: &str) -> Vec<(NodeIndex, NodeIndex)> {
        let wanted = if wanted == status_word(None) { word(view::NONE) } else { wanted };
        self.observers_of(subject).filter(|it| word(self.view(it.0, it.1)) != wanted).collect()
    }

    /// The pairs in which the observer lists a node that has departed, or does not list a live one.
    fn unconverged(&self) -> Vec<(NodeIndex, NodeIndex)> {
        let news = self.changed.keys().map(|it| it.1).collect_tree::<BTreeSet<_>>();
        let mut subjects = Vec::from_iter(0..self.document.members);
        subjects.order_by_key(|it| (self.is_live(*it), !news.contains(it)));
        let pairs = subjects.into_iter().flat_map(|it| self.observers_of(it)).take(PAIRS_MAX);
        let is_wrong = |&(observer, subject): &(NodeIndex, NodeIndex)| {
            matches!(self.view(observer, subject), view::ALIVE | view::SUSPECT)
                != self.is_live(subject)
        };
        pairs.filter(is_wrong).collect()
    }
}

/// `None` if the expectation at position `index` is of another kind, or the history does not cover a seed that missed it.
pub(super) fn figure(pool: &PoolSummary<'_>, index: usize) -> Option<Figure> {
    let (document, result) = (pool.history.as_ref()?, &pool.results[pool.shown_index()?]);
    result.verdicts.get(index).filter(|it| !it.held)?;
    let scenario = pool.shown_scenario();
    let lists = |at: Nanos| {
        let is_complete = document.omitted_since.is_none_or(|since| since > at / 1_000);
        is_complete.then(|| Lists::at(document, result, at / 1_000))
    };
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about member lists")]
    let (due, pairs) = match scenario.expects.get(index)?.kind {
        ExpectKind::StateAt { at: by, observer: Some(observer), subject, .. }
        | ExpectKind::JoinedThenFailed { by, observer, subject } => {
            (by, lists(by).map(|_| vec![(observer, subject)])?)
        }
        ExpectKind::StateAt { at, subject, state, .. } => {
            (at, lists(at)?.disagreeing(subject, state_word(state)))
        }
        ExpectKind::Status { by, subject, status } => {
            (by, lists(by)?.disagreeing(subject, status_word(status)))
        }
        ExpectKind::ConvergedBy { by } => (by, lists(by)?.unconverged()),
        _ => return None,
    };
    pairs.first()?;
    // What follows long after the deadline would leave too little room for what precedes it.
    let end = document.duration.min((due / 1_000).saturating_mul(2).max(1_000_000));
    let end = document.omitted_since.map_or(end, |since| since.min(end));
    let rows = Vec::from_iter(pairs.iter().take(ROWS_MAX).map(|it| lane(document, *it, end)));
    let is_drawn = |fill: &Fill| rows.iter().flat_map(|it| &it.bars).any(|it| it.fill == *fill);
    let legend = FILLS.into_iter().zip(view::WORDS).filter(|it| is_drawn(&it.0)).collect();
    let limit = brief(Some(seconds(due)), Unit::Seconds);
    let mut flags = flags::of(scenario);
    flags.push(Flag::at(format!("limit: {limit}, missed"), seconds(due)));
    flags.order_by(|one, other| one.x.total_cmp(&other.x));
    let which = if rows.len() < pairs.len() {
        format!("{} of the {} wrong views", rows.len(), pairs.len())
    } else {
        "the wrong views".into()
    };
    let (title, seed) = ("The wrong views", document.seed);
    let chart = Chart {
        title: title.into(),
        subtitle: format!("{}, seed {seed}", scenario.name),
        x: Axis::to("time in seconds", time(end)),
        y: Axis::to(&format!("{which} in seed {seed}"), 1.0),
        flags,
        lanes: Lanes { rows, legend, has_sentences: true, ..Lanes::default() },
        ..Chart::default()
    };
    let caption = format!(
        "One run, seed {seed}. Each row shows how one node lists another over time. At the limit, these views are not the \
         expected ones. `sim why` with the two names gives the causes.{}",
        timeline::marked(scenario)
    );
    Some(Figure { stem: STEM.into(), title: title.into(), caption, chart: Some(chart) })
}

/// The views of one observer up to `end`, in microseconds.
fn lane(document: &Document, (observer, subject): (NodeIndex, NodeIndex), end: u64) -> Lane {
    let mut changes = Why::new(document).changes(observer, subject);
    changes.retain(|it| it.at < end);
    let ends = changes.iter().skip(1).map(|it| it.at).chain([end]);
    let bars =
        changes.iter().zip(ends).filter(|(it, until)| it.at < *until).map(|(it, until)| Bar {
            from: time(it.at),
            until: time(until),
            fill: FILLS[usize::from(it.view)],
            texts: vec![word(it.view).into()],
            spills: false,
        });
    let [observer, subject] = [observer, subject].map(|it| named(&document.names[it as usize]));
    Lane { label: format!("{observer} sees {subject}"), bars: bars.collect() }
}
