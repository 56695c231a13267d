//! The `[[expect]]` blocks about servers.

use super::{Servers, WritesAgain};
use crate::scenario::field::{Field, Table};
use crate::scenario::objective::{self, Scope};
use crate::scenario::problem::Problems;
use crate::scenario::select::Names;
use crate::scenario::units::PPM;

/// What is expected of servers.
pub(in crate::scenario) const EXPECTATION: &str = "writes_again";

/// Reads one block. `complete`: all clients could be read, so a missing one is really missing.
pub(super) fn read(
    block: &Field<'_>,
    servers: &mut Servers,
    names: &Names,
    complete: bool,
    problems: &mut Problems<'_>,
) {
    let table = block.table("an [[expect]] block", problems);
    if !block.has_one_of(&[EXPECTATION]) {
        let scope = Scope { zones: names.regions(), probes: &servers.probes(), complete };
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
    let field = table.field(EXPECTATION)?;
    table.finish(&[], problems);
    let mut inner = field.table("a table such as { within = \"3s\" }", problems)?;
    let within = inner.required("within", "within = \"3s\"", problems);
    inner.finish(&[("by", "write `within`: it is counted from each loss of the leader")], problems);
    let within = within.and_then(|field| field.positive(problems));
    let reason = reason.unwrap_or_default().into();
    Some(WritesAgain { line, reason, seeds_ppm: seeds_ppm?, within: within? })
}
