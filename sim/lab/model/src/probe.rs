//! docs/protocol.md, "Probe", "Relayed probe" and "Local health".

use std::net::SocketAddr;

use uwasa_core::config::Config;
use uwasa_core::msg::swim::{Ack, IndirectPing, Ping, Source};
use uwasa_core::pool::{NodeId, Profile};
use uwasa_core::time::{SECOND, duration_nanos};
use uwasa_core::trace::{MemberState, Trace};
use uwasa_sim_engine::check::Map;
use uwasa_sim_scenario::Nanos;

use super::gossip::room;
use super::process::{Duty, Process};
use super::step::{Step, Transport};
use super::table::{Row, TEXT_MAX};
use super::wire::{Message, address, requester};
use super::{Stop, Verdict};

/// The versions from which a member understands TCP pings, and nacks.
const TCP_PINGS: u8 = 3;
const NACKS: u8 = 4;

struct Probe {
    target: Profile,
    incarnation: u32,
    seq_no: u32,
    started_at: Nanos,
    /// `None`: the relays have been asked.
    widens_at: Option<Nanos>,
    asked_at: Nanos,
    ends_at: Nanos,
    nacks_wanted: i64,
    nacks: i64,
    has_tcp_ack: bool,
    /// The kernel has refused its ping.
    is_unsent: bool,
}

struct Relay {
    seq_no: u32,
    requester: SocketAddr,
    their_seq_no: u32,
    wants_nack: bool,
    ends_at: Nanos,
}

#[derive(Default)]
pub(super) struct Probes {
    running: Option<Probe>,
    /// The last three starts, oldest first.
    starts: [Option<Nanos>; 3],
    /// When the last probe ended, or with `scaled_period` its period.
    free_at: Nanos,
    relays: Vec<Relay>,
    pub(super) health: u32,
    /// The address of the last path test, until it is dialed.
    pub(super) tested: Option<SocketAddr>,
    /// The members whose paths were tested, by sequence number.
    tests: Map<u32, NodeId>,
}

impl Probes {
    pub(super) fn change_health(&mut self, change: i64, config: &Config) {
        if config.lifeguard.local_health {
            let score = u32::try_from(i64::from(self.health) + change).unwrap_or(0);
            self.health = score.min(config.awareness_max_multiplier - 1);
        }
    }

    pub(super) fn window_end(&self) -> Nanos {
        self.running.as_ref().map_or(0, |it| it.ends_at)
    }

    pub(super) fn target(&self) -> Option<SocketAddr> {
        self.running.as_ref().map(|it| it.target.socket_addr())
    }

    pub(super) fn on_unsent(&mut self, now: Nanos) -> Verdict {
        if let Some(it) = self.running.as_mut().filter(|it| it.widens_at.is_some()) {
            (it.is_unsent, it.widens_at) = (true, Some(now));
        }
        Ok(())
    }

    /// Whether a probe has started at this time or later.
    pub(super) fn has_started(&self, since: Nanos) -> bool {
        self.starts[2].is_some_and(|at| at >= since)
    }

    /// An ack explains one report of its transport. That of a path test must be reported, for the member that was tested.
    pub(super) fn take_report(
        &self,
        seq_no: u32,
        transport: Transport,
        step: &mut Step<'_>,
    ) -> Verdict {
        let reported = step.outputs.acked.extract_if(.., |it| it.0 == transport).next();
        let Some(&tested) = self.tests.get(&seq_no) else { return Ok(()) };
        ensure!(
            reported == Some((transport, tested)),
            "does not report that {} has answered a path test",
            step.name(tested)
        );
        Ok(())
    }

    pub(super) fn on_tcp_ack(&mut self, seq_no: u32) {
        self.running.iter_mut().for_each(|it| it.has_tcp_ack |= it.seq_no == seq_no);
    }
}

impl Process {
    fn is_own(&self, source: &Source<'_>, step: &Step<'_>) -> bool {
        source.node == step.name(self.me)
            && address(source.addr, source.port) == Some(self.own().addr())
    }

    /// Finds the ping of a member, with the suspicion if it `accuses`. Returns its sequence number.
    pub(super) fn take_ping(
        &self,
        id: NodeId,
        seq_no: Option<u32>,
        accuses: bool,
        step: &mut Step<'_>,
    ) -> Verdict<u32> {
        let (row, name, me) =
            (self.table.get(id).expect("a member"), step.name(id), step.name(self.me));
        let own = self.own().addr();
        let ping = step.take_datagram(Some(row.addr()), |it| match it {
            Message::Ping(Ping { seq_no: sent, node, source })
                if node == name && seq_no.is_none_or(|it| it == sent) =>
            {
                (source.node == me && address(source.addr, source.port) == Some(own))
                    .then_some(sent)
            }
            _ => None,
        });
        let Some((seq_no, datagram)) = ping else {
            return Err(Stop::broken(format!("does not ping {name}")));
        };
        if accuses {
            let second = datagram.messages.get(1).and_then(|it| Message::read(it));
            ensure!(
                matches!(second, Some(Message::Suspect(it)) if (it.node, it.incarnation, it.from) == (name, row.incarnation, me)),
                "pings the suspect {name} without telling it of the suspicion"
            );
            datagram.explained = 2;
        }
        Ok(seq_no)
    }

    /// A ping that fills a packet, and one over TCP.
    pub(super) fn test_path(&mut self, id: NodeId, step: &mut Step<'_>) -> Verdict {
        let Some(row) = self.table.get(id).filter(|it| it.status.is_some()) else { return Ok(()) };
        let seq_no = self.take_ping(id, None, false, step)?;
        self.probes.tests.insert(seq_no, id);
        let ping = &mut step.outputs.datagrams[0];
        (ping.is_bare, self.probes.tested) = (true, Some(row.addr()));
        ensure!(
            ping.messages[0].len() >= room(step) && step.outputs.dials == [row.addr()],
            "does not test both paths to {}",
            step.name(id)
        );
        Ok(())
    }

    pub(super) fn start_probe(&mut self, id: NodeId, seq_no: u32, step: &mut Step<'_>) -> Verdict {
        let (config, now, name) = (step.config, step.now, step.name(id));
        let interval = duration_nanos(config.probe_interval);
        self.drop_unsent(step)?;
        ensure!(self.probes.running.is_none(), "probes {name} while another probe runs");
        ensure!(self.probes.starts[0].is_none_or(|at| now - at >= interval), "probes too often");
        let Some(row) = self.table.get(id).filter(|it| it.is_live() && id != self.me) else {
            return Err(Stop::broken(format!("probes {name}, which is no live peer")));
        };
        let accuses = row.state == Some(MemberState::Suspect) && config.lifeguard.buddy;
        self.take_ping(id, Some(seq_no), accuses, step)?;
        let scale = u64::from(self.probes.health) + 1;
        let period = if config.lifeguard.scaled_period { scale } else { 1 };
        self.probes.running = Some(Probe {
            target: row.profile.clone(),
            incarnation: row.incarnation,
            seq_no,
            started_at: now,
            widens_at: Some(now + duration_nanos(config.probe_timeout) * period),
            asked_at: now,
            ends_at: now + interval * scale,
            nacks_wanted: 0,
            nacks: 0,
            has_tcp_ack: false,
            is_unsent: false,
        });
        self.probes.starts = [self.probes.starts[1], self.probes.starts[2], Some(now)];
        self.probes.free_at = now + interval * (period - 1);
        // Two passes, and a third for members that are inserted meanwhile.
        let (turns, age) = (3 * self.table.len_max, duration_nanos(config.gossip_to_the_dead));
        for row in
            self.table.iter_mut().filter(|it| it.state.is_some() && it.profile.node != self.me)
        {
            let is_due = row.profile.node != id && (row.is_live() || now - row.changed_at > age);
            row.passed_over = if is_due { row.passed_over + 1 } else { 0 };
            let verb = if row.is_live() { "probed" } else { "forgotten" };
            ensure!(
                row.passed_over <= turns,
                "has not {verb} {} in three passes",
                step.name(row.profile.node)
            );
        }
        Ok(())
    }

    pub(super) fn widen_probe(&mut self, step: &mut Step<'_>) -> Verdict {
        let is_due = |it: &mut Probe| it.widens_at.is_some_and(|at| at <= step.now);
        let Some(mut probe) = self.probes.running.take_if(is_due) else {
            return Err(Stop::broken("asks relays before probe_timeout has passed".into()));
        };
        let (config, name, target) =
            (step.config, step.name(probe.target.node), probe.target.socket_addr());
        let is_relay = |it: &Row| {
            it.state == Some(MemberState::Alive)
                && ![self.me, probe.target.node].contains(&it.profile.node)
        };
        let mut asked = Vec::new();
        for datagram in 0..step.outputs.datagrams.len() {
            let datagram = &step.outputs.datagrams[datagram];
            let first = Message::read(&datagram.messages[0]).filter(|_| datagram.explained == 0);
            let Some(Message::IndirectPing(it)) = first else {
                continue;
            };
            let is_right = (it.seq_no, it.node) == (probe.seq_no, name)
                && address(it.target.unwrap_or_default(), it.port) == Some(target)
                && self.is_own(&it.source, step);
            let wants_nack = |row: &Row| {
                (config.lifeguard.local_health || probe.is_unsent)
                    && row.profile.vsn.protocol_max() >= NACKS
            };
            let is_fit = |row: &&Row| {
                is_relay(row)
                    && row.addr() == datagram.to
                    && wants_nack(row) == it.nack
                    && !asked.contains(&row.profile.node)
            };
            let relay = self.table.iter().find(is_fit).filter(|_| is_right);
            ensure!(relay.is_some(), "sends a wrong indirect ping for {name} to {}", datagram.to);
            asked.extend(relay.map(|it| it.profile.node));
            probe.nacks_wanted += i64::from(it.nack);
        }
        while step
            .take_datagram(None, |it| matches!(it, Message::IndirectPing(_)).then_some(()))
            .is_some()
        {}
        let wanted = config.indirect_checks as usize;
        let least = self.table.sure_choice(wanted, self.table.count(is_relay));
        ensure!(
            (least..=wanted).contains(&asked.len()),
            "asks {} relays to ping {name}",
            asked.len()
        );
        ensure!(
            !config.tcp_pings
                || probe.target.vsn.protocol_max() < TCP_PINGS
                || step.outputs.dials.contains(&target),
            "does not ping {name} over TCP"
        );
        self.probes.running = Some(Probe { widens_at: None, asked_at: step.now, ..probe });
        Ok(())
    }

    /// A refused ping ends without a verdict unless some member has answered.
    pub(super) fn drop_unsent(&mut self, step: &mut Step<'_>) -> Verdict {
        let is_void = |it: &mut Probe| {
            step.is_timeout
                && it.is_unsent
                && it.nacks == 0
                && !it.has_tcp_ack
                && it.ends_at <= step.now
        };
        let Some(probe) = self.probes.running.take_if(is_void) else { return Ok(()) };
        self.end_window(&probe, step)
    }

    /// The window of a probe has ended without an ack in a datagram.
    fn end_window(&mut self, probe: &Probe, step: &mut Step<'_>) -> Verdict {
        self.probes.free_at = self.probes.free_at.max(step.now);
        // After a pause, timers fire in the order in which they were due.
        self.advance_search(probe.ends_at, step)?;
        self.late_acks.expect(probe.seq_no, probe.started_at);
        if probe.has_tcp_ack {
            self.reach.on_good_probe(true, step.now);
        } else {
            let nacks = [probe.nacks_wanted, probe.nacks];
            self.plan_search(probe.seq_no, probe.asked_at, nacks, step);
        }
        Ok(())
    }

    pub(super) fn judge_probe(&mut self, step: &mut Step<'_>) -> Verdict {
        self.drop_unsent(step)?;
        let Some(probe) =
            self.probes.running.take_if(|it| it.widens_at.is_none() && it.ends_at <= step.now)
        else {
            return Err(Stop::broken("ends a probe before its window".into()));
        };
        self.end_window(&probe, step)?;
        let change = if probe.has_tcp_ack {
            self.mass_failure.unanswered = 0;
            -1
        } else {
            self.mass_failure.unanswered += u32::from(probe.nacks == 0);
            self.on_suspect(probe.target.node, probe.incarnation, step.name(self.me), step)?;
            if probe.nacks_wanted > 0 { (probe.nacks_wanted - probe.nacks).max(0) } else { 1 }
        };
        self.probes.change_health(change, step.config);
        Ok(())
    }

    pub(super) fn on_ping(
        &mut self,
        from: SocketAddr,
        ping: &Ping<'_>,
        step: &mut Step<'_>,
    ) -> Verdict {
        if !ping.node.is_empty() && ping.node != step.name(self.me)
            || self.ignores(&ping.source, step)
        {
            return Ok(());
        }
        let to = requester(&ping.source, from);
        ensure!(
            take_ack(to, ping.seq_no, step.config.coordinates, step),
            "does not answer a ping from {to} as it should"
        );
        self.check_healing(ping.source.node, step)?;
        self.report_changes(step)
    }

    /// A ping from a failed or reaped member starts an attempt to reach it, at most once a second.
    fn check_healing(&self, name: &str, step: &Step<'_>) -> Verdict {
        let Some(to) = step.pool.find(name).and_then(|it| self.absent_at(it)) else {
            return Ok(());
        };
        let heals = step.rules.heal_partitions && !step.config.reconnect_interval.is_zero();
        ensure!(
            !heals
                || step.now < self.streams.active_at + SECOND
                || step.outputs.dials.contains(&to),
            "does not dial the absent member {name} when that pings it"
        );
        Ok(())
    }

    pub(super) fn on_indirect_ping(
        &mut self,
        from: SocketAddr,
        request: &IndirectPing<'_>,
        step: &mut Step<'_>,
    ) -> Verdict {
        let target =
            address(request.target.unwrap_or_default(), self.port(request.port, step.config));
        let Some(target) = target.filter(|_| request.node.len() <= TEXT_MAX) else { return Ok(()) };
        let own = self.own().addr();
        let ping = step.take_datagram(Some(target), |it| match it {
            Message::Ping(it)
                if it.node == request.node
                    && address(it.source.addr, it.source.port) == Some(own) =>
            {
                Some(it.seq_no)
            }
            _ => None,
        });
        let Some((seq_no, _)) = ping else {
            return Err(Stop::broken(format!("does not relay a ping for {}", request.node)));
        };
        self.probes.relays.push(Relay {
            seq_no,
            requester: requester(&request.source, from),
            their_seq_no: request.seq_no,
            wants_nack: request.nack,
            ends_at: step.now + duration_nanos(step.config.probe_timeout),
        });
        Ok(())
    }

    pub(super) fn on_ack(
        &mut self,
        from: SocketAddr,
        ack: &Ack<'_>,
        step: &mut Step<'_>,
    ) -> Verdict {
        let seq_no = ack.seq_no;
        self.probes.take_report(seq_no, Transport::Udp, step)?;
        self.contest.iter_mut().for_each(|it| it.on_ack(seq_no));
        if let Some(probe) = self.probes.running.take_if(|it| it.seq_no == seq_no) {
            if let (Some(_), Some(start), Some(found)) =
                (probe.widens_at, self.probes.starts[2], step.node.coordinate(self.me))
            {
                self.coordinates.sample(
                    probe.target.node,
                    step.now - start,
                    ack.payload.unwrap_or_default(),
                    found,
                )?;
                let (peer, kept) = (probe.target.node, step.node.coordinate(probe.target.node));
                ensure!(
                    self.coordinates.last_heard.take().is_none_or(|it| kept == Some(it)),
                    "does not keep the coordinate in the last ack of {}",
                    step.name(peer)
                );
            }
            if probe.widens_at.is_some() {
                self.remind_leaver(probe.target.node, step)?;
            } else if from == probe.target.socket_addr() {
                self.loss.on_delayed_ack(step);
            } else {
                self.loss.on_indirect_ack(step);
            }
            self.late_acks.measure(probe.started_at, step);
            self.mass_failure.unanswered = 0;
            self.reach.on_good_probe(probe.widens_at.is_none(), step.now);
            self.probes.change_health(-1, step.config);
            self.probes.free_at = self.probes.free_at.max(step.now);
            // The probe of a missed tick starts before the rest of the datagram is read.
            while let Some(trace) = step.take_trace(&|it| {
                matches!(it, Trace::ProbeStarted { .. } | Trace::Edge { to: None, .. })
            }) {
                self.follow_trace(&trace, step)?;
            }
        } else if let Some(index) = self.probes.relays.iter().position(|it| it.seq_no == seq_no) {
            let Relay { requester, their_seq_no, .. } = self.probes.relays.remove(index);
            self.loss.on_relayed_ack(step);
            ensure!(
                take_ack(requester, their_seq_no, false, step),
                "does not forward an ack to {requester}"
            );
        } else {
            self.recent.is_due |= self.reach.on_ack(seq_no);
            if self.late_acks.on_ack(seq_no, step) && step.rules.verify_deaths {
                self.loss.on_delayed_ack(step);
            }
            self.on_suspect_ack(seq_no, step);
        }
        Ok(())
    }

    pub(super) fn on_nack(&mut self, seq_no: u32) -> Verdict {
        self.mass_failure.unanswered = 0;
        self.probes.running.iter_mut().for_each(|it| it.nacks += i64::from(it.seq_no == seq_no));
        self.reach.on_late_nack(seq_no);
        Ok(())
    }

    pub(super) fn expire_relays(&mut self, step: &mut Step<'_>) -> Verdict {
        let now = step.now;
        for relay in
            self.probes.relays.extract_if(.., |it| it.ends_at <= now).filter(|it| it.wants_nack)
        {
            let is_nack = |it: Message<'_>| {
                matches!(it, Message::Nack(it) if it == relay.their_seq_no).then_some(())
            };
            ensure!(
                step.take_datagram(Some(relay.requester), is_nack).is_some(),
                "sends no nack to {}",
                relay.requester
            );
        }
        Ok(())
    }

    pub(super) fn probe_duties(&self, duty: &mut Duty, step: &Step<'_>) {
        self.probes.relays.iter().for_each(|it| duty.add(it.ends_at, "end a relayed probe"));
        let interval = duration_nanos(step.config.probe_interval);
        match &self.probes.running {
            Some(Probe { widens_at: Some(at), .. }) => duty.add(*at, "ask relays"),
            Some(probe) => duty.add(probe.ends_at, "end a probe"),
            None if interval > 0 && self.has_peers() => {
                // A tick ends without a probe if it finds no live peer among as many places as the ring has.
                let ticks = if self.table.count(Row::is_live) >= 4
                    && self.table.iter().all(|it| it.is_live() || it.state.is_none())
                {
                    1
                } else {
                    3
                };
                let since = self.probes.free_at.max(self.table.changed_at).max(self.late_at);
                duty.add(since.max(self.started_at + interval) + ticks * interval, "start a probe");
            }
            None => {}
        }
    }
}

fn take_ack(to: SocketAddr, seq_no: u32, has_coordinate: bool, step: &mut Step<'_>) -> bool {
    let is_it = |it: Message<'_>| {
        matches!(it, Message::Ack(it) if it.seq_no == seq_no && it.payload.is_some() == has_coordinate).then_some(())
    };
    step.take_datagram(Some(to), is_it).is_some()
}
