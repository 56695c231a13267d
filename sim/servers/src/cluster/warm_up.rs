//! A warm start begins with a cluster that has bootstrapped: it has a leader, and its catalog lists all agents.
//!
//! The agents get there by themselves while the world stands at time zero. Only their clocks run, and network and disks take no
//! time. The checkers thus see every step, and no figure counts one. The agents' clocks keep that head start for the whole run.

use uwasa_consul_core::agent::Input;
use uwasa_sim_scenario::{Latency, Nanos, Scenario, Servers, Start};

use super::host::Task;
use super::{Cluster, Context, Event, SECOND};

/// The steps of the agents' clocks in one election timeout.
const TICKS: Nanos = 20;

/// Long enough for the bootstrap, an election with a split vote, and one retry of anti-entropy.
pub(super) fn head_start(scenario: &Scenario, plan: &Servers) -> Nanos {
    let is_warm = matches!(scenario.start, Start::Warm) && can_elect(scenario, plan);
    if is_warm { 6 * plan.election + 4 * SECOND } else { 0 }
}

/// Whether some server usually gets the votes of a majority within the election timeout. If none does, a leader from before the run
/// would hide that this cluster cannot elect one, so the servers must bootstrap in the run.
fn can_elect(scenario: &Scenario, plan: &Servers) -> bool {
    let (network, servers) = (&scenario.network, &scenario.nodes[..plan.count as usize]);
    let delay = |from: u16, to: u16| {
        let link = &network.links[usize::from(from) * network.regions.len() + usize::from(to)];
        let mostly_loses = link.stream_loss && link.loss_ppm >= 500_000;
        if mostly_loses { plan.election } else { median(&link.latency) + link.jitter / 2 }
    };
    servers.iter().any(|candidate| {
        let voters = servers.iter().filter(|voter| {
            let (here, there) = (candidate.region, voter.region);
            voter.name == candidate.name
                || delay(here, there) + delay(there, here) + 2 * median(&plan.sync) < plan.election
        });
        2 * voters.count() > servers.len()
    })
}

const fn median(latency: &Latency) -> Nanos {
    match *latency {
        Latency::Constant(time) | Latency::LogNormal { median: time, .. } => time,
        Latency::Uniform { low, high } => low.midpoint(high),
    }
}

/// A cluster before time zero.
pub(super) struct WarmUp<'a>(pub(super) &'a mut Cluster);

impl WarmUp<'_> {
    /// Starts the agents of a warm start, and runs them through their head start.
    pub(super) fn run(&mut self, context: &mut Context<'_>) {
        let mut later = Vec::new();
        self.0.links.is_instant = true;
        context.behind = self.0.head_start;
        self.0.follow_hosts(context);
        self.finish_tick(&mut later, context);
        while context.behind > 0 {
            context.behind = context.behind.saturating_sub(self.0.plan.election / TICKS);
            for host in 0..context.scenario.members_len() {
                let due = self.0.hosts[host as usize].agent().and_then(|it| it.deadline());
                if due.is_some_and(|due| due <= context.local(host)) {
                    self.0.give(host, Task::Input(Input::Timeout));
                    self.finish_tick(&mut later, context);
                }
            }
        }
        self.0.links.is_instant = false;
        self.0.links.sent.clear();
        for (at, event) in later {
            self.0.queue.push(at, event);
        }
        for host in 0..context.scenario.members_len() {
            if let Some(process) = self.0.process(host) {
                process.wake = Nanos::MAX;
                self.0.runnable.push(host);
            }
        }
    }

    /// Delivers messages and completes disk jobs until none is left. All other events are set aside for the run.
    fn finish_tick(&mut self, later: &mut Vec<(Nanos, Event)>, context: &mut Context<'_>) {
        loop {
            self.0.settle(context);
            let at = self.0.queue.next();
            match self.0.queue.pop() {
                Some(Event::Tcp(event)) if at == 0 => self.0.tcp(context.fabric).handle(event),
                Some(Event::Disk { host, life, lane }) if at == 0 => {
                    self.0.finish_job(host, life, lane)
                }
                Some(Event::Wake(_)) => {}
                Some(event) => later.push((at, event)),
                None => return,
            }
        }
    }
}
