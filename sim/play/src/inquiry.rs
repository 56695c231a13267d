//! Answers `why` after the run's history is full: it repeats the run, and records only the subject.

use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::history::{self, History};
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_report::why::Why;
use uwasa_sim_scenario::{NodeIndex, Scenario, Spec};

use super::{Running, limits, micros, number};

/// Why does `observer` see `subject` as it does at this time?
pub(super) struct Question {
    pub(super) pool: usize,
    /// The subject itself if the request names none.
    pub(super) observer: NodeIndex,
    pub(super) subject: NodeIndex,
    pub(super) at: u64,
}

impl Question {
    pub(super) fn read(request: &Value, spec: &Spec) -> Result<Self, String> {
        let (pool, subject) = (number(request, "pool")?, number(request, "subject")?);
        let observer = number(request, "observer").unwrap_or(subject);
        let nodes = spec.pools().nth(pool).ok_or("no such pool")?.nodes.len();
        if u32::max(subject, observer) as usize >= nodes {
            return Err("no such node".into());
        }
        let at = number::<u64>(request, "at")?.min(micros(spec.root().duration));
        Ok(Self { pool, observer, subject, at })
    }

    pub(super) fn datacenter<'a>(&self, spec: &'a Spec) -> &'a Scenario {
        spec.pools().nth(self.pool).expect("checked when it was read")
    }

    pub(super) fn answer(&self, history: &History, spec: &Spec) -> Value {
        let pool = self.datacenter(spec);
        let document = history.to_document(pool, pool.seeds[0], 0);
        json!({ "text": Why::new(&document).text(self.observer, self.subject, Some(self.at)) })
    }
}

#[derive(Clone, Debug)]
struct SharedHistory(Arc<Mutex<History>>);

impl SharedHistory {
    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().expect("a panic drops all jobs")
    }
}

impl Observer for SharedHistory {
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        self.lock().observe(moment, fact, world);
    }
}

pub(super) struct Inquiry {
    running: Running,
    question: Question,
    history: SharedHistory,
    steps: u64,
}

impl Inquiry {
    pub(super) fn new(spec: Spec, plugin: &'static dyn Plugin, question: Question) -> Self {
        let history = History::of(question.datacenter(&spec), history::LIMIT);
        let history = SharedHistory(Arc::new(Mutex::new(history.only_about(question.subject))));
        let running = Running::new(spec, |spec| {
            let (seed, options) =
                (spec.root().seeds[0], Options { plugin: Some(plugin), ..Options::unchecked() });
            Some(Simulation::observed_by_pool(spec, seed, &options, &mut |pool| {
                (pool == question.pool).then(|| Box::new(history.clone()) as _)
            }))
        });
        Self { running, question, history, steps: 0 }
    }

    /// The time that it has `reached`, and at last the `text`.
    pub(super) fn advance(&mut self, mut budget: u64) -> Result<Value, String> {
        limits::check_progress(self.steps, 0)?;
        self.steps += budget;
        Ok(self.running.with_dependent_mut(|spec, unfinished| {
            // The page's times are rounded down.
            let until = spec.root().duration.min(self.question.at * 1_000 + 999);
            unfinished.take_if(|simulation| simulation.run_within(until, &mut budget));
            match unfinished {
                Some(simulation) => json!({ "reached": micros(simulation.now()) }),
                None => self.question.answer(&self.history.lock(), spec),
            }
        }))
    }
}
