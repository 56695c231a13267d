//! The run that the page shows: the scenario's first seed, with all checkers, recorded on one tape per pool.

use serde_json::{Value, json};
use uwasa_core::collections::Order as _;
use uwasa_core::time::MILLISECOND;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::{Nanos, Spec};
use uwasa_sim_summary::Ending;
use uwasa_sim_summary::figures::named;

use super::inquiry::Question;
use super::tape::SharedTape;
use super::{Running, describe, limits, micros, number};

/// A sample walks all hosts, so large and long runs take fewer.
const TICK_MIN: Nanos = 10 * MILLISECOND;
const TICK_PER_HOST: Nanos = MILLISECOND / 10;
const TICKS_MAX: u64 = 20_000;

pub(super) struct Live {
    running: Running,
    tapes: Vec<SharedTape>,
    /// The times of the samples still to take, the latest first.
    samples: Vec<Nanos>,
    /// The tapes are complete up to this time.
    horizon: Option<Nanos>,
    steps: u64,
    /// Null until the end.
    result: Value,
}

impl Live {
    pub(super) fn new(spec: Spec, plugin: &'static dyn Plugin) -> Self {
        let duration = spec.root().duration;
        let tick = TICK_MIN.max(spec.hosts_len() as u64 * TICK_PER_HOST).max(duration / TICKS_MAX);
        let mut samples: Vec<Nanos> =
            (0..=duration.div_ceil(tick)).map(|it| duration.min(it * tick)).collect();
        for fault in spec.pools().flat_map(|pool| &pool.faults) {
            samples.extend([fault.at, fault.until.unwrap_or(duration)].map(|at| at.min(duration)));
        }
        samples.order();
        samples.dedup();
        samples.reverse();
        let tapes: Vec<_> = spec.pools().map(SharedTape::new).collect();
        let running = Running::new(spec, |spec| {
            let (seed, options) =
                (spec.root().seeds[0], Options { plugin: Some(plugin), ..Options::default() });
            Some(Simulation::observed_by_pool(spec, seed, &options, &mut |pool| {
                Some(Box::new(tapes[pool].clone()))
            }))
        });
        Self { running, tapes, samples, horizon: None, steps: 0, result: Value::Null }
    }

    pub(super) fn advance(&mut self, mut budget: u64) -> Result<(), String> {
        if budget == 0 || self.samples.is_empty() {
            return Ok(());
        }
        limits::check_progress(self.steps, self.tapes.iter().map(|it| it.lock().records).sum())?;
        self.steps += budget;
        self.running.with_dependent_mut(|spec, unfinished| {
            let Some(simulation) = unfinished else { return };
            while let Some(at) = self.samples.pop_if(|at| simulation.run_within(*at, &mut budget)) {
                for (tape, world) in self.tapes.iter().zip(simulation.worlds()) {
                    tape.lock().sample(world);
                }
                self.horizon = Some(at);
            }
            if let Some(simulation) = unfinished.take_if(|_| self.samples.is_empty()) {
                self.result = verdict(spec, &simulation.finish());
            }
        });
        Ok(())
    }

    /// What the page lacks of one pool. The request says how much it has of each list.
    pub(super) fn news(&self, request: &Value) -> Result<Value, String> {
        let tape = self.tapes.get(number::<usize>(request, "pool")?).ok_or("no such pool")?.lock();
        let truth = tape.truth.get(number(request, "truth")?..).unwrap_or_default();
        let events = tape.events.get(number(request, "events")?..).unwrap_or_default();
        let view = number::<usize>(request, "observer").ok().and_then(|it| tape.views.get(it));
        let view = view.map_or(&[][..], Vec::as_slice).get(number(request, "view")?..);
        Ok(json!({
            "horizon": self.horizon.map(micros),
            "truth": truth,
            "events": events,
            "view": view.unwrap_or_default(),
            "result": self.result,
        }))
    }

    /// Without an observer it explains the oldest verdict that still stands. If the history ends too early, the answer has no
    /// `text`, but the `observer` for an inquiry.
    pub(super) fn why(&self, request: &Value) -> Result<Value, String> {
        let spec = self.running.borrow_owner();
        let mut question = Question::read(request, spec)?;
        let tape = self.tapes[question.pool].lock();
        if question.observer == question.subject {
            let Some(accuser) = tape.first_accuser(question.subject, question.at) else {
                let name = question.datacenter(spec).node_name(question.subject);
                let text = format!("No running node suspects {name} at this time.");
                return Ok(json!({ "text": text }));
            };
            question.observer = accuser;
        }
        if tape.history.full_since().is_some_and(|since| micros(since) <= question.at) {
            return Ok(json!({ "observer": question.observer }));
        }
        Ok(question.answer(&tape.history, spec))
    }
}

fn verdict(spec: &Spec, run: &Run) -> Value {
    let result = &run.root();
    let mut problems = Vec::new();
    for invariant in &result.invariants {
        if let Some(first) = &invariant.first {
            let (name, at) = (invariant.name, nanos_text(first.at));
            problems.push(format!("Invariant {name} violated at {at}: {}", first.text));
        }
    }
    for words in describe::misses(spec, run) {
        problems.push(words);
    }
    let ending = Ending::from_iter([named(&run.figures(spec))]);
    let hash = format!("{:016x}", result.trace_hash);
    json!({ "hash": hash, "outage": ending.outages(), "ended": ending.in_words(), "problems": problems })
}
