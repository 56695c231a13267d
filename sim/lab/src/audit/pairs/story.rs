//! Draws what start scripts and operators do to a few hosts, as steps that lie so far apart that timing decides nothing.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use uwasa_core::rng::Rng;

/// The milliseconds after each step. Failure detection, a reconnect and some twenty push/pulls of each host fit into them.
const SETTLE: u64 = 14_000;
/// An absence that the others do not notice, and one that they do.
const ABSENCES: [u64; 2] = [1_500, 14_000];
const HOSTS_MAX: usize = 7;
/// A group of new hosts comes on top of those.
const GROUP_MAX: usize = 3;
/// The milliseconds between the joins of a group's hosts. They either overlap, or one has ended when the next begins.
const JOIN_GAPS: [u64; 2] = [2, 40];
/// Short intervals let both rules finish whatever a step has begun. The coalescing periods are the agent's.
const CONFIG: &str = "preset = \"local\", push_pull_interval = \"500ms\", reconnect_interval = \"1s\", snapshot = true, \
                      user_coalesce_period = \"3s\", user_quiescent_period = \"1s\", event_buffer = 64, compression = false, \
                      coordinates = false";

/// One thing that an operator does. Times are milliseconds after its beginning.
#[derive(Clone, Default, Debug)]
struct Step {
    /// The hosts that boot for the first time, each with the keys of its `[[node]]` block.
    arrivals: Vec<(usize, String)>,
    /// The hosts that must have arrived before.
    needs: Vec<usize>,
    /// The name of the seeds is pointed at the arriving host.
    moves_name: bool,
    /// Each with the name of its table, and its keys.
    blocks: Vec<(u64, &'static str, String)>,
}

/// The steps of one scenario. `host1` runs from the start, has no join list, and is the seed of those that have one.
#[derive(Clone, Debug)]
pub(super) struct Story {
    seed: u64,
    rejoins: bool,
    steps: Vec<Step>,
}

struct Author {
    rng: Rng,
    hosts: usize,
    seeds: Vec<usize>,
    events: u32,
    step: Step,
}

impl Author {
    fn percent(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    fn host(&mut self, except: Option<usize>) -> usize {
        let others = Vec::from_iter((1..=self.hosts).filter(|it| Some(*it) != except));
        let host = others[self.rng.index(others.len())];
        self.step.needs.push(host);
        host
    }

    /// Few names are shared by all hosts, and the payload tells the events apart.
    fn event(&mut self, at: u64, from: usize) {
        self.events += 1;
        let (name, coalesce) = if self.percent(70) { ("alert", true) } else { ("deploy", false) };
        let keys = format!(
            "event = \"{name}\"\npayload = \"{}\"\nfrom = \"host{from}\"\ncoalesce = {coalesce}",
            self.events
        );
        self.step.blocks.push((at, "work", keys));
    }

    fn join(&mut self, at: u64, host: usize, replay_percent: u64) {
        let (to, replay) = (self.host(Some(host)), self.percent(replay_percent));
        let keys = format!("join = \"host{host}\"\nto = \"host{to}\"\nreplay = {replay}");
        self.step.blocks.push((at, "work", keys));
    }

    fn arrive(&mut self) {
        let (host, is_seeded) = (self.hosts + 1, self.percent(45));
        let mut keys = format!("join = {is_seeded}");
        for (percent, key) in [(15, "\nreplay = true"), (35, "\nsnapshot_by = \"serf\"")] {
            keys += if self.percent(percent) { key } else { "" };
        }
        let is_new_seed = !is_seeded && self.seeds.len() == 1 && self.percent(25);
        // A start script announces its host before, beside or after the join.
        let announces = self.percent(50).then(|| [1_000, 2_000, 4_000][self.rng.index(3)]);
        announces.into_iter().for_each(|at| self.event(at, host));
        if !is_seeded && !is_new_seed && self.percent(85) {
            self.join(2_000, host, 20);
        }
        self.seeds.extend(is_new_seed.then_some(host));
        (self.hosts, self.step.moves_name) = (host, is_new_seed);
        self.step.arrivals.push((host, keys));
    }

    fn shuffled(&mut self, mut hosts: Vec<usize>) -> Vec<usize> {
        for last in (1..hosts.len()).rev() {
            hosts.swap(last, self.rng.index(last + 1));
        }
        hosts
    }

    fn join_all(&mut self, at: u64, host: usize, list: &[usize]) {
        let list = Vec::from_iter(list.iter().map(|it| format!("host{it}")));
        self.step.blocks.push((at, "work", format!("join = \"host{host}\"\nto = {list:?}")));
    }

    /// New hosts boot together, and may meet each other first. Each then joins a list of new and old hosts, in any order.
    fn arrive_together(&mut self) {
        let first = self.host(None);
        let mut old = vec![first, self.host(Some(first))];
        // An old host that is still alone would gossip its queued events during the joins, and timing would decide who runs them.
        self.join_all(0, first, &old[1..]);
        old.truncate(1 + self.rng.index(2));
        let group = Vec::from_iter((self.hosts + 1..).take(1 + self.rng.index(GROUP_MAX)));
        self.step.arrivals.extend(group.iter().map(|it| (*it, "join = false".to_owned())));
        self.hosts += group.len();
        if group.len() > 1 && self.percent(50) {
            let met = self.shuffled(group.clone());
            for (turn, pair) in (0..).zip(met.windows(2)) {
                self.join_all(1_000 + 500 * turn, pair[0], &pair[1..]);
            }
        }
        let gap = JOIN_GAPS[self.rng.index(JOIN_GAPS.len())];
        for (turn, host) in (0..).zip(self.shuffled(group.clone())) {
            let mut list = group.clone();
            list.retain(|_| self.percent(70));
            list.extend(&old);
            let list = self.shuffled(list);
            self.join_all(4_000 + gap * turn, host, &list);
        }
    }

    /// Returns whether a seed has left. Only Uwasa's rules may bring it back, and later steps would then mean other things under each.
    fn reboot(&mut self) -> bool {
        let (host, leaves) = (self.host(None), self.percent(25));
        let back = if leaves { ABSENCES[1] } else { ABSENCES[self.rng.index(2)] };
        // A crash is a power failure, after which Serf's snapshot has lost its clocks. A process that hangs and is killed keeps them.
        self.step.blocks.push(if leaves {
            (0, "work", format!("leave = \"host{host}\""))
        } else {
            (0, "fault", format!("pause = \"host{host}\"\nfor = \"{}ms\"", back + 1))
        });
        // The event is no longer gossiped when the host is back.
        if back == ABSENCES[1] && self.percent(70) {
            let from = self.host(Some(host));
            self.event(back / 2, from);
        }
        let snapshot = if self.percent(55) { "kept" } else { "none" };
        let keys = format!("restart = \"host{host}\"\nevery = \"10ms\"\nsnapshot = \"{snapshot}\"");
        self.step.blocks.push((back, "fault", keys));
        let has_seed_left = leaves && self.seeds.contains(&host);
        if !has_seed_left && self.percent(35) {
            self.join(back + SETTLE, host, 70);
        }
        has_seed_left
    }

    fn cut(&mut self) {
        let host = self.host(None);
        self.step.blocks.push((0, "fault", format!("partition = \"host{host}\"\nfor = \"20s\"")));
        if self.percent(70) {
            self.event(1_000, host);
        }
        let from = self.host(Some(host));
        for at in [5_000, 10_000].into_iter().take(self.rng.index(3)) {
            self.event(at, from);
        }
        if self.percent(30) {
            self.join(20_000 + SETTLE, host, 20);
        }
    }
}

impl Step {
    /// When its last block has ended.
    fn length(&self) -> u64 {
        let end = |(at, _, keys): &(u64, _, String)| {
            at + if keys.starts_with("partition") { 20_000 } else { 0 }
        };
        self.blocks.iter().map(end).max().unwrap_or(0)
    }
}

impl Story {
    pub(super) fn draw(seed: u64) -> Self {
        let rng = Rng::from_seed_stream(*b"uwasa audit of pairs of runs, v1", seed);
        let mut it = Author { rng, hosts: 1, seeds: vec![1], events: 0, step: Step::default() };
        let (mut steps, mut is_over) = (Vec::new(), false);
        let count = 3 + it.rng.index(7);
        while steps.len() < count && !is_over {
            match it.rng.index(if it.hosts == 1 { 9 } else { 20 }) {
                0..7 if it.hosts < HOSTS_MAX => it.arrive(),
                0..11 => {
                    let from = it.host(None);
                    it.event(0, from);
                }
                11..13 => {
                    let host = it.host(None);
                    it.join(0, host, 30);
                }
                13..18 => is_over = it.reboot(),
                _ => it.cut(),
            }
            steps.push(std::mem::take(&mut it.step));
        }
        let rejoins = it.percent(30);
        if !is_over && it.hosts > 1 && it.percent(60) {
            it.arrive_together();
            steps.push(std::mem::take(&mut it.step));
            // The new hosts must run what is sent from now on.
            let from = it.host(None);
            it.event(0, from);
            steps.push(it.step);
        }
        Self { seed, rejoins, steps }
    }

    /// The stories that lack one step, or one event or join of a step.
    pub(super) fn smaller(&self) -> impl Iterator<Item = Self> {
        let without_step = (0..self.steps.len()).rev().map(|index| {
            let mut story = self.clone();
            story.steps.remove(index);
            story
        });
        let blocks = self.steps.iter().enumerate().flat_map(|(index, step)| {
            let is_optional = |keys: &str| keys.starts_with("event") || keys.starts_with("join");
            let blocks = step.blocks.iter().enumerate();
            blocks.filter(move |(_, it)| is_optional(&it.2)).map(move |(block, _)| (index, block))
        });
        without_step.chain(blocks.map(|(index, block)| {
            let mut story = self.clone();
            story.steps[index].blocks.remove(block);
            story
        }))
    }

    /// The scenario file. It leaves out the steps whose hosts never arrive.
    pub(super) fn text(&self) -> String {
        let (mut now, mut hosts) = (1_000, BTreeSet::from([1]));
        let (mut nodes, mut blocks, mut moves) = (String::new(), String::new(), String::new());
        for step in &self.steps {
            if !step.needs.iter().all(|it| hosts.contains(it)) {
                continue;
            }
            for (host, keys) in &step.arrivals {
                hosts.insert(*host);
                _ = write!(nodes, "\n[[node]]\nname = \"host{host}\"\nat = \"{now}ms\"\n{keys}\n");
                if step.moves_name {
                    moves = format!(", moves = [{{ at = \"{now}ms\", to = \"host{host}\" }}]");
                }
            }
            for (at, table, keys) in &step.blocks {
                _ = write!(blocks, "\n[[{table}]]\nat = \"{}ms\"\n{keys}\n", now + at);
            }
            now += step.length() + SETTLE;
        }
        let names = Vec::from_iter(hosts.iter().map(|it| format!("host{it}")));
        let Self { seed, rejoins, .. } = self;
        format!(
            "title = \"Pair {seed}\"\nseeds = [{seed}]\nnodes = {names:?}\nduration = \"{}ms\"\n\
             start = {{ kind = \"cold\", join = \"host1\", join_after = \"0s\", retry = \"3s\"{moves} }}\n\
             config = {{ {CONFIG}, rejoin_after_leave = {rejoins} }}\n\
             \n[[node]]\nname = \"host1\"\njoin = false\n{nodes}{blocks}",
            now + SETTLE
        )
    }
}
