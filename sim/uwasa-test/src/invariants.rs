//! Checks the user's invariants during one run.

use std::sync::Arc;
use std::time::Duration;

use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_engine::world::application::Context;
use uwasa_sim_engine::world::guest::Checked;
use uwasa_sim_scenario::FaultKind::{Clock, Crash, Move, Rekey, Restart, WallClock, Wipe};
use uwasa_sim_scenario::{Nanos, Scenario};
use uwasa_sim_search::swarm::trial::caught;

use crate::calls::Calls;
use crate::cluster::Cluster;

pub(crate) type Check<A> = Box<dyn FnMut(&Cluster<'_, A>) -> Result<(), String> + Send>;

pub(crate) struct Definition<A> {
    pub(crate) name: &'static str,
    /// `None`: it holds always.
    pub(crate) within: Option<Nanos>,
    /// Each run gets a check with its own state.
    pub(crate) build: Arc<dyn Fn() -> Check<A> + Send + Sync>,
}

struct Active<A> {
    name: &'static str,
    within: Option<Nanos>,
    check: Check<A>,
    /// A second check for [`Invariants::sample`], which must not disturb the state of the first.
    sampler: Check<A>,
    finding: Checked,
}

pub(crate) struct Invariants<A> {
    all: Vec<Active<A>>,
    /// The beginning and end of the faults and the work that are still to come, the next one last.
    disturbances: Vec<(Nanos, Nanos)>,
    calm_from: Nanos,
    /// Whether all views are right. It is computed once per calm.
    is_converged: Option<bool>,
    /// When the eventual invariants are checked next.
    pub(crate) due: Nanos,
}

/// The beginning and the end of each fault.
pub(crate) fn fault_spans(scenario: &Scenario) -> impl Iterator<Item = (Nanos, Nanos)> {
    scenario.faults.iter().map(|it| {
        let is_instant = matches!(
            it.kind,
            Crash { .. }
                | Restart { .. }
                | Wipe { .. }
                | Move { .. }
                | Rekey { .. }
                | Clock { .. }
                | WallClock { .. }
        );
        (it.at, it.until.unwrap_or(if is_instant { it.at } else { Nanos::MAX }))
    })
}

impl<A> Invariants<A> {
    pub(crate) fn new(
        definitions: &[Definition<A>],
        scenario: &Scenario,
        calls: &[Calls<A>],
    ) -> Self {
        let activate = |it: &Definition<A>| Active {
            name: it.name,
            within: it.within,
            check: (it.build)(),
            sampler: (it.build)(),
            finding: Checked::default(),
        };
        let work = scenario.workload.iter().map(|it| (it.at, it.at));
        let mut disturbances = Vec::from_iter(fault_spans(scenario).chain(work));
        disturbances.extend(calls.iter().map(|it| (it.during.start, it.during.end)));
        disturbances.sort_unstable_by(|one, other| other.cmp(one));
        let due =
            if definitions.iter().any(|it| it.within.is_some()) { SECOND } else { Nanos::MAX };
        Self {
            all: definitions.iter().map(activate).collect(),
            disturbances,
            calm_from: 0,
            is_converged: None,
            due,
        }
    }

    /// A process or a view of the members has changed.
    pub(crate) fn disturb(&mut self, until: Nanos) {
        (self.calm_from, self.is_converged) = (self.calm_from.max(until), None);
        // Only a check after the last disturbance shows that the application recovers.
        for it in self.all.iter_mut().filter(|it| it.within.is_some() && it.finding.first.is_none())
        {
            it.finding.exercised = 0;
        }
    }

    pub(crate) fn check_always(&mut self, apps: &[Option<A>], context: &mut Context<'_>) {
        self.all.iter_mut().filter(|it| it.within.is_none()).for_each(|it| it.run(apps, context));
    }

    pub(crate) fn check_eventual(&mut self, apps: &[Option<A>], context: &mut Context<'_>) {
        let now = context.fabric.now;
        self.due = now + SECOND;
        while let Some((_, until)) = self.disturbances.pop_if(|(at, _)| *at <= now) {
            self.disturb(until);
        }
        for it in &mut self.all {
            if it.within.is_some_and(|within| self.calm_from.saturating_add(within) <= now)
                && *self.is_converged.get_or_insert_with(|| is_converged(apps, context))
            {
                it.run(apps, context);
            }
        }
    }

    /// Whether each eventual invariant holds now, also outside a calm. This decides nothing.
    pub(crate) fn sample(
        &mut self,
        apps: &[Option<A>],
        context: &Context<'_>,
    ) -> Vec<(&'static str, bool)> {
        let now = Duration::from_nanos(context.fabric.now);
        let cluster = Cluster { scenario: context.scenario, apps, now };
        let eventual = self.all.iter_mut().filter(|it| it.within.is_some());
        eventual.map(|it| (it.name, caught(|| (it.sampler)(&cluster)) == Ok(Ok(())))).collect()
    }

    pub(crate) fn is_waiting(&self, now: Nanos) -> bool {
        let mut open =
            self.all.iter().filter(|it| it.finding.first.is_none()).filter_map(|it| it.within);
        self.calm_from < Nanos::MAX
            && open
                .any(|within| now <= self.calm_from.saturating_add(within).saturating_add(SECOND))
    }

    pub(crate) fn is_violated(&self) -> bool {
        self.all.iter().any(|it| it.finding.first.is_some())
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = (&'static str, Checked)> {
        self.all.iter().map(|it| (it.name, it.finding.clone()))
    }
}

impl<A> Active<A> {
    fn run(&mut self, apps: &[Option<A>], context: &mut Context<'_>) {
        if self.finding.first.is_some() {
            return;
        }
        let now = context.fabric.now;
        let cluster = Cluster { scenario: context.scenario, apps, now: Duration::from_nanos(now) };
        self.finding.exercised += 1;
        if let Ok(Err(text)) | Err(text) = caught(|| (self.check)(&cluster)) {
            self.finding.first = Some((now, text));
            // So that a verdict which depends on chance shows in the trace hash.
            context.digest.add_server(now, 0, 0, self.name.as_bytes());
        }
    }
}

/// Whether some applications run, and each shows exactly those as alive.
fn is_converged<A>(apps: &[Option<A>], context: &Context<'_>) -> bool {
    let running = Vec::from_iter(
        context.nodes.iter().zip(apps).filter_map(|(node, app)| app.as_ref().and(node.as_ref())),
    );
    !running.is_empty()
        && running.iter().all(|node| {
            node.alive_len() == running.len()
                && running
                    .iter()
                    .all(|other| node.member_status(other.id()) == Some(MemberStatus::Alive))
        })
}
