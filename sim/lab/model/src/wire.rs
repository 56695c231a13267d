//! Opens what a node sends and receives.

use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::config::Config;
use uwasa_core::internal::frames::{Frame, Framing};
use uwasa_core::keyring::Keyring;
use uwasa_core::msg::serf::{
    JoinIntent, LeaveIntent, QueryMessage, QueryResponse, RelayHeader, SerfMessageType,
    UserEventMessage,
};
use uwasa_core::msg::swim::{Ack, Alive, Dead, IndirectPing, MessageType, Ping, Source, Suspect};
use uwasa_core::pool::WireAddr;
use uwasa_core::stats::Stats;
use uwasa_core::wire::packet::{PacketRules, Unpacked};
use uwasa_core::wire::seal::Sealer;
use uwasa_core::wire::stream::{StreamError, StreamMessage, StreamReader};
use uwasa_core::wire::{serf, swim};

/// The length of a message in a compound.
pub(super) const OVERHEAD: usize = 2;

#[derive(Debug)]
pub(super) enum Message<'a> {
    Ping(Ping<'a>),
    IndirectPing(IndirectPing<'a>),
    Ack(Ack<'a>),
    Nack(u32),
    Alive(Alive<'a>),
    Suspect(Suspect<'a>),
    Dead(Dead<'a>),
    Join(JoinIntent<'a>),
    Leave(LeaveIntent<'a>),
    Event(UserEventMessage<'a>),
    Query(QueryMessage<'a>),
    Response(QueryResponse<'a>),
    Relay(RelayHeader<'a>, &'a [u8]),
}

impl<'a> Message<'a> {
    /// `None`: a receiver drops it.
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&kind, body) = bytes.split_first()?;
        Some(match MessageType::from_byte(kind)? {
            MessageType::Ping => Self::Ping(swim::decode_ping(body).ok()?),
            MessageType::IndirectPing => Self::IndirectPing(swim::decode_indirect_ping(body).ok()?),
            MessageType::Ack => Self::Ack(swim::decode_ack(body).ok()?),
            MessageType::Nack => Self::Nack(swim::decode_nack(body).ok()?.seq_no),
            MessageType::Alive => Self::Alive(swim::decode_alive(body).ok()?),
            MessageType::Suspect => Self::Suspect(swim::decode_suspect(body).ok()?),
            MessageType::Dead => Self::Dead(swim::decode_dead(body).ok()?),
            MessageType::User => Self::read_serf(body)?,
            _ => return None,
        })
    }

    pub(super) fn read_serf(bytes: &'a [u8]) -> Option<Self> {
        let (&kind, body) = bytes.split_first()?;
        Some(match SerfMessageType::from_byte(kind)? {
            SerfMessageType::Join => Self::Join(serf::decode_join_intent(body).ok()?),
            SerfMessageType::Leave => Self::Leave(serf::decode_leave_intent(body).ok()?),
            SerfMessageType::UserEvent => Self::Event(serf::decode_user_event(body).ok()?),
            SerfMessageType::Query => Self::Query(serf::decode_query(body).ok()?),
            SerfMessageType::QueryResponse => {
                Self::Response(serf::decode_query_response(body).ok()?)
            }
            SerfMessageType::Relay => {
                serf::decode_relay(body).map(|it| Self::Relay(it.0, it.1)).ok()?
            }
            _ => return None,
        })
    }

    /// For the text of a violation.
    pub(super) fn describe(bytes: &[u8]) -> String {
        match Message::read(bytes) {
            None => "a malformed message".into(),
            Some(Message::Ping(it)) => format!("a ping for {}", it.node),
            Some(Message::IndirectPing(it)) => format!("an indirect ping for {}", it.node),
            Some(Message::Ack(_)) => "an ack".into(),
            Some(Message::Nack(_)) => "a nack".into(),
            Some(Message::Alive(it)) => {
                format!("that {} is alive at incarnation {}", it.node, it.incarnation)
            }
            Some(Message::Suspect(it)) => {
                format!("that {} suspects {} at incarnation {}", it.from, it.node, it.incarnation)
            }
            Some(Message::Dead(it)) => format!(
                "that {} declares {} dead at incarnation {}",
                it.from, it.node, it.incarnation
            ),
            Some(Message::Join(it)) => {
                format!("the join intent of {} at time {}", it.node, it.ltime)
            }
            Some(Message::Leave(it)) => {
                format!("the leave intent of {} at time {}", it.node, it.ltime)
            }
            Some(Message::Event(it)) => format!("the event {:?} of time {}", it.name, it.ltime),
            Some(Message::Query(it)) => format!("the query {:?} of time {}", it.name, it.ltime),
            Some(Message::Response(it)) => format!("a reply to the query of time {}", it.ltime),
            Some(Message::Relay(..)) => "a reply to be relayed".into(),
        }
    }
}

pub(super) fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut bytes = Vec::new();
    encode(&mut bytes);
    bytes.into()
}

/// A message of Serf inside one of SWIM.
pub(super) fn user_message(encode: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    encoded(|out| {
        out.push(MessageType::User as u8);
        encode(out);
    })
}

pub(super) fn address(ip: &[u8], port: u16) -> Option<SocketAddr> {
    Some(SocketAddr::new(WireAddr::from_wire(ip)?.ip(), port))
}

/// Where the reply to a ping goes.
pub(super) fn requester(source: &Source<'_>, from: SocketAddr) -> SocketAddr {
    address(source.addr, source.port).filter(|it| it.port() != 0).unwrap_or(from)
}

/// The keys of a node.
pub(super) struct Codec {
    pub(super) keyring: Keyring,
    all: Sealer,
    primary: Sealer,
    unpacked: Unpacked,
    dropped: Stats,
}

impl Codec {
    pub(super) fn new(keyring: &Keyring) -> Self {
        let primary = keyring.primary().cloned().map(Keyring::with_primary).unwrap_or_default();
        Self {
            keyring: keyring.clone(),
            all: Sealer::new(keyring),
            primary: Sealer::new(&primary),
            unpacked: Unpacked::default(),
            dropped: Stats::default(),
        }
    }

    /// The messages of a datagram. An own one must have the label, and be encrypted with the primary key.
    pub(super) fn open(&mut self, bytes: &Bytes, is_own: bool, config: &Config) -> Vec<Bytes> {
        let rules = rules(if is_own { &self.primary } else { &self.all }, is_own, config);
        self.unpacked.unpack(bytes, &rules, &mut self.dropped);
        let message = |index| {
            let message = self.unpacked.message(bytes, index);
            if !message.is_empty() && bytes.as_ptr_range().contains(&message.as_ptr()) {
                bytes.slice_ref(message)
            } else {
                Bytes::copy_from_slice(message)
            }
        };
        (0..self.unpacked.len()).map(message).collect()
    }

    pub(super) fn read(
        &self,
        reader: &mut StreamReader,
        bytes: &[u8],
        is_own: bool,
        config: &Config,
    ) -> Result<Option<StreamMessage>, StreamError> {
        reader.push(bytes, &rules(if is_own { &self.primary } else { &self.all }, is_own, config))
    }

    /// The next frame of a connection for application messages, if it is complete and readable.
    pub(super) fn read_frame<'a, 'bytes: 'a>(
        &self,
        framing: &mut Framing,
        bytes: &mut &'bytes [u8],
        buffer: &'a mut Vec<u8>,
        is_own: bool,
        config: &Config,
    ) -> Option<Frame<'a>> {
        let rules = rules(if is_own { &self.primary } else { &self.all }, is_own, config);
        framing.read(bytes, &rules, buffer).ok()?
    }
}

fn rules<'a>(sealer: &'a Sealer, is_own: bool, config: &'a Config) -> PacketRules<'a> {
    PacketRules {
        label: &config.label,
        skip_inbound_label_check: config.skip_inbound_label_check && !is_own,
        sealer,
        // Only for sending.
        seal_version: 0,
        verify_incoming: if is_own { config.verify_outgoing } else { config.verify_incoming },
        verify_outgoing: config.verify_outgoing,
        compression: config.compression,
    }
}
