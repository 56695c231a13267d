//! The convergence plot: one event in a calm cluster with the scenario's size, network and settings, under both sets of rules.

use std::any::Any;

use serde_json::{Value, json};
use uwasa_core::config::{Config, StateRules};
use uwasa_core::tags::Tags;
use uwasa_core::time::MILLISECOND;
use uwasa_sim_engine::run::monitor::PoolMonitor;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::{Nanos, Scenario, Work, WorkKind};

use super::{Running, limits, micros};

/// Large clusters vary less, so they get fewer seeds. The count is odd, for a median.
const SEEDS_MAX: u64 = 15;
const NODES_OF_ALL_SEEDS: u64 = 1_000;
/// Gossip is over after so many intervals. Waiting for push/pull would make a lossy plot slow.
const INTERVALS: u32 = 25;
const SECONDS_MIN: u64 = 2;
const SECONDS_MAX: u64 = 60;
/// How often a trial looks whether the event is everywhere.
const TICK: Nanos = 10 * MILLISECOND;

pub(super) struct Plot {
    calm: Scenario,
    /// Even trials have Uwasa's rules, odd ones Serf's.
    trials: u64,
    done: u64,
    steps: u64,
    running: Option<Running>,
}

impl Plot {
    pub(super) fn new(pool: &Scenario) -> Result<Self, String> {
        let (config, members) = (&pool.config, pool.members());
        if members.len() > config.members_max
            || members.iter().any(|it| !config.allows(it.addr.ip()))
        {
            return Err(
                "there is no plot, because `members_max` or `cidrs_allowed` keeps nodes out".into(),
            );
        }
        let seconds = config.gossip_interval.saturating_mul(INTERVALS).as_secs();
        let duration = seconds.clamp(SECONDS_MIN, SECONDS_MAX) * 1_000 * MILLISECOND;
        let kind = WorkKind::Event { from: None, name: "deploy".into(), payload: Vec::new() };
        let mut calm = Scenario {
            seeds: pool.seeds.clone(),
            workload: vec![Work { at: 0, kind, is_flagged: false }],
            ..Scenario::new(members.to_vec(), pool.config.clone(), pool.network.clone(), duration)
        };
        for node in &mut calm.nodes {
            (node.advertise, node.tags) = (node.addr, Tags::default());
        }
        let seeds = (NODES_OF_ALL_SEEDS / u64::from(calm.members_len())).min(SEEDS_MAX) | 1;
        Ok(Self { calm, trials: 2 * seeds, done: 0, steps: 0, running: None })
    }

    /// Returns the sorted delays of each trial that has ended.
    pub(super) fn advance(&mut self, mut budget: u64) -> Result<Value, String> {
        limits::check_progress(self.steps, 0)?;
        self.steps += budget;
        let mut ended = Vec::new();
        while budget > 0 && self.done < self.trials {
            let mut running = self.running.take().unwrap_or_else(|| self.start_trial());
            match running.with_dependent_mut(|_, it| spread(it.as_mut()?, &mut budget)) {
                Some(delays) => {
                    ended.push(Value::from_iter(delays.into_iter().map(micros)));
                    self.done += 1;
                }
                None => self.running = Some(running),
            }
        }
        let (is_done, limit) = (self.done == self.trials, micros(self.calm.duration));
        Ok(json!({ "trials": Value::Array(ended), "isDone": is_done, "limit": limit }))
    }

    fn start_trial(&self) -> Running {
        let mut calm = self.calm.clone();
        let wants_serf = self.done % 2 == 1;
        // Otherwise the scenario's own switches stay.
        if wants_serf || *calm.config.rules() == StateRules::serf() {
            let rules = if wants_serf { StateRules::serf() } else { StateRules::default() };
            calm.config = Config::clone(&calm.config).with_rules(rules).into();
        }
        let seed = calm.seeds[0].wrapping_add(self.done / 2);
        Running::new(calm.into(), |spec| Some(Simulation::new(spec, seed, &Options::unchecked())))
    }
}

/// `None` if the budget runs out first.
fn spread(simulation: &mut Simulation<'_>, budget: &mut u64) -> Option<Vec<Nanos>> {
    let duration = simulation.root().scenario.duration;
    while simulation.run_within((simulation.now() + 1).next_multiple_of(TICK).min(duration), budget)
    {
        let world = simulation.root();
        let monitor: &dyn Any = &*world.observers.monitor;
        let monitor: &PoolMonitor = monitor.downcast_ref().expect("the monitor of a `Simulation`");
        let reach = &monitor.oracle.events.sent()[0].reach;
        if reach.times().len() == world.nodes.len() || world.now() == duration {
            return Some(reach.delays());
        }
    }
    None
}
