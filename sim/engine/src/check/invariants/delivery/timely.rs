//! No event from before a member's time, and no coalescable one after a newer one of its name.

use uwasa_core::command::Command;
use uwasa_core::event::Event;
use uwasa_core::internal::Correction;
use uwasa_core::trace::{EventPath, Trace};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::super::dissemination::is_coalescing;
use crate::check::{Finding, Map, Stage};
use crate::fact::{Arrived, Fact, Moment};
use crate::observer::Driver;

#[derive(Debug, Default)]
struct Process {
    /// It is a new member without replay, and has merged no state yet.
    is_new: bool,
    /// Its first peer had accepted the events up to this Lamport time before it started.
    old: u64,
    /// When it accepted an event that was newer than all before.
    accepted: Vec<(Nanos, u64)>,
    /// The newest Lamport time that it has delivered, by name.
    delivered: Map<Box<str>, u64>,
}

#[derive(Debug, Default)]
pub(super) struct Timely {
    processes: Map<NodeIndex, Process>,
    has_buggify_driver: bool,
}

impl Timely {
    pub(super) fn new(has_buggify_driver: bool) -> Self {
        Self { has_buggify_driver, ..Self::default() }
    }

    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let (config, host) = (&stage.scene.scenario.config, || stage.host(node));
        let holds = |it: Correction| it.holds(&config.rules_of(host()));
        match *fact {
            Fact::Started { life, restored } if at > 0 => {
                let is_new = (life == 1 || restored.is_none())
                    && holds(Correction::OwnEvents)
                    && !Driver::of(self.has_buggify_driver, node).replays;
                self.processes.insert(node, Process { is_new, ..Process::default() });
            }
            Fact::Asked { command: Command::Join { replay_events: true, .. }, .. } => {
                self.processes.entry(node).or_default().is_new = false;
            }
            Fact::Trace(&Trace::PushPullEnded { merged: true, .. }) => self.meet(node, stage),
            Fact::Trace(&Trace::EventAccepted { ltime, path }) => {
                if path == EventPath::PushPull {
                    self.meet(node, stage);
                }
                let it = self.processes.entry(node).or_default();
                if ltime <= it.old && it.old > 0 {
                    finding.violate(at, || format!("{} accepted the event of Lamport time {ltime}, from before it was a member", host()));
                }
                if it.accepted.last().is_none_or(|last| last.1 < ltime) {
                    it.accepted.push((at, ltime));
                }
            }
            Fact::Event(Event::User(event))
                if is_coalescing(stage) && holds(Correction::LateEvents) =>
            {
                let newest = self
                    .processes
                    .entry(node)
                    .or_default()
                    .delivered
                    .entry(event.name.clone())
                    .or_default();
                *newest = event.ltime.max(*newest);
                if event.coalesce && event.ltime < *newest {
                    finding.violate(at, || {
                        format!(
                            "{} delivered {:?} after a newer event of that name",
                            host(),
                            event.name
                        )
                    });
                }
            }
            _ => {}
        }
    }

    fn meet(&mut self, node: NodeIndex, stage: Stage<'_>) {
        let Arrived::Stream { peer: Some(peer) } = stage.phase.input else { return };
        if peer != node
            && self.processes.get_mut(&node).is_some_and(|it| std::mem::take(&mut it.is_new))
        {
            let started = stage.phase.process(node).started_at;
            let old = self
                .processes
                .get(&peer)
                .and_then(|it| it.accepted.iter().rfind(|it| it.0 < started));
            self.processes.entry(node).or_default().old = old.map_or(0, |it| it.1);
        }
    }
}
