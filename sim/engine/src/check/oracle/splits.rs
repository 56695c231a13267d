//! Which groups of nodes see each other over time, and how long each split takes to be detected and to merge.

use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use super::groups::{self, has_dead_links, members_by};
use super::matrix::{Matrix, NodeSet};
use super::measurements::{Progress, Split, SplitHistory, SplitPoint};
use super::recovery::longest_suspicion;
use super::split_sides;
use crate::net::cells::Cells;
use crate::net::topology::Topology;

/// A row has at most two points in each of so many steps of a run.
const STEPS: u64 = 400;

/// Ordered pairs of live nodes in which the first belongs to one class of nodes: within it, and with the other classes.
#[derive(Debug)]
struct Pairs {
    class_of: Vec<usize>,
    live: Vec<u64>,
    seen: Vec<[u64; 2]>,
    /// Of all classes: the live nodes, the pairs across classes, and those of them that are seen.
    totals: [u64; 3],
}

impl Pairs {
    fn count(classes: &[Vec<NodeIndex>], matrix: &Matrix) -> Self {
        let members = classes.iter().map(Vec::len).sum();
        let mut this =
            Self { class_of: vec![0; members], live: Vec::new(), seen: Vec::new(), totals: [0; 3] };
        for (class, hosts) in classes.iter().enumerate() {
            let live =
                Vec::from_iter(hosts.iter().copied().filter(|it| matrix.live().contains(*it)));
            let (mut set, len, mut seen) = (NodeSet::new(members), live.len() as u64, [0; 2]);
            hosts.iter().for_each(|host| this.class_of[*host as usize] = class);
            live.iter().for_each(|host| _ = set.set(*host, true));
            for &host in &live {
                let own = matrix.sees_among(host, &set, len);
                seen[0] += own;
                seen[1] += matrix.sees_among(host, matrix.live(), matrix.live_count()) - own;
            }
            this.live.push(len);
            this.seen.push(seen);
            this.totals[1] += len * (matrix.live_count() - len);
            this.totals[2] += seen[1];
        }
        this.totals[0] = matrix.live_count();
        this
    }

    fn add(&mut self, observer: NodeIndex, subject: NodeIndex, change: i64) {
        let class = self.class_of[observer as usize];
        let is_across = class != self.class_of[subject as usize];
        let seen = &mut self.seen[class][usize::from(is_across)];
        *seen = seen.wrapping_add_signed(change);
        self.totals[2] = self.totals[2].wrapping_add_signed(change * i64::from(is_across));
    }

    fn on_life(&mut self, node: NodeIndex, matrix: &Matrix) {
        let change = if matrix.live().contains(node) { 1 } else { -1 };
        let class = self.class_of[node as usize];
        for other in
            (0..).take(self.class_of.len()).filter(|it| *it != node && matrix.live().contains(*it))
        {
            self.add(node, other, change * i64::from(matrix.sees(node, other)));
            self.add(other, node, change * i64::from(matrix.sees(other, node)));
        }
        let others = (self.totals[0] - self.live[class]).cast_signed();
        self.totals[1] = self.totals[1].wrapping_add_signed(2 * others * change);
        self.live[class] = self.live[class].wrapping_add_signed(change);
        self.totals[0] = matrix.live_count();
    }

    /// The pairs of one class with the other classes, and those of them that are seen.
    fn across(&self, class: usize) -> [u64; 2] {
        [self.live[class] * (self.totals[0] - self.live[class]), self.seen[class][1]]
    }

    /// Of one class, or of all.
    fn share(&self, class: Option<usize>, is_across: bool) -> f64 {
        let (mut seen, mut pairs) = (0, 0);
        for class in class.map_or(0..self.live.len(), |it| it..it + 1) {
            let live = self.live[class];
            pairs += live * if is_across { self.totals[0] - live } else { live.saturating_sub(1) };
            seen += self.seen[class][usize::from(is_across)];
        }
        if pairs == 0 { 1.0 } else { seen as f64 / pairs as f64 }
    }
}

#[derive(Debug)]
pub(super) struct Splits {
    groups: Vec<Vec<NodeIndex>>,
    by_group: Pairs,
    /// The parts of the last split, until it has merged.
    by_part: Option<Pairs>,
    /// Since when every pair across them is seen again.
    merged_since: Option<Nanos>,
    /// For each group, the shares of linked pairs.
    linked: Vec<[f64; 2]>,
    /// When the network may have changed.
    pub(super) stale_since: Option<Nanos>,
    step: Nanos,
    suspicion_max: Nanos,
    pub(super) history: SplitHistory,
}

impl Splits {
    pub(super) fn new(scenario: &Scenario, matrix: &Matrix) -> Self {
        let (groups, is_shuffled) = groups::survey(scenario);
        let rows = if is_shuffled { 1 } else { groups.len() };
        Self {
            by_group: Pairs::count(&groups, matrix),
            by_part: None,
            merged_since: None,
            linked: vec![[1.0; 2]; rows],
            stale_since: has_dead_links(scenario).then_some(0),
            step: (scenario.duration / STEPS).max(1),
            suspicion_max: longest_suspicion(scenario),
            history: SplitHistory {
                rows: vec![Default::default(); rows],
                is_shuffled,
                ..SplitHistory::default()
            },
            groups,
        }
    }

    pub(super) fn recount(&mut self, matrix: &Matrix) {
        self.by_group = Pairs::count(&self.groups, matrix);
    }

    /// One live node begins or ceases to see another.
    pub(super) fn on_change(&mut self, observer: NodeIndex, subject: NodeIndex, sees: bool) {
        let change = if sees { 1 } else { -1 };
        self.by_part
            .iter_mut()
            .chain([&mut self.by_group])
            .for_each(|it| it.add(observer, subject, change));
    }

    pub(super) fn on_false_verdict(&mut self, observer: NodeIndex, subject: NodeIndex) {
        if let (Some(Pairs { class_of, .. }), Some(split)) =
            (&self.by_part, self.history.splits.last_mut())
            && class_of[observer as usize] == class_of[subject as usize]
        {
            split.progress.dropped += 1;
            if let Some(side) = split.sides.get_mut(class_of[observer as usize]) {
                side.progress.dropped += 1;
            }
        }
    }

    /// A node has begun or ceased to be live.
    pub(super) fn on_life(&mut self, now: Nanos, node: NodeIndex, matrix: &Matrix) {
        // It may be the only path between others, or the last of its part.
        if self.linked.iter().flatten().any(|share| *share < 1.0) {
            self.stale_since.get_or_insert(now);
        }
        // What happens to a node after the sides have merged is no part of that.
        self.end_merge();
        self.by_part.iter_mut().chain([&mut self.by_group]).for_each(|it| it.on_life(node, matrix));
    }

    /// Follows the network, if it may have changed.
    pub(super) fn survey(&mut self, topology: &Topology, matrix: &Matrix) {
        let Some(at) = self.stale_since.take() else { return };
        let (mut cells, members) = (topology.exact_cells(), self.by_group.class_of.len());
        if self.history.is_shuffled && cells.hosts().len() > 1 && !topology.has_ring() {
            self.groups = members_by(&cells, members);
            self.recount(matrix);
        }
        let group_of = |host: NodeIndex| self.by_group.class_of.get(host as usize).copied();
        cells.refine(&|host| {
            group_of(host).map_or(0, |it| u32::try_from(it + 1).expect("few groups"))
        });
        let sizes = cells.count((0..).take(members));
        let is_open = |a, b, cut: &dyn Fn([bool; 2]) -> bool| {
            [topology.exact_cuts(a, b), topology.exact_cuts(b, a)].map(|it| !cut(it))
        };
        let mut pairs = vec![[(0.0, 0.0); 2]; self.linked.len()];
        let occupied = || cells.hosts().iter().zip(&sizes).filter(|(_, size)| **size > 0);
        for ((&one, &ones), (&other, &others)) in
            occupied().flat_map(|a| occupied().map(move |b| (a, b)))
        {
            let count = f64::from(ones) * f64::from(others - u32::from(one == other));
            let (linked, all) = &mut pairs
                [group_of(one).filter(|_| !self.history.is_shuffled).unwrap_or(0)]
                [usize::from(group_of(one) != group_of(other))];
            *linked += if is_open(one, other, &|it| it[0]) == [true; 2] { count } else { 0.0 };
            *all += count;
        }
        self.linked = pairs
            .iter()
            .map(|it| it.map(|(linked, all)| if all > 0.0 { linked / all } else { 1.0 }))
            .collect();
        if self.linked.iter().flatten().any(|share| *share < 1.0) != self.history.is_cut_at(at) {
            self.history.cuts.push(at);
        }
        let is_linked = |a, b| is_open(a, b, &|it| it == [true; 2]) != [false; 2];
        let parts = parts(&cells, members, matrix.live(), &is_linked);
        self.on_parts(at, &parts, matrix);
        self.settle(at);
    }

    fn on_parts(&mut self, at: Nanos, parts: &[Vec<NodeIndex>], matrix: &Matrix) {
        self.end_merge();
        let open = self.history.splits.last_mut().filter(|it| it.healed.is_none());
        match open {
            Some(split) if parts.len() < 2 => {
                // That the last node of a part has stopped is no detection.
                let earlier = |time: Option<Nanos>| time.filter(|it| split.at + it < at);
                (split.progress.detected, split.mostly_detected) =
                    (earlier(split.progress.detected), earlier(split.mostly_detected));
                split.healed = Some(at);
                split.has_sides = self.by_part.take_if(|it| it.totals[1] == 0).is_none();
            }
            _ if parts.len() < 2 => {}
            Some(split) => {
                // New sides have yet to notice each other.
                let [_, pairs, seen] = self.by_part.insert(Pairs::count(parts, matrix)).totals;
                split.sides = split_sides::of_parts(parts, &split.sides);
                split.progress.detected.take_if(|_| seen > 0);
                split.mostly_detected.take_if(|_| 100 * seen > pairs);
            }
            None => {
                let live = |part: &Vec<NodeIndex>| {
                    part.iter().map(|it| u32::from(matrix.live().contains(*it))).sum()
                };
                let mut sizes: Vec<u32> = parts.iter().map(live).collect();
                sizes.order_by_key(|size| std::cmp::Reverse(*size));
                self.history.splits.push(Split {
                    at,
                    healed: None,
                    sizes,
                    progress: Progress::default(),
                    sides: split_sides::of_parts(parts, &[]),
                    has_sides: true,
                    mostly_detected: None,
                });
                self.by_part = Some(Pairs::count(parts, matrix));
            }
        }
    }

    /// The sides have merged if they see each other now.
    fn end_merge(&mut self) {
        if let (Some(since), Some(split)) =
            (self.merged_since.take(), self.history.splits.last_mut())
        {
            split.progress.merged = split.healed.map(|healed| since - healed);
            self.by_part = None;
        }
    }

    /// The changes so far form a consistent state.
    pub(super) fn settle(&mut self, now: Nanos) {
        // A suspicion from the time of the split can undo a merge.
        if self.merged_since.is_some_and(|since| now - since >= self.suspicion_max) {
            self.end_merge();
        }
        if let (Some(by_part), Some(split)) = (&self.by_part, self.history.splits.last_mut()) {
            let ([_, pairs, seen], sides) = (by_part.totals, split.sides.iter_mut().enumerate());
            match split.healed {
                None => {
                    let (elapsed, all) = (now - split.at, &mut split.progress);
                    all.detected = all.detected.or((seen == 0).then_some(elapsed));
                    all.noticed = (pairs > 0).then_some([pairs - seen, pairs]).or(all.noticed);
                    split.mostly_detected =
                        split.mostly_detected.or((100 * seen <= pairs).then_some(elapsed));
                    sides.for_each(|(class, it)| {
                        it.follow_detection(elapsed, by_part.across(class))
                    });
                }
                Some(at) => {
                    self.merged_since = (seen == pairs).then(|| self.merged_since.unwrap_or(now));
                    sides.for_each(|(class, it)| it.follow_merge(now - at, by_part.across(class)));
                }
            }
        }
        for (group, rows) in self.history.rows.iter_mut().enumerate() {
            for (across, row) in rows.iter_mut().enumerate() {
                let (seen, linked) = (
                    self.by_group.share((!self.history.is_shuffled).then_some(group), across == 1),
                    self.linked[group][across],
                );
                append(row, SplitPoint { at: now, seen, linked }, self.step);
            }
        }
    }

    pub(super) fn finish(mut self) -> SplitHistory {
        self.end_merge();
        self.history
    }
}

/// The members by the parts between which no path leads over live nodes. A member that is not live goes with its cell, or with
/// the first part.
fn parts(
    cells: &Cells,
    members: usize,
    live: &NodeSet,
    is_linked: &dyn Fn(NodeIndex, NodeIndex) -> bool,
) -> Vec<Vec<NodeIndex>> {
    let sizes = cells.count((0..).take(members).filter(|it| live.contains(*it)));
    let (mut part_of, mut len) = (vec![None; sizes.len()], 0);
    for cell in (0..sizes.len()).filter(|cell| sizes[*cell] > 0) {
        if part_of[cell].is_none() {
            cells.reached(cell, &sizes, is_linked).iter().for_each(|it| part_of[*it] = Some(len));
            len += 1;
        }
    }
    let mut parts = vec![Vec::new(); len.max(1)];
    (0..).take(members).for_each(|host| parts[part_of[cells.of(host)].unwrap_or(0)].push(host));
    parts
}

/// Of the points in one step, the row keeps the lowest and the last.
fn append(row: &mut Vec<SplitPoint>, point: SplitPoint, step: Nanos) {
    if row.last().is_some_and(|last| SplitPoint { at: point.at, ..*last } == point) {
        return;
    }
    if let [.., first, last] = &mut row[..]
        && first.at / step == point.at / step
    {
        *first = if (last.seen, last.linked) < (first.seen, first.linked) { *last } else { *first };
        row.pop();
    }
    row.push(point);
}
