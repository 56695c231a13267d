//! Agents start and end with the gossip node of their host, and receive its member events.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use uuid::Builder;
use uwasa_consul_core::agent::{self, Agent, Input, Member, MemberStatus};
use uwasa_consul_core::entry::Peer;
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::mutant::Planted;
use uwasa_consul_core::server;
use uwasa_core::event::{MemberEvent, MemberEventKind};
use uwasa_core::pool::{NodeId, Pool};
use uwasa_core::rng::Rng;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_scenario::NodeIndex;

use super::host::{Process, Task};
use super::{Cluster, Context, SEED_STREAMS};

pub(super) fn node_id((host, generation): (NodeIndex, u32)) -> String {
    let bits = (u128::from(host) + 1) << 96 | u128::from(generation);
    Builder::from_random_bytes(bits.to_be_bytes()).into_uuid().to_string()
}

impl Cluster {
    /// Brings agents, links, services and applications in line with what has happened to hosts and to the network.
    pub(super) fn follow_hosts(&mut self, context: &mut Context<'_>) {
        self.hosts_changed = false;
        let hosts = 0..context.scenario.members_len();
        for host in hosts.clone() {
            let (it, presence) = (&self.hosts[host as usize], context.fabric.presence(host));
            if it.process.is_some() && (!presence.is_up() || presence.life != it.life) {
                self.end_agent(host, presence.power == Power::Off, context);
            }
            let it = &mut self.hosts[host as usize];
            if presence.power == Power::Off && it.state != HostState::Off {
                it.disk.lose_power(&mut it.rng);
            }
        }
        self.tcp(context.fabric).follow_hosts();
        self.gateway.iter_mut().for_each(|gateway| gateway.hosts_changed = true);
        for host in hosts {
            let presence = context.fabric.presence(host);
            if presence.is_up() && presence.life != self.hosts[host as usize].life {
                self.start_agent(host, presence.life, context);
            }
            let state = match presence.power {
                Power::Off => HostState::Off,
                _ if self.hosts[host as usize].process.is_none() => HostState::Down,
                Power::Paused => HostState::Paused,
                _ if presence.blocked => HostState::Blocked,
                Power::Up | Power::Down => HostState::Up,
            };
            self.set_state(host, state);
            self.resume(host, context);
        }
        self.follow_reach(context);
    }

    pub(super) fn set_state(&mut self, host: NodeIndex, state: HostState) {
        let it = &mut self.hosts[host as usize];
        let before = std::mem::replace(&mut it.state, state);
        if before == state {
            return;
        }
        self.facts.emit(host, ServerFact::Host(state));
        if it.server().is_some() && [before, state].contains(&HostState::Paused) {
            let fact =
                if state == HostState::Paused { ServerFact::Paused } else { ServerFact::GoesOn };
            self.facts.emit(host, fact);
        }
        self.follow_instances(host);
        if !self.facts.strays.contains(&host) {
            self.follow_clients(host, before);
        }
    }

    fn end_agent(&mut self, host: NodeIndex, is_off: bool, context: &Context<'_>) {
        self.save_local(host, context);
        let it = &mut self.hosts[host as usize];
        let Some(process) = it.process.take() else { return };
        it.disk.abandon_jobs(&mut it.rng);
        if process.agent.server().is_some() {
            self.facts.emit(host, ServerFact::Ended);
        }
        if !is_off {
            self.set_state(host, HostState::Down);
        }
    }

    fn start_agent(&mut self, host: NodeIndex, life: u32, context: &mut Context<'_>) {
        if self.postpone_stray(host, context.notes) {
            return self.hosts[host as usize].life = life;
        }
        self.prepare_disk(host);
        let it = &self.hosts[host as usize];
        super::history::inspect(host, it, &self.plan, &self.ledger, &mut self.facts);
        let mut rng = Rng::from_seed_stream(self.key, SEED_STREAMS + u64::from(host));
        let mut seeds = [[0; 32]; 2];
        (0..life).for_each(|_| seeds.iter_mut().for_each(|seed| rng.fill(seed)));
        let (settings, now) = (self.settings(host, context), context.local(host));
        let it = &mut self.hosts[host as usize];
        it.life = life;
        let local = super::service::local_state(host, it, &self.plan, seeds[0], context);
        let files = Some(it.disk.files());
        let mut agent = match Agent::open(settings, local, files, seeds[1], now) {
            Ok(agent) => agent,
            Err(error) => {
                let (at, name) = (nanos_text(context.fabric.now), &it.context.node);
                context
                    .notes
                    .push(format!("at {at} the server on {name} refused to start: {error}."));
                self.facts.emit(host, ServerFact::Refused(error.to_string()));
                return self.effects.push(Effect::Quit(host));
            }
        };
        it.wall_clock.show_to(&mut agent, self.head_start);
        self.plan
            .guards
            .limits
            .into_iter()
            .for_each(|it| agent.set_rate_limits(super::limits::settings(it)));
        agent.handle(Input::Members(self.known_members(host, context)), now);
        if self.hosts[host as usize].has_seeds {
            let others = (0..self.plan.count).filter(|other| *other != host);
            let seeds = others.map(|other| context.fabric.topology.addr(other).ip());
            agent.handle(Input::Seeds(seeds.collect()), now);
        }
        if life > 1 && agent.server().is_some() {
            self.trigger(host, uwasa_sim_scenario::Trigger::Restart);
        }
        agent.start(now);
        self.hosts[host as usize].process = Some(Process::new(agent, &self.plan));
        self.set_state(host, HostState::Up);
        self.drain(host, context);
    }

    fn settings(&self, host: NodeIndex, context: &Context<'_>) -> agent::Settings {
        let (it, plan) = (&self.hosts[host as usize], &self.plan);
        let (id, addr) = (node_id(it.node(host)), context.fabric.topology.advertise(host));
        let mut settings = agent::Settings::new(it.context.clone(), id.clone(), addr.ip());
        // A host has one port in the simulated network.
        settings.server_port = addr.port();
        settings.hold = Duration::from_nanos(plan.agent.rpc_hold_timeout);
        settings.mutant = Planted::new(plan.planted);
        settings.acl = super::acl::settings(plan);
        if it.tokens.is_configured {
            settings.acl.tokens.insert(TokenKind::Agent, super::own_tokens::secret(host, None));
        }
        settings.subscribes = !plan.views.clients_poll;
        settings.serves_subscriptions = !plan.views.servers_refuse;
        settings.shared_snapshot =
            (!plan.views.sharing.is_empty()).then(|| Arc::clone(&self.views.snapshot));
        if it.is_server {
            let peer = Peer { node_id: id, name: it.context.node.clone(), votes: true };
            // Only one server may bootstrap alone.
            let bootstraps = plan.bootstrap_expect > 1 || host == 0;
            let expect = if bootstraps { plan.bootstrap_expect } else { 0 };
            let expect = it.overrides.bootstrap_expect.unwrap_or(expect) as usize;
            let election = Duration::from_nanos(it.overrides.election.unwrap_or(plan.election));
            let mut server = server::Settings::new(peer, expect, election);
            (server.autopilot, server.has_seeds) = (plan.autopilot, it.has_seeds);
            (server.mutant, server.sweep_interval) = (settings.mutant, plan.sweep_every);
            server.compaction = super::disk::compaction(plan.snapshot_every);
            server.history = super::history::retention(plan);
            // Only the history reads the wall time of entries.
            server.epoch = server
                .history
                .map(|_| it.wall_clock.at(0).saturating_sub(Duration::from_nanos(self.head_start)));
            settings.server = Some(server);
        }
        #[cfg(test)]
        self.script.iter().for_each(|script| script.configure(host, &mut settings));
        settings
    }

    /// What the gossip node of a host knows. A client keeps only the servers, itself and those that are gone, so it gets no others.
    pub(super) fn known_members(
        &mut self,
        host: NodeIndex,
        context: &Context<'_>,
    ) -> Vec<Arc<Member>> {
        #[cfg(test)]
        if let Some(script) = &self.script {
            return script.members(host);
        }
        let Some(node) = &context.nodes[host as usize] else { return Vec::new() };
        let it = &self.hosts[host as usize];
        let needs_all = it.is_server || it.agent().is_some_and(Agent::needs_all_members);
        let (servers, all) = (self.plan.hosts(), 0..context.scenario.members_len());
        let views = all.filter_map(|subject| node.member(NodeId(subject), context.pool));
        let views = views.filter(|it| {
            needs_all || it.id.0 < servers || it.id.0 == host || it.status != MemberStatus::Alive
        });
        views.map(|view| self.member(view.id.0, view.status, view.profile.socket_addr())).collect()
    }

    fn member(
        &mut self,
        subject: NodeIndex,
        status: MemberStatus,
        addr: SocketAddr,
    ) -> Arc<Member> {
        let it = &mut self.hosts[subject as usize];
        if let Some((.., member)) = it.members.iter().find(|it| (it.0, it.1) == (status, addr)) {
            return Arc::clone(member);
        }
        let (id, port) = (node_id(it.node(subject)), it.is_server.then_some(addr.port()));
        let member = Member::new(&it.context.node, addr.ip(), status, &id, port);
        let member = Arc::new(match it.wan_addr.filter(|_| it.is_server) {
            Some(addr) => member.with_wan_addr(addr),
            None => member,
        });
        it.members.push((status, addr, Arc::clone(&member)));
        member
    }

    /// The gossip node of `host`, in this life, reports members.
    pub(super) fn on_gossip(
        &mut self,
        ProcessId { host, life }: ProcessId,
        event: &MemberEvent,
        pool: &Pool,
    ) {
        if self.hosts.get(host as usize).is_none_or(|it| it.life != life) {
            // An agent that starts reads all members.
            return;
        }
        for member in &event.members {
            let Some(subject) = self.hosts.get(member.node.0 as usize) else { continue };
            let input = if event.kind == MemberEventKind::Reap {
                Input::Reaped(subject.context.node.clone())
            } else {
                let addr = pool.profile(member.profile).socket_addr();
                Input::Member(self.member(member.node.0, member.status, addr))
            };
            self.give(host, Task::Input(input));
        }
    }

    /// The next agent on this host is a server; `wiped`: with an empty data directory.
    pub(super) fn make_new_server(&mut self, host: NodeIndex, wiped: bool) {
        let Some(it) = self.hosts.get_mut(host as usize).filter(|_| host < self.plan.hosts())
        else {
            return;
        };
        (it.is_server, it.renewals, it.has_seeds) = (true, it.renewals + 1, true);
        if wiped {
            it.disk.wipe_before_start();
            (it.generation, it.moved_node) = (it.generation + 1, None);
        }
        it.members.clear();
    }
}
