//! What the sender and the receiver of application messages are handed of their node, and what both must agree on.

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;

use super::strangers::{Evidence, Strangers};
use crate::base::rng::Rng;
use crate::base::time::Instant;
use crate::command::JoinFailure;
use crate::config::Config;
use crate::io::{Message, Outbox, StreamId};
use crate::msg::swim::{Ack, UserHeader};
use crate::note::Note;
use crate::pool::{Pool, ProfileId};
use crate::stats::{Stats, bump_by};
use crate::swim::Swim;
use crate::tags::BOOT_TAG;
use crate::trace::MemberStatus;
use crate::wire::frames::{FRAME_OVERHEAD_MAX, Frame, Framing};
use crate::wire::packet::PacketRules;
use crate::wire::stream::encode_stream;
use crate::wire::swim::{encode_ack, encode_user_header};
use crate::wire::tags;

/// The largest payload.
pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// A receiver grants nothing more while its application's backlog and the open grants add up to this.
pub const RECEIVER_ROOM: u64 = 56 << 20;
/// A sender asks for this much at a time, or for one longer message. That is its turn at a busy receiver.
pub(super) const TURN_BYTES: u64 = 1 << 20;
/// The type of a message in a datagram. It is far above Serf's own type numbers.
pub(in crate::node) const TYPE: u8 = 0x55;
/// The type of the user message with which a stream of messages begins.
pub(in crate::node) const STREAM_TYPE: u8 = 0x56;
/// What a datagram counts for besides its payload.
pub(super) const DATAGRAM_OVERHEAD: usize = 128;
/// The sequence number of the ack with which a receiver that has too many connections tells a sender to come back.
pub(super) const BUSY: u32 = 1;
/// The timer looks at every connection, so timeouts that are closer together than this share one run.
pub(super) const TICK: Duration = Duration::from_millis(5);

pub(super) struct Env<'a> {
    pub(super) now: Instant,
    pub(super) config: &'a Config,
    pub(super) swim: &'a Swim,
    pub(super) pool: &'a Pool,
    pub(super) out: &'a mut Outbox,
    pub(super) rules: PacketRules<'a>,
    pub(super) nonces: &'a mut Rng,
    pub(super) stats: &'a mut Stats,
    /// The number of streams that the node has dialed.
    pub(super) dialed: &'a mut u64,
    pub(super) strangers: &'a mut Strangers,
    pub(super) wake_at: Option<Instant>,
    /// The datagrams to send after this step, with the names of their receivers.
    pub(super) datagrams: Vec<(Arc<str>, Bytes)>,
}

/// Where the messages for a name go.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) addr: SocketAddr,
    pub(super) profile: Option<ProfileId>,
    /// It is listed as alive, or has sent a message since gossip last had news of it.
    pub(super) is_alive: bool,
}

impl Route {
    pub(super) fn to(
        name: &str,
        swim: &Swim,
        pool: &Pool,
        strangers: Option<&Strangers>,
    ) -> Option<Self> {
        let listed = pool.find(name).and_then(|it| swim.record(it)).map(|record| Self {
            addr: pool.profile(record.profile).socket_addr(),
            profile: Some(record.profile),
            is_alive: record.status == MemberStatus::Alive,
        });
        if listed.is_some_and(|it| it.is_alive) {
            return listed;
        }
        let Some(stranger) = strangers.and_then(|it| it.get(name)) else { return listed };
        Some(Self {
            addr: stranger.addr,
            profile: listed.and_then(|it| it.profile),
            is_alive: true,
        })
    }
}

pub(super) fn is_alive(name: &str, swim: &Swim, pool: &Pool) -> bool {
    Route::to(name, swim, pool, None).is_some_and(|it| it.is_alive)
}

impl<'a> Env<'a> {
    pub(super) fn me(&self) -> &'a str {
        self.pool.name(self.swim.me())
    }

    pub(super) fn route_to(&self, name: &str) -> Option<Route> {
        Route::to(name, self.swim, self.pool, Some(self.strangers))
    }

    /// The tag that tells the processes of a listed member apart, if it has one.
    pub(super) fn boot_of(&self, name: &str) -> Option<Box<str>> {
        let profile = self.pool.profile(self.route_to(name)?.profile?);
        tags::decode(&profile.meta).get(BOOT_TAG).map(Box::from)
    }

    /// How long a member keeps a connection while others wait for one. A healthy member answers within this time.
    pub(super) fn turn_time(&self) -> Duration {
        self.config.tcp_timeout / 10
    }

    /// Asks for the timer at this time at the latest.
    pub(super) fn wake_by(&mut self, at: Instant) {
        self.wake_at = Some(self.wake_at.map_or(at, |it| it.min(at)));
    }

    /// Whether this time has come. If not, it asks for the timer.
    pub(super) fn is_due(&mut self, at: Instant) -> bool {
        if at > self.now {
            self.wake_by(at.max(self.now + TICK));
        }
        at <= self.now
    }

    /// Gives the application a message. `addr` is the address that its sender has named, unless the sender is this node.
    pub(super) fn deliver(&mut self, from: &str, addr: Option<SocketAddr>, payload: Vec<u8>) {
        if let Some(addr) = addr.filter(|_| !is_alive(from, self.swim, self.pool)) {
            self.strangers.remember(from, addr, Evidence::Advertised);
        }
        self.out.message(Message { from: from.into(), payload });
    }

    pub(super) fn send_frames(
        &mut self,
        id: StreamId,
        framing: &mut Framing,
        frames: &[Frame<'_>],
    ) {
        let Self { rules, nonces, .. } = self;
        let sent = self.out.stream_send(id, |out| {
            out.reserve(frames.iter().map(|it| it.payload().len() + FRAME_OVERHEAD_MAX).sum());
            frames.iter().for_each(|it| framing.write(it, rules, nonces, out));
        });
        bump_by(&mut self.stats.stream_bytes_out, sent);
    }

    fn send_bytes(&mut self, id: StreamId, bytes: &[u8]) {
        let sent = self.out.stream_send(id, |out| out.extend_from_slice(bytes));
        bump_by(&mut self.stats.stream_bytes_out, sent);
    }

    /// Answers the message with which a stream has begun.
    pub(super) fn send_ack(&mut self, id: StreamId, seq_no: u32, payload: Option<&[u8]>) {
        let (mut ack, mut bytes) = (Vec::new(), Vec::new());
        encode_ack(&Ack { seq_no, payload }, &mut ack);
        encode_stream(&ack, &self.rules, false, self.nonces, &mut bytes);
        self.send_bytes(id, &bytes);
    }

    /// Begins a connection to this member.
    pub(super) fn send_greeting(&mut self, id: StreamId, to: &str) {
        // A member with a longer name cannot take messages, and resets a stream without names.
        let head = head(STREAM_TYPE, self.me(), to).unwrap_or_else(|| vec![STREAM_TYPE]);
        let user_bytes = u32::try_from(head.len()).expect("two short names");
        let (mut message, mut bytes) = (Vec::new(), Vec::new());
        encode_user_header(&UserHeader { user_bytes }, &mut message);
        message.extend_from_slice(&head);
        encode_stream(&message, &self.rules, true, self.nonces, &mut bytes);
        self.send_bytes(id, &bytes);
    }
}

/// `None`: a name is longer than that of any member that can receive it.
pub(super) fn head(kind: u8, from: &str, to: &str) -> Option<Vec<u8>> {
    let mut head = vec![kind];
    for name in [from, to] {
        head.push(u8::try_from(name.len()).ok()?);
        head.extend_from_slice(name.as_bytes());
    }
    Some(head)
}

/// The names of sender and receiver.
pub(super) fn take_names<'a>(bytes: &mut &'a [u8]) -> Option<(&'a str, &'a str)> {
    let mut name = || {
        let len = usize::from(*bytes.split_off_first()?);
        str::from_utf8(bytes.split_off(..len)?).ok()
    };
    Some((name()?, name()?))
}

pub(super) fn note_given_up(
    to: &str,
    count: usize,
    failure: Option<JoinFailure>,
    out: &mut Outbox,
) {
    if count > 0 {
        out.note(|| Note::MessagesGivenUp { to: to.into(), count, failure });
    }
}
