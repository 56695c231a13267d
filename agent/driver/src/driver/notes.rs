//! The node's notes as log records and metrics, in Serf's words: what came, what was wrong with it, exchanges of states.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use metrics::{counter, histogram};
use tracing::Level;
use uwasa_core::command::JoinFailure;
use uwasa_core::io::StreamId;
use uwasa_core::msg::serf::SerfMessageType;
use uwasa_core::note::{Note, Purpose, StreamPing};
use uwasa_core::pool::Vsn;
use uwasa_core::time::Instant;
use uwasa_core::wire::stream::UNREADABLE;

use super::narrate::milliseconds;
use super::paths::Path;
use super::peer_errors::PeerErrors;
use super::{Driver, mass_failure, messages};

/// How often the depths of the queues are sampled, as in Serf.
pub(super) const QUEUE_INTERVAL: Duration = Duration::from_secs(30);

impl Driver {
    /// Tells what came with the last input, which `from` sent. To be called before the effects are carried out: with them
    /// streams are forgotten. Returns the number of user events that the node has reported as lost.
    pub(super) fn tell_notes(&mut self, from: Option<SocketAddr>) -> u64 {
        let (mut told, mut withheld) = (false, 0);
        let mut lost = 0;
        self.narrator.is_searching = false;
        while let Some(note) = self.out.take_note() {
            match note {
                Note::Heard { kind, name, bytes } => {
                    self.narrator.counters.serf_received.record(size(bytes));
                    heard(kind, &name, &mut self.narrator.peer_errors);
                }
                Note::Said { bytes } => self.narrator.counters.serf_sent.record(size(bytes)),
                Note::Dropped(fault) => {
                    told = true;
                    if let Some(from) = from {
                        self.narrator.peer_errors.fault(fault, from);
                    }
                }
                Note::Misdirected { name } => {
                    told = true;
                    if let Some(from) = from {
                        self.narrator.peer_errors.misdirected(&name, from);
                    }
                }
                Note::Contradicted { meta, vsn } => self.contradicted(&meta, vsn),
                Note::NameKept { rival } => self.name_kept(rival),
                Note::Stranger { addr, former } => self.warn_of_stranger(addr, former),
                Note::MassFailure { failed, live } => mass_failure::began(failed, live),
                Note::Searching => self.narrator.is_searching = true,
                Note::Searched { pinged, answered } => searched(pinged, answered),
                Note::MassFailureEnded => mass_failure::ended(),
                Note::EventsLost { count } => lost += count,
                Note::EventWithheld => withheld += 1,
                Note::EventSuperseded { name, ltime } => event_superseded(&name, ltime),
                Note::MessagesDelayed { to, failure } => {
                    messages::delayed(&to, &failure, &mut self.narrator)
                }
                Note::MessagesGivenUp { to, count, failure } => {
                    messages::given_up(&to, count, failure, &mut self.narrator)
                }
                Note::MessagesRefused { from } => messages::refused(&from, &mut self.narrator),
                Note::Unanswered { nodes } => self.unanswered = nodes,
                Note::PathAcked { node } => self.path_tests.acked(node, Path::Datagram),
                Note::StreamPinged { node, outcome: StreamPing::Acked } => {
                    self.path_tests.acked(node, Path::Stream)
                }
                Note::Syncing { stream, .. } => {
                    let Some(peer) = self.streams.peer(stream) else { continue };
                    let name = self.name_at(peer);
                    tracing::debug!(
                        target: "memberlist",
                        member = name,
                        address = %peer,
                        "Initiating push/pull sync with: {name} {peer}"
                    );
                }
                Note::Synced { stream } => self.exchange_ended(stream),
                Note::Broken { purpose: Purpose::Inbound, .. } if told => {}
                Note::Broken { stream, purpose, number, failure } => {
                    told = true;
                    self.broken(stream, purpose, number, &failure);
                }
                // Names are checked before a node is built; other notes are of a later core.
                Note::NameRefused | _ => {}
            }
        }
        events_lost(lost);
        events_withheld(withheld, self.listener.is_some());
        self.narrator.count_drops(from, told, self.node.stats());
        lost
    }

    fn name_kept(&self, rival: SocketAddr) {
        let Some(own) = self.node.member(self.node.id(), &self.pool) else { return };
        tracing::warn!(
            target: "serf",
            member = own.name,
            address = %rival,
            "Nobody answers for '{}' at {rival} any more: this node keeps the name, and advertises its address ({})",
            own.name,
            own.profile.socket_addr()
        );
    }

    /// Somebody still tells of a former life of this node, mostly.
    fn contradicted(&self, meta: &[u8], vsn: Vsn) {
        let Some(own) = self.node.member(self.node.id(), &self.pool) else { return };
        let (name, profile) = (own.name, own.profile);
        tracing::warn!(
            target: "memberlist",
            member = name,
            address = %profile.socket_addr(),
            "Refuting an alive message for '{name}' ({}) meta:({} VS {}), vsn:({} VS {})",
            profile.socket_addr(),
            Listed(meta),
            Listed(&profile.meta),
            Listed(&vsn.0),
            Listed(&profile.vsn.0),
        );
    }

    /// A stream ended before its time.
    fn broken(
        &mut self,
        id: StreamId,
        purpose: Purpose,
        number: Option<u8>,
        failure: &JoinFailure,
    ) {
        let Some(peer) = self.streams.peer(id) else { return };
        let why = if purpose == Purpose::Inbound && *failure == JoinFailure::Incompatible {
            UNREADABLE.to_owned()
        } else {
            self.streams.why(id, failure)
        };
        match purpose {
            Purpose::Inbound => self.narrator.peer_errors.broken(number, failure, &why, peer),
            Purpose::PushPull => {
                let name = self.name_at(peer);
                tracing::error!(
                    target: "memberlist",
                    member = name,
                    address = %peer,
                    "Push/Pull with {name} failed: {why}"
                );
                self.exchange_ended(id);
            }
            Purpose::Join => {
                tracing::debug!(
                    target: "memberlist",
                    address = %peer,
                    "Failed to join {}: {why}", peer.ip()
                );
                self.exchange_ended(id);
            }
            // Serf does not tell that nobody answered the dial: the probe's own verdict follows.
            Purpose::Ping if self.streams.progress(id).is_some_and(|(connected, _)| connected) => {
                tracing::error!(
                    target: "memberlist",
                    address = %peer,
                    "Failed fallback ping: {why}"
                );
            }
            Purpose::Ping => {}
        }
    }

    fn exchange_ended(&self, id: StreamId) {
        if let Some((_, took)) = self.streams.progress(id) {
            histogram!("memberlist.pushPullNode").record(milliseconds(took));
        }
    }

    /// The name of the member at an address; empty if none is known there.
    fn name_at(&self, addr: SocketAddr) -> &str {
        let mut members = self.node.members(&self.pool);
        members.find(|member| member.profile.socket_addr() == addr).map_or("", |member| member.name)
    }

    /// Samples the depths of the queues when it is time.
    pub(super) fn sample_queues(&mut self, now: Instant) {
        if now < self.queues_due {
            return;
        }
        self.queues_due = now + QUEUE_INTERVAL;
        let info = self.node.info();
        histogram!("serf.queue.Intent").record(size(info.intent_queue));
        histogram!("serf.queue.Event").record(size(info.event_queue));
        histogram!("serf.queue.Query").record(size(info.query_queue));
    }
}

fn searched(pinged: usize, answered: usize) {
    counter!("uwasa.search.pings").increment(pinged as u64);
    counter!("uwasa.search.answers").increment(answered as u64);
    tracing::debug!(
        target: "memberlist",
        "Searched for reachable members after a failed probe: {answered} of {pinged} answered"
    );
}

fn events_lost(count: u64) {
    if count == 0 {
        return;
    }
    counter!("uwasa.events.missed").increment(count);
    tracing::warn!(
        target: "serf",
        "Missed user events, at least {count}, and can no longer fetch them. This node or their sender was down or cut off, \
         or the sender had not joined yet. Send them again if this host needs them"
    );
}

fn events_withheld(count: usize, is_embedded: bool) {
    if count == 0 {
        return;
    }
    let noun = if count == 1 { "event" } else { "events" };
    // An embedded member has no RPC, and its joins never ask for a replay.
    let advice =
        if is_embedded { "" } else { ". To run withheld events here: serf join -replay MEMBER" };
    tracing::warn!(
        target: "serf",
        "Withholding {count} user {noun} that may have been sent before this node started or joined{advice}"
    );
}

fn event_superseded(name: &str, ltime: u64) {
    tracing::warn!(
        target: "serf",
        "Not running the missed user event {name:?} of Lamport time {ltime}: a newer event of that name has arrived first. \
         Send events with -coalesce=false if each one counts"
    );
}

/// Bytes as Go shows them.
struct Listed<'a>(&'a [u8]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (at, byte) in self.0.iter().enumerate() {
            write!(f, "{}{byte}", if at == 0 { "" } else { " " })?;
        }
        f.write_str("]")
    }
}

#[expect(clippy::cast_precision_loss, reason = "messages and queues are small")]
fn size(count: usize) -> f64 {
    count as f64
}

/// A message of the Serf layer came. The log has a bounded part of them, `serf.msgs.received` counts all.
fn heard(kind: SerfMessageType, name: &str, peer_errors: &mut PeerErrors) {
    if !peer_errors.may_log(Level::DEBUG) {
        return;
    }
    let kind = match kind {
        SerfMessageType::Leave => "messageLeaveType",
        SerfMessageType::Join => "messageJoinType",
        SerfMessageType::UserEvent => "messageUserEventType",
        SerfMessageType::Query => "messageQueryType",
        SerfMessageType::QueryResponse => "messageQueryResponseType",
        SerfMessageType::Relay => "Relaying response to addr",
        // These never come by themselves.
        SerfMessageType::PushPull
        | SerfMessageType::ConflictResponse
        | SerfMessageType::KeyRequest
        | SerfMessageType::KeyResponse => return,
    };
    tracing::debug!(target: "serf", "{kind}: {name}");
}
