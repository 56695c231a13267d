//! Carries out a [`Control`].

use super::Node;
use crate::io::{Control, Cx};

impl Node {
    /// Each callee decides whether the call advances the node's clock, and what it means for a node that has shut down.
    pub(super) fn on_control(&mut self, control: Control<'_>, cx: &mut Cx<'_>) {
        match control {
            Control::Stop => self.stop(cx),
            Control::MoveTo(addr) => self.move_to(addr, cx),
            Control::RejoinSeeds { op, seeds, replay } => self.rejoin_seeds(op, seeds, replay, cx),
            Control::TestPath(member) => self.test_path(member, cx),
            Control::PingUnsent => self.ping_unsent(),
            Control::LostTime(nanos) => self.add_lost_time(nanos),
            Control::Entropy(seed) => self.renew_nonces(*seed),
            Control::SendsBlock(on) => self.set_sends_block(on, cx.now),
            Control::Recall(past) => self.recall(past),
            Control::SendMessage { to, payload } => {
                self.send_application_message(to, payload.clone(), cx);
            }
            Control::SendDatagram { to, payload } => self.send_to_member(to, payload, cx),
            Control::Drained(id) => self.on_drained(id, cx),
            Control::DeliverOwnMessages => self.deliver_own_messages(cx),
            Control::BeginFlush => _ = self.flush(true),
        }
    }
}
