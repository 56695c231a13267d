//! The history from which `sim why` answers: that of a report, or that of a run which goes only as far as the question needs.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::input::{self, InputError};
use uwasa_sim_base::last_micro;
use uwasa_sim_engine::results::history;
use uwasa_sim_engine::results::history::document::{Document, FILE};
use uwasa_sim_engine::results::metrics::servers::{Change, ServerHistory, Status};
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_report::RERUN;
use uwasa_sim_report::why::seconds;

use super::args::{WhyArgs, datacenter, number};
use crate::cli::{Console, load_one};
use crate::program::Program;

const RERUN_RECORDS: usize = 10 * history::LIMIT;

/// A history, and what servers did in it.
pub(super) type Recorded = (Document, Option<ServerHistory>);

/// The history in a report folder.
fn read(folder: &Path, console: &mut Console) -> Option<Recorded> {
    let path = if folder.is_dir() { folder.join(FILE) } else { folder.to_path_buf() };
    let bytes = match input::bytes(&path, input::DATA_MAX) {
        Ok(bytes) => bytes,
        Err(InputError::System(error)) if error.kind() == ErrorKind::NotFound => {
            console.error(format!(
                "{} has no {FILE}: `sim run` writes it with the report, unless --history 0 is given; or pass the \
                 scenario file and --seed instead of the directory",
                folder.display()
            ));
            return None;
        }
        Err(error) => {
            console.error(format!("cannot read {}: {error}", path.display()));
            return None;
        }
    };
    Document::read_with_servers(&bytes)
        .map_err(|error| {
            console.error(format!("{} is not a history file: {error}", path.display()))
        })
        .ok()
}

/// The time in microseconds up to which a view must be recorded; `None`: the question is not about a view at a time.
fn view_horizon(args: &WhyArgs) -> Option<u64> {
    args.subject.as_ref().and(args.at).map(|nanos| last_micro(nanos / 1_000))
}

/// The time up to which the answer needs the records of gossip; `None`: it needs the whole run.
fn horizon(args: &WhyArgs, servers: Option<&ServerHistory>) -> Option<u64> {
    if args.subject.is_some() {
        return view_horizon(args);
    }
    // Of gossip, these answers show only what made a `serfHealth` check fail, and that about leaders shows nothing.
    let events = servers.filter(|it| it.omitted.is_empty())?.events.iter().filter(|_| !args.leader);
    let failures = events.filter(|it| it.change == Change::SerfHealth(Some(Status::Critical)));
    Some(failures.map(|it| last_micro(it.at)).max().unwrap_or(0))
}

/// Whether a stored history suffices for the answer, or for the error that the question deserves.
fn suffices((document, servers): &Recorded, args: &WhyArgs) -> bool {
    let mut names = [&args.observer, &args.subject].into_iter().flatten();
    let is_wrong = names.any(|name| number(name, document).is_none())
        || args.at.is_some_and(|nanos| nanos / 1_000 > document.duration)
        || args.subject.is_none() && servers.is_none();
    let known_until = document.omitted_since.unwrap_or(0).saturating_sub(1);
    let has_gossip = document.omitted.is_empty()
        || horizon(args, servers.as_ref()).is_some_and(|it| it <= known_until);
    is_wrong
        || has_gossip && (args.subject.is_some() || servers.iter().all(|it| it.omitted.is_empty()))
}

/// The history in a report folder, or that of another run of its seed if it may lack the answer.
pub(super) fn recall(
    folder: &Path,
    args: &WhyArgs,
    program: &Program,
    console: &mut Console,
) -> Option<Recorded> {
    let report = if args.source.is_dir() { Some(&*args.source) } else { args.source.parent() };
    let Some(scenario) = report.map(|it| it.join(RERUN)).filter(|it| it.exists()) else {
        return read(folder, console);
    };
    let has_history = !folder.is_dir() || folder.join(FILE).exists();
    let stored = if has_history { Some(read(folder, console)?) } else { None };
    if stored.as_ref().is_some_and(|it| suffices(it, args)) {
        return stored;
    }
    console.error("the report's history may lack the answer: running its seed again");
    let seed = stored.as_ref().map(|(document, _)| document.seed);
    let until = horizon(args, stored.as_ref().and_then(|it| it.1.as_ref()));
    let Repeated { mut document, servers, stopped_at, has_keys } =
        repeat(&scenario, seed, until, args, program, console)?;
    let Some(stored) = stored else {
        document.scenario = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        return Some((document, servers));
    };
    let is_same_run = match stopped_at {
        Some(until) => begins_alike(&stored.0, &document, until, args),
        // Stand-ins for gossip keys change the hash and nothing else.
        None => has_keys || document.trace_hash == stored.0.trace_hash,
    };
    if !is_same_run {
        console.error("that run differs from the report's, which another version has written: answering from its history");
        return Some(stored);
    }
    document.scenario = stored.0.scenario;
    Some((document, if stopped_at.is_some() { stored.1 } else { servers }))
}

/// Whether a run that stopped at `until` has repeated the stored one. Its trace hash cannot tell, so this compares the times of
/// the stored records about the subject, and of all changes of local health, which the limit of records does not omit.
fn begins_alike(stored: &Document, again: &Document, until: u64, args: &WhyArgs) -> bool {
    let subject = args.subject.as_ref().and_then(|it| number(it, stored));
    let records = |document: &Document, until: u64| -> BTreeSet<(u64, u32)> {
        let (rows, mut now) = (&document.rows, 0);
        let all = rows.at.iter().zip(&rows.node).zip(&rows.subject).map(|((step, node), about)| {
            now += step;
            (now, *node, *about)
        });
        let about =
            all.filter(|it| it.0 < until && subject.is_none_or(|subject| it.2 == subject + 1));
        about.map(|(at, node, _)| (at, node)).collect_tree()
    };
    let health =
        |it: &Document| Vec::from_iter(it.health.iter().copied().filter(|it| it.1 < until));
    // The repeated run has a limit too.
    let both = until.min(again.omitted_since.unwrap_or(until));
    health(stored) == health(again) && records(stored, both).is_subset(&records(again, both))
}

/// Runs the seed of a scenario file that the arguments name.
pub(super) fn record(args: &WhyArgs, program: &Program, console: &mut Console) -> Option<Recorded> {
    let it = repeat(&args.source, args.seed, view_horizon(args), args, program, console)?;
    Some((it.document, it.servers))
}

struct Repeated {
    document: Document,
    servers: Option<ServerHistory>,
    /// `None`: the run has reached the end of its scenario.
    stopped_at: Option<u64>,
    /// Whether gossip is encrypted.
    has_keys: bool,
}

/// Runs one seed of a scenario, at most to the end of the microsecond `until`, and records what the question is about.
fn repeat(
    file: &Path,
    seed: Option<u64>,
    until: Option<u64>,
    args: &WhyArgs,
    program: &Program,
    console: &mut Console,
) -> Option<Repeated> {
    let spec = load_one(file, &args.sets, program, console)?.spec;
    let names = spec.datacenters.iter().filter(|_| spec.wan.is_some()).map(|it| it.name.clone());
    let index = datacenter(args, &names.collect::<Vec<_>>())
        .map_err(|it| console.error(it))
        .ok()?
        .unwrap_or(0);
    let seed = seed.or_else(|| spec.root().seeds.first().copied()).unwrap_or(1);
    let mut members = (0..).zip(spec.datacenters[index].members());
    let about =
        members.find(|(_, it)| Some(&it.name) == args.subject.as_ref()).map(|(member, _)| member);
    // A question about servers needs the records of all members.
    let limit = if about.is_none() && file != args.source { RERUN_RECORDS } else { args.history };
    let options =
        Options { plugin: program.plugin, history: Some(limit), about, ..Options::unchecked() };
    let drawn = spec.for_seed(seed);
    let mut simulation = Simulation::new(&drawn, seed, &options);
    let end = until.map(|it| it.saturating_mul(1_000).saturating_add(999));
    let end = end.filter(|it| *it < spec.root().duration);
    let mut run = match end {
        Some(end) => {
            simulation.run_until(end);
            simulation.stop()
        }
        None => simulation.finish(),
    };
    let (recorded, stopped_at) = (run.datacenters.swap_remove(index), end.and(until));
    let mut document = recorded.history?;
    if let Some(at) = stopped_at.filter(|_| args.subject.is_some()) {
        let note = format!(
            "The run was stopped at {}. Without --at, the later changes are listed too.",
            seconds(at)
        );
        document.omitted = format!("{} {note}", document.omitted).trim_start().into();
    }
    let has_keys = spec.pools().any(|it| it.config.keyring.is_enabled());
    Some(Repeated {
        document,
        servers: recorded.writes.and_then(|it| it.history),
        stopped_at,
        has_keys,
    })
}
