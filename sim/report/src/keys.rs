//! The history of a key: its operations as bars in time, with an order that explains them, or the smallest part without one.

use std::collections::BTreeSet;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_base::{count, counted, grouped};
use uwasa_sim_engine::results::history::leaders;
use uwasa_sim_engine::results::metrics::servers::{Act, End, Operation};
use uwasa_sim_scenario::{FaultKind, ReadMode, Verb, named, short};

use super::axis::Axis;
use super::canvas::Color;
use super::chart::{BLUE, Bar, Chart, Fill, GREEN, Lane, Lanes, PURPLE, SKY, SOFT, VERMILLION};
use super::figures::Figure;
use super::order::{self, Conflict};
use super::servers::{RecordedSeed, omitted, time};
use super::{flags, timeline};

/// The name of the first picture; those of further keys have a number behind it.
pub(super) const STEM: &str = "servers-key";
/// Most keys with a picture.
const KEYS_MAX: usize = 6;
/// Most operations in a picture, and most clients.
const SHOWN: usize = 24;
const CLIENTS: usize = 10;
/// So many of them are from before a leader was lost.
const BEFORE: usize = 7;
/// Most times that a lock was held in one picture.
const LOCKS_MAX: usize = 2_000;
/// Beginnings and ends that a narrow picture has room for.
const NARROW_STEPS: f64 = 22.0;
/// Names on the time axis.
const TICKS: usize = 9;

/// A key with its operations, in order of their beginnings.
struct Key {
    name: String,
    operations: Vec<Operation>,
    conflict: Option<Conflict>,
}

impl Key {
    fn is_lock(&self) -> bool {
        self.operations.iter().all(|it| it.act == Act::Lock)
    }
}

/// Pictures of the keys with the most to tell, and whether one of them is not linearizable.
pub(super) fn figures(seed: RecordedSeed<'_>) -> (Vec<Figure>, bool) {
    let plan = seed.scenario.servers();
    let verbs = || plan.iter().flat_map(|plan| &plan.clients).map(|clients| clients.verb);
    let strict = verbs().any(|verb| matches!(verb, Verb::Read { strict: true, .. }));
    // A default read trusts the lease of the leader, and so the clocks.
    let is_wrong = |kind: &FaultKind| matches!(kind, FaultKind::Clock { .. });
    let uses_lease = |verb| matches!(verb, Verb::Read { mode: ReadMode::Default, .. });
    let promised = !(verbs().any(uses_lease)
        && seed.scenario.faults.iter().any(|fault| is_wrong(&fault.kind)));
    let mut keys: Vec<Key> = Vec::new();
    let mut by_key = vec![Vec::new(); seed.servers.keys.len()];
    seed.servers.operations.iter().for_each(|it| by_key[it.key as usize].push(*it));
    for (mut operations, name) in by_key.into_iter().zip(&seed.servers.keys) {
        operations.order_by_key(|it| it.began);
        if operations.iter().any(|it| it.act != Act::Lock) {
            operations.retain(|it| it.act != Act::Lock);
        }
        let conflict = promised.then(|| order::conflict(&operations, strict)).flatten();
        if !operations.is_empty() {
            keys.push(Key { name: named(name), operations, conflict });
        }
    }
    keys.order_by_key(|key| (key.conflict.is_none(), std::cmp::Reverse(key.operations.len())));
    let has_conflict = keys.iter().any(|key| key.conflict.is_some());
    let draw = |(index, key): (usize, &Key)| {
        let (title, chart, caption) = match key.conflict {
            Some(conflict) => without_order(seed, key, conflict),
            None if key.is_lock() => lock(seed, key),
            None => in_order(seed, key, strict),
        };
        let stem = if index == 0 { STEM.into() } else { format!("{STEM}-{}", index + 1) };
        let chart = Chart { title: title.clone(), subtitle: seed.subtitle(), ..chart };
        Figure { stem, title, caption, chart: Some(chart) }
    };
    (keys.iter().take(KEYS_MAX).enumerate().map(draw).collect(), has_conflict)
}

/// `client 3 on host4`.
fn client_name(seed: RecordedSeed<'_>, client: u32) -> String {
    let host = seed.servers.clients.get(client as usize).copied().unwrap_or(0);
    format!("client {} on {}", client + 1, short(seed.scenario.node_name(host), 12))
}

/// A row for each client that has one of these bars.
fn rows(seed: RecordedSeed<'_>, mut bars: Vec<(u32, Bar)>) -> Vec<Lane> {
    bars.order_by(|one, two| one.0.cmp(&two.0).then(one.1.from.total_cmp(&two.1.from)));
    let clients: BTreeSet<u32> = bars.iter().map(|(client, _)| *client).collect_tree();
    let row = |client: u32| Lane {
        label: client_name(seed, client),
        bars: bars.iter().filter(|it| it.0 == client).map(|it| it.1.clone()).collect(),
    };
    clients.into_iter().map(row).collect()
}

/// Beginnings and ends, each with the same room, so that what is short can be read beside what is long.
///
/// A server answers a stale read in no time. The end of such an operation is a step of its own, marked `true`, or its bar
/// would have no width.
struct Steps(Vec<(u64, bool)>);

impl Steps {
    fn of<'a>(operations: impl Iterator<Item = &'a Operation>) -> Self {
        let mut all = Vec::from_iter(operations.flat_map(Self::ends));
        all.order();
        all.dedup();
        Self(all)
    }

    const fn ends(it: &Operation) -> [(u64, bool); 2] {
        [(it.began, false), (it.ended, it.began == it.ended)]
    }

    /// Where the bar of an operation begins and ends.
    fn places(&self, it: &Operation) -> (f64, f64) {
        Self::ends(it).map(|end| count(self.0.partition_point(|step| *step < end))).into()
    }

    fn axis(&self) -> Axis {
        let label = "time in seconds (not linear: even steps)";
        Axis::to(label, count(self.0.len().max(2) - 1))
    }

    fn ticks(&self) -> Vec<(f64, String)> {
        let every = self.0.len().div_ceil(TICKS).max(1);
        let times = || self.0.iter().enumerate().filter(|(_, it)| !it.1);
        let named = || times().map(|(index, (at, _))| (index, at)).step_by(every);
        // As many digits as tell them apart.
        let texts = |digits: usize| -> BTreeSet<String> {
            named().map(|(_, at)| format!("{:.digits$}", time(*at))).collect_tree()
        };
        let digits = (3..6).find(|digits| texts(*digits).len() == named().count()).unwrap_or(6);
        named().map(|(index, at)| (count(index), format!("{:.digits$}", time(*at)))).collect()
    }
}

/// What the colours mean, in the order of the legend.
const LEGEND: [(Color, f64, &str); 6] = [
    (BLUE, 1.0, "write"),
    (PURPLE, 1.0, "compare-and-set"),
    (GREEN, 1.0, "read"),
    (GREEN, 0.3, "stale read"),
    (SKY, 0.4, "compare failed"),
    (SOFT, 0.35, "no response"),
];

const fn kind(it: &Operation) -> usize {
    match (it.end, it.act) {
        (End::Silent, _) => 5,
        (End::Refused, _) => 4,
        (End::Done, Act::Put | Act::Lock) => 0,
        (End::Done, Act::Swap) => 1,
        (End::Done, Act::Read) => 2,
        (End::Done, Act::ReadStale) => 3,
    }
}

fn fill(kind: usize) -> Fill {
    let (color, opacity, _) = LEGEND[kind];
    Fill(color, opacity)
}

/// The operations that are drawn: from the first loss of a leader on, if there was one.
fn window(seed: RecordedSeed<'_>, all: &[Operation]) -> (usize, usize) {
    let leads = leaders::of(seed.servers, seed.document.duration, None);
    let lost = leads.iter().find(|lead| lead.leader.is_none() && lead.at > 0);
    let lost = lost.and_then(|lost| all.iter().position(|it| it.ended >= lost.at));
    let from = lost.unwrap_or(0).saturating_sub(BEFORE);
    let mut clients = BTreeSet::new();
    let fits = |it: &&Operation| {
        clients.insert(it.client);
        clients.len() <= CLIENTS
    };
    (from, from + all[from..].iter().take(SHOWN).take_while(fits).count())
}

fn in_order(seed: RecordedSeed<'_>, key: &Key, strict: bool) -> (String, Chart, String) {
    let (from, until) = window(seed, &key.operations);
    let shown = &key.operations[from..until];
    let steps = Steps::of(shown.iter());
    let places = order::places(shown, strict);
    let bar = |(it, place): (&Operation, &Option<usize>)| {
        let texts = place.iter().map(ToString::to_string).collect();
        let (from, until) = steps.places(it);
        (it.client, Bar { from, until, fill: fill(kind(it)), texts, spills: true })
    };
    let rows = rows(seed, shown.iter().zip(&places).map(bar).collect());
    let kinds: BTreeSet<usize> = shown.iter().map(kind).collect_tree();
    let legend = kinds.into_iter().map(|kind| (fill(kind), LEGEND[kind].2)).collect();
    let narrow_end = Some(steps.axis().end.min(NARROW_STEPS));
    let lanes = Lanes { rows, ticks: steps.ticks(), legend, narrow_end, ..Lanes::default() };
    let title = format!("Key “{}”", key.name);
    let all = grouped(key.operations.len() as u64);
    let what = format!("{} of {all} operations, numbered in linearization order", shown.len());
    let chart = Chart { x: steps.axis(), y: Axis::to(&what, 1.0), lanes, ..Chart::default() };
    let caption = format!(
        "One run, seed {}. Each bar is an operation on the key, from request to response. The numbers give a valid \
         linearization. The axis spaces events evenly; it is not linear in time. Failed operations and \
         stale reads have no number. A write without a response has a number if it took effect. If a leader was lost, \
         the chart shows the operations around that moment.{}",
        seed.document.seed,
        omitted(seed.servers)
    );
    (title, chart, caption)
}

/// The two operations that contradict each other, and the writes that they speak of.
fn without_order(seed: RecordedSeed<'_>, key: &Key, conflict: Conflict) -> (String, Chart, String) {
    let all = &key.operations;
    let both = conflict.both();
    let is_told = |it: &Operation| {
        it.writes()
            && both.iter().any(|index| [all[*index].place, all[*index].after].contains(&it.place))
    };
    let others = (0..all.len()).filter(|index| all[*index].place > 0 && is_told(&all[*index]));
    let shown: BTreeSet<usize> = others.take(SHOWN).chain(both).collect_tree();
    let steps = Steps::of(shown.iter().map(|index| &all[*index]));
    let bar = |index: &usize| {
        let it = &all[*index];
        let fill = if both.contains(index) { Fill(VERMILLION, 1.0) } else { Fill(SKY, 0.4) };
        let brief = format!("{} {}", if it.writes() { "write" } else { "read" }, it.value);
        let texts = vec![words(it), deed(it), brief, it.value.to_string()];
        let (from, until) = steps.places(it);
        (it.client, Bar { from, until, fill, texts, spills: true })
    };
    let legend = vec![
        (Fill(VERMILLION, 1.0), "not linearizable"),
        (Fill(SKY, 0.4), "the writes that they refer to"),
    ];
    let rows = rows(seed, shown.iter().map(bar).collect());
    let lanes =
        Lanes { rows, ticks: steps.ticks(), legend, has_sentences: true, ..Lanes::default() };
    let title = format!("Key “{}” is not linearizable", key.name);
    let what = "the smallest part that is not linearizable";
    let chart = Chart { x: steps.axis(), y: Axis::to(what, 1.0), lanes, ..Chart::default() };
    let [one, other] = both.map(|index| &all[index]);
    let (first, second) = (client_name(seed, one.client), client_name(seed, other.client));
    let why = match conflict {
        Conflict::Backwards(..) => format!(
            "{first} {} and gets its response; {second} starts after that and {}, which is not later in the log",
            words(one),
            words(other)
        ),
        Conflict::Between(..) => format!(
            "the compare-and-set of {second} expects log index {} and succeeds, but {first} {} in between",
            other.after,
            words(one)
        ),
        Conflict::Twice(..) => format!(
            "{first} {}, and {second} {}: two different values at one log index",
            words(one),
            words(other)
        ),
    };
    let caption = format!(
        "One run, seed {}: {why}. Each write has a number of its own, and each bar is an operation, from request to \
         response. The chart omits {} on this key, because these two conflict regardless of the others.",
        seed.document.seed,
        counted(all.len() - shown.len(), "operation")
    );
    (title, chart, caption)
}

/// `reads write 37 (log index 412)`, as the violation of `linearizable` names it.
fn words(it: &Operation) -> String {
    format!("{} (log index {})", deed(it), it.place)
}

/// `reads write 37`.
fn deed(it: &Operation) -> String {
    match (it.writes(), it.place) {
        (true, _) => format!("commits write {}", it.value),
        (false, 0) => "reads nothing".into(),
        (false, _) => format!("reads write {}", it.value),
    }
}

/// Who held a lock.
fn lock(seed: RecordedSeed<'_>, key: &Key) -> (String, Chart, String) {
    let held = key.operations.iter().take(LOCKS_MAX);
    let bar = |it: &Operation| {
        let (from, until) = (time(it.began), time(it.ended));
        (it.client, Bar { from, until, fill: Fill(BLUE, 1.0), texts: Vec::new(), spills: false })
    };
    let legend = vec![(Fill(BLUE, 1.0), "holds the lock")];
    let rows = rows(seed, held.map(bar).collect());
    let chart = Chart {
        x: Axis::to("time in seconds", time(seed.document.duration)),
        y: Axis::to(&format!("lock holders in seed {}", seed.document.seed), 1.0),
        flags: flags::of(seed.scenario),
        lanes: Lanes { rows, legend, ..Lanes::default() },
        ..Chart::default()
    };
    let caption = format!(
        "One run, seed {}. A bar is the time in which a client worked under the lock. Bars overlap in time only in a semaphore, \
         or if a holder has lost the lock without knowing it.{}{}",
        seed.document.seed,
        omitted(seed.servers),
        timeline::marked(seed.scenario)
    );
    (format!("Lock “{}”", key.name), chart, caption)
}
