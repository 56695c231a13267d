//! Released items of `check`.

use crate::check::{Finding, Invariant, Invariants, Kind, Stage, names_for};
use crate::engine::fact::{Fact, Moment, WorldView};
use crate::scenario::{Nanos, Scenario};

pub mod replay {
    use crate::run::{Options, run};
    use crate::scenario::Scenario;

    pub fn check(scenario: &Scenario, seed: u64, expected: u64) -> Result<(), (u64, u64)> {
        let found = run(&scenario.to_spec(), seed, &Options::unchecked()).root().result.trace_hash;
        if found == expected { Ok(()) } else { Err((expected, found)) }
    }

    #[test]
    fn another_hash_is_reported() {
        let spec = crate::scenario::Spec::of("title = 't'\nnodes = 5\nduration = '9s'");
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

#[doc(hidden)]
impl Invariants {
    pub fn all(scenario: &Scenario) -> Self {
        Self::of(&scenario.to_datacenter())
    }

    pub fn some(scenario: &Scenario, wanted: impl Fn(&str) -> bool) -> Self {
        Self::only(&scenario.to_datacenter(), &wanted)
    }

    pub fn finish(mut self, at: Nanos, scene: WorldView<'_>) -> Vec<Invariant> {
        self.judge(at, scene)
    }
}
