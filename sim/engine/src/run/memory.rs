//! The memory that a simulation needs, and how many fit into this machine at once.

use uwasa_core::time::SECOND;
use uwasa_sim_scenario::{FaultKind, Nanos, Scenario, Spec, Start, WorkKind};

/// What one observer keeps about one subject in a partition: row, suspicion, timers and queued broadcast; see reports/speed.md.
const BYTES_PER_PAIR: u64 = 200;
/// Pairs of which one byte of ground truth says who sees whom, once views differ much.
const PAIRS_PER_BYTE: u64 = 8;
/// Memory of a node apart from its table and coordinates: timers, generators, queues, what the world keeps about it.
const BYTES_PER_NODE: u64 = 10 << 10;
/// Memory of a peer's coordinate, in a hash table that is at most seven eighths full.
const BYTES_PER_PEER: u64 = 128;
/// Loss from which on members are suspected so often that in the end every row of a table differs from the start.
const LOSS_THAT_DIFFERS: u32 = 50_000;
/// Lower bounds: the bytes of a node, of a pair across a partition, and of a pair after a cold start.
const LEAST_PER_NODE: u64 = 4 << 10;
const LEAST_PER_CUT_PAIR: u64 = 100;
const LEAST_PER_COLD_PAIR: u64 = 16;
/// How many members a node learns of or suspects in a second, at least.
const LEAST_CHANGES_PER_SECOND: u64 = 50;

/// How many worlds to run at once, and why not more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Jobs {
    /// Worlds at once; at least one.
    pub count: usize,
    /// A sentence for the user when memory is the limit.
    pub limited: Option<String>,
}

fn or_cpus(wanted: Option<u16>) -> usize {
    wanted.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from)
}

/// The size of one simulation. Sizes are ordered by memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Footprint {
    pub bytes: u64,
    pub nodes: usize,
}

impl Footprint {
    /// An estimate for all its pools together.
    pub fn of(spec: &Spec) -> Self {
        let each = spec.pools().map(|it| {
            let state = it.servers().map_or(0, |it| it.loads.state_bytes * u64::from(it.count));
            bytes_of(it.nodes.len(), shares_tables(it), peers_met(it).min(it.nodes.len()))
                .saturating_add(state)
        });
        Self { bytes: each.fold(0, u64::saturating_add), nodes: spec.hosts_len() }
    }

    /// The advice for a run that has used up the `available` bytes. If the estimate was lower, it has missed a cause of
    /// growth, so this assumes that no tables are shared.
    pub fn exhaustion(self, available: u64) -> String {
        let worst = self.bytes.max(bytes_of(self.nodes, false, 0));
        if worst > available {
            let bytes = if self.bytes > available { self.bytes } else { worst };
            return Self { bytes, ..self }.refusal(available);
        }
        format!(
            "the {} that were free are used up: free some, or try --jobs 1, a shorter duration or less work",
            gibibytes(available)
        )
    }

    /// Says that it does not fit into so many bytes, and how many nodes would.
    pub fn refusal(self, available: u64) -> String {
        // Memory is partly linear in the nodes, and grows at most with their square.
        let (all, bytes) = (self.nodes as u128, u128::from(self.bytes));
        let linear = bytes.min(all * u128::from(16 * BYTES_PER_NODE));
        let needs =
            |nodes: u128| linear * nodes / all + (bytes - linear) * nodes * nodes / (all * all);
        let sizes =
            [10_000, 1_000, 100, 10].into_iter().flat_map(|it| (1..10).rev().map(move |n| n * it));
        let fitting =
            sizes.filter(|it| *it < all).find(|it| needs(*it) <= u128::from(available / 4 * 3));
        let remedy = fitting.map_or("fewer keys or nodes".into(), |it| format!("--set nodes={it}"));
        format!(
            "a simulation of {all} nodes needs about {} of memory, and only {} are free: free some, or try {remedy}",
            gibibytes(self.bytes),
            gibibytes(available)
        )
    }

    /// Limits `wanted` jobs, by default one per CPU, to the memory that this process can get.
    pub fn jobs(self, seeds: usize, wanted: Option<u16>) -> Jobs {
        let memory = uwasa_platform::memory::available();
        let jobs = self.jobs_within(seeds, or_cpus(wanted), memory.as_ref().map(|it| it.bytes));
        let why = memory.map_or_else(String::new, |memory| format!(" ({})", memory.limit));
        Jobs { limited: jobs.limited.map(|text| text + &why), ..jobs }
    }

    /// Limits `wanted` jobs to half of the `available` bytes.
    pub fn jobs_within(self, seeds: usize, wanted: usize, available: Option<u64>) -> Jobs {
        let Self { nodes, bytes: world } = self;
        let wanted = wanted.min(seeds).max(1);
        let Some(available) = available else { return Jobs { count: wanted, limited: None } };
        let fitting = usize::try_from(available / 2 / world.max(1)).unwrap_or(usize::MAX);
        if fitting >= wanted {
            return Jobs { count: wanted, limited: None };
        }
        let about = format!("a simulation of {nodes} nodes needs about {}", gibibytes(world));
        let free = gibibytes(available);
        let limited = if world > available {
            format!("{about} of memory and only {free} are free: it may not fit")
        } else if wanted == 1 {
            return Jobs { count: 1, limited: None };
        } else {
            let count = fitting.max(1);
            let seeds = if count == 1 { "seed runs".into() } else { format!("{count} seeds run") };
            let only = if count == 1 { "one " } else { "" };
            format!("{about} and {free} are free: only {only}{seeds} at a time instead of {wanted}")
        };
        Jobs { count: fitting.clamp(1, wanted), limited: Some(limited) }
    }
}

/// The memory that a simulation is sure to need. The estimate of [`Footprint`] can be ten times too high, so it refuses nothing.
pub fn least_bytes(spec: &Spec) -> u64 {
    let of_pool = |pool: &Scenario| {
        let nodes = (pool.nodes.len() - pool.arrivals.len()) as u64;
        let within =
            |time: Nanos| nodes * (time / SECOND).saturating_sub(5) * LEAST_CHANGES_PER_SECOND;
        let of_faults = pool.faults.iter().map(|fault| {
            let FaultKind::Partition { groups, one_way: false } = &fault.kind else { return 0 };
            let (sizes, time) =
                (groups.iter().map(|it| it.len() as u64), fault.until.unwrap_or(pool.duration));
            let pairs = sizes.clone().sum::<u64>().pow(2) - sizes.map(|it| it * it).sum::<u64>();
            pairs.min(within(time.min(pool.duration).saturating_sub(fault.at))) * LEAST_PER_CUT_PAIR
        });
        let cold = u64::from(!matches!(pool.start, Start::Warm))
            * within(pool.duration).min(nodes * nodes);
        of_faults.fold(cold * LEAST_PER_COLD_PAIR, u64::max) + nodes * LEAST_PER_NODE
    };
    spec.pools().map(of_pool).sum()
}

/// How many peers a node probes in the whole run at most, if it keeps their coordinates.
fn peers_met(scenario: &Scenario) -> usize {
    let interval = scenario.config.probe_interval.as_nanos();
    if !scenario.config.coordinates || interval == 0 {
        return 0;
    }
    usize::try_from(u128::from(scenario.duration) / interval).unwrap_or(usize::MAX)
}

/// Memory of a world of so many nodes, whether their tables are `shared` or each has its own. Each keeps the coordinates
/// of so many `peers`.
#[must_use]
pub fn bytes_of(nodes: usize, shared: bool, peers: usize) -> u64 {
    let count = |it: usize| u64::try_from(it).unwrap_or(u64::MAX);
    let (nodes, peers) = (count(nodes), count(peers));
    let pairs = nodes.saturating_mul(nodes);
    let differing = pairs.saturating_mul(BYTES_PER_PAIR).saturating_add(pairs / PAIRS_PER_BYTE);
    let tables = if shared { 0 } else { differing };
    let capacity = (peers.saturating_mul(8) / 7).checked_next_power_of_two().unwrap_or(u64::MAX);
    let coordinates = if peers == 0 { 0 } else { capacity.saturating_mul(BYTES_PER_PEER) };
    let each = BYTES_PER_NODE.saturating_add(coordinates);
    tables.saturating_add(nodes.saturating_mul(each))
}

/// Whether the nodes will hold most of their tables in common to the end: they start with the same one, and nothing in
/// the scenario changes much of it.
fn shares_tables(scenario: &Scenario) -> bool {
    let links = &scenario.network.links;
    let lossy = |ppm: u32| ppm >= LOSS_THAT_DIFFERS;
    let changed =
        scenario.faults.iter().map(|fault| match (fault.kind.nature().nodes, &fault.kind) {
            (Some(nodes), _) => nodes.len(),
            (None, FaultKind::Degrade(how))
                if how.burst.is_none() && !how.loss_ppm.is_some_and(lossy) =>
            {
                0
            }
            (None, _) => scenario.nodes.len(),
        });
    let announced = scenario.workload.iter().map(|work| {
        let (WorkKind::SetTags { nodes, .. } | WorkKind::Leave { nodes, .. }) = &work.kind else {
            return 0;
        };
        nodes.len()
    });
    matches!(scenario.start, Start::Warm)
        && !links.iter().any(|link| lossy(link.loss_ppm))
        && changed.chain(announced).sum::<usize>() <= scenario.nodes.len() / 8
}

/// Memory that this process can still get, if the system says (Linux does): the smallest of what is free and what limits
/// of containers and users leave.
#[must_use]
pub fn memory_available() -> Option<u64> {
    uwasa_platform::memory::available().map(|memory| memory.bytes)
}

fn gibibytes(bytes: u64) -> String {
    let tenths = bytes / ((1 << 30) / 10);
    format!("{}.{} GiB", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn footprint(nodes: u32, rest: &str) -> Footprint {
        let text = format!("title = \"t\"\nnodes = {nodes}\nduration = \"1s\"\n{rest}");
        Footprint::of(&Spec::of(&text))
    }

    #[test]
    fn small_worlds_are_not_limited() {
        let small = footprint(52, "start = \"cold\"");
        let jobs = small.jobs_within(100, 8, Some(16 * GIB));
        assert_eq!(jobs, Jobs { count: 8, limited: None });
        assert_eq!(small.jobs_within(3, 8, None).count, 3);
    }

    #[test]
    fn huge_worlds_run_one_after_the_other_and_say_so() {
        let jobs = footprint(3_500, "start = \"cold\"").jobs_within(20, 8, Some(8 * GIB));
        assert_eq!(jobs.count, 1);
        let text = jobs.limited.expect("a reason");
        assert!(text.contains("only one seed runs at a time instead of 8"), "{text}");
    }

    #[test]
    fn a_world_beyond_the_memory_is_tried_with_a_warning() {
        let jobs = footprint(100_000, "start = \"cold\"").jobs_within(1, 1, Some(8 * GIB));
        assert_eq!(jobs.count, 1);
        assert!(jobs.limited.expect("a warning").contains("may not fit"));
    }

    #[test]
    fn tables_in_common_are_not_counted_for_everybody() {
        let calm = "[[fault]]\nat = \"0s\"\ncrash = [\"host5\"]\n";
        let split = "[[fault]]\nat = \"0s\"\npartition = [0.5, 0.5]\n";
        let lossy = "network = { loss = 0.1 }\n";
        let bytes = |rest| footprint(10_000, rest).bytes;
        let shared = bytes("");
        assert!(shared < GIB / 4, "{shared} bytes");
        assert_eq!(bytes(calm), shared);
        let tags = "work = [{ at = '0s', set_tags = { v = '2' }, nodes = '*' }]";
        let leaves = "work = [{ at = '0s', leave = 'host1..host5000' }]";
        for rest in ["start = \"cold\"", split, lossy, tags, leaves] {
            assert!(bytes(rest) > 2 * GIB, "{rest}");
        }
    }
}
