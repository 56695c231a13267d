//! Another address that claims the own name: looking whether somebody answers there, and telling that nobody does.
//!
//! A look is an ordinary probe, by name, at an address that stands in no record: pings, relays and a stream.

use core::net::SocketAddr;

use bytes::Bytes;

use crate::layer::{Action, Name, Rival, Send, SwimCx, Upcall};
use crate::msg::swim::{Dead, Source};
use crate::pool::{Pool, Profile, ProfileId, WireAddr};
use crate::swim::merge::trace_record;
use crate::swim::{AliveClaim, Fact, Member, Swim};
use crate::trace::{Accusation, MemberState, Trace};
use crate::wire::swim::dead_len;

/// The look under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Look {
    at: ProfileId,
    /// All pings of one look share it; late answers to an earlier look do not count.
    seq_no: u32,
    answered: bool,
    /// This node is about to give way.
    yields: bool,
}

impl Look {
    pub(super) fn profile(&self) -> ProfileId {
        self.at
    }

    /// Counts an ack if it belongs here.
    pub(super) fn on_ack(&mut self, seq_no: u32) -> bool {
        let mine = self.seq_no == seq_no;
        self.answered |= mine;
        mine
    }
}

impl Swim {
    /// Others suspect the own name at another address: they will not take a refutation from here.
    pub(super) fn on_suspect_namesake(&self, claim: &AliveClaim<'_>, cx: &mut SwimCx<'_>) {
        let rival = Rival { addr: claim.addr, port: claim.port, incarnation: claim.incarnation };
        let own = cx.pool.profile(self.own().profile).socket_addr();
        if cx.config.rules().name_conflict_looks && !self.has_left && rival.socket_addr() != own {
            cx.actions.push(Action::Upcall(Upcall::Conflict { existing: self.me, rival }));
        }
    }

    /// Begins to look whether somebody answers for the own name at the other address. False if there is no room for it.
    ///
    /// `yields`: this node gives way if so. Until [`Swim::end_look`] it is silent towards others of its name: two that look
    /// at each other for the last time get no answer, and never both give way.
    pub(crate) fn look_at(&mut self, rival: &Rival, yields: bool, cx: &mut SwimCx<'_>) -> bool {
        let vsn = cx.pool.profile(self.own().profile).vsn;
        let (addr, port, meta) = (rival.addr, rival.port, Bytes::new());
        let profile = Profile { node: self.me, addr, port, vsn, meta };
        if !self.has_room_for(&profile, cx) {
            return false;
        }
        let (at, seq_no) = (cx.pool.intern_profile(profile), self.next_seq_no());
        self.look = Some(Look { at, seq_no, answered: false, yields });
        cx.send(Send::Look { target: at, seq_no });
        true
    }

    /// Pings once more; `wide`: by a stream and, unless this node yields, by others too.
    pub(crate) fn look_again(&mut self, wide: bool, cx: &mut SwimCx<'_>) {
        let Some(Look { at, seq_no, yields, .. }) = self.look else { return };
        cx.send(Send::Look { target: at, seq_no });
        if !wide {
            return;
        }
        if cx.config.tcp_pings {
            let deadline = cx.now + cx.config.probe_timeout * 2;
            cx.send(Send::StreamPing { target: at, seq_no, deadline });
        }
        if yields {
            // Who yields is silent towards its own name only, and would answer a relay.
            return;
        }
        let me = self.me;
        let relays = self.table.random(cx.config.indirect_checks as usize, cx.rng, |table, id| {
            id != me && table.get(id).is_some_and(|member| member.state == MemberState::Alive)
        });
        for relay in relays {
            if let Some(member) = self.table.get(relay) {
                let relay = member.profile;
                cx.send(Send::IndirectPing { relay, target: at, seq_no, nack: false });
            }
        }
    }

    /// Whether somebody has answered.
    pub(crate) fn is_look_answered(&self) -> bool {
        self.look.is_some_and(|look| look.answered)
    }

    /// The look is over.
    pub(crate) fn end_look(&mut self) {
        self.look = None;
    }

    /// Whether a ping comes from another node of the own name and is to stay without an answer.
    pub(crate) fn is_silent_towards(&self, source: &Source<'_>, pool: &Pool) -> bool {
        if !self.look.is_some_and(|look| look.yields) || source.node != pool.name(self.me) {
            return false;
        }
        let own = pool.profile(self.own().profile).socket_addr();
        let from = WireAddr::from_wire(source.addr).map(|addr| addr.ip());
        from.is_some_and(|ip| SocketAddr::new(ip, source.port) != own)
    }

    /// Tells everybody that the node which had the own name until `incarnation` is gone, as it would have done itself. Only
    /// after a farewell do all members, Go's too, let the name go to another address.
    pub(crate) fn bury_namesake(&mut self, incarnation: u32, cx: &mut SwimCx<'_>) {
        let gone = self.incarnation.max(incarnation);
        // The farewell comes back from others, and must not concern this node.
        self.incarnation = gone.saturating_add(1);
        let member = Member { incarnation: self.incarnation, ..self.own() };
        self.table.update(self.me, member, cx.now, cx.pool);
        trace_record(self.me, member, cx);
        let (node, from) = (self.me, Name::Known(self.me));
        let name = cx.pool.name(node);
        let bytes = dead_len(&Dead { incarnation: gone, node: name, from: name });
        self.broadcast(node, bytes, Fact::Dead { node, incarnation: gone, from }, cx);
        cx.trace(Trace::Refuted {
            accusation: Accusation::Dead,
            from: Some(node),
            accused: gone,
            incarnation: self.incarnation,
        });
    }

    /// Tells everybody once more that this node is alive, and where.
    pub(crate) fn announce(&mut self, cx: &mut SwimCx<'_>) {
        self.broadcast_alive(self.me, self.own(), cx);
    }
}
