//! A server with damaged files that is asked to recover. It cannot run Raft to look for a leader, as an intact server does.
//!
//! So it leaves its files untouched, and greets as an empty server under a new id. A leader adds that id and sends it Raft frames,
//! which voids the request. Without a frame, [`super::markers`] decides when the server recovers.

use std::sync::Arc;

use super::{Server, Stage};
use crate::replica::ClusterId;
use crate::storage::{Files, RECOVER, StorageError, stored_cluster};

pub(super) struct Damaged {
    pub(super) files: Arc<dyn Files>,
    error: StorageError,
    /// A leader has sent a Raft frame to this server.
    pub(super) has_leader: bool,
}

impl Damaged {
    /// Returns the error, unless a recovery is requested and would get the server going.
    pub(super) fn if_recovering(
        files: Option<Arc<dyn Files>>,
        error: StorageError,
    ) -> Result<Self, StorageError> {
        let is_salvageable = matches!(error, StorageError::Corrupt { is_salvageable: true, .. });
        match files.filter(|files| is_salvageable && files.exists(RECOVER)) {
            Some(files) => Ok(Self { files, error, has_leader: false }),
            None => Err(error),
        }
    }

    /// `own` is the stored cluster id. If the identity is damaged, any cluster may be that of this server.
    pub(super) fn on_frame(&mut self, own: Option<ClusterId>, frame: &[u8]) {
        let cluster = frame.first_chunk().copied().map(u64::from_le_bytes);
        self.has_leader |= own.is_none_or(|own| cluster == Some(own));
    }
}

impl Server {
    pub(super) fn begin_damaged(&mut self, damaged: Damaged) {
        tracing::warn!(target: "agent", "this server's data is damaged: it looks for a leader before it recovers");
        self.cluster = stored_cluster(&*damaged.files);
        self.stage = Stage::Damaged(Box::new(damaged));
        // The roster learns from the greeting which servers are strangers.
        self.announce();
    }

    pub(super) const fn damaged(&self) -> Option<&Damaged> {
        if let Stage::Damaged(damaged) = &self.stage { Some(damaged) } else { None }
    }

    /// Once the request is void or cancelled, only an operator can go on. The next start fails with the same error.
    pub(super) fn report_damage(&mut self) {
        let Some(damaged) = self.damaged().filter(|_| !self.markers.is_recovering) else { return };
        let reason = format!("it does not recover, and its data is damaged: {}", damaged.error);
        if self.announce_wait(Some(&reason)) {
            tracing::error!(target: "agent", "this server takes no part in Raft: {reason}");
        }
    }
}
