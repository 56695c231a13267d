//! Runs the seeds of a scenario or a swarm, and builds the outcome.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use uwasa_app::Application;
use uwasa_sim_base::counted;
use uwasa_sim_engine::results::history;
use uwasa_sim_engine::run::memory::Footprint;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::runner::{Progress, run_seeds};
use uwasa_sim_engine::run::{Options, run};
use uwasa_sim_report::{snapshot, terminal};
use uwasa_sim_scenario::Library;
use uwasa_sim_scenario::config_files::{ConfigFiles, Configured};
use uwasa_sim_search::shrink::shrink_application;
use uwasa_sim_search::swarm::Bounds;
use uwasa_sim_search::swarm::application::ApplicationTarget;
use uwasa_sim_search::swarm::campaign::{Broken, Campaign, Limit};
use uwasa_sim_search::swarm::document::Document;
use uwasa_sim_search::swarm::trial::REPLAY;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::Timing;

use crate::design::Design;
use crate::journal::Journal;
use crate::outcome::{Error, Outcome, Violation};
use crate::plan::Plan;

pub(crate) const DETERMINISM: &str = "determinism";
const NOT_DETERMINISTIC: &str = "the application is not deterministic: two runs of this seed differ. Look for the iteration order of \
    a HashMap or HashSet, the system's clock or RNG, and state that runs share";

pub(crate) struct Runner<'a, A> {
    pub(crate) design: &'a Design<A>,
    pub(crate) report: Option<&'a Path>,
}

impl<A: Application> Runner<'_, A> {
    fn plan(&self) -> Plan<'_, A> {
        Plan { design: self.design, journal: None }
    }

    pub(crate) fn run(&self, text: &str, seeds: Option<&[u64]>) -> Result<Outcome, Error> {
        let plan = self.plan();
        let (spec, plugin, start) = (parse(text)?.spec, Some::<&dyn Plugin>(&plan), Instant::now());
        if self.design.calls.iter().any(|it| it.during.start >= spec.root().duration) {
            return Err(Error::Input(
                "`calls` begin after the end of the scenario: raise its `duration`".into(),
            ));
        }
        let seeds = seeds.unwrap_or(&spec.root().seeds);
        let (jobs, history) = (
            Footprint::of(&spec).jobs(seeds.len(), None).count,
            self.report.map(|_| history::LIMIT),
        );
        let runs = run_seeds(&spec, plugin, seeds, jobs, history, &Progress::default())
            .map_err(|it| Error::Internal(it.to_string()))?;
        let mut summary = Summary::new(
            &spec,
            runs,
            &Timing::new(start.elapsed(), spec.root().duration, seeds.len(), jobs),
        );
        let journal = Arc::default();
        let violation = self.first_violation(&summary, text, &journal);
        if let Some(found) = violation.as_ref().filter(|it| it.invariant == DETERMINISM) {
            return Ok(not_deterministic(found.seed, text));
        }
        let outcome = &mut summary.root_mut().outcome;
        let unchecked = Vec::from_iter(
            outcome.invariants.iter().filter(|it| it.pass + it.fail == 0).map(|it| it.name),
        );
        let meets_expectations = outcome.expects.iter().all(|it| it.met);
        outcome.met &= violation.is_none() && unchecked.is_empty();
        let mut details = match violation.as_ref().zip(journal.lock().ok()) {
            Some((found, journal)) => vec![journal.text(spec.root(), found)],
            None => vec![terminal::Style::Piped.text(terminal::of_run(&summary, usize::MAX))],
        };
        if let Some(directory) = self.report {
            summary.record_shown_seeds(|seed| {
                run(&spec, seed, &Options { plugin, history, ..Options::default() })
            });
            uwasa_sim_report::save(&summary, &[], directory)
                .map_err(|it| Error::Report(it.to_string()))?;
            details.push(format!("  report           {}", directory.join("report.html").display()));
        }
        Ok(Outcome {
            violation,
            unchecked,
            meets_expectations,
            details: details.join("\n"),
            summary: snapshot::text(&summary),
        })
    }

    /// Runs the first seed with a violation again, or else the first seed.
    fn first_violation(
        &self,
        summary: &Summary<'_>,
        text: &str,
        journal: &Arc<Mutex<Journal>>,
    ) -> Option<Violation> {
        let results = &summary.root().results;
        let result = results
            .iter()
            .find(|it| it.invariants.iter().any(|it| it.first.is_some()))
            .or(results.first())?;
        let is_violated = result.invariants.iter().any(|it| it.first.is_some());
        let plan = Plan { journal: is_violated.then(|| Arc::clone(journal)), ..self.plan() };
        let again =
            run(summary.spec, result.seed, &Options { plugin: Some(&plan), ..Options::default() });
        if again.root().trace_hash != result.trace_hash {
            return Some(violation(DETERMINISM, result.seed, 0, NOT_DETERMINISTIC, text));
        }
        let all = result.invariants.iter().filter_map(|it| Some((it.name, it.first.as_ref()?)));
        all.min_by_key(|(_, it)| it.at)
            .map(|(name, it)| violation(name, result.seed, it.at, &it.text, text))
    }

    pub(crate) fn swarm(
        &self,
        text: &str,
        seeds: Option<&[u64]>,
        count: u64,
    ) -> Result<Outcome, Error> {
        if count == 0 {
            return Err(Error::Input("a swarm needs a count of at least 1".into()));
        }
        let configured = parse(text)?;
        let mut target =
            ApplicationTarget::new(&configured).map_err(|it| Error::Input(it.to_string()))?;
        target.loses_disks = self.design.loses_disks;
        target.input_end = self.design.calls.iter().map(|it| it.during.end).max().unwrap_or(0);
        target.recovery = self.design.recovery().unwrap_or(0);
        let seed = seeds.unwrap_or(&configured.spec.root().seeds)[0];
        // The campaign repeats only every 50th seed.
        let first = Runner { report: None, ..*self }
            .run(&target.generate(seed).document.render(), Some(&[seed]))?;
        if first.violation().is_some_and(|it| it.invariant == DETERMINISM) {
            return Ok(first);
        }
        let campaign = Campaign {
            seed,
            limit: Limit::Count(count),
            keep_going: false,
            bounds: Bounds::default(),
        };
        let (found, _) = campaign
            .run_each(
                Some(&self.plan()),
                &|seed| target.generate(seed),
                &AtomicBool::new(false),
                &mut |_| (),
            )
            .map_err(|it| Error::Input(it.to_string()))?;
        if let Some(broken) = found.broken.first() {
            return self.shrink(broken, &target);
        }
        let held = |name: &str| found.tally.invariants.get(name).map_or(0, |it| it.pass);
        let names = self.design.invariants.iter().map(|it| it.name);
        let lines = names.clone().map(|name| {
            format!("  {name}: held in {}, not checked in {}\n", held(name), count - held(name))
        });
        let runs = counted(usize::try_from(count).unwrap_or(usize::MAX), "scenario");
        let summary = format!("swarm: no violation in {runs}\n{}", String::from_iter(lines));
        let unchecked = names.filter(|name| held(name) == 0).collect();
        Ok(Outcome {
            violation: None,
            unchecked,
            meets_expectations: true,
            details: summary.clone(),
            summary,
        })
    }

    fn shrink(&self, broken: &Broken, target: &ApplicationTarget) -> Result<Outcome, Error> {
        let (text, seed) = (broken.generated.document.render(), broken.generated.seed);
        if broken.trial.failure(REPLAY).is_some() {
            return Ok(not_deterministic(seed, &text));
        }
        let idle = Plan { design: &self.design.idle(), journal: None };
        let smaller = shrink_application(&self.plan(), &idle, broken, target);
        let outcome = self.run(&smaller.render(), Some(&[seed]))?;
        // Unless the violation did not repeat.
        Ok(if outcome.violation.is_some() { outcome } else { not_deterministic(seed, &text) })
    }
}

/// The other verdicts of such a run mean nothing.
fn not_deterministic(seed: u64, scenario: &str) -> Outcome {
    let summary = format!("FAIL  invariant {DETERMINISM}\n");
    Outcome {
        violation: Some(violation(DETERMINISM, seed, 0, NOT_DETERMINISTIC, scenario)),
        unchecked: Vec::new(),
        meets_expectations: false,
        details: summary.clone(),
        summary,
    }
}

/// Real members start alone, so a warm start would hide an application's bugs at its start.
pub(crate) fn cold_by_default(text: &str) -> Result<String, Error> {
    // Errors refer to the user's line numbers.
    if let Some(note) = parse(text)?.spec.retired_keys_note() {
        eprintln!("{note}");
    }
    let has_start = Document::parse(text).is_ok_and(|it| it.0.contains_key("start"));
    Ok(if has_start {
        text.into()
    } else {
        format!("start = \"cold\"\n{}", text.trim_start_matches('\u{feff}'))
    })
}

fn parse(text: &str) -> Result<Configured, Error> {
    let files = ConfigFiles {
        library: &Library { scenarios: &[], papers: &[] },
        translator: None,
        sources: Vec::new(),
    };
    let configured = files
        .parse(text, Path::new("application"), &[])
        .map_err(|it| Error::Input(it.to_string()))?;
    if configured.spec.has_servers() {
        return Err(Error::Input("an application runs on gossip alone: remove `servers` and `[[datacenter]]` from the scenario".into()));
    }
    Ok(configured)
}

fn violation(invariant: &str, seed: u64, at: u64, text: &str, scenario: &str) -> Violation {
    let mut document = Document::parse(scenario).expect("it has run");
    document.0.insert("seeds".into(), vec![seed.cast_signed()].into());
    Violation {
        invariant: invariant.into(),
        seed,
        at: Duration::from_nanos(at),
        text: text.into(),
        scenario: document.render(),
    }
}
