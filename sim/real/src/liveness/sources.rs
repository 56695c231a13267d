//! The two sources of a timeline: the journal of a real run, and a simulated seed.

use std::sync::{Arc, Mutex};

use uwasa_core::pool::NodeId;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_base::NodeSet;
use uwasa_sim_engine::fact::{self, HostState, Moment, ServerFact, WorldView};
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, Spec};

use super::deadlines::intact_period;
use super::timeline::{Presence, Reports, Timeline};
use crate::journal::{Fact, lock};

/// The facts from before time zero have the time zero.
pub(super) fn of_journal<'a, 'f>(
    scenario: &'a Scenario,
    facts: impl Iterator<Item = (Nanos, NodeIndex, &'f Fact)>,
) -> Timeline<'a> {
    let hosts = scenario.members().len();
    let (mut timeline, mut reports, mut facts) =
        (Timeline::new(scenario, intact_period(scenario)), Reports::default(), facts.peekable());
    // `None`: the host has never started an agent.
    let (mut is_member, mut is_paused) = (vec![None; hosts], vec![false; hosts]);
    let mut lists = vec![NodeSet::new(hosts); hosts];
    for at in Timeline::sample_times(scenario) {
        while let Some((_, host, fact)) = facts.next_if(|it| it.0 <= at) {
            let index = host as usize;
            if let Fact::Started { .. } = fact {
                (is_member[index], lists[index]) = (Some(true), NodeSet::new(hosts));
            } else if let Fact::Departed(_) = fact {
                is_member[index] = is_member[index].and(Some(false));
            } else if let Fact::Host(state) = fact {
                is_paused[index] = *state == HostState::Paused;
            } else if let Fact::Member(member, status) = fact {
                lists[index].set(*member, *status == Some(MemberStatus::Alive));
            } else if let Fact::Server(fact) = fact {
                reports.observe(host, fact);
            }
        }
        let presence =
            Vec::from_iter(is_member.iter().zip(&is_paused).map(|it| presence(*it.0, *it.1)));
        timeline.sample(
            at,
            &presence,
            &|observer, member| lists[observer as usize].contains(member),
            &mut reports,
        );
    }
    timeline
}

const fn presence(is_member: Option<bool>, is_paused: bool) -> Presence {
    match is_member {
        Some(true) if !is_paused => Presence::Live,
        Some(false) if !is_paused => Presence::Gone,
        _ => Presence::Exempt,
    }
}

#[derive(Debug)]
struct Reporter(Arc<Mutex<Reports>>);

impl Observer for Reporter {
    fn observe(&mut self, _: Moment, _: &fact::Fact<'_>, _: WorldView<'_>) {}

    fn observe_server(&mut self, moment: Moment, fact: &ServerFact, _: WorldView<'_>) {
        lock(&self.0).observe(moment.node, fact);
    }
}

pub(super) fn of_seed<'a>(spec: &'a Spec, seed: u64, plugin: &'a dyn Plugin) -> Timeline<'a> {
    let (scenario, reports) = (spec.root(), Arc::default());
    let reporter = spec.has_servers().then(|| Box::new(Reporter(Arc::clone(&reports))) as _);
    let options = Options { plugin: Some(plugin), ..Options::unchecked() };
    let (mut simulation, mut timeline) = (
        Simulation::observed(spec, seed, &options, reporter),
        Timeline::new(scenario, intact_period(scenario)),
    );
    for at in Timeline::sample_times(scenario) {
        simulation.run_until(at);
        let world = simulation.root();
        let status = |observer, member| world.node(observer)?.member_status(NodeId(member));
        let of_host = |host| {
            let (it, is_member) =
                (world.fabric.presence(host), status(host, host) == Some(MemberStatus::Alive));
            presence((it.life > 0).then_some(it.is_up() && is_member), it.power == Power::Paused)
        };
        // A real agent logs no event when a member begins to leave.
        let lists = |observer, member| {
            matches!(status(observer, member), Some(MemberStatus::Alive | MemberStatus::Leaving))
        };
        let presence = Vec::from_iter((0..scenario.members_len()).map(of_host));
        timeline.sample(at, &presence, &lists, &mut lock(&reports));
    }
    timeline
}
