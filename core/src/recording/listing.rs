//! Lists what a recording of format 1 stores about members, where its inputs cannot be replayed.
//!
//! A listed message is a claim that the node has received. Whether the node accepted it depends on the rules of its release.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use super::entry::{Entry, Recorded};
use crate::io::StreamFailure;
use crate::msg::serf::SerfMessageType;
use crate::msg::swim::MessageType;
use crate::pool::{NodeId, WireAddr};
use crate::trace::MemberState;
use crate::why::{Account, Observation, View, phrase};
use crate::wire::serf::{decode_join_intent, decode_leave_intent};
use crate::wire::swim::{decode_alive, decode_dead, decode_suspect, framed_push_pull};

/// What a message says about a member.
struct Claim<'a> {
    name: &'a str,
    addr: Option<SocketAddr>,
    view: View,
    text: String,
}

#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) lines: Vec<Observation>,
    /// What the last push/pull has said about each member. Each one repeats all members, and only changes are listed.
    exchanged: BTreeMap<NodeId, String>,
}

impl Listing {
    /// Lists the members of the checkpoint that `account` has just been given.
    pub(super) fn add_checkpoint(&mut self, account: &Account) {
        for (subject, view) in account.members() {
            let text = phrase::held(account.name(subject), view.as_str());
            self.lines.push(Observation { at: account.end(), subject, view, text });
        }
    }

    pub(super) fn add_input(&mut self, entry: &Entry, account: &mut Account) {
        let at = entry.at;
        let name_of_peer = |account: &Account| {
            entry.peer.map_or_else(|| "an unknown peer".to_owned(), |peer| account.name_at(peer))
        };
        if let Recorded::Failed(_, failure) = entry.input {
            let subject = entry.peer.and_then(|peer| account.member_at(peer));
            let how = match failure {
                StreamFailure::Refused => "refused",
                StreamFailure::Reset => "reset",
                StreamFailure::Unreachable => "unreachable",
            };
            let text = format!("has a failed connection with {}: {how}", name_of_peer(account));
            let subject = subject.unwrap_or(account.observer());
            return self.lines.push(Observation { at, subject, view: View::Unknown, text });
        }
        let (claims, is_exchange): (Vec<_>, _) = if let Recorded::Datagram(messages) = &entry.input
        {
            (messages.iter().filter_map(|message| gossiped(message)).collect(), false)
        } else if let Recorded::Message(_, message) = &entry.input {
            (exchanged(message), true)
        } else {
            return;
        };
        // The sender may be among the members that this input introduces.
        let ids: Vec<_> = claims.iter().map(|it| account.mention(it.name, it.addr)).collect();
        let (sender, way) = (name_of_peer(account), if is_exchange { " by push/pull" } else { "" });
        for (subject, Claim { name, view, text, .. }) in ids.into_iter().zip(claims) {
            if is_exchange && self.exchanged.insert(subject, text.clone()).as_ref() == Some(&text) {
                continue;
            }
            let text = format!("is told by {sender}{way} that {name} {text}");
            self.lines.push(Observation { at, subject, view, text });
        }
    }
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
    let Some(state) = body.and_then(|body| framed_push_pull(body).ok()) else { return Vec::new() };
    let claims = state.nodes().flatten().filter_map(|it| {
        let state = MemberState::from_wire(it.state)?;
        Some(Claim::of_state(it.name, state, it.incarnation, None).located(it.addr, it.port))
    });
    claims.collect()
}
