//! Faults with `when`: they wait from their `at` until a server reaches their trigger.

use std::collections::BTreeMap;

use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_scenario::{AimedFault, NodeIndex, Trigger};

use super::{Cluster, Context, Event};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Waiting,
    Triggered,
    Begun,
    /// Its end came first.
    Missed,
}

/// The aimed faults whose `at` has passed, by their position in the scenario.
pub(super) type Stages = BTreeMap<u32, (AimedFault, Stage)>;

impl Cluster {
    /// Returns whether a fault that is due must wait for its trigger.
    pub(super) fn defers(&mut self, fault: u32) -> bool {
        let Some(aimed) = self.plan.aimed_fault(fault) else { return false };
        self.aimed.entry(fault).or_insert((aimed, Stage::Waiting)).1 != Stage::Begun
    }

    /// Returns whether a fault that is to end has never begun.
    pub(super) fn misses(&mut self, fault: u32) -> bool {
        let waiting = self.aimed.get_mut(&fault).filter(|it| it.1 != Stage::Begun);
        waiting.map(|it| it.1 = Stage::Missed).is_some()
    }

    pub(super) fn trigger(&mut self, host: NodeIndex, trigger: Trigger) {
        self.facts.emit(host, ServerFact::Triggered(trigger));
        for (aimed, stage) in self.aimed.values_mut() {
            if aimed.trigger == trigger && *stage == Stage::Waiting {
                *stage = Stage::Triggered;
                let at = self.facts.now.saturating_add(aimed.delay);
                self.queue.push(at, Event::Strike { fault: aimed.fault, host });
            }
        }
    }

    /// Begins a fault that `host` has triggered.
    pub(super) fn begin_aimed(&mut self, fault: u32, host: NodeIndex) {
        if let Some((_, stage @ Stage::Triggered)) = self.aimed.get_mut(&fault) {
            *stage = Stage::Begun;
            self.prefer_follower(host);
            self.effects.push(Effect::BeginFault(fault));
        }
    }

    pub(super) fn note_missed_faults(&self, context: &mut Context<'_>) {
        for (aimed, _) in self.aimed.values().filter(|it| it.1 != Stage::Begun) {
            let at = nanos_text(context.scenario.faults[aimed.fault as usize].at);
            let when = aimed.trigger.name();
            context.notes.push(format!("the fault at {at} with when = \"{when}\" never began."));
        }
    }
}
