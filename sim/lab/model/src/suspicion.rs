//! docs/protocol.md, "Suspicion" and "Verified deaths".

use std::net::SocketAddr;

use uwasa_core::pool::NodeId;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_sim_base::nanos_text;
use uwasa_sim_scenario::Nanos;

use super::process::{Duty, Process};
use super::step::Step;
use super::wire::Message;
use super::{Stop, Verdict};

/// The pings of a node that follows a verdict before its own shortest timeout.
const FOLLOWING_PINGS: u64 = 5;

struct Ping {
    at: Nanos,
    seq_no: u32,
    /// The node's own link seemed to work.
    is_trusted: bool,
}

pub(super) struct Suspicion {
    began_at: Nanos,
    shortest: Nanos,
    /// The shortest timeout under the LAN profile.
    shortest_in_lan: Nanos,
    /// The first accuser, and those that have confirmed.
    accusers: Vec<Box<str>>,
    /// The confirmations that bring the shortest timeout.
    wanted: usize,
    deadline: Nanos,
    /// Confirmations do not move the deadline before this time.
    not_before: Nanos,
    /// The last ping, while it is unanswered.
    ping: Option<Ping>,
    /// When the first ping is due, or the next one of a node that follows a verdict.
    ping_at: Option<Nanos>,
    /// Set while the node follows a verdict: the pings that it still owes.
    pings_left: Option<u64>,
    /// The longest wait for an ack that the node has reckoned with.
    wait_max: Nanos,
    /// When the refutation of a suspect that has answered is fetched.
    fetch_at: Option<Nanos>,
}

impl Suspicion {
    /// How long before a deadline the suspect is pinged, if its ack may take `wait`.
    fn lead(&self, wait: Nanos, step: &Step<'_>) -> Nanos {
        (wait + duration_nanos(step.config.probe_timeout)).min(self.shortest)
    }

    /// When the unanswered ping was sent, if it is recent and counts.
    fn recent_ping(&self, wait: Nanos, step: &Step<'_>) -> Option<Nanos> {
        let extra = wait.saturating_sub(duration_nanos(step.config.probe_timeout));
        self.ping
            .as_ref()
            .filter(|it| it.is_trusted && step.now - it.at <= self.shortest + extra)
            .map(|it| it.at)
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        duty.add(self.deadline, "declare a suspect dead");
        self.ping_at.iter().for_each(|at| duty.add(*at, "ping a suspect"));
        self.fetch_at.iter().for_each(|at| duty.add(*at, "fetch a refutation"));
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the formulas round down")]
fn floor(value: f64) -> u64 {
    value as u64
}

impl Process {
    fn suspicion(&mut self, id: NodeId) -> Option<&mut Suspicion> {
        self.table.get_mut(id)?.suspicion.as_deref_mut()
    }

    pub(super) fn begin_suspicion(
        &mut self,
        id: NodeId,
        from: &str,
        step: &mut Step<'_>,
    ) -> Verdict {
        let (config, members, wait) = (step.config, self.table.len(), self.late_acks.wait(step));
        let thousandths = floor(libm::log10(members as f64).max(1.0) * 1_000.0);
        let shortest =
            u64::from(config.suspicion_mult) * thousandths * duration_nanos(config.probe_interval)
                / 1_000;
        let wanted =
            config.lifeguard.confirmations.unwrap_or(config.suspicion_mult.saturating_sub(2))
                as usize;
        let wanted =
            if config.lifeguard.suspicion_shrink && members >= wanted + 2 { wanted } else { 0 };
        let factor = if wanted == 0 { 1 } else { config.suspicion_max_timeout_mult.into() };
        let mut suspicion = Suspicion {
            began_at: step.now,
            shortest,
            shortest_in_lan: 4 * SECOND * thousandths / 1_000,
            accusers: vec![from.into()],
            wanted,
            deadline: step.now + shortest * factor,
            not_before: 0,
            ping: None,
            ping_at: None,
            pings_left: None,
            wait_max: wait,
            fetch_at: None,
        };
        suspicion.ping_at =
            step.rules.verify_deaths.then(|| step.now + shortest - suspicion.lead(wait, step));
        let row = self.table.row(id);
        row.suspicion = Some(Box::new(suspicion));
        if row.has_new_address(step.now) { self.hasten_suspicion(id, step) } else { Ok(()) }
    }

    /// Returns whether the accuser counts.
    pub(super) fn confirm_suspicion(
        &mut self,
        id: NodeId,
        from: &str,
        step: &mut Step<'_>,
    ) -> Verdict<bool> {
        let counts = |it: &&mut Suspicion| {
            it.accusers.len() <= it.wanted && it.accusers.iter().all(|it| **it != *from)
        };
        let Some(it) = self.suspicion(id).filter(counts) else { return Ok(false) };
        it.accusers.push(from.into());
        let longest = it.shortest * u64::from(step.config.suspicion_max_timeout_mult);
        let [shortest, longest] = [it.shortest, longest].map(|it| it as f64 / 1e9);
        let share = libm::log(it.accusers.len() as f64) / libm::log(it.wanted as f64 + 1.0);
        let timeout = floor((longest - share * (longest - shortest)) * 1_000.0) * MILLISECOND;
        self.shorten_suspicion(id, timeout, step).map(|()| true)
    }

    /// No more confirmations will come.
    pub(super) fn hasten_suspicion(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let Some(it) = self.suspicion(id).filter(|it| it.accusers.len() <= it.wanted) else {
            return Ok(());
        };
        it.wanted = 0;
        self.shorten_suspicion(id, 0, step)
    }

    fn shorten_suspicion(&mut self, id: NodeId, timeout: Nanos, step: &mut Step<'_>) -> Verdict {
        let wait = self.late_acks.wait(step);
        let Some(it) = self.suspicion(id) else { return Ok(()) };
        it.wait_max = it.wait_max.max(wait);
        it.deadline = (it.began_at + timeout.max(it.shortest)).max(it.not_before).min(it.deadline);
        let is_stale = it.ping.is_some() && it.recent_ping(wait, step).is_none();
        if is_stale && it.deadline <= step.now + it.lead(wait, step) {
            self.verify(id, true, step)
        } else {
            Ok(())
        }
    }

    /// A `dead` message has come. Returns whether it must wait for a ping.
    pub(super) fn defers_death(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict<bool> {
        if self.suspicion(id).is_some_and(|it| it.pings_left.is_some()) {
            return Ok(true);
        }
        let wait = self.late_acks.wait(step);
        let is_young = |it: &mut Suspicion| {
            step.now + it.lead(wait, step) < (it.began_at + it.shortest).max(it.not_before)
        };
        if step.rules.verify_deaths && self.suspicion(id).is_some_and(is_young) {
            self.hasten_suspicion(id, step)?;
            self.follow_verdict(id, wait, step);
            return Ok(true);
        }
        let recent = self.suspicion(id).and_then(|it| it.recent_ping(wait, step));
        let answer_by = recent.unwrap_or(step.now) + wait;
        if recent.is_none() {
            self.verify(id, true, step)?;
        }
        self.suspicion(id).into_iter().for_each(|it| it.deadline = it.deadline.min(answer_by));
        Ok(answer_by > step.now)
    }

    /// A node with slower timers than a LAN's leaves the subject of a `dead` message only the time of a LAN.
    fn follow_verdict(&mut self, id: NodeId, wait: Nanos, step: &Step<'_>) {
        let Some(it) = self.suspicion(id) else { return };
        let lead = it.lead(wait, step);
        let deadline = (it.began_at + it.shortest_in_lan).max(step.now + lead).max(it.not_before);
        if step.rules.verify_deaths && deadline < it.deadline.min(it.began_at + it.shortest) {
            (it.deadline, it.ping_at) = (deadline, Some(deadline - lead));
            it.pings_left = Some(FOLLOWING_PINGS);
        }
    }

    /// The node pings a suspect.
    fn verify(&mut self, id: NodeId, is_trusted: bool, step: &mut Step<'_>) -> Verdict {
        let seq_no = self.take_ping(id, None, true, step)?;
        let wait = self.late_acks.wait(step);
        if let Some(it) = self.suspicion(id) {
            let answer_by = step.now + wait;
            let pause = duration_nanos(step.config.probe_timeout) / (FOLLOWING_PINGS - 1);
            it.pings_left = it.pings_left.map(|it| it.saturating_sub(1));
            it.ping_at = (it.pings_left > Some(0)).then_some(step.now + pause.max(1));
            it.wait_max = it.wait_max.max(wait);
            (it.not_before, it.deadline) =
                (it.not_before.max(answer_by), it.deadline.max(answer_by));
            (it.ping, it.fetch_at) = (Some(Ping { at: step.now, seq_no, is_trusted }), None);
        }
        Ok(())
    }

    /// A datagram that a timer has caused: a ping that belongs to no probe verifies a suspicion, or is part of a search.
    pub(super) fn follow_datagram(&mut self, index: usize, step: &mut Step<'_>) -> Verdict {
        let datagram = &step.outputs.datagrams[index];
        let pinged = match Message::read(&datagram.messages[0]) {
            _ if datagram.explained > 0 => return Ok(()),
            Some(Message::Ping(_)) if datagram.messages.len() == 1 => {
                return self.advance_search(step.now + 1, step);
            }
            Some(Message::Ping(it)) => step.pool.find(it.node),
            Some(Message::Response(_) | Message::Relay(..)) => return Ok(()),
            _ => return self.check_gossip_target(datagram.to, step),
        };
        match pinged.filter(|id| step.rules.verify_deaths && self.suspicion(*id).is_some()) {
            Some(id) => {
                let is_trusted = self.probes.health == 0 || self.late_acks.slowest(step).is_some();
                self.verify(id, is_trusted, step)
            }
            None => Ok(()),
        }
    }

    pub(super) fn on_suspect_ack(&mut self, seq_no: u32, step: &Step<'_>) {
        let (timeout, wait) =
            (duration_nanos(step.config.probe_timeout), self.late_acks.wait(step));
        for it in self.table.iter_mut().filter_map(|it| it.suspicion.as_mut()) {
            if it.ping.take_if(|it| it.seq_no == seq_no).is_some() {
                it.not_before = step.now + it.shortest.max(3 * timeout);
                (it.deadline, it.fetch_at) =
                    (it.deadline.max(it.not_before), Some(step.now + wait));
                (it.ping_at, it.pings_left) = (None, None);
            }
        }
    }

    /// The node has dialed an address.
    pub(super) fn fetch_refutation(&mut self, from: SocketAddr, now: Nanos) {
        let rows = self.table.iter_mut().filter(|it| it.addr() == from);
        rows.filter_map(|it| it.suspicion.as_mut())
            .for_each(|it| _ = it.fetch_at.take_if(|at| *at <= now));
    }

    pub(super) fn expire_suspicion(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let name = step.name(id);
        let Some(it) = self.suspicion(id) else {
            return Err(Stop::broken(format!("declares {name} dead without a suspicion")));
        };
        ensure!(
            step.now >= it.deadline,
            "declares {name} dead {} early",
            nanos_text(it.deadline - step.now)
        );
        ensure!(
            it.pings_left.is_none_or(|it| it == 0),
            "follows the verdict about {name} after too few pings"
        );
        let age_max = it.shortest + it.lead(it.wait_max, step) + it.wait_max;
        ensure!(
            !step.rules.verify_deaths
                || it.ping.as_ref().is_some_and(|ping| it.deadline <= ping.at + age_max),
            "declares {name} dead without a recent ping that went unanswered"
        );
        let incarnation = self.table.row(id).incarnation;
        self.on_dead(id, incarnation, step.name(self.me), false, step)
    }
}
