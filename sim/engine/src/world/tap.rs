//! Hands the application of a world what the driver of an agent gets from its gossip node: queries, replies and the results of path tests.

use bytes::Bytes;
use uwasa_core::event::{Event, QueryEvent};
use uwasa_core::note::{Note, StreamPing};
use uwasa_core::pool::NodeId;
use uwasa_sim_scenario::NodeIndex;

use super::World;
use super::host::ProcessId;

/// What a node tells its driver.
#[derive(Debug)]
pub enum Tapped {
    Query(Box<QueryEvent>),
    Ack {
        from: Box<str>,
    },
    Response {
        from: Box<str>,
        payload: Bytes,
    },
    /// A member has answered the datagram of a path test, or a ping over TCP.
    PathAcked {
        member: NodeId,
        is_stream: bool,
    },
}

impl World<'_> {
    pub(super) fn tap_event(&mut self, node: NodeIndex, event: &Event) {
        if self.application.is_none() {
            return;
        }
        let told = match event {
            Event::Query(query) => Tapped::Query(query.clone()),
            Event::QueryAck { from, .. } => Tapped::Ack { from: from.clone() },
            Event::QueryResponse { from, payload, .. } => {
                Tapped::Response { from: from.clone(), payload: payload.clone() }
            }
            Event::KeyringChanged { .. }
            | Event::ShutDown(_)
            | Event::Members(_)
            | Event::User(_) => return,
        };
        self.tap(node, told);
    }

    /// Nodes write notes only after [`Self::keep_evidence`].
    pub(super) fn tap_note(&mut self, node: NodeIndex, note: &Note) {
        if let Note::PathAcked { node: member }
        | Note::StreamPinged { node: member, outcome: StreamPing::Acked } = *note
        {
            let is_stream = matches!(note, Note::StreamPinged { .. });
            self.tap(node, Tapped::PathAcked { member, is_stream });
        }
    }

    fn tap(&mut self, host: NodeIndex, told: Tapped) {
        if let Some(application) = &mut self.application {
            application.on_tapped(ProcessId { host, life: self.fabric.presence(host).life }, told);
        }
    }
}
