//! Released items of `check`.

use uwasa_sim_engine::check::{self as current, Finding, Invariant, Kind, Stage, names_for};
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_scenario::{Nanos, Scenario};

use crate::whole::WHOLE;

pub mod replay {
    use uwasa_sim_scenario::Scenario;

    use crate::compat::run::{Options, run};

    pub fn check(scenario: &Scenario, seed: u64, expected: u64) -> Result<(), (u64, u64)> {
        let found = run(&scenario.to_spec(), seed, &Options::unchecked()).root().result.trace_hash;
        if found == expected { Ok(()) } else { Err((expected, found)) }
    }

    #[test]
    fn another_hash_is_reported() {
        let spec = uwasa_sim_scenario::Spec::of("title = 't'\nnodes = 5\nduration = '9s'");
        let hash = run(&spec, 3, &Options::default()).root().result.trace_hash;
        assert_eq!(check(spec.root(), 3, hash), Ok(()));
        assert_eq!(check(spec.root(), 3, hash ^ 1), Err((hash ^ 1, hash)));
    }
}

pub trait Checker: std::fmt::Debug + Send {
    fn name(&self) -> &'static str;
    fn hears(&self) -> &'static [Kind];
    fn hear(&mut self, moment: Moment, fact: &Fact<'_>, stage: Stage<'_>, finding: &mut Finding);
    fn finish(&mut self, _at: Nanos, _stage: Stage<'_>, _finding: &mut Finding) {}
}

pub fn names_of(scenario: &Scenario) -> Vec<&'static str> {
    names_for(&scenario.to_datacenter())
}

#[derive(Debug)]
pub struct Invariants(pub(super) current::Invariants);

#[doc(hidden)]
impl Invariants {
    pub fn all(scenario: &Scenario) -> Self {
        let datacenter = scenario.to_datacenter();
        Self::some(scenario, |name| datacenter.checks(name))
    }

    pub fn some(scenario: &Scenario, wanted: impl Fn(&str) -> bool) -> Self {
        let datacenter = scenario.to_datacenter();
        let servers = WHOLE.plugin.and_then(|it| it.checkers(&datacenter, &wanted));
        Self(current::Invariants::only(&datacenter, servers, &wanted))
    }

    pub fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: WorldView<'_>) {
        self.0.observe(moment, fact, scene);
    }

    pub fn finish(mut self, at: Nanos, scene: WorldView<'_>) -> Vec<Invariant> {
        self.0.judge(at, scene)
    }
}
