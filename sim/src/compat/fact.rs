//! The released module `fact`.

use uwasa_sim_engine::check::Invariant;
pub use uwasa_sim_engine::fact::api::ApiCall;
pub use uwasa_sim_engine::fact::{
    AclFact, Answered, Arrived, CacheUse, Call, CallKind, CallResult, Claim,
    CommittedEntry as Agreed, CommittedEntry, DiskDamage, End, Fact, Health, HostState,
    KvOperation as Deed, KvOperation, LocalStep, LockLoss, LockStep, Lookup, Moment, Refusal,
    Registered, ServerFact, SessionEnd, Sight, TokenUse, Version, ViewFact, Watch,
    WorldView as Scene, WorldView,
};
use uwasa_sim_engine::results::history::History;
use uwasa_sim_engine::results::tally::Tally;
use uwasa_sim_scenario::{Nanos, Scenario};

use super::check::Invariants;

pub trait Listener: std::fmt::Debug + Send {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>);

    fn hear_server(&mut self, _moment: Moment, _fact: &ServerFact, _scenario: &Scenario) {}

    fn verdicts(&mut self, _at: Nanos, _scene: Scene<'_>) -> Vec<Invariant> {
        Vec::new()
    }
}

impl<L: Listener + ?Sized> Listener for &mut L {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        (**self).hear(moment, fact, scene);
    }

    fn hear_server(&mut self, moment: Moment, fact: &ServerFact, scenario: &Scenario) {
        (**self).hear_server(moment, fact, scenario);
    }

    fn verdicts(&mut self, at: Nanos, scene: Scene<'_>) -> Vec<Invariant> {
        (**self).verdicts(at, scene)
    }
}

#[derive(Debug, Default)]
pub struct Watchers {
    pub invariants: Option<Invariants>,
    pub history: Option<History>,
    pub tally: Option<Tally>,
}

impl Watchers {
    pub const fn any(&self) -> bool {
        self.invariants.is_some() || self.history.is_some() || self.tally.is_some()
    }

    pub fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        self.invariants.iter_mut().for_each(|it| it.hear(moment, fact, scene));
        self.history.iter_mut().for_each(|it| it.hear(moment, fact, scene));
        self.tally.iter_mut().for_each(|it| it.hear(moment, fact, scene));
    }
}

impl Listener for Watchers {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        Self::hear(self, moment, fact, scene);
    }

    fn hear_server(&mut self, moment: Moment, fact: &ServerFact, _: &Scenario) {
        self.invariants.iter_mut().for_each(|it| it.0.observe_server(moment, fact));
        self.history.iter_mut().for_each(|it| it.observe_server(moment, fact));
    }

    fn verdicts(&mut self, at: Nanos, scene: Scene<'_>) -> Vec<Invariant> {
        self.invariants.as_mut().map_or_else(Vec::new, |it| it.0.judge(at, scene))
    }
}

impl Listener for Invariants {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        Self::hear(self, moment, fact, scene);
    }

    fn hear_server(&mut self, moment: Moment, fact: &ServerFact, _: &Scenario) {
        self.0.observe_server(moment, fact);
    }

    fn verdicts(&mut self, at: Nanos, scene: Scene<'_>) -> Vec<Invariant> {
        self.0.judge(at, scene)
    }
}

impl Listener for History {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        Self::hear(self, moment, fact, scene);
    }

    fn hear_server(&mut self, moment: Moment, fact: &ServerFact, _: &Scenario) {
        self.observe_server(moment, fact);
    }
}

impl Listener for Tally {
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: Scene<'_>) {
        Self::hear(self, moment, fact, scene);
    }
}
