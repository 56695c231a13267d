//! `[[work]]`: what users and operators do.

mod admin;
mod query;
mod repeat;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use uwasa_core::collections::Order as _;
use uwasa_core::config::Config;
use uwasa_core::msg::serf::UserEventMessage;
use uwasa_core::wire::serf::user_event_len;

use super::fault::{Placed, read_at};
use super::field::{Field, Table};
use super::problem::Problems;
use super::select::Names;
use super::servers;
use super::units::format_duration;
use crate::{Nanos, NodeIndex, NodeSpec, Work, WorkKind};

const KINDS: [&str; 7] = ["event", "query", "leave", "join", "set_tags", "keys", "force_leave"];
/// All of them, and what clients of servers do, which is read elsewhere.
const ALL_KINDS: [&[&str]; 4] =
    [&KINDS, &servers::VERBS, &[servers::TOKENS, servers::API], &servers::OPERATIONS];
/// How long a process stays up after its leave is done, unless the file says otherwise.
pub(super) const EXIT_AFTER: Nanos = 1_000_000_000;
/// Largest Lamport time assumed for the size of an event; a larger number takes more bytes.
const LTIME_MAX: u64 = 65_535;

/// What all pieces of work are checked against.
pub(super) struct Around<'a> {
    pub(super) duration: Option<Nanos>,
    pub(super) names: &'a Names,
    pub(super) specs: &'a [NodeSpec],
    pub(super) config: &'a Config,
}

/// Reads all `[[work]]` blocks, in order of time.
pub(super) fn read(
    root: &mut Table<'_>,
    around: &Around<'_>,
    mut workload: Vec<Placed<Work>>,
    problems: &mut Problems<'_>,
) -> Vec<Placed<Work>> {
    let blocks = root.field("work").and_then(|field| field.list("[[work]] blocks", problems));
    for field in blocks.unwrap_or_default() {
        if is_of_clients(&field) {
            continue;
        }
        let table = field.table("a [[work]] block", problems);
        let read = table.and_then(|table| read_one(table, around, problems));
        for value in read.unwrap_or_default() {
            workload.push(Placed { place: field.place(), path: field.path.clone(), value });
        }
    }
    workload.order_by_key(|work| work.value.at);
    refuse_twins(&workload, problems);
    workload
}

/// Whether a block is for clients or operators of servers, and nothing else.
pub(super) fn is_of_clients(field: &Field<'_>) -> bool {
    // Beside the verb of a client, `keys` is a number of KV keys.
    let is_verb = |key: &&str| {
        field.has_one_of(&[key]) && (*key != "keys" || !field.has_one_of(&servers::VERBS))
    };
    ALL_KINDS[1..].iter().any(|keys| field.has_one_of(keys)) && !KINDS.iter().any(is_verb)
}

/// Two events of one instant with one name and payload: the protocol takes the second for a copy of the first.
fn refuse_twins(workload: &[Placed<Work>], problems: &mut Problems<'_>) {
    let mut seen = BTreeMap::new();
    for work in workload {
        let WorkKind::Event { name, payload, .. } = &work.value.kind else { continue };
        match seen.entry((work.value.at, name, payload)) {
            Entry::Vacant(vacant) => {
                vacant.insert(&work.path);
            }
            Entry::Occupied(first) => problems.add(
                work.place,
                &format!("{}.event", work.path),
                format!(
                    "\"{name}\" at {} with this payload duplicates {}, and the protocol treats both as one event: give \
                     them different names or payloads",
                    format_duration(work.value.at),
                    first.get()
                ),
            ),
        }
    }
}

fn read_one(
    mut table: Table<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<Vec<Work>> {
    let at = read_at(&mut table, around.duration, problems);
    let around = &Around { names: &around.names.at(at.unwrap_or(0)), ..*around };
    let every = table.field("every");
    let count = table.field("count");
    let times = count.as_ref().map_or(Some(1), |field| repeat::times(field, problems));
    let mut flag = Some(false);
    let kind = match table.exactly_one(&ALL_KINDS.concat(), problems) {
        Some(("event", field)) => {
            flag = switch(&mut table, "coalesce", problems);
            event(&field, &mut table, times?, around, problems)
        }
        Some(("query", field)) => {
            query::read(&field, &mut table, times?, around, problems).map(WorkKind::Query)
        }
        Some(("leave", field)) => {
            let nodes = around.names.select(&field, problems);
            around.names.picker().note_down(nodes.as_deref().unwrap_or_default(), at);
            let exit_after = match table.field("exit_after") {
                Some(field) => field.duration(problems),
                None => Some(EXIT_AFTER),
            };
            nodes.zip(exit_after).map(|(nodes, exit_after)| WorkKind::Leave { nodes, exit_after })
        }
        Some(("set_tags", field)) => admin::set_tags(&field, &mut table, around, problems),
        Some(("keys", field)) => admin::keys(&field, &mut table, around, problems),
        Some(("force_leave", field)) => admin::force_leave(&field, &mut table, around, problems),
        Some(("join", field)) => {
            flag = switch(&mut table, "replay", problems);
            let nodes = around.names.select(&field, problems);
            let seeds = table
                .required("to", "to = [\"host1\"], the nodes to join", problems)
                .and_then(|field| around.names.select(&field, problems));
            nodes.zip(seeds).map(|(nodes, seeds)| WorkKind::Join { nodes, seeds })
        }
        Some(_) | None => None,
    };
    table.finish(&HINTS, problems);
    let work = Work { at: at?, kind: kind?, is_flagged: flag == Some(true) };
    repeat::expand(work, every.as_ref(), count.as_ref().zip(times), around.duration, problems)
        .filter(|_| flag.is_some())
}

const HINTS: [(&str, &str); 18] = [
    ("coalesce", "it is for `event`"),
    ("replay", "it is for `join`"),
    ("payload", "it is for `event` and `query`"),
    ("from", "it is for `event`, `query`, `keys` and `force_leave`; a join uses `to`"),
    (
        "to",
        "it is for `join`; an event goes to all nodes, and a query is filtered by `nodes` and `tags`",
    ),
    ("exit_after", "it is for `leave`"),
    ("seeds", "a join uses `to`, the nodes to join"),
    ("nodes", "it is for `query` and `set_tags`; `leave` and `join` name their nodes themselves"),
    ("tags", "it is for `query`; new tags are written set_tags = { role = \"db\" }"),
    ("ack", "it is for `query`"),
    ("answer", "it is for `query`"),
    ("timeout", "it is for `query`"),
    ("relay_factor", "it is for `query` and `keys`"),
    ("key", "it is for `keys`"),
    ("prune", "it is for `force_leave`"),
    ("for", "to repeat an action, write `count` with `every`"),
    ("name", "the action's key takes the name, as in event = \"deploy\" or query = \"uptime\""),
    (
        "role",
        "it is a tag: write set_tags = { role = \"db\" }, or tags = { role = \"^db\" } beside `query`",
    ),
];

/// Who does it; without the key a node is drawn in the run. The outer `None`: it could not be read.
fn from(
    table: &mut Table<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<Option<NodeIndex>> {
    match table.field("from") {
        Some(field) => around.names.member(&field, problems).map(Some),
        None => Some(None),
    }
}

/// Members that pass on each answer.
fn relay_factor(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<u8> {
    match table.field("relay_factor") {
        Some(field) => field.integer(0, u8::MAX.into(), problems).and_then(|it| it.try_into().ok()),
        None => Some(0),
    }
}

/// A switch that is off unless it is written.
fn switch(table: &mut Table<'_>, key: &'static str, problems: &mut Problems<'_>) -> Option<bool> {
    table.field(key).map_or(Some(false), |field| field.boolean(problems))
}

fn event(
    field: &Field<'_>,
    table: &mut Table<'_>,
    times: u32,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<WorkKind> {
    let name = field.string("the name of the event", problems);
    let payload = match table.field("payload") {
        Some(field) => field.string("a string", problems),
        None => Some(""),
    };
    let from = from(table, around, problems)?;
    let (name, payload) = (name?, payload?.as_bytes());
    let limit = around.config.user_event_bytes_max;
    let longest = repeat::longest(payload, times);
    let raw = name.len() + longest.len();
    let encoded = encoded_len(name, &longest);
    if raw > limit {
        field.refuse(
            format!(
                "event \"{name}\" has {raw} bytes (name {} and payload {}), and the limit is {limit} \
                 (config.user_event_bytes_max, at most 9216): shorten it, or raise the limit",
                name.len(),
                longest.len()
            ),
            problems,
        );
    } else if encoded > limit {
        field.refuse(
            format!(
                "event \"{name}\" is {encoded} bytes on the wire ({raw} of name and payload), and the limit is \
                 {limit} (config.user_event_bytes_max, at most 9216): shorten it, or raise the limit"
            ),
            problems,
        );
    } else if name.is_empty() {
        field.refuse("is empty: an event needs a name", problems);
    }
    field.refuse_controls(name, problems);
    Some(WorkKind::Event { from, name: name.into(), payload: payload.to_vec() })
}

/// Size of the encoded message, at a Lamport time that no scenario's events exceed.
fn encoded_len(name: &str, payload: &[u8]) -> usize {
    user_event_len(&UserEventMessage {
        ltime: LTIME_MAX,
        name,
        payload: Some(payload),
        coalesce: false,
        age: None,
    })
}
