//! New fields enter the log only when every server stores them. An older one would drop them, and diverge.

use super::Request;
use super::roster::Roster;
use crate::entry::{CA_LEVEL, Change, LOGIN_LEVEL, MESH_LEVEL};
use crate::replica::Replica;
use crate::store::Snapshot;
use crate::store::restore::Step;

/// Whether a request has mesh fields, a CA, templated policies or logins, and some server may not know them.
pub(super) fn is_premature(request: &Request, replica: &Replica, roster: &Roster) -> bool {
    let store = replica.store();
    // A server that has not greeted may be old, unless such fields were admitted before.
    let has_below = |wanted, is_first: &dyn Fn() -> bool| {
        let is_old = |id| roster.level_of(id).map_or_else(is_first, |level| level < wanted);
        replica.servers().all().any(|(id, _)| is_old(id))
    };
    let lacks_mesh = || has_below(MESH_LEVEL, &|| store.services().meshes().next().is_none());
    let lacks_ca = || has_below(CA_LEVEL, &|| !store.needs_ca_level());
    let lacks_logins = || has_below(LOGIN_LEVEL, &|| store.acls().logins.is_empty());
    match request {
        Request::Propose(Change::Restore(rows), _) | Request::Restore(Step::Chunk(_, _, rows)) => {
            let (mesh, ca, logins) = (lacks_mesh(), lacks_ca(), lacks_logins());
            (mesh || ca || logins)
                && Snapshot::decode(rows).is_ok_and(|rows| {
                    mesh && rows.has_mesh()
                        || ca && rows.needs_ca_level()
                        || logins && rows.has_logins()
                })
        }
        Request::Propose(_, details) => {
            details.has_mesh() && lacks_mesh() || details.has_ca() && lacks_ca()
        }
        Request::Acl(command) => {
            command.change.has_templates() && lacks_ca()
                || command.change.has_logins() && lacks_logins()
        }
        _ => false,
    }
}
