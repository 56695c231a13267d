//! Released methods of this crate's types. The rest of the released API is in `uwasa-sim`.

use uwasa_sim_scenario::{Objective, Scenario};

use crate::fact::{Fact, Moment, ServerFact, WorldView};
use crate::observer::Observer;
use crate::results::failover::Outages;
use crate::results::history::{Document, History};
use crate::results::metric_table::Values;
use crate::results::metrics::SeedResult;
use crate::results::outcome::{Outcome, Quantiles, Timing};
use crate::results::tally::Tally;

impl Tally {
    pub fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: WorldView<'_>) {
        Observer::observe(&mut &mut *self, moment, fact, scene);
    }
}

impl History {
    pub fn hear(&mut self, moment: Moment, fact: &Fact<'_>, scene: WorldView<'_>) {
        self.observe(moment, fact, scene);
    }

    pub fn hear_server(&mut self, moment: Moment, fact: &ServerFact) {
        self.observe_server(moment, fact);
    }
}

impl Outages {
    pub fn hear(&mut self, moment: Moment, fact: &ServerFact) {
        self.observe(moment, fact);
    }
}

impl History {
    pub fn new(scenario: &Scenario, limit: usize) -> Self {
        Self::of(&scenario.to_datacenter(), limit)
    }

    pub fn document(&self, scenario: &Scenario, seed: u64, trace_hash: u64) -> Document {
        self.to_document(&scenario.to_datacenter(), seed, trace_hash)
    }
}

impl Outcome {
    #[must_use]
    pub fn judge(scenario: &Scenario, results: &[SeedResult], timing: Timing) -> Self {
        let pool = scenario.to_datacenter();
        let values = Vec::from_iter(results.iter().map(|it| Values::of(&pool, &it.clone().into())));
        // A `SeedResult` has a count only as the text of its verdict.
        let counts = |index: usize, _: &Objective| {
            let verdicts = results.iter().filter_map(|it| it.verdicts.get(index));
            Quantiles::of(verdicts.map(|it| it.measured.parse().ok()))
        };
        Self::new(&pool, results, &values, &counts, timing)
    }
}
