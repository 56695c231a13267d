//! Lists what a recording of format 1 stores about members.
//!
//! That format has only checkpoints of the node's state, and its inputs. Both are read as untyped MessagePack, because the node's
//! types have changed since. A listed message is a claim that the node has received. Whether the node accepted it depends on the
//! rules of its release.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rmpv::Value;
use rmpv::decode::read_value;
use uwasa_core::msg::serf::SerfMessageType;
use uwasa_core::msg::swim::MessageType;
use uwasa_core::pool::WireAddr;
use uwasa_core::recording::{Recording, RecordingError};
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_core::why::{View, phrase};
use uwasa_core::wire::serf::{decode_join_intent, decode_leave_intent};
use uwasa_core::wire::swim::{decode_alive, decode_dead, decode_push_pull, decode_suspect};
use uwasa_sim_engine::results::history::replayed::Recorded;

/// What a message says about a member.
struct Claim<'a> {
    name: &'a str,
    addr: Option<SocketAddr>,
    view: View,
    text: String,
}

#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) node: String,
    /// The node's time in the oldest frame, in nanoseconds.
    pub(super) start: u64,
    /// Microseconds from then to the last input.
    pub(super) duration: u64,
    pub(super) records: Vec<Recorded>,
    /// The last known address of each member that is listed.
    addresses: BTreeMap<String, Option<SocketAddr>>,
    /// What the last push/pull has said about each member. Each one repeats all members, and only changes are listed.
    exchanged: BTreeMap<String, String>,
}

impl Listing {
    pub(super) fn of(recording: &Recording<'_>) -> Result<Self, RecordingError> {
        let (mut listing, mut start) = (Self::default(), None);
        for frame in recording.bodies() {
            let (is_checkpoint, body) = frame?;
            let mut rest = &body[..];
            while let Ok(value) = read_value(&mut rest) {
                let time = if is_checkpoint { &value["now"] } else { &value[0] };
                let Some(nanos) = time.as_u64() else { continue };
                listing.start = *start.get_or_insert(nanos);
                listing.duration = nanos.saturating_sub(listing.start) / 1_000;
                if is_checkpoint {
                    listing.add_checkpoint(&value);
                } else {
                    listing.add_input(socket_addr(&value[1]), &value[2]);
                }
            }
        }
        // Only a checkpoint names the recorded node.
        if listing.node.is_empty() { Err(RecordingError::NoCheckpoint) } else { Ok(listing) }
    }

    fn add_checkpoint(&mut self, checkpoint: &Value) {
        let (pool, swim) = (&checkpoint["pool"], &checkpoint["parts"][0]);
        let name = |id: &Value| pool["names"][index(id)?].as_str();
        name(&swim["me"]).unwrap_or_default().clone_into(&mut self.node);
        for row in swim["table"]["rows"]["Own"].as_array().into_iter().flatten() {
            let Some(profile) = index(&row["profile"]).map(|it| &pool["profiles"][it]) else {
                continue;
            };
            let Some(name) = name(&profile["node"]).filter(|it| *it != self.node) else { continue };
            let view = view_of_row(row["bits"].as_u64().unwrap_or_default());
            let len = index(&profile["addr"]["len"]).unwrap_or_default();
            self.mention(name, address(&profile["addr"]["bytes"], len, &profile["port"]));
            self.push(name, view, phrase::held(name, view.as_str()));
        }
    }

    /// An input is the name of its kind, or a map from that name to its content.
    fn add_input(&mut self, peer: Option<SocketAddr>, input: &Value) {
        if let Some(messages) = input["Datagram"].as_array() {
            let claims = messages.iter().filter_map(|it| gossiped(it.as_slice()?));
            self.add_claims(peer, claims.collect(), false);
        } else if let Some(message) = input["Message"][1].as_slice() {
            self.add_claims(peer, exchanged(message), true);
        } else if let Some(how) = input["Failed"][1].as_str() {
            let text = format!(
                "has a failed connection with {}: {}",
                self.name_at(peer),
                how.to_lowercase()
            );
            self.add_failure(peer, text);
        } else if !input["Unreadable"].is_nil() {
            self.add_failure(peer, format!("cannot read a stream of {}", self.name_at(peer)));
        } else if input.as_str() == Some("Undecryptable") {
            self.add_failure(peer, format!("cannot decrypt a datagram of {}", self.name_at(peer)));
        } else if input.as_str() == Some("PingUnsent") {
            self.add_failure(None, "cannot send a ping".to_owned());
        }
    }

    fn add_failure(&mut self, peer: Option<SocketAddr>, text: String) {
        let subject = peer.and_then(|it| self.member_at(it)).unwrap_or(&self.node).to_owned();
        self.push(&subject, View::Unknown, text);
    }

    fn add_claims(&mut self, peer: Option<SocketAddr>, claims: Vec<Claim<'_>>, is_exchange: bool) {
        if claims.is_empty() {
            return;
        }
        // The sender may be among the members that this input introduces.
        for claim in &claims {
            self.mention(claim.name, claim.addr);
        }
        let (sender, way) = (self.name_at(peer), if is_exchange { " by push/pull" } else { "" });
        for Claim { name, view, text, .. } in claims {
            if !is_exchange
                || self.exchanged.insert(name.to_owned(), text.clone()).as_ref() != Some(&text)
            {
                self.push(name, view, format!("is told by {sender}{way} that {name} {text}"));
            }
        }
    }

    /// Notes a member's address. The history of a new member begins with the fact that the node's view of it is unknown.
    fn mention(&mut self, name: &str, addr: Option<SocketAddr>) {
        if !self.addresses.contains_key(name) {
            let (subject, text) =
                (name.to_owned(), format!("has not stored its verdicts on {name}"));
            let at = self.duration;
            self.records.push(Recorded {
                at,
                subject,
                view: View::Unknown,
                text,
                is_listed: false,
            });
        }
        let known = self.addresses.entry(name.to_owned()).or_default();
        *known = addr.or(*known);
    }

    fn push(&mut self, subject: &str, view: View, text: String) {
        let (at, subject) = (self.duration, subject.to_owned());
        self.records.push(Recorded { at, subject, view, text, is_listed: true });
    }

    /// The member at an address. A stream that a member has opened comes from any port, so a host's only member also counts.
    fn member_at(&self, addr: SocketAddr) -> Option<&str> {
        let on_host =
            self.addresses.iter().filter(|(_, it)| it.is_some_and(|it| it.ip() == addr.ip()));
        let on_host = Vec::from_iter(on_host);
        let exact = on_host.iter().find(|(_, it)| **it == Some(addr));
        exact.or(on_host.first().filter(|_| on_host.len() == 1)).map(|(name, _)| name.as_str())
    }

    fn name_at(&self, peer: Option<SocketAddr>) -> String {
        let Some(addr) = peer else { return "an unknown peer".to_owned() };
        self.member_at(addr).map_or_else(|| addr.to_string(), str::to_owned)
    }
}

fn index(value: &Value) -> Option<usize> {
    usize::try_from(value.as_u64()?).ok()
}

/// A row of the member table has the SWIM state in its low four bits, and the Serf status in the next four.
fn view_of_row(bits: u64) -> View {
    use MemberStatus::{Alive, Failed, Leaving, Left};
    let [low, ..] = bits.to_le_bytes();
    let states = [MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left];
    let statuses = [None, Some(Alive), Some(Leaving), Some(Left), Some(Failed)];
    let status = statuses.get(usize::from(low >> 4)).copied().flatten();
    View::of(status, states.get(usize::from(low & 0xf)).copied())
}

/// The address of the first `len` numbers in a list, and a port.
fn address(octets: &Value, len: usize, port: &Value) -> Option<SocketAddr> {
    let octets = octets.as_array()?.iter().take(len).map(|it| u8::try_from(it.as_u64()?).ok());
    let ip = WireAddr::from_wire(&octets.collect::<Option<Vec<_>>>()?)?.ip();
    Some(SocketAddr::new(ip, u16::try_from(port.as_u64()?).ok()?))
}

fn socket_addr(value: &Value) -> Option<SocketAddr> {
    ["V4", "V6"].into_iter().find_map(|family| address(&value[family][0], 16, &value[family][1]))
}

impl<'a> Claim<'a> {
    fn of_state(name: &'a str, state: MemberState, incarnation: u32, by: Option<&str>) -> Self {
        let text = phrase::claim(Some(state), incarnation, by);
        Self { name, addr: None, view: View::of(None, Some(state)), text }
    }

    fn located(self, addr: Option<&[u8]>, port: u16) -> Self {
        let addr = addr.and_then(WireAddr::from_wire).map(|it| SocketAddr::new(it.ip(), port));
        Self { addr, ..self }
    }
}

/// The claim of one message of a datagram.
fn gossiped(message: &[u8]) -> Option<Claim<'_>> {
    const ALIVE: u8 = MessageType::Alive as u8;
    const SUSPECT: u8 = MessageType::Suspect as u8;
    const DEAD: u8 = MessageType::Dead as u8;
    const SERF: u8 = MessageType::User as u8;
    const JOIN: u8 = SerfMessageType::Join as u8;
    const LEAVE: u8 = SerfMessageType::Leave as u8;
    let intent = |name, view, text: &str| Claim { name, addr: None, view, text: text.to_owned() };
    Some(match message {
        [ALIVE, body @ ..] => {
            let it = decode_alive(body).ok()?;
            Claim::of_state(it.node, MemberState::Alive, it.incarnation, None)
                .located(it.addr, it.port)
        }
        [SUSPECT, body @ ..] => {
            let it = decode_suspect(body).ok()?;
            Claim::of_state(it.node, MemberState::Suspect, it.incarnation, Some(it.from))
        }
        [DEAD, body @ ..] => {
            let it = decode_dead(body).ok()?;
            // A member announces its leave by declaring itself dead.
            let state = if it.from == it.node { MemberState::Left } else { MemberState::Dead };
            Claim::of_state(it.node, state, it.incarnation, Some(it.from))
        }
        [SERF, JOIN, body @ ..] => {
            intent(decode_join_intent(body).ok()?.node, View::Alive, "is joining")
        }
        [SERF, LEAVE, body @ ..] => {
            intent(decode_leave_intent(body).ok()?.node, View::Leaving, "is leaving")
        }
        _ => return None,
    })
}

/// The claims of a push/pull message.
fn exchanged(message: &[u8]) -> Vec<Claim<'_>> {
    let body = message.strip_prefix(&[MessageType::PushPull as u8]);
    let Some(state) = body.and_then(|body| decode_push_pull(body).ok()) else { return Vec::new() };
    let claims = state.nodes().flatten().filter_map(|it| {
        let state = MemberState::from_wire(it.state)?;
        Some(Claim::of_state(it.name, state, it.incarnation, None).located(it.addr, it.port))
    });
    claims.collect()
}
