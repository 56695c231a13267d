//! Members that the snapshot remembers and nobody has heard of since the restart.

use core::net::SocketAddr;

use bytes::Bytes;

use crate::config::NAME_BYTES_KEPT_MAX;
use crate::event::{EventMember, MemberEventKind};
use crate::layer::SwimCx;
use crate::pool::{Profile, Vsn, WireAddr};
use crate::serf::Serf;
use crate::serf::members::set_status;
use crate::stats::{DropReason, bump};
use crate::swim::Swim;
use crate::trace::{IntentKind, MemberStatus, Trace};

impl Serf {
    /// A remembered member did not answer, and no other member has one of that name. It has left if somebody knows of
    /// its leave; else it has failed, like any member that stops to answer, and will be looked for and reaped like one.
    pub(crate) fn miss(
        &mut self,
        name: &str,
        addr: SocketAddr,
        swim: &mut Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let intent = self.intents.get(name);
        // Handlers that go by address would take the failure for that of the live member.
        let is_replaced = !cx.config.rules().is_serf()
            && swim.records().any(|(_, it)| {
                it.status == MemberStatus::Alive
                    && cx.pool.profile(it.profile).socket_addr() == addr
            });
        if is_replaced || intent.is_some_and(|intent| intent.kind == IntentKind::Leave) {
            self.record_gone(name, cx);
            return;
        }
        if name.len() > NAME_BYTES_KEPT_MAX || !cx.config.allows(addr.ip()) {
            cx.stats.drop(DropReason::NotAllowed);
            return;
        }
        if swim.records_len() >= cx.config.members_max {
            cx.stats.drop(DropReason::MembersFull);
            return;
        }
        let node = cx.pool.intern(name);
        // What else it was is not in the snapshot.
        let (addr, port) = (WireAddr::from(addr.ip()), addr.port());
        let profile = Profile { node, addr, port, vsn: Vsn::default(), meta: Bytes::new() };
        let profile = cx.pool.intern_profile(profile);
        // SWIM may know it for dead, although its record here was pruned.
        let profile = swim.plant(node, profile);
        let status = MemberStatus::Failed;
        set_status(node, status, intent.map_or(0, |intent| intent.ltime), swim, cx);
        self.watch_for(node, swim, cx);
        bump(&mut cx.stats.member_failures);
        cx.trace(Trace::Member { kind: MemberEventKind::Failed, subject: node, profile });
        if swim.has_peers() {
            // Who has found nobody is the one that is cut off, perhaps: the next start must know whom to look for.
            self.record_gone(name, cx);
        }
        self.deliver_member(MemberEventKind::Failed, EventMember { node, profile, status }, cx);
    }
}
