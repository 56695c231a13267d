//! Finds and logs on the leader why a session has ended: its holder only sees that a lock is gone.

use uuid::Uuid;
use uwasa_core::text::shown;

use super::SessionEnd;
use crate::entry::{CRITICAL, Session};
use crate::replica::Replica;
use crate::store::{Store, Topic, Watched};

/// Most sessions that one batch of changes logs one by one at the level `info`. The Raft thread writes these lines.
const LINES_MAX: usize = 100;

/// On the leader, the changed sessions that existed in `before` and no longer do.
pub(super) fn ended(
    changes: &[Watched],
    before: &Store,
    replica: &Replica,
) -> Vec<(Uuid, SessionEnd)> {
    let (mut ended, mut invalidated) = (Vec::new(), 0);
    if !replica.is_leader() {
        return ended;
    }
    for topic in changes {
        if let Watched::Rows(Topic::Session(id)) = topic
            && replica.store().sessions().get(*id).is_none()
            && let Some(row) = before.sessions().get(*id)
        {
            let end = cause(&row.session, replica);
            invalidated += usize::from(end != SessionEnd::Destroyed);
            log(&row.session, &end, invalidated <= LINES_MAX);
            ended.push((*id, end));
        }
    }
    if invalidated > LINES_MAX {
        let more = invalidated - LINES_MAX;
        tracing::info!(target: "agent", "{more} more sessions have ended; the log level debug lists them");
    }
    ended
}

fn cause(session: &Session, replica: &Replica) -> SessionEnd {
    let store = replica.store();
    if replica.has_expired(session.id) {
        return SessionEnd::Expired;
    }
    if store.nodes().get(&session.node).is_none() {
        return SessionEnd::NodeGone;
    }
    let failed = session.checks().find_map(|id| match store.checks().get(&session.node, id) {
        None => Some(SessionEnd::CheckRemoved(id.to_owned())),
        Some(row) => {
            (row.check.status == CRITICAL).then(|| SessionEnd::CheckCritical(id.to_owned()))
        }
    });
    failed.unwrap_or(SessionEnd::Destroyed)
}

fn log(session: &Session, end: &SessionEnd, is_info: bool) {
    let (id, node) = (session.id, shown(&session.node, ""));
    let Some(why) = end.cause(&session.ttl) else {
        tracing::debug!(target: "agent", "session {id} of {node} was destroyed");
        return;
    };
    let why = shown(&why, "");
    if is_info {
        tracing::info!(target: "agent", "session {id} of {node} has ended: {why}");
    } else {
        tracing::debug!(target: "agent", "session {id} of {node} has ended: {why}");
    }
}
