//! The keys of a block of clients that set its load: `value_size`, `keys` and `rate`.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::SECOND;

use super::Servers;
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::units::format_duration;
use crate::{Nanos, NodeIndex};

/// From the number that identifies a write to the API's limit.
const VALUE_BYTES: std::ops::RangeInclusive<u64> = 8..=512 << 10;
const KEYS_MAX: u64 = 10_000;
/// Every server holds the state several times: in its store, its log and its snapshots.
const STATE_BYTES_MAX: u64 = 128 << 20;
const RATE_MAX: u64 = 100_000;
const IN_FLIGHT_MAX: u64 = 10_000;

/// The load of one group of clients. The default is a closed loop with small values.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Load {
    /// The bytes of a value after the number that identifies it.
    pub padding: usize,
    /// How many keys each name stands for.
    pub keys: Option<u64>,
    pub open_loop: Option<OpenLoop>,
}

/// Clients that send at a fixed rate. The group's `on` has an entry for each of their connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OpenLoop {
    /// Requests per second, of all clients together.
    rate: u64,
    clients: usize,
}

/// The loads that differ from the default, by the position of their group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Loads {
    pub(super) clients: BTreeMap<usize, Load>,
    pub(super) lookups: BTreeMap<usize, Load>,
    /// How many of `Servers::keys` come from `keys`.
    pub numbered_keys: usize,
    /// The padding of all keys, once each is written.
    pub state_bytes: u64,
}

impl Loads {
    pub fn of_clients(&self, group: usize) -> Load {
        self.clients.get(&group).copied().unwrap_or_default()
    }

    pub fn of_lookups(&self, group: usize) -> Load {
        self.lookups.get(&group).copied().unwrap_or_default()
    }
}

/// What carries one request at a time. Facts and checkers call it a client.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    /// The number of the first connection of the same client.
    pub client: u32,
    /// `None`: a closed loop.
    pub schedule: Option<Schedule>,
}

/// When a connection of an open loop sends.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    first: Nanos,
    /// Longer than the timeout, so the connection is free at each turn.
    period: Nanos,
}

impl Schedule {
    /// The first turn at or after `now`.
    pub const fn next(self, now: Nanos) -> Nanos {
        self.first + now.saturating_sub(self.first).next_multiple_of(self.period)
    }
}

impl Load {
    /// The requests per second of an open loop.
    pub(super) fn rate(self) -> Option<u64> {
        self.open_loop.map(|it| it.rate)
    }

    /// The host of each client, given that of each connection.
    pub(crate) fn clients(self, on: &[NodeIndex]) -> &[NodeIndex] {
        self.open_loop.map_or(on, |it| &on[..it.clients])
    }
}

impl Servers {
    /// The connections of `clients`, then those of `lookups`.
    pub fn connections(&self) -> Vec<Connection> {
        let clients = (0..)
            .zip(&self.clients)
            .map(|(group, it)| (&it.on, it.at, self.loads.of_clients(group)));
        let lookups = (0..)
            .zip(&self.lookups)
            .map(|(group, it)| (&it.on, it.at, self.loads.of_lookups(group)));
        let mut all = Vec::new();
        for (on, at, load) in clients.chain(lookups) {
            let owners = (0..).skip(all.len()).take(load.clients(on).len()).cycle();
            for (turn, client) in (0..on.len() as u64).zip(owners) {
                let schedule = load.open_loop.map(|OpenLoop { rate, .. }| Schedule {
                    first: at + turn * SECOND / rate,
                    period: (on.len() as u64 * SECOND).div_ceil(rate),
                });
                all.push(Connection { client, schedule });
            }
        }
        all
    }
}

/// Reads the keys that the block's verb takes. With `rate`, it repeats the hosts in `on` for each connection.
pub(super) fn read(
    block: &Field<'_>,
    table: &mut Table<'_>,
    on: Option<&mut Vec<NodeIndex>>,
    timeout: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Load> {
    let mut field =
        |key, verbs: &[&str]| block.has_one_of(verbs).then(|| table.field(key)).flatten();
    let before = problems.len();
    let padding = field("value_size", &["put", "swap"]).and_then(|it| padding(&it, problems));
    let keys =
        field("keys", &["put", "swap", "read"]).and_then(|it| it.integer(1, KEYS_MAX, problems));
    let open_loop = field("rate", &["put", "read", "dns", "health"]).and_then(|it| {
        if block.has_one_of(&["every"]) {
            it.refuse(
                "replaces `every`, the pause after each answer: remove one of them",
                problems,
            );
        }
        open_loop(&it, on?, timeout?, problems)
    });
    (problems.len() == before).then_some(Load { padding: padding.unwrap_or(0), keys, open_loop })
}

fn padding(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<usize> {
    let bytes = field.size(problems)?;
    if !VALUE_BYTES.contains(&bytes) {
        field.refuse(
            format!("{bytes} bytes is out of range: write a size from 8 to \"512KiB\""),
            problems,
        );
        return None;
    }
    usize::try_from(bytes - VALUE_BYTES.start()).ok()
}

fn open_loop(
    field: &Field<'_>,
    on: &mut Vec<NodeIndex>,
    timeout: Nanos,
    problems: &mut Problems<'_>,
) -> Option<OpenLoop> {
    let rate = field.integer(1, RATE_MAX, problems)?;
    let in_flight = rate.saturating_mul(timeout) / SECOND;
    if in_flight > IN_FLIGHT_MAX {
        let need =
            format!("{rate} requests a second with a timeout of {}", format_duration(timeout));
        let limit = format!("can be {in_flight} at a time, and the limit is {IN_FLIGHT_MAX}");
        field.refuse(format!("{need} {limit}: lower `rate` or `timeout`"), problems);
        return None;
    }
    let clients = on.len();
    *on = on.repeat(usize::try_from(in_flight).ok()?.checked_div(clients)? + 1);
    Some(OpenLoop { rate, clients })
}

/// Records the load of the next group of `servers.clients`. Returns its keys: `names`, or `NAME/1` and so on for each.
pub(super) fn add_keys(
    block: &Field<'_>,
    load: Load,
    names: Vec<u32>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<Vec<u32>> {
    let count = names.len() as u64 * load.keys.unwrap_or(1);
    let bytes = count * load.padding as u64;
    if count > KEYS_MAX || bytes > STATE_BYTES_MAX {
        let limits = format!("the limits are {KEYS_MAX} keys and {} MiB", STATE_BYTES_MAX >> 20);
        let size = format!("has {count} keys with {} MiB", bytes.div_ceil(1 << 20));
        block.refuse(format!("{size}, and {limits}: lower `keys` or `value_size`"), problems);
        return None;
    }
    let Servers { keys: known, loads, clients, .. } = servers;
    if load != Load::default() {
        loads.clients.insert(clients.len(), load);
    }
    loads.state_bytes += bytes;
    let Some(each) = load.keys else { return Some(names) };
    let is_related = |key: &str| names.iter().any(|it| key.starts_with(&known[*it as usize]));
    let related = known.iter().zip(0..).filter(|(key, _)| is_related(key));
    let places: BTreeMap<String, usize> = related.map(|(key, at)| (key.clone(), at)).collect_tree();
    let mut keys = Vec::new();
    for name in names {
        for number in 1..=each {
            let key = format!("{}/{number}", known[name as usize]);
            let place = places.get(&key).copied().unwrap_or(known.len());
            if place == known.len() {
                known.push(key);
                loads.numbered_keys += 1;
            }
            keys.push(u32::try_from(place).ok()?);
        }
    }
    Some(keys)
}
