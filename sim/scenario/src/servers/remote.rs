//! The `[[work]]` blocks of clients that ask other datacenters.

use uwasa_core::time::{MILLISECOND, SECOND};

use super::clients::{self, VERBS};
use super::{Around, ReadMode, Servers};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::{Nanos, NodeIndex};

/// A block with one of these is read here.
pub(super) const KEYS: [&str; 2] = ["datacenter", "failover"];
const EVERY: Nanos = 500 * MILLISECOND;
/// Long enough to show how soon the agent gives up by itself.
const TIMEOUT: Nanos = 10 * SECOND;

/// The place of a datacenter among those of its scenario.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Federation {
    /// Its position in `names`.
    pub index: usize,
    /// The names of all datacenters, in the order of the file.
    pub names: Vec<String>,
    /// Its keys that [`RemoteClients`] use.
    pub(crate) remote_keys: Vec<String>,
}

/// Clients that send requests to other datacenters, through the agent of their host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteClients {
    /// The line of the block in the scenario file.
    pub line: usize,
    /// The host of each.
    pub on: Vec<NodeIndex>,
    /// When they begin.
    pub at: Nanos,
    /// When they stop.
    pub until: Nanos,
    /// The pause between an answer and the next request.
    pub every: Nanos,
    /// How long one waits for an answer.
    pub timeout: Nanos,
    /// What they do.
    pub verb: RemoteVerb,
    /// The keys or services that they pick from.
    pub names: Vec<String>,
    /// The datacenter that they ask, or those of a failover in their order; positions in [`Federation::names`].
    pub datacenters: Vec<usize>,
}

/// What [`RemoteClients`] do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RemoteVerb {
    /// Write a key with `?dc=`.
    Put,
    /// Read a key with `?dc=`.
    Read(ReadMode),
    /// Look up `SERVICE.service.DATACENTER.consul`.
    Dns,
    /// Look up a prepared query in DNS, which fails over when their own datacenter has no instance.
    Failover,
}

impl RemoteVerb {
    /// As in reports.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Read(ReadMode::Default) => "read",
            Self::Read(ReadMode::Consistent) => "consistent read",
            Self::Read(ReadMode::Stale) => "stale read",
            Self::Dns => "DNS",
            Self::Failover => "DNS failover",
        }
    }
}

/// Reads one block into `servers`.
pub(super) fn read(
    block: &Field<'_>,
    around: &Around<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<()> {
    let Some(federation) = &servers.federation else {
        block.refuse(
            "names another datacenter, and the scenario has only one: add [[datacenter]] blocks",
            problems,
        );
        return None;
    };
    let mut table = block.table("a [[work]] block", problems)?;
    let (at, until) = clients::span(&mut table, around, problems);
    let every = clients::time(&mut table, "every", EVERY, problems);
    let timeout = clients::time(&mut table, "timeout", TIMEOUT, problems);
    let on = clients::hosts(&mut table, around, problems);
    let (key, target) = table.exactly_one(&KEYS, problems)?;
    let datacenters = datacenters(key, &target, federation, problems);
    let job = job(key, &mut table, problems);
    table.finish(&[("mode", "it is for `read`")], problems);
    let ((verb, names), line) = (job?, block.place().line());
    let (on, at, until, every, timeout) = (on?, at?, until?, every?, timeout?);
    servers.remote.push(RemoteClients {
        line,
        on,
        at,
        until,
        every,
        timeout,
        verb,
        names,
        datacenters: datacenters?,
    });
    Some(())
}

fn datacenters(
    key: &str,
    field: &Field<'_>,
    federation: &Federation,
    problems: &mut Problems<'_>,
) -> Option<Vec<usize>> {
    let choices: Vec<(&str, usize)> =
        federation.names.iter().map(String::as_str).zip(0..).collect();
    if key == "datacenter" {
        return Some(vec![field.word(&choices, problems)?]);
    }
    clients::one_or_more(field, "datacenter", problems)?
        .iter()
        .map(|it| it.word(&choices, problems))
        .collect()
}

fn job(
    key: &str,
    table: &mut Table<'_>,
    problems: &mut Problems<'_>,
) -> Option<(RemoteVerb, Vec<String>)> {
    let (word, field) = table.exactly_one(&VERBS, problems)?;
    let verb = match (key, word) {
        ("datacenter", "put") => RemoteVerb::Put,
        ("datacenter", "read") => RemoteVerb::Read(clients::mode(table, problems)?),
        ("datacenter", "dns") => RemoteVerb::Dns,
        (_, "dns") => RemoteVerb::Failover,
        _ => {
            field.refuse(format!("cannot have `{key}`: `put`, `read` and `dns` take `datacenter`, and `dns` takes `failover`"), problems);
            return None;
        }
    };
    let mut names = Vec::new();
    if word != "dns" {
        clients::keys(&field, &mut names, problems)?;
        return Some((verb, names));
    }
    let name = field.string("the name of one service", problems)?;
    if !clients::is_dns_label(name) {
        field.refuse(
            format!("\"{name}\" is no DNS label: use 1 to 63 letters, digits and hyphens"),
            problems,
        );
    }
    Some((verb, vec![name.to_owned()]))
}
