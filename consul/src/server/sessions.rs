//! The leader's log says why a session has ended: its holder only sees that a lock is gone.

use uwasa_catalog::entry::{CRITICAL, Session};
use uwasa_catalog::replica::Replica;
use uwasa_catalog::store::{Store, Topic};

/// Tells of the sessions among the news that were there `before`, and are no longer.
pub(super) fn tell_ends(news: &[Topic], before: &Store, replica: &Replica) {
    for topic in news {
        if let Topic::Session(id) = topic
            && replica.store().sessions().get(*id).is_none()
            && let Some(row) = before.sessions().get(*id)
        {
            let node = &row.session.node;
            match cause(&row.session, replica) {
                Some(why) => {
                    tracing::info!(target: "agent", "session {id} of {node} has ended: {why}")
                }
                None => tracing::debug!(target: "agent", "session {id} of {node} was destroyed"),
            }
        }
    }
}

/// `None`: somebody asked for it.
fn cause(session: &Session, replica: &Replica) -> Option<String> {
    let store = replica.store();
    if replica.has_expired(session.id) {
        return Some(format!("it was not renewed for twice its TTL of {}", session.ttl));
    }
    if store.nodes().get(&session.node).is_none() {
        return Some("its node has left the catalog".to_owned());
    }
    session.checks().find_map(|id| match store.checks().get(&session.node, id) {
        None => Some(format!("check {id} was removed")),
        Some(row) => (row.check.status == CRITICAL).then(|| format!("check {id} is critical")),
    })
}
