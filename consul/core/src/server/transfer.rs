//! Answers a leadership transfer when its outcome is known. Scripts stop the former leader right after it.

use uwasa_core::time::Instant;

use super::{Failed, Output, Server};
use crate::entry::ServerId;
use crate::replica::{Answer, AskId};

/// Raft abandons a transfer after one election timeout; the others are for the election.
const TIMEOUTS: u32 = 3;

pub(super) struct Transfer {
    pub(super) id: AskId,
    /// `None`: any other server.
    to: Option<ServerId>,
    pub(super) until: Instant,
}

impl Server {
    pub(super) fn await_transfer(&mut self, id: AskId, to: Option<ServerId>, now: Instant) {
        self.transfers.push(Transfer { id, to, until: now + self.settings.election * TIMEOUTS });
    }

    pub(super) fn poll_transfers(&mut self, now: Instant) {
        let successor = self.view.status.leader.filter(|leader| *leader != self.id);
        for Transfer { id, to, .. } in
            self.transfers.extract_if(.., |it| successor.is_some() || it.until <= now)
        {
            let has_moved = successor.is_some() && (to.is_none() || to == successor);
            if self.asks.remove(&id) {
                let result = if has_moved { Ok(Answer::Done) } else { Err(Failed::NotTransferred) };
                self.outputs.push(Output::Answer(id, result));
            }
        }
    }
}
