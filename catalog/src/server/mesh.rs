//! The mesh fields of services enter the log only when every server stores them. An older one would drop them, and diverge.

use super::Request;
use super::roster::Roster;
use crate::entry::{Change, MESH_LEVEL};
use crate::replica::Replica;
use crate::store::Snapshot;
use crate::store::restore::Step;

/// Whether a request has mesh fields that some server may not know.
pub(super) fn is_premature(request: &Request, replica: &Replica, roster: &Roster) -> bool {
    // A server that has not greeted may be old, unless such fields were admitted before.
    let is_first = || replica.store().services().meshes().next().is_none();
    let is_old = |id| roster.level_of(id).map_or_else(is_first, |level| level < MESH_LEVEL);
    let has_old = || replica.servers().all().any(|(id, _)| is_old(id));
    match request {
        Request::Propose(Change::Restore(rows), _) | Request::Restore(Step::Chunk(_, _, rows)) => {
            has_old() && Snapshot::decode(rows).is_ok_and(|rows| rows.has_mesh())
        }
        Request::Propose(_, details) => details.has_mesh() && has_old(),
        _ => false,
    }
}
