//! The engine behind the page of `sim play`: JSON in, JSON out, for the HTTP server and the WebAssembly module alike.
//!
//! The page's only state is the text of a scenario. An action edits it, and the run starts again. The page drives each job
//! in slices, so nothing computes once it stops asking. `sim/web/types.js` describes the answers. Times are microseconds.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

mod describe;
mod edit;
mod inquiry;
mod limits;
mod live;
mod plot;
#[cfg(not(target_arch = "wasm32"))]
pub mod server;
mod sides;
mod tape;

use serde_json::{Value, json};
use uwasa_sim_engine::run::Simulation;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_scenario::{Library, Nanos, Spec};

use self::inquiry::{Inquiry, Question};
use self::limits::admit;
use self::live::Live;
use self::plot::Plot;

/// What messages call the page's scenario.
const FILE: &str = "scenario.toml";
/// A tab has up to three.
const JOBS_MAX: usize = 16;
/// The pairs of nodes in all jobs together: memory grows with them.
const PAIRS_MAX: usize = 3 * limits::NODES_MAX * limits::NODES_MAX;
const SLICE_STEPS_MAX: u64 = 200_000;

type Unfinished<'a> = Option<Simulation<'a>>;

self_cell::self_cell!(
    /// A simulation with the scenario that it borrows.
    struct Running {
        owner: Spec,
        #[not_covariant]
        dependent: Unfinished,
    }
);

struct Job {
    id: String,
    pairs: usize,
    work: Work,
}

enum Work {
    Live(Box<Live>),
    Plot(Box<Plot>),
    Inquiry(Box<Inquiry>),
}

/// Answers the requests of any number of pages.
pub struct Player {
    library: &'static Library,
    plugin: &'static dyn Plugin,
    /// The scenario that pages open with, instead of the built-in one.
    start: Option<String>,
    /// The least recently used is first.
    jobs: Vec<Job>,
}

impl Player {
    pub const fn new(
        library: &'static Library,
        plugin: &'static dyn Plugin,
        start: Option<String>,
    ) -> Self {
        Self { library, plugin, start, jobs: Vec::new() }
    }

    /// A refusal is `{"error": …}`, with one message per line.
    pub fn answer(&mut self, request: &[u8]) -> String {
        let request =
            serde_json::from_slice(request).map_err(|it| format!("invalid request: {it}"));
        let answer = request.and_then(|it| self.dispatch(&it));
        answer.unwrap_or_else(|error| json!({ "error": error })).to_string()
    }

    fn dispatch(&mut self, request: &Value) -> Result<Value, String> {
        let plugin = self.plugin;
        match string(request, "op")? {
            "hello" => {
                let text = self.start.as_deref().unwrap_or(include_str!("start.toml"));
                Ok(json!({ "text": text, "library": self.library.scenarios }))
            }
            "open" => {
                let text = edit::apply(string(request, "text")?, list(request, "edits"))?;
                let spec =
                    admit(&text, FILE.as_ref()).map_err(|error| match list(request, "edits") {
                        [] => error,
                        _ => format!(
                            "The change was not applied, because it would cause this:\n{error}"
                        ),
                    })?;
                let answer = describe::scenario(&spec, &text);
                self.start_job(request, spec.hosts_len(), || {
                    Work::Live(Live::new(spec, plugin).into())
                })?;
                Ok(answer)
            }
            "plot" => {
                let spec = admit(string(request, "text")?, FILE.as_ref())?;
                let pool = spec.pools().nth(number(request, "pool")?).ok_or("no such pool")?;
                let plot = Plot::new(pool)?;
                self.start_job(request, pool.nodes.len(), || Work::Plot(plot.into()))?;
                Ok(json!({}))
            }
            "inquire" => {
                let spec = admit(string(request, "text")?, FILE.as_ref())?;
                let (question, nodes) = (Question::read(request, &spec)?, spec.hosts_len());
                self.start_job(request, nodes, || {
                    Work::Inquiry(Inquiry::new(spec, plugin, question).into())
                })?;
                Ok(json!({}))
            }
            "advance" => {
                let steps = number::<u64>(request, "steps")?.min(SLICE_STEPS_MAX);
                match self.job(request)? {
                    Work::Live(live) => live.advance(steps).and_then(|()| live.news(request)),
                    Work::Plot(plot) => plot.advance(steps),
                    Work::Inquiry(inquiry) => inquiry.advance(steps),
                }
            }
            "close" => {
                let id = string(request, "job")?;
                self.jobs.retain(|job| job.id != id);
                Ok(json!({}))
            }
            "why" => match self.job(request)? {
                Work::Live(live) => live.why(request),
                Work::Plot(_) | Work::Inquiry(_) => Err("this job is not a run".into()),
            },
            other => Err(format!("invalid request: no operation \"{other}\"")),
        }
    }

    /// Frees memory first, then builds the job.
    fn start_job(
        &mut self,
        request: &Value,
        nodes: usize,
        build: impl FnOnce() -> Work,
    ) -> Result<(), String> {
        let (id, pairs) = (string(request, "job")?.to_owned(), nodes * nodes);
        self.jobs.retain(|job| job.id != id);
        while self.jobs.len() >= JOBS_MAX
            || self.jobs.iter().map(|job| job.pairs).sum::<usize>() + pairs > PAIRS_MAX
        {
            self.jobs.remove(0);
        }
        self.jobs.push(Job { id, pairs, work: build() });
        Ok(())
    }

    fn job(&mut self, request: &Value) -> Result<&mut Work, String> {
        let id = string(request, "job")?;
        let index = self.jobs.iter().position(|job| job.id == id);
        let job = self.jobs.remove(index.ok_or(
            "the engine has dropped this run, for other tabs or by a restart: press Continue",
        )?);
        self.jobs.push(job);
        Ok(&mut self.jobs.last_mut().expect("just pushed").work)
    }
}

fn string<'a>(object: &'a Value, key: &str) -> Result<&'a str, String> {
    object[key].as_str().ok_or_else(|| format!("invalid request: `{key}` must be a string"))
}

fn number<T: TryFrom<u64>>(object: &Value, key: &str) -> Result<T, String> {
    let number = object[key].as_u64().and_then(|it| it.try_into().ok());
    number.ok_or_else(|| format!("invalid request: `{key}` must be a whole number"))
}

/// Empty if it is missing.
fn list<'a>(object: &'a Value, key: &str) -> &'a [Value] {
    object[key].as_array().map_or(&[], Vec::as_slice)
}

const fn micros(nanos: Nanos) -> u64 {
    nanos / 1_000
}
