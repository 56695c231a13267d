//! Runs `consul operator claim-clients` over the simulated gossip, and reports which cluster each client has chosen.

use bytes::Bytes;
use uwasa_consul_core::agent::{Claim, Input};
use uwasa_consul_core::http;
use uwasa_core::command::Command;
use uwasa_core::event::UserEvent;
use uwasa_core::time::{Instant, duration_nanos};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::guard::ChoiceFact;
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_scenario::NodeIndex;

use super::host::{Caller, Task};
use super::{Cluster, Event, commands};

impl Cluster {
    /// The operator runs the command on this server, and confirms whatever its preview shows.
    pub(super) fn claim_clients(&mut self, host: NodeIndex) {
        let Some(process) = self.process(host) else { return };
        let (Ok(claim), Some(cluster)) = (process.agent.new_claim(), process.agent.hello().cluster)
        else {
            return;
        };
        process.claim = Some(claim);
        let preview = ["GET", "/v1/operator/claim-clients", ""];
        self.call(host, Caller::Command(commands::Command::Other), preview);
        self.facts.emit(host, ServerFact::Choice(ChoiceFact::Claims(cluster)));
        for number in 0..Claim::EVENTS {
            let at = self.facts.now + duration_nanos(Claim::INTERVAL * number);
            self.queue.push(at, Event::Claim(host));
        }
    }

    /// Broadcasts one event of the server's last claim, unless its process has ended since.
    pub(super) fn fire_claim(&mut self, host: NodeIndex) {
        let Some(claim) = self.process(host).and_then(|it| it.claim) else { return };
        let (name, payload) = (http::Event::CLAIM.into(), claim.encode().into());
        let event = Command::UserEvent { name, payload, coalesce: false };
        self.effects.push(Effect::Broadcast(host, Box::new(event)));
    }

    pub(super) fn pass_claim_on(&mut self, ProcessId { host, life }: ProcessId, event: &UserEvent) {
        let is_running = self.hosts.get(host as usize).is_some_and(|it| it.life == life);
        if is_running && &*event.name == http::Event::CLAIM {
            self.give(host, Task::Claim(event.payload.clone()));
        }
    }

    /// The agent takes an event of a claim. It has obeyed if its own cluster has changed.
    pub(super) fn take_claim(&mut self, host: NodeIndex, payload: &Bytes, now: Instant) {
        let Some(agent) = self.process(host).map(|it| &mut it.agent) else { return };
        let before = agent.own_cluster();
        agent.handle(Input::Claim(payload.to_vec()), now);
        if let Some(cluster) = agent.own_cluster().filter(|it| Some(*it) != before) {
            self.facts.emit(host, ServerFact::Choice(ChoiceFact::Obeys(cluster)));
        }
    }

    /// Reports what the last input has changed in the choice of a client.
    pub(super) fn observe_choice(&mut self, host: NodeIndex) {
        let Some(process) = self.process(host) else { return };
        let now = (process.agent.waits_for_cluster(), process.agent.own_cluster());
        let before = std::mem::replace(&mut process.choice, now);
        if let Some(cluster) = now.1.filter(|_| now.1 != before.1) {
            let runs = |host: &NodeIndex| {
                let server = self.hosts[*host as usize].server();
                server.is_some_and(|it| it.hello().cluster == Some(cluster))
            };
            let servers = Vec::from_iter((0..self.plan.hosts()).filter(runs));
            let is_stray =
                !servers.is_empty() && servers.iter().all(|it| self.facts.strays.contains(it));
            self.facts.emit(host, ServerFact::Choice(ChoiceFact::Uses { cluster, is_stray }));
        }
        if now.0 != before.0 {
            self.facts.emit(host, ServerFact::Choice(ChoiceFact::Waits(now.0)));
        }
    }
}
