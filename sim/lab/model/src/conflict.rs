//! docs/protocol.md, "Name conflicts".

use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::command::QueryParams;
use uwasa_core::event::Event;
use uwasa_core::msg::serf::SerfMessageType;
use uwasa_core::msg::swim::{Dead, Source};
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::MemberState;
use uwasa_core::wire::{serf, swim};
use uwasa_sim_scenario::Nanos;

use super::process::{Duty, Process};
use super::step::{Effect, Step};
use super::table::{Row, digits};
use super::wire::{Message, address, encoded};
use super::{Stop, Verdict};

pub(super) const VOTE: &str = "_serf_conflict";
const PINGS: u32 = 4;
/// The gossip intervals, per digit of the cluster's size, until a retired address is known to be dead.
const RETIREMENT: u32 = 5;

#[derive(Clone, Copy)]
pub(super) struct Rival {
    pub(super) addr: SocketAddr,
    pub(super) incarnation: u32,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Asking,
    Waiting,
    Yielding,
    Retiring,
}

pub(super) struct Contest {
    rival: Rival,
    stage: Stage,
    /// The Lamport time of the vote, while it runs.
    vote: Option<u64>,
    /// All responses, those for this node, and those for the rival.
    votes: [u32; 3],
    pings: u32,
    seq_no: Option<u32>,
    is_answered: bool,
    due: Option<Nanos>,
}

impl Contest {
    const fn new(rival: Rival, stage: Stage) -> Self {
        Self {
            rival,
            stage,
            vote: None,
            votes: [0; 3],
            pings: 0,
            seq_no: None,
            is_answered: false,
            due: None,
        }
    }

    pub(super) const fn rival(&self) -> SocketAddr {
        self.rival.addr
    }

    pub(super) fn on_ack(&mut self, seq_no: u32) {
        self.is_answered |= self.seq_no == Some(seq_no);
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        self.due.iter().for_each(|at| duty.add(*at, "take the next step of a name conflict"));
    }

    const fn has_majority(&self) -> bool {
        2 * self.votes[1] > self.votes[0]
    }
}

/// The address in a response to a vote. The outer `None`: it is malformed.
pub(super) fn read_vote(payload: &[u8]) -> Option<Option<SocketAddr>> {
    let body = payload.strip_prefix(&[SerfMessageType::ConflictResponse as u8])?;
    serf::decode_conflict_response(body).ok().map(|it| address(it.addr, it.port))
}

fn shut_down(step: &Step<'_>) -> Verdict {
    ensure!(
        step.has(&|it| matches!(it, Effect::Event(Event::ShutDown(_)))),
        "stays although it has lost a name conflict"
    );
    Err(Stop::Ended)
}

impl Process {
    /// Others hold the own name at another address.
    pub(super) fn on_conflict(&mut self, rival: Rival, step: &mut Step<'_>) -> Verdict {
        let (config, looks) = (step.config, step.rules.name_conflict_looks);
        if !config.name_conflict_resolution
            || config.gossip_interval.is_zero()
            || !self.commands.is_alive()
        {
            return Ok(());
        }
        if let Some(it) = &mut self.contest {
            it.rival.incarnation = it.rival.incarnation.max(rival.incarnation);
            return Ok(());
        }
        let (payload, ltime) =
            (Bytes::copy_from_slice(step.name(self.me).as_bytes()), self.queries.clock);
        let params = QueryParams { name: VOTE.into(), payload, ..QueryParams::default() };
        if looks && rival.addr == self.own().addr() || !self.ask(None, &params, None, step)? {
            return Ok(());
        }
        let mut contest = Contest { vote: Some(ltime), ..Contest::new(rival, Stage::Asking) };
        if looks {
            self.ping_rival(&mut contest, step)?;
        }
        self.contest = Some(contest);
        Ok(())
    }

    fn ping_rival(&self, contest: &mut Contest, step: &mut Step<'_>) -> Verdict {
        let (name, to, known) = (step.name(self.me), contest.rival.addr, contest.seq_no);
        let is_it = |node: &str, seq_no| node == name && known.is_none_or(|it| it == seq_no);
        let ping = step.take_datagram(Some(to), |it| match it {
            Message::Ping(it) if is_it(it.node, it.seq_no) => Some(it.seq_no),
            _ => None,
        });
        contest.seq_no = ping.filter(|it| it.1.messages.len() == 1).map(|(seq_no, datagram)| {
            datagram.is_bare = true;
            seq_no
        });
        ensure!(contest.seq_no.is_some(), "does not ping its namesake at {to}");
        contest.pings += 1;
        contest.due = Some(step.now + duration_nanos(step.config.probe_timeout));
        if contest.pings != 2 {
            return Ok(());
        }
        ensure!(
            !step.config.tcp_pings || step.outputs.dials.contains(&to),
            "does not ping its namesake over TCP"
        );
        let is_relayed = |it: Message<'_>| {
            matches!(it, Message::IndirectPing(it) if is_it(it.node, it.seq_no) && address(it.target.unwrap_or_default(), it.port) == Some(to)).then_some(())
        };
        let asked = std::iter::from_fn(|| step.take_datagram(None, is_relayed).map(drop)).count();
        let wanted =
            if contest.stage == Stage::Asking { step.config.indirect_checks as usize } else { 0 };
        let relays = self
            .table
            .count(|it| it.state == Some(MemberState::Alive) && it.profile.node != self.me);
        ensure!(
            (self.table.sure_choice(wanted, relays)..=wanted).contains(&asked),
            "asks {asked} relays to ping its namesake"
        );
        Ok(())
    }

    pub(super) fn count_vote(&mut self, ltime: u64, payload: &[u8]) {
        let own = self.own().addr();
        let contest = self.contest.as_mut().filter(|it| it.vote == Some(ltime));
        let Some((it, addr)) = contest.zip(read_vote(payload)) else { return };
        let counts = [true, addr == Some(own), addr == Some(it.rival.addr)];
        it.votes.iter_mut().zip(counts).for_each(|(votes, counts)| *votes += u32::from(counts));
    }

    pub(super) fn end_vote(&mut self, ltime: u64, step: &mut Step<'_>) -> Verdict {
        let Some(it) = self.contest.as_mut().filter(|it| it.vote == Some(ltime)) else {
            return Ok(());
        };
        if step.rules.name_conflict_looks {
            (it.vote, it.due) = (None, it.due.or(Some(step.now)));
            return self.advance_contest(step);
        }
        let stays = it.has_majority() || !self.commands.is_alive();
        self.contest = None;
        if stays { Ok(()) } else { shut_down(step) }
    }

    /// Takes the step that is due, if any.
    pub(super) fn advance_contest(&mut self, step: &mut Step<'_>) -> Verdict {
        let is_due = |it: &mut Contest| it.due.is_some_and(|at| at <= step.now);
        let Some(mut it) = self.contest.take_if(is_due) else { return Ok(()) };
        let (config, is_lower) = (step.config, self.own().addr() < it.rival.addr);
        let round = duration_nanos(config.gossip_interval)
            * u64::from(digits(self.table.count(Row::is_live)));
        match it.stage {
            Stage::Asking | Stage::Yielding if !it.is_answered && it.pings < PINGS => {
                self.ping_rival(&mut it, step)?;
            }
            Stage::Asking if !it.is_answered && it.has_majority() => return Ok(()),
            Stage::Asking if !it.is_answered => {
                self.retire(it.rival, step);
                (it.stage, it.vote) = (Stage::Retiring, None);
                it.due = Some(step.now + round * u64::from(RETIREMENT));
            }
            Stage::Asking if it.vote.is_some() => it.due = None,
            Stage::Asking if (it.votes[1], is_lower) > (it.votes[2], false) => return Ok(()),
            Stage::Asking => {
                let votes = u64::from(config.query_timeout_mult) * (1 + u64::from(is_lower));
                (it.stage, it.due) = (Stage::Waiting, Some(step.now + round * votes));
            }
            Stage::Waiting => {
                (it.stage, it.pings, it.seq_no, it.is_answered) = (Stage::Yielding, 0, None, false);
                self.ping_rival(&mut it, step)?;
            }
            Stage::Yielding if it.is_answered => return shut_down(step),
            Stage::Yielding => return self.on_conflict(it.rival, step),
            Stage::Retiring => {
                self.broadcast_alive(self.me, step);
                return Ok(());
            }
        }
        self.contest = Some(it);
        Ok(())
    }

    /// The machine has a new address.
    pub(super) fn move_to(&mut self, addr: SocketAddr, step: &Step<'_>) -> Verdict {
        let past = Rival { addr: self.own().addr(), incarnation: self.own().incarnation };
        let own = &mut self.table.row(self.me).profile;
        (own.addr, own.port) = (addr.ip().into(), addr.port());
        self.retire(past, step);
        let rounds = RETIREMENT * digits(self.table.count(Row::is_live));
        let due = Some(step.now + duration_nanos(step.config.gossip_interval * rounds));
        self.contest = Some(Contest { due, ..Contest::new(past, Stage::Retiring) });
        Ok(())
    }

    fn retire(&mut self, past: Rival, step: &Step<'_>) {
        let (own, node) = (self.table.row(self.me), step.name(self.me));
        let message = Dead { incarnation: own.incarnation.max(past.incarnation), node, from: node };
        own.incarnation = message.incarnation.saturating_add(1);
        self.queues.push_fact(self.me, encoded(|out| swim::encode_dead(&message, out)));
    }

    /// During its last probe of a namesake, a node does not answer that.
    pub(super) fn ignores(&self, source: &Source<'_>, step: &Step<'_>) -> bool {
        self.contest.as_ref().is_some_and(|it| it.stage == Stage::Yielding)
            && source.node == step.name(self.me)
            && address(source.addr, source.port).is_some_and(|it| it != self.own().addr())
    }
}
