//! The faults and the work of a scenario as one list in order of time.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario, Start};

#[derive(Clone, Copy)]
pub(crate) enum Step {
    Boot(NodeIndex),
    Fault(u32),
    FaultEnd(u32),
    /// A pause begins and lasts until then, or ends.
    Phase(u32, Option<Nanos>),
    Work(u32),
    /// An action on servers begins or ends.
    Action(usize, bool),
}

/// All steps in order of time. Those of one instant have the order that they have in the simulator.
pub(crate) fn steps(scenario: &Scenario) -> Vec<(Nanos, Step)> {
    let mut boots = BTreeMap::new();
    if let Start::Cold { boot, .. } = &scenario.start {
        boots.extend((0..).zip(boot.iter().copied()));
    }
    boots.extend(&scenario.arrivals);
    let mut steps = Vec::from_iter(boots.into_iter().map(|(host, at)| (at, Step::Boot(host))));
    for (index, fault) in (0..).zip(&scenario.faults) {
        steps.push((fault.at, Step::Fault(index)));
        if let FaultKind::Pause { cycle, .. } = &fault.kind {
            let (mut at, end) = (fault.at, fault.until.unwrap_or(Nanos::MAX));
            let (on, off) = cycle.as_ref().map_or((Nanos::MAX, 0), |it| (it.on, it.off));
            while at < end && at <= scenario.duration {
                let until = at.saturating_add(on).min(end);
                steps.extend([
                    (at, Step::Phase(index, Some(until))),
                    (until, Step::Phase(index, None)),
                ]);
                at = until.saturating_add(off);
            }
        }
        steps.extend(fault.until.map(|until| (until, Step::FaultEnd(index))));
    }
    steps.extend((0..).zip(&scenario.workload).map(|(index, it)| (it.at, Step::Work(index))));
    for (index, it) in scenario.servers().into_iter().flat_map(|it| &it.actions).enumerate() {
        steps.push((it.at, Step::Action(index, true)));
        steps.extend(it.until.map(|until| (until, Step::Action(index, false))));
    }
    steps.retain(|it| it.0 <= scenario.duration);
    steps.order_by_key(|it| it.0);
    steps
}
