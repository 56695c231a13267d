//! After a restore, a server has its clients sync, because the catalog has lost what they have registered since the backup.
//!
//! A client compares all its services and checks with the catalog whenever its server greets it. So the server greets its clients
//! again, one after the other, so that a large cluster does not send all its registrations at once.

use uwasa_core::time::{MILLISECOND, SECOND};

use super::Connections;
use crate::agent::io::LinkId;
use crate::agent::shared::Timer;
use crate::rpc::Message;

/// Each member of the cluster adds this much to the time over which the greetings are spread.
const SPREAD_PER_MEMBER: u64 = 20 * MILLISECOND;
/// Within this time, every client has synced by itself.
const SPREAD_MAX: u64 = 60 * SECOND;

/// The pause between two greetings of a server that has `clients` of the cluster's `members`.
fn spacing(members: usize, clients: usize) -> u64 {
    SPREAD_PER_MEMBER.saturating_mul(members as u64).min(SPREAD_MAX) / clients.max(1) as u64
}

impl Connections<'_> {
    /// Schedules a greeting for each client of this server.
    pub(in crate::agent) fn resync_clients(&mut self) {
        let callers = self.shared.links.accepted.iter();
        let clients = callers.filter(|(_, caller)| caller.server == 0 && caller.foreign.is_none());
        let clients = Vec::from_iter(clients.map(|(link, _)| *link));
        let spacing = spacing(self.shared.members.by_name.len(), clients.len());
        for (turn, link) in (0..).zip(clients) {
            self.shared.timers.set(Timer::Resync(link), self.now.plus_nanos(turn * spacing));
        }
    }

    /// Greets a client again, if it is still connected. One that has changed its server has synced for that reason.
    pub(in crate::agent) fn resync(&mut self, link: LinkId) {
        if self.shared.links.accepted.contains_key(&link) {
            self.shared.send(link, Message::Hello(self.shared.hello.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greetings_take_two_seconds_with_100_members_and_never_more_than_a_minute() {
        for (members, clients, seconds) in
            [(100, 1, 2), (100, 50, 2), (1_000, 250, 20), (10_000, 2_000, 60)]
        {
            assert_eq!(spacing(members, clients) * clients as u64, seconds * SECOND);
        }
    }
}
