//! Automatic rejoins: a ping over a stream first, and a join only if its ack shows the same cluster.
//!
//! docs/protocol.md, "Healing".

use core::net::SocketAddr;
use core::time::Duration;

use super::sessions::Role;
use super::{Node, Turn};
use crate::base::time::Instant;
use crate::command::OpError;
use crate::io::{Cx, OpId};
use crate::msg::swim::Ping;
use crate::note::Note;
use crate::pool::{NodeId, Pool, Vsn, WireAddr};
use crate::wire::standing::{self, Standing};

/// The least time to connect to an absent member. It is below the 1 s after which a SYN is sent again.
const CONNECT_MIN: Duration = Duration::from_millis(950);

/// One call of [`Node::rejoin_seeds`].
#[derive(Debug)]
pub(super) struct SeedCheck {
    under_way: usize,
    trusted: Vec<SocketAddr>,
    replay_events: bool,
}

impl Node {
    /// Joins those of the configured `seeds` that are not live members, if they belong to this cluster. A driver calls this after
    /// its first join and then periodically, each time with all addresses. It ends like [`Command::Join`], with
    /// [`OpError::NoSeeds`] if there is none to join.
    ///
    /// [`Command::Join`]: crate::command::Command::Join
    pub fn rejoin_seeds(
        &mut self,
        op: OpId,
        seeds: &[SocketAddr],
        replay_events: bool,
        cx: &mut Cx<'_>,
    ) {
        if self.shut_down {
            return cx.out.done(op, Err(OpError::ShutDown));
        }
        self.with_turn(cx, |node, turn| {
            let (serf, swim, cx) = node.serf(turn);
            let dialed = serf.seeds_to_dial(seeds, swim, &cx);
            if dialed.is_empty() {
                return turn.out.done(op, Err(OpError::NoSeeds));
            }
            let check = SeedCheck { under_way: dialed.len(), trusted: Vec::new(), replay_events };
            node.joins.checks.insert(op, check);
            for to in dialed {
                node.dial(Role::Seed { op, to }, to, node.connect_deadline(), turn);
            }
        });
    }

    /// The addresses that this node dials besides failed members: reaped members with their ids, and seeds that are not live
    /// members.
    pub fn dialing(&self) -> impl Iterator<Item = (Option<NodeId>, SocketAddr)> {
        let reaped = self.serf.formers().map(|(node, addr)| (Some(node), addr));
        reaped.chain(self.serf.dialed_seeds().map(|addr| (None, addr)))
    }

    /// The ping of a seed has ended, with the body of its ack or without one.
    pub(super) fn on_seed_pinged(
        &mut self,
        op: OpId,
        to: SocketAddr,
        ack: Option<&[u8]>,
        turn: &mut Turn<'_>,
    ) {
        let (serf, swim, mut cx) = self.serf(turn);
        let is_trusted =
            ack.is_some_and(|ack| serf.trusts_seed(to, Standing::decode_ack(ack), swim, &mut cx));
        let Some(check) = self.joins.checks.get_mut(&op) else { return };
        check.under_way -= 1;
        check.trusted.extend(is_trusted.then_some(to));
        if check.under_way == 0
            && let Some(check) = self.joins.checks.remove(&op)
        {
            // Serf finds its cluster again by a reconnect, which skips no event.
            let skips_none = !self.serf.catch_up.is_new && self.config.rules().catch_up_events;
            self.join(op, check.trusted, check.replay_events || skips_none, turn);
        }
    }

    pub(super) fn dial_seek(&mut self, node: NodeId, to: SocketAddr, turn: &mut Turn<'_>) {
        self.dial(Role::Seek { node }, to, self.connect_deadline(), turn);
    }

    fn connect_deadline(&self) -> Instant {
        self.now + self.config.probe_timeout.max(CONNECT_MIN)
    }

    /// The name and sequence number in the ping that precedes a rejoin. The stream alone tells what its ack belongs to.
    pub(super) fn asked_for<'a>(&'a self, role: Role, pool: &'a Pool) -> (&'a str, u32) {
        if let Role::Seek { node } = role {
            return (pool.name(node), standing::SEQ_NO);
        }
        let name = if let Role::Recall { to } = role { self.rejoin.name_at(to) } else { None };
        (name.unwrap_or_default(), standing::SEQ_NO)
    }

    /// An agent has answered to the name of an absent member.
    pub(super) fn on_found(&mut self, node: NodeId, ack: &[u8], turn: &mut Turn<'_>) {
        let (serf, swim, cx) = self.serf(turn);
        let Some(addr) = serf.absent_at(node, swim, &cx) else { return };
        let standing = Standing::decode_ack(ack);
        let is_stranger = match swim.record(node) {
            None => !standing.is_some_and(|it| it.knows_caller),
            // Only the snapshot has told of it, so Serf would not dial it.
            Some(record) if cx.pool.profile(record.profile).vsn == Vsn::default() => {
                swim.has_peers() && standing.is_some_and(|it| it.is_foreign())
            }
            Some(_) => false,
        };
        if !is_stranger {
            self.join_if_absent(node, Role::Heal { node }, turn);
        } else if serf.give_up_on(node) {
            turn.out.note(|| Note::Stranger { addr, former: Some(node) });
        }
    }

    /// The second look at a member of the snapshot. A node that has found its cluster asks by name first.
    pub(super) fn dial_remembered(&mut self, to: SocketAddr, turn: &mut Turn<'_>) {
        if self.swim.has_peers() && self.config.rules().heal_partitions {
            self.dial(Role::Recall { to }, to, self.now + self.config.tcp_timeout, turn);
        } else {
            self.dial_rejoin(to, turn);
        }
    }

    /// The ping of a member of the snapshot has ended, with the body of its ack or without one.
    pub(super) fn on_recalled(&mut self, to: SocketAddr, ack: Option<&[u8]>, turn: &mut Turn<'_>) {
        match ack.map(Standing::decode_ack) {
            Some(Some(standing)) if standing.is_foreign() => {
                turn.out.note(|| Note::Stranger { addr: to, former: None });
            }
            Some(_) => return self.dial_rejoin(to, turn),
            None => {}
        }
        self.on_rejoin_done(to, false, turn);
    }

    /// Joins a member that has just answered, if it is still absent.
    pub(super) fn join_if_absent(&mut self, node: NodeId, role: Role, turn: &mut Turn<'_>) {
        let (serf, swim, cx) = self.serf(turn);
        if let Some(to) = serf.absent_at(node, swim, &cx) {
            self.dial(role, to, self.now + self.config.tcp_timeout, turn);
        }
    }

    /// The standing for a ping over a stream, if it asks for that.
    pub(super) fn standing_for<'a>(&self, ping: &Ping<'_>, pool: &'a Pool) -> Option<Standing<'a>> {
        if ping.seq_no != standing::SEQ_NO || self.config.rules().is_serf() {
            return None;
        }
        let addr = WireAddr::from_wire(ping.source.addr)
            .map(|it| SocketAddr::new(it.ip(), ping.source.port));
        let mut standing =
            self.serf.standing((ping.source.node, addr), self.config.rules(), &self.swim, pool);
        standing.knows_name |= self.rejoin.remembers(ping.source.node);
        Some(standing)
    }

    /// The absent members whose hosts have accepted a connection on which no ack has come for a probe interval.
    pub(crate) fn silent_on_streams(&self) -> impl Iterator<Item = NodeId> {
        let later = self.now + self.config.tcp_timeout;
        self.streams.sessions.values().filter_map(move |it| {
            let Role::Seek { node } = it.role else { return None };
            (it.is_connected && it.deadline + self.config.probe_interval <= later).then_some(node)
        })
    }
}
