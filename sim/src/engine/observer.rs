//! The interface through which facts leave the engine. No observer can affect the run.

use std::any::Any;
use std::fmt::Debug;

use super::fact::{Fact, GroundTruth, Moment, Scene, ServerFact};
use crate::base::{Nanos, NodeIndex};

/// Receives the facts of one world, in order.
pub(crate) trait Observer: Debug + Send {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>);

    fn hear_server(&mut self, _moment: Moment, _fact: &ServerFact, _scene: Scene<'_>) {}

    /// The run has ended.
    fn hear_end(&mut self, _scene: Scene<'_>) {}
}

/// The observer that measures a world. The world owns it, and returns it at the end.
pub(crate) trait Monitor: Observer + Any {
    /// Whether it needs each [`Fact`], of which there are several per input.
    fn wants_facts(&self) -> bool;

    /// Returns the time of the next sample.
    fn hear_truth(&mut self, fact: GroundTruth<'_>, scene: Scene<'_>) -> Nanos;

    /// Takes the samples that are due by `until`. Returns the time of the next one.
    fn sample(&mut self, until: Nanos, scene: Scene<'_>) -> Nanos;

    /// A gossip node sends a payload of this size.
    fn count_bytes(&mut self, now: Nanos, bytes: usize);
}

/// The observers of one world. It caches what they want, so that most inputs need no dynamic call.
#[derive(Debug)]
pub(crate) struct Observers<'a> {
    pub(crate) monitor: Box<dyn Monitor>,
    /// Unlike the monitor, it may borrow from the caller.
    extra: Option<Box<dyn Observer + 'a>>,
    pub(super) wants_facts: bool,
    pub(super) next_sample: Nanos,
    /// Ground truth has changed since the last [`GroundTruth::Settled`].
    pub(super) is_unsettled: bool,
}

impl<'a> Observers<'a> {
    pub(crate) fn new(monitor: Box<dyn Monitor>, extra: Option<Box<dyn Observer + 'a>>) -> Self {
        let wants_facts = monitor.wants_facts() || extra.is_some();
        Self { monitor, extra, wants_facts, next_sample: 0, is_unsettled: false }
    }

    #[inline]
    fn each(&mut self, call: impl Fn(&mut dyn Observer)) {
        call(&mut *self.monitor);
        if let Some(extra) = &mut self.extra {
            call(&mut **extra);
        }
    }

    #[inline]
    pub(super) fn tell(&mut self, node: NodeIndex, fact: &Fact<'_>, scene: Scene<'_>) {
        if self.wants_facts {
            self.each(|it| it.hear(Moment { at: scene.fabric.now, node }, fact, scene));
        }
    }

    pub(super) fn tell_server(&mut self, moment: Moment, fact: &ServerFact, scene: Scene<'_>) {
        self.each(|it| it.hear_server(moment, fact, scene));
    }

    pub(super) fn tell_truth(&mut self, fact: GroundTruth<'_>, scene: Scene<'_>) {
        self.is_unsettled = !matches!(fact, GroundTruth::Settled);
        self.next_sample = self.monitor.hear_truth(fact, scene);
    }

    pub(super) fn tell_end(&mut self, scene: Scene<'_>) {
        self.each(|it| it.hear_end(scene));
    }
}
