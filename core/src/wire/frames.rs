//! The frames on a connection that carries application messages: docs/protocol.md, "Application messages".
//!
//! ```text
//! either  kind | u32 length | body
//! or      0a   | u32 length | sealed( kind | body )
//! ```

use core::net::{IpAddr, SocketAddr};

use smallvec::SmallVec;

use crate::base::rng::Rng;
use crate::msg::swim::MessageType;
use crate::stats::DropReason;
use crate::wire::packet::PacketRules;
use crate::wire::seal;

/// The most payload in one frame.
pub const FRAME_PAYLOAD_MAX: usize = 16 << 10;
/// An upper bound for what a frame adds to its payload.
pub const FRAME_OVERHEAD_MAX: usize = 64;
/// Short and long messages have separate queues and grants, which are indexed by these lanes.
pub const SHORT: usize = 0;
pub const LONG: usize = 1;

const HEADER_BYTES: usize = 5;
const SEALED: u8 = MessageType::Encrypt as u8;

type Fields = SmallVec<[u8; 64]>;

/// What a message counts for in grants: its payload, and the memory that it takes in the receiver's queue besides.
#[must_use]
pub const fn cost(payload_bytes: usize) -> u64 {
    payload_bytes as u64 + 256
}

/// All that a receiver ever says. Its numbers are sums of [`cost`] since the connection began, for each lane.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Grant {
    /// The sender may begin a message only if its end is within this limit.
    pub limits: [u64; 2],
    /// The application has got the messages up to here.
    pub taken: [u64; 2],
    /// The application is too far behind, so the sender must not use datagrams either.
    pub is_busy: bool,
}

/// A receiver's answer to the greeting, as the payload of an ack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Welcome {
    /// Binds sealed frames to this connection.
    pub token: [u8; 8],
    pub grant: Grant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Frame<'a> {
    /// The sender's advertised address, to which the receiver can answer before gossip has introduced the sender.
    From(SocketAddr),
    /// The sender asks for this limit.
    Want {
        lane: usize,
        limit: u64,
    },
    /// A whole short message.
    Short(&'a [u8]),
    /// The first bytes of a long message of `len` bytes.
    Begin {
        len: u32,
        bytes: &'a [u8],
    },
    /// Further bytes of that message.
    More(&'a [u8]),
    Grant(Grant),
}

impl Grant {
    fn encode(&self, out: &mut Fields) {
        for number in self.limits.iter().chain(&self.taken) {
            out.extend_from_slice(&number.to_be_bytes());
        }
        out.push(self.is_busy.into());
    }

    /// Further bytes are left for later releases.
    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut number = || take(&mut bytes).map(u64::from_be_bytes);
        let (limits, taken) = ([number()?, number()?], [number()?, number()?]);
        Some(Self { limits, taken, is_busy: bytes.first()? & 1 == 1 })
    }
}

impl Welcome {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Fields::from_slice(&self.token);
        self.grant.encode(&mut bytes);
        bytes.into_vec()
    }

    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        Some(Self { token: take(&mut bytes)?, grant: Grant::decode(bytes)? })
    }
}

impl<'a> Frame<'a> {
    /// The bytes of a message that it carries.
    #[must_use]
    pub const fn payload(&self) -> &'a [u8] {
        match *self {
            Self::Short(bytes) | Self::Begin { bytes, .. } | Self::More(bytes) => bytes,
            Self::From(_) | Self::Want { .. } | Self::Grant(_) => &[],
        }
    }

    const fn kind(&self) -> u8 {
        match self {
            Self::From(_) => 1,
            Self::Want { .. } => 2,
            Self::Short(_) => 3,
            Self::Begin { .. } => 4,
            Self::More(_) => 5,
            Self::Grant(_) => 6,
        }
    }

    /// The body up to the payload.
    fn fields(&self) -> Fields {
        let mut out = Fields::new();
        match *self {
            Self::From(addr) => {
                out.extend_from_slice(&addr.port().to_be_bytes());
                match addr.ip() {
                    IpAddr::V4(ip) => out.extend_from_slice(&ip.octets()),
                    IpAddr::V6(ip) => out.extend_from_slice(&ip.octets()),
                }
            }
            Self::Want { lane, limit } => {
                out.push((lane == LONG).into());
                out.extend_from_slice(&limit.to_be_bytes());
            }
            Self::Begin { len, .. } => out.extend_from_slice(&len.to_be_bytes()),
            Self::Grant(grant) => grant.encode(&mut out),
            Self::Short(_) | Self::More(_) => {}
        }
        out
    }

    fn decode(kind: u8, mut body: &'a [u8]) -> Option<Self> {
        Some(match kind {
            1 => {
                let port = u16::from_be_bytes(take(&mut body)?);
                let v4 = <[u8; 4]>::try_from(body).map(IpAddr::from);
                let ip = v4.or_else(|_| <[u8; 16]>::try_from(body).map(IpAddr::from)).ok()?;
                Self::From(SocketAddr::new(ip, port))
            }
            2 => {
                let lane = body.split_off_first().map(|it| usize::from(*it));
                let lane = lane.filter(|it| *it <= LONG)?;
                Self::Want { lane, limit: u64::from_be_bytes(take(&mut body)?) }
            }
            3 => Self::Short(body),
            4 => Self::Begin { len: u32::from_be_bytes(take(&mut body)?), bytes: body },
            5 => Self::More(body),
            6 => Self::Grant(Grant::decode(body)?),
            _ => return None,
        })
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

/// Writes or reads the frames of one direction of a connection.
#[derive(Debug)]
pub struct Framing {
    token: [u8; 8],
    /// The number of the next frame. The sender's frames are even and the receiver's odd.
    number: u64,
    /// The beginning of a frame whose rest has not arrived.
    pending: Vec<u8>,
}

impl Framing {
    #[must_use]
    pub const fn of_sender(token: [u8; 8]) -> Self {
        Self { token, number: 0, pending: Vec::new() }
    }

    #[must_use]
    pub const fn of_receiver(token: [u8; 8]) -> Self {
        Self { token, number: 1, pending: Vec::new() }
    }

    /// Whether a frame has arrived in part.
    #[must_use]
    pub const fn is_within_frame(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The associated data of the next frame. Without the key, nobody can repeat a frame, or move it to another place or connection.
    fn context(&self, header: &[u8]) -> Vec<u8> {
        [header, &self.token, &self.number.to_be_bytes()].concat()
    }

    /// Appends a frame. It draws from `rng` only when it seals.
    pub fn write(
        &mut self,
        frame: &Frame<'_>,
        rules: &PacketRules<'_>,
        rng: &mut Rng,
        out: &mut Vec<u8>,
    ) {
        let header = |kind: u8, len: usize| {
            let [a, b, c, d] = u32::try_from(len).expect("a frame is short").to_be_bytes();
            [kind, a, b, c, d]
        };
        let (fields, payload) = (frame.fields(), frame.payload());
        if rules.seals() {
            let plain = [&[frame.kind()], &*fields, payload].concat();
            let header = header(SEALED, seal::sealed_len(rules.seal_version, plain.len()));
            out.extend_from_slice(&header);
            let aad = [&*self.context(&header), rules.label.as_bytes()];
            rules.sealer.seal(rules.seal_version, rng, aad, &plain, out);
        } else {
            out.extend_from_slice(&header(frame.kind(), fields.len() + payload.len()));
            out.extend_from_slice(&fields);
            out.extend_from_slice(payload);
        }
        self.number += 2;
    }

    /// Takes the next frame from `input`, which may be cut anywhere. `None` means that all of `input` is used up. A frame that
    /// was sealed or cut is returned from `buffer`.
    ///
    /// # Errors
    /// The frame is too long, malformed, or not encrypted as `rules` demand. The connection must then be reset.
    pub fn read<'a, 'input: 'a>(
        &mut self,
        input: &mut &'input [u8],
        rules: &PacketRules<'_>,
        buffer: &'a mut Vec<u8>,
    ) -> Result<Option<Frame<'a>>, DropReason> {
        let len = frame_len(input).ok().filter(|_| self.pending.is_empty());
        let whole = len.and_then(|len| input.split_off(..len));
        if whole.is_none() && !self.gather(input)? {
            return Ok(None);
        }
        let gathered = core::mem::take(&mut self.pending);
        let (header, body) = whole.unwrap_or(&gathered).split_at(HEADER_BYTES);
        let kind = header.first().copied().unwrap_or_default();
        let frame = if kind == SEALED {
            buffer.clear();
            let aad = [&*self.context(header), rules.label.as_bytes()];
            rules.sealer.open(body, aad, buffer).map_err(|_| DropReason::Decrypt)?;
            buffer.split_first().and_then(|(kind, body)| Frame::decode(*kind, body))
        } else if rules.sealer.is_enabled() && rules.verify_incoming {
            return Err(DropReason::Decrypt);
        } else {
            *buffer = gathered;
            Frame::decode(kind, whole.unwrap_or(buffer).split_at(HEADER_BYTES).1)
        };
        self.number += 2;
        frame.map(Some).ok_or(DropReason::Decode)
    }

    /// Moves the bytes of the current frame from `input` to `pending`. Returns whether that completes it.
    fn gather(&mut self, input: &mut &[u8]) -> Result<bool, DropReason> {
        loop {
            let missing = frame_len(&self.pending)? - self.pending.len();
            if missing == 0 || input.is_empty() {
                return Ok(missing == 0);
            }
            self.pending.reserve_exact(missing);
            let part;
            (part, *input) = input.split_at(missing.min(input.len()));
            self.pending.extend_from_slice(part);
        }
    }
}

/// The length of the frame that begins with these bytes, or that of a header while the header is incomplete.
fn frame_len(bytes: &[u8]) -> Result<usize, DropReason> {
    let Some(&[_, a, b, c, d]) = bytes.first_chunk() else { return Ok(HEADER_BYTES) };
    let len = usize::try_from(u32::from_be_bytes([a, b, c, d])).ok();
    let len = len.filter(|it| *it <= FRAME_PAYLOAD_MAX + FRAME_OVERHEAD_MAX);
    len.map(|it| HEADER_BYTES + it).ok_or(DropReason::Decode)
}

#[cfg(test)]
mod tests;
