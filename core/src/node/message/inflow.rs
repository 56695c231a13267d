//! The receiver's end of an open connection: it puts messages together, and holds the sender to its grants.

use core::net::SocketAddr;

use super::env::{Env, MESSAGE_BYTES_MAX, TURN_BYTES};
use crate::base::time::Instant;
use crate::io::StreamId;
use crate::stats::DropReason;
use crate::wire::frames::{Frame, Framing, Grant, LONG, SHORT, cost};

/// No sender needs more at a time than the message that it is completing, a turn, and the next message.
const CLAIM_MAX: u64 = 2 * cost(MESSAGE_BYTES_MAX) + TURN_BYTES;

/// The account of one lane, in sums of [`cost`] since the connection began.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Credit {
    pub(super) taken: u64,
    pub(super) limit: u64,
    pub(super) wanted: u64,
}

impl Credit {
    /// What is granted and has not reached the application yet.
    pub(super) const fn reserved(self) -> u64 {
        self.limit - self.taken
    }

    pub(super) const fn waits(self) -> bool {
        self.wanted > self.limit
    }
}

#[derive(Debug)]
pub(super) struct Inflow {
    pub(super) from: Box<str>,
    /// The sender names it in its first frame.
    pub(super) addr: Option<SocketAddr>,
    sent: Framing,
    received: Framing,
    pub(super) lanes: [Credit; 2],
    /// The long message that is on its way, with its full length.
    partial: Option<(Vec<u8>, usize)>,
    /// When bytes last arrived, or the sender's wait for a grant ended.
    pub(super) heard_at: Instant,
    pub(super) answered_at: Instant,
    /// The application has got messages since the last grant.
    pub(super) owes_receipt: bool,
}

impl Inflow {
    pub(super) fn new(from: &str, token: [u8; 8], now: Instant) -> Self {
        Self {
            from: from.into(),
            addr: None,
            sent: Framing::of_receiver(token),
            received: Framing::of_sender(token),
            lanes: Default::default(),
            partial: None,
            heard_at: now,
            answered_at: now,
            owes_receipt: false,
        }
    }

    /// Whether the sender is known to have a message that the application has not got yet.
    pub(super) fn expects_more(&self) -> bool {
        self.partial.is_some()
            || self.received.is_within_frame()
            || self.lanes.iter().any(|it| it.wanted > it.taken)
    }

    /// Whether it has had a turn, and its sender would have to repeat little if it were closed.
    pub(super) fn has_had_its_turn(&self) -> bool {
        self.lanes.iter().any(|it| it.taken > 0) && self.partial.is_none() && !self.owes_receipt
    }

    pub(super) fn grant(&self, is_busy: bool) -> Grant {
        let (limits, taken) = (self.lanes.map(|it| it.limit), self.lanes.map(|it| it.taken));
        Grant { limits, taken, is_busy }
    }

    pub(super) fn answer(&mut self, id: StreamId, is_busy: bool, env: &mut Env<'_>) {
        let frame = Frame::Grant(self.grant(is_busy));
        env.send_frames(id, &mut self.sent, &[frame]);
        (self.answered_at, self.owes_receipt) = (env.now, false);
    }

    pub(super) fn on_data(
        &mut self,
        mut bytes: &[u8],
        env: &mut Env<'_>,
    ) -> Result<(), DropReason> {
        self.heard_at = env.now;
        let mut buffer = Vec::new();
        while let Some(frame) = self.received.read(&mut bytes, &env.rules, &mut buffer)? {
            self.on_frame(frame, env).ok_or(DropReason::Invalid)?;
        }
        Ok(())
    }

    /// Returns `None` if the frame breaks the protocol.
    fn on_frame(&mut self, frame: Frame<'_>, env: &mut Env<'_>) -> Option<()> {
        let is_granted = |lane: usize, len| cost(len) <= self.lanes[lane].reserved();
        match frame {
            Frame::From(addr) => self.addr = Some(addr),
            _ if self.addr.is_none() => return None,
            Frame::Want { lane, limit } => {
                let credit = &mut self.lanes[lane];
                let most = (credit.limit + cost(MESSAGE_BYTES_MAX)).min(credit.taken + CLAIM_MAX);
                (limit <= most).then_some(())?;
                credit.wanted = credit.wanted.max(limit);
            }
            Frame::Short(payload) if is_granted(SHORT, payload.len()) => {
                self.deliver(SHORT, payload.into(), env);
            }
            Frame::Begin { len, bytes } if self.partial.is_none() => {
                let len = usize::try_from(len).ok().filter(|it| *it <= MESSAGE_BYTES_MAX)?;
                is_granted(LONG, len).then_some(())?;
                self.partial = Some((Vec::with_capacity(len), len));
                self.append(bytes, env)?;
            }
            Frame::More(bytes) => self.append(bytes, env)?,
            Frame::Short(_) | Frame::Begin { .. } | Frame::Grant(_) => return None,
        }
        Some(())
    }

    fn append(&mut self, bytes: &[u8], env: &mut Env<'_>) -> Option<()> {
        let (payload, _) = self.partial.as_mut().filter(|it| it.0.len() + bytes.len() <= it.1)?;
        payload.extend_from_slice(bytes);
        if let Some((payload, _)) = self.partial.take_if(|it| it.0.len() == it.1) {
            self.deliver(LONG, payload, env);
        }
        Some(())
    }

    fn deliver(&mut self, lane: usize, payload: Vec<u8>, env: &mut Env<'_>) {
        self.lanes[lane].taken += cost(payload.len());
        self.owes_receipt = true;
        env.deliver(&self.from, self.addr, payload);
    }
}
