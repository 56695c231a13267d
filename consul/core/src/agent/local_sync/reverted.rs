//! Logs that anti-entropy reverts a direct edit of the catalog, so that its author can find out why it vanished.

use crate::entry::{Change, Deregistration, Registration};
use crate::store::Store;

pub(super) fn log_reverted(change: &Change, store: &Store) {
    let (node, id, what) =
        if let Change::Register(Registration { node, service, checks, .. }) = change {
            // New output of a check is no edit.
            let edited = checks.iter().find(|check| {
                store
                    .checks()
                    .get(&node.name, &check.id)
                    .is_none_or(|row| row.check.status != check.status)
            });
            let id = service.as_ref().map(|service| &service.id).or(edited.map(|check| &check.id));
            (&node.name, id, "restores")
        } else if let Change::Deregister(Deregistration { node, service_id, check_id }) = change {
            (node, service_id.as_ref().or(check_id.as_ref()), "removes")
        } else {
            return;
        };
    if let Some(id) = id {
        tracing::info!(target: "agent", "agent {node} {what} {id} in the catalog: services and checks of its node are changed at the agent");
    }
}
