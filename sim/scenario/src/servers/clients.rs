//! The `[[work]]` blocks that define clients.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;

use super::agent::service_named;
use super::{
    Around, Clients, LookupKind, Lookups, ReadMode, Servers, Service, SessionSettings, Verb,
    Watched, load,
};
use crate::document::Value;
use crate::fault::{read_at, read_end};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::units::format_duration;
use crate::{Nanos, NodeIndex};

/// What clients do: a `[[work]]` block with one of these is theirs.
pub(crate) const VERBS: [&str; 9] =
    ["put", "swap", "read", "lock", "dns", "health", "watch", "watch_prefix", "watch_service"];

const MILLISECOND: Nanos = 1_000_000;
const SECOND: Nanos = 1_000 * MILLISECOND;
const CLIENTS_MAX: u64 = 10_000;
const EVERY: Nanos = 20 * MILLISECOND;
const LOOKUP_EVERY: Nanos = SECOND;
const TIMEOUT: Nanos = SECOND;
/// Longer than an agent holds a request, because `consul lock` sets no timeout of its own.
const LOCK_TIMEOUT: Nanos = 10 * SECOND;
const TTL: Nanos = 10 * SECOND;
const HOLD: Nanos = SECOND;
const SESSION: SessionSettings = SessionSettings { lock_delay: 15 * SECOND, serf_health: true };
/// The API's limits.
const LOCK_DELAY_MAX: Nanos = 60 * SECOND;
const WAIT_MAX: Nanos = 600 * SECOND;
const WAIT: Nanos = 300 * SECOND;
const MODES: [(&str, ReadMode); 3] = [
    ("default", ReadMode::Default),
    ("consistent", ReadMode::Consistent),
    ("stale", ReadMode::Stale),
];

const HINTS: [(&str, &str); 16] = [
    ("count", "clients run until `for` or `until` ends; set their number with `clients`"),
    ("payload", "each write gets a unique value automatically"),
    ("value_size", "it is for `put` and `swap`"),
    ("keys", "it is for `put`, `swap` and `read`"),
    ("rate", "it is for `put`, `read`, `dns` and `health`"),
    ("unknown", "it is for `dns` and `health`"),
    ("mode", "it is for `read`, `health` and watches; for DNS, set agent.dns.allow_stale"),
    ("strict", "it is for `read`"),
    ("ttl", "it is for `lock`"),
    ("hold", "it is for `lock`"),
    ("holders", "it is for `lock`"),
    ("cached", "it is for `health`"),
    ("lock_delay", "it is for `lock`"),
    ("serf_health", "it is for `lock`"),
    ("wait", "it is for watches"),
    ("share_answers", "it is for `watch_service`"),
];

/// What a block's clients do.
enum Job {
    Keys(Vec<u32>, Verb, SessionSettings),
    Lookups(Vec<Watched>, LookupKind, ReadMode),
}

/// Reads one block into `servers`. `ttl_min`: `agent.session_ttl_min`, if the file sets it.
pub(super) fn read(
    block: &Field<'_>,
    ttl_min: Option<Nanos>,
    around: &Around<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<()> {
    let mut table = block.table("a [[work]] block", problems)?;
    let (at, until) = span(&mut table, around, problems);
    let usual = if block.has_one_of(&["dns", "health"]) { LOOKUP_EVERY } else { EVERY };
    let every = time(&mut table, "every", usual, problems);
    let usual = if block.has_one_of(&["lock"]) { LOCK_TIMEOUT } else { TIMEOUT };
    let timeout = time(&mut table, "timeout", usual, problems);
    let mut on = hosts(&mut table, around, problems);
    let load = load::read(block, &mut table, on.as_mut(), timeout, problems);
    let job = table.exactly_one(&VERBS, problems).and_then(|(verb, field)| match verb {
        "put" | "swap" | "read" | "lock" => {
            let keys = keys(&field, &mut servers.keys, problems);
            if verb == "lock" {
                holders(&field, keys.as_deref().unwrap_or_default(), &mut table, servers, problems);
            }
            let (verb, session) = read_verb(verb, &mut table, problems)?;
            Some(Job::Keys(keys?, verb, session))
        }
        _ => lookup(verb, &field, &mut table, servers, problems),
    });
    table.finish(&HINTS, problems);
    let (on, at, until, every, timeout) = (on?, at?, until?, every?, timeout?);
    match job? {
        Job::Keys(keys, verb, session) => {
            let keys = load::add_keys(block, load?, keys, servers, problems)?;
            if let Verb::Lock { ttl, .. } = verb {
                if let Some(least) = ttl_min.filter(|least| ttl < *least) {
                    let (ttl, least) = (format_duration(ttl), format_duration(least));
                    let rule =
                        format!("the ttl of {ttl} is below agent.session_ttl_min of {least}");
                    block.refuse(format!("{rule}: write ttl = \"{least}\" or more"), problems);
                }
                servers.agent.session_ttl_min = servers.agent.session_ttl_min.min(ttl);
            }
            servers.clients.push(Clients { on, at, until, every, timeout, keys, verb, session });
        }
        Job::Lookups(targets, kind, mode) => {
            if load?.open_loop.is_some() {
                servers.loads.lookups.insert(servers.lookups.len(), load?);
            }
            servers.lookups.push(Lookups { on, at, until, every, timeout, kind, mode, targets });
        }
    }
    Some(())
}

/// Notes how many holders these locks admit.
fn holders(
    field: &Field<'_>,
    locks: &[u32],
    table: &mut Table<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) {
    let limit = table.field("holders").map_or(Some(1), |it| it.integer(1, CLIENTS_MAX, problems));
    let Some(limit) = limit.and_then(|it| u32::try_from(it).ok()) else { return };
    for lock in locks {
        let (known, name) =
            (*servers.holders.entry(*lock).or_insert(limit), &servers.keys[*lock as usize]);
        if known != limit {
            let rule =
                format!("\"{name}\" has holders = {known} in an earlier block, and {limit} here");
            field.refuse(format!("{rule}: write the same number, or use another lock"), problems);
        }
    }
}

/// When the clients of a block begin and stop.
pub(super) fn span(
    table: &mut Table<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> (Option<Nanos>, Option<Nanos>) {
    let at = read_at(table, around.duration, problems);
    let ends = [table.field("for"), table.field("until")];
    if ends.iter().all(Option::is_none) {
        return (at, around.duration);
    }
    (at, read_end(ends, at, around.duration, problems))
}

pub(super) fn is_dns_label(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    (1..=63).contains(&name.len()) && name.chars().all(is_allowed)
}

/// The host of each client.
pub(super) fn hosts(
    table: &mut Table<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<Vec<NodeIndex>> {
    let many = table.field("clients").map(|field| field.integer(1, CLIENTS_MAX, problems));
    let (hosts, usual) = if let Some(field) = table.field("from") {
        (around.names.at(0).select_members(&field, problems)?, 1)
    } else {
        // A client ends with its host, so it avoids those that churn replaces.
        let churned: BTreeSet<_> =
            around.names.replacements().flat_map(<[_; 2]>::from).collect_tree();
        let mut homes = around.homes();
        homes.retain(|node| !churned.contains(node));
        if homes.is_empty() {
            homes.extend(0..around.count);
        }
        let regions: BTreeSet<u16> = homes.iter().map(|node| around.region(*node)).collect_tree();
        (homes, regions.len())
    };
    let many = many.map_or(Some(usual), |many| usize::try_from(many?).ok())?;
    Some(hosts.into_iter().cycle().take(many).collect())
}

pub(super) fn time(
    table: &mut Table<'_>,
    key: &'static str,
    usual: Nanos,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    table.field(key).map_or(Some(usual), |field| field.positive(problems))
}

/// The entries of a list, or the value itself.
pub(super) fn one_or_more<'a>(
    field: &Field<'a>,
    what: &str,
    problems: &mut Problems<'_>,
) -> Option<Vec<Field<'a>>> {
    let Value::Array(_) = field.item.value else { return Some(vec![field.clone()]) };
    let fields = field.list("a list", problems)?;
    if fields.is_empty() {
        field.refuse(format!("names no {what}: write one, such as \"a\""), problems);
        return None;
    }
    Some(fields)
}

/// The position of `name` in `known`; a new name goes to the end.
pub(super) fn position_of(name: &str, known: &mut Vec<String>) -> Option<u32> {
    let place = known.iter().position(|it| it == name).unwrap_or(known.len());
    if place == known.len() {
        known.push(name.to_owned());
    }
    u32::try_from(place).ok()
}

/// One key, or a list of them.
pub(super) fn keys(
    field: &Field<'_>,
    known: &mut Vec<String>,
    problems: &mut Problems<'_>,
) -> Option<Vec<u32>> {
    let mut places = BTreeSet::new();
    for one in &one_or_more(field, "key", problems)? {
        let name = one.string("a key, or a list of keys", problems)?;
        if name.is_empty() {
            one.refuse("is empty: a key needs a name", problems);
            return None;
        }
        one.refuse_controls(name, problems);
        places.insert(position_of(name, known)?);
    }
    Some(places.into_iter().collect())
}

pub(super) fn mode(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<ReadMode> {
    table.field("mode").map_or(Some(ReadMode::Default), |field| field.word(&MODES, problems))
}

/// A duration from zero to `most`.
fn at_most(field: &Field<'_>, most: Nanos, problems: &mut Problems<'_>) -> Option<Nanos> {
    let time = field.duration(problems)?;
    if time > most {
        let (time, most) = (format_duration(time), format_duration(most));
        field.refuse(format!("{time} is above the API's limit: write {most} or less"), problems);
    }
    (time <= most).then_some(time)
}

fn read_verb(
    verb: &str,
    table: &mut Table<'_>,
    problems: &mut Problems<'_>,
) -> Option<(Verb, SessionSettings)> {
    match verb {
        "put" => Some((Verb::Put, SESSION)),
        "swap" => Some((Verb::Swap, SESSION)),
        "read" => {
            let (mode, strict) = (mode(table, problems), table.field("strict"));
            let mode = mode?;
            if let Some(field) = strict.as_ref().filter(|_| mode != ReadMode::Stale) {
                field.refuse("is for mode = \"stale\": the other modes are always checked for linearizability", problems);
            }
            let strict = strict.map_or(Some(false), |field| field.boolean(problems))?;
            Some((Verb::Read { mode, strict }, SESSION))
        }
        _ => {
            let ttl = time(table, "ttl", TTL, problems);
            let hold = time(table, "hold", HOLD, problems);
            let delay = table.field("lock_delay").map(|it| at_most(&it, LOCK_DELAY_MAX, problems));
            let serf_health = table.field("serf_health").map(|field| field.boolean(problems));
            let session = SessionSettings {
                lock_delay: delay.unwrap_or(Some(SESSION.lock_delay))?,
                serf_health: serf_health.unwrap_or(Some(SESSION.serf_health))?,
            };
            Some((Verb::Lock { ttl: ttl?, hold: hold? }, session))
        }
    }
}

fn lookup(
    verb: &str,
    field: &Field<'_>,
    table: &mut Table<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<Job> {
    let mode = if verb == "dns" { Some(ReadMode::Default) } else { mode(table, problems) };
    if verb == "health"
        && let Some(cached) = table.field("cached").filter(|it| it.boolean(problems) == Some(true))
    {
        if mode == Some(ReadMode::Consistent) {
            cached.refuse(
                "the API refuses it with mode = \"consistent\": remove one of them",
                problems,
            );
        }
        servers.cached.push(servers.lookups.len());
    }
    if verb == "watch_service"
        && super::views::switch(table, "share_answers", problems) == Some(true)
    {
        servers.views.sharing.push(servers.lookups.len());
    }
    let kind = match verb {
        "dns" => LookupKind::Dns,
        "health" => LookupKind::Health,
        _ => {
            let wait = table.field("wait").map_or(Some(WAIT), |field| {
                field.positive(problems).and_then(|_| at_most(&field, WAIT_MAX, problems))
            });
            LookupKind::Watch { wait: wait? }
        }
    };
    if verb == "watch" || verb == "watch_prefix" {
        let target = if verb == "watch" { Watched::Key } else { Watched::Prefix };
        let keys = keys(field, &mut servers.keys, problems)?;
        return Some(Job::Lookups(keys.into_iter().map(target).collect(), kind, mode?));
    }
    let unknown = (verb != "watch_service").then(|| table.field("unknown")).flatten();
    let is_unknown = unknown.map_or(Some(false), |field| field.boolean(problems))?;
    let mut targets = BTreeSet::new();
    for one in &one_or_more(field, "service", problems)? {
        if is_unknown {
            add_unknown(one, servers, problems)?;
        }
        let service = service_named(one, servers, problems)?;
        let name = &servers.services[service as usize].name;
        if kind == LookupKind::Dns && !is_dns_label(name) {
            let remedy = "use at most 63 letters, digits and hyphens, or look it up with `health`";
            one.refuse(format!("\"{name}\" is no DNS label: {remedy}"), problems);
        }
        targets.insert(Watched::Service(service));
    }
    Some(Job::Lookups(targets.into_iter().collect(), kind, mode?))
}

/// An unknown name is a service without instances, which no agent registers.
fn add_unknown(
    field: &Field<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<()> {
    let name = field.string("the name of a service", problems)?;
    let mut same = servers.services.iter().filter(|it| it.name.eq_ignore_ascii_case(name));
    if name.eq_ignore_ascii_case("consul") || same.any(|it| !it.on.is_empty()) {
        field.refuse(
            format!("service \"{name}\" exists: write another name, or remove `unknown`"),
            problems,
        );
        return None;
    }
    if !is_dns_label(name) {
        field.refuse(
            format!("{name:?} is no DNS label: use 1 to 63 letters, digits and hyphens"),
            problems,
        );
        return None;
    }
    if servers.services.iter().all(|it| it.name != name) {
        servers.services.push(Service { name: name.into(), on: Vec::new(), checks: Vec::new() });
    }
    Some(())
}
