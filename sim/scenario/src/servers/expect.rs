//! The `[[expect]]` blocks about servers.

use uwasa_core::time::SECOND;

use super::{Around, Servers, WritesAgain};
use crate::Nanos;
use crate::field::{Field, Table};
use crate::objective::{self, Scope};
use crate::problem::Problems;
use crate::units::{PPM, format_duration};

/// What is expected of servers.
pub(crate) const EXPECTATIONS: [&str; 2] = [WRITES, TRAFFIC];
const WRITES: &str = "writes_again";
const TRAFFIC: &str = "server_traffic";

/// No server sends more than `at_most` bytes in any whole second from `after` on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TrafficBound {
    pub line: usize,
    pub reason: String,
    pub seeds_ppm: u32,
    pub at_most: u64,
    pub after: Nanos,
}

impl TrafficBound {
    /// The largest of these bytes per second, from the time on at which the bound applies.
    pub fn peak(&self, bytes_by_second: &[u64]) -> u64 {
        let first = usize::try_from(self.after.div_ceil(1_000_000_000)).unwrap_or(usize::MAX);
        bytes_by_second.iter().skip(first).copied().max().unwrap_or(0)
    }
}

/// Reads one block. `complete`: all clients could be read, so a missing one is really missing.
pub(super) fn read(
    block: &Field<'_>,
    servers: &mut Servers,
    around: &Around<'_>,
    complete: bool,
    problems: &mut Problems<'_>,
) {
    let table = block.table("an [[expect]] block", problems);
    if block.has_one_of(&[TRAFFIC]) {
        return servers
            .traffic_bounds
            .extend(table.and_then(|it| traffic(it, around.duration, problems)));
    }
    if !block.has_one_of(&[WRITES]) {
        let scope = Scope { zones: around.names.regions(), probes: &servers.probes(), complete };
        let read = table.and_then(|table| objective::read(table, &scope, problems));
        servers.objectives.extend(read);
        return;
    }
    servers.expects.extend(table.and_then(|table| writes_again(table, problems)));
    if complete && !servers.has_writers() {
        block.refuse("needs a client that writes: add a [[work]] block with put = \"a\"", problems);
    }
}

/// `writes_again = { within = "3s" }`.
fn writes_again(mut table: Table<'_>, problems: &mut Problems<'_>) -> Option<WritesAgain> {
    let line = table.place().line();
    let reason = table.field("reason").and_then(|field| field.string("a sentence", problems));
    let seeds_ppm = match table.field("seeds_share") {
        Some(field) => field.expected_share(problems),
        None => Some(PPM),
    };
    let field = table.field(WRITES)?;
    table.finish(&[], problems);
    let mut inner = field.table("a table such as { within = \"3s\" }", problems)?;
    let within = inner.required("within", "within = \"3s\"", problems);
    inner.finish(&[("by", "write `within`: it is counted from each loss of the leader")], problems);
    let within = within.and_then(|field| field.positive(problems));
    let reason = reason.unwrap_or_default().into();
    Some(WritesAgain { line, reason, seeds_ppm: seeds_ppm?, within: within? })
}

/// `server_traffic = { at_most = "1MB/s", after = "20s" }`.
fn traffic(
    mut table: Table<'_>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<TrafficBound> {
    let line = table.place().line();
    let reason = table.field("reason").and_then(|field| field.string("a sentence", problems));
    let seeds_ppm = table.field("seeds_share").map_or(Some(PPM), |it| it.expected_share(problems));
    let field = table.field(TRAFFIC)?;
    table.finish(&[], problems);
    let mut inner = field.table("a table such as { at_most = \"1MB/s\" }", problems)?;
    let at_most = inner.required("at_most", "at_most = \"1MB/s\"", problems);
    let after = inner.field("after").map_or(Some(0), |it| it.duration(problems));
    inner.finish(&[], problems);
    let (at_most, after) = (at_most?.size(problems)?, after?);
    if after.div_ceil(SECOND) >= duration? / SECOND {
        let after = format_duration(after);
        field.refuse(format!("the run has no whole second after {after}: lower `after`"), problems);
    }
    Some(TrafficBound {
        line,
        reason: reason.unwrap_or_default().into(),
        seeds_ppm: seeds_ppm?,
        at_most,
        after,
    })
}
