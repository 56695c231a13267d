//! The `[[work]]` blocks of clients that use the whole HTTP API of the servers.

use uwasa_core::collections::Order as _;
use uwasa_core::time::{MILLISECOND, SECOND};

use super::{Around, Servers, clients};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::units::format_duration;
use crate::{Nanos, NodeIndex};

/// A block with this key is read here.
pub(crate) const VERB: &str = "api";
const EVERY: Nanos = 200 * MILLISECOND;
const TIMEOUT: Nanos = 2 * SECOND;
const TTL: Nanos = 2 * SECOND;
const LOCK_DELAY: Nanos = 2 * SECOND;
const WAIT: Nanos = 3 * SECOND;
/// The search for a linearization is exponential in the number of concurrent requests.
const CLIENTS_MAX: usize = 5;
const VALUE_SIZE_MAX: u32 = 512 * 1_024;

/// A group of operations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ApiPart {
    Kv,
    Txn,
    Sessions,
    Catalog,
    Queries,
    Limits,
    Stale,
    Blocking,
}

impl ApiPart {
    pub const ALL: [(&str, Self); 8] = [
        ("kv", Self::Kv),
        ("txn", Self::Txn),
        ("sessions", Self::Sessions),
        ("catalog", Self::Catalog),
        ("queries", Self::Queries),
        ("limits", Self::Limits),
        ("stale", Self::Stale),
        ("blocking", Self::Blocking),
    ];

    /// Whether it changes the state, so that it makes sense alone.
    pub const fn writes(self) -> bool {
        !matches!(self, Self::Limits | Self::Stale | Self::Blocking)
    }
}

/// Clients that share one namespace.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiClients {
    /// The host of each.
    pub on: Vec<NodeIndex>,
    pub at: Nanos,
    pub until: Nanos,
    pub every: Nanos,
    pub timeout: Nanos,
    pub name: String,
    pub parts: Vec<ApiPart>,
    pub value_size: u32,
    pub ttl: Nanos,
    pub lock_delay: Nanos,
    pub wait: Nanos,
}

impl ApiClients {
    /// A value begins with the number of its write, in so many digits.
    pub const VALUE_SIZE_MIN: u32 = 10;

    pub fn uses(&self, part: ApiPart) -> bool {
        self.parts.contains(&part)
    }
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
    let (at, until) = clients::span(&mut table, around, problems);
    let every = clients::time(&mut table, "every", EVERY, problems);
    let timeout = clients::time(&mut table, "timeout", TIMEOUT, problems);
    let least = ttl_min.unwrap_or(MILLISECOND);
    let ttl = within(&mut table, "ttl", TTL.max(least), [least, 86_400 * SECOND], problems);
    let lock_delay = within(&mut table, "lock_delay", LOCK_DELAY, [0, 60 * SECOND], problems);
    let wait = within(&mut table, "wait", WAIT, [MILLISECOND, 600 * SECOND], problems);
    let on = clients::hosts(&mut table, around, problems);
    if let Some(count) = on.as_ref().map(Vec::len).filter(|count| *count > CLIENTS_MAX) {
        let remedy = format!("write clients = {CLIENTS_MAX}, and add a block with another name");
        block.refuse(format!("{count} clients are too many for one namespace: {remedy}"), problems);
    }
    let (parts, value_size) = (parts(&mut table, problems), value_size(&mut table, problems));
    let name = name(&table.field(VERB)?, servers, problems);
    table.finish(&[("mode", "these clients read in all modes; see `operations`")], problems);
    servers.agent.session_ttl_min = servers.agent.session_ttl_min.min(ttl?);
    servers.api.push(ApiClients {
        on: on?,
        at: at?,
        until: until?,
        every: every?,
        timeout: timeout?,
        name: name?,
        parts: parts?,
        value_size: value_size?,
        ttl: ttl?,
        lock_delay: lock_delay?,
        wait: wait?,
    });
    Some(())
}

fn name(field: &Field<'_>, servers: &Servers, problems: &mut Problems<'_>) -> Option<String> {
    let name = field.string("a name such as \"app\"", problems)?;
    let problem = if !clients::is_dns_label(name) {
        "is not a name: use 1 to 63 letters, digits and hyphens"
    } else if servers.api.iter().any(|other| other.name.eq_ignore_ascii_case(name)) {
        "is the namespace of another block: give each its own"
    } else {
        return Some(name.to_ascii_lowercase());
    };
    field.refuse(format!("\"{name}\" {problem}"), problems);
    None
}

fn within(
    table: &mut Table<'_>,
    key: &'static str,
    usual: Nanos,
    [low, high]: [Nanos; 2],
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    let Some(field) = table.field(key) else { return Some(usual) };
    let time = field.duration(problems)?;
    if (low..=high).contains(&time) {
        return Some(time);
    }
    let [time, low, high] = [time, low, high].map(format_duration);
    field.refuse(format!("{time} is out of range: write a time from {low} to {high}"), problems);
    None
}

fn parts(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<Vec<ApiPart>> {
    let Some(field) = table.field("operations") else {
        return Some(ApiPart::ALL.map(|(_, part)| part).to_vec());
    };
    let mut parts = Vec::new();
    for one in field.list("a list such as [\"kv\", \"sessions\"]", problems)? {
        parts.push(one.word(&ApiPart::ALL, problems)?);
    }
    if !parts.iter().any(|part| part.writes()) {
        let remedy = "add \"kv\", \"txn\", \"sessions\", \"catalog\" or \"queries\"";
        field.refuse(format!("has no group that writes: {remedy}"), problems);
    }
    parts.order();
    parts.dedup();
    Some(parts)
}

fn value_size(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<u32> {
    let least = ApiClients::VALUE_SIZE_MIN;
    let Some(field) = table.field("value_size") else { return Some(least) };
    let bytes = field.size(problems)?;
    let size = u32::try_from(bytes).ok().filter(|it| (least..=VALUE_SIZE_MAX).contains(it));
    if size.is_none() {
        let remedy = format!("write a size from {least} to \"512KiB\"");
        field.refuse(format!("{bytes} bytes is out of range: {remedy}"), problems);
    }
    size
}
