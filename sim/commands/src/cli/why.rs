//! `sim why`: the causes behind one node's view of another, a lost leader or lock, and wrong answers about a service.

use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use serde_json::Value;
use uwasa_sim_base::input::{self, InputError};
use uwasa_sim_engine::results::history;
use uwasa_sim_engine::results::history::document::{Document, FILE};
use uwasa_sim_engine::results::history::locks::tenures;
use uwasa_sim_engine::results::metrics::servers::ServerHistory;
use uwasa_sim_engine::run::{Options, run};
use uwasa_sim_report::why::chain::{Choice, Run};
use uwasa_sim_report::why::leaders::WhyLeader;
use uwasa_sim_report::why::{Why, locks, services};
use uwasa_sim_scenario::{in_zone, parse_duration};

use super::{Console, Exit, Sets, load_one};
use crate::program::Program;
use uwasa_sim_report::RERUN;

const RERUN_RECORDS: usize = 10 * history::LIMIT;

const EXAMPLES: &str = "\
Examples:
  sim why reports/52-nodes host7 host3
      the latest verdict of host7 against host3 in the recorded seed of a report
  sim why reports/52-nodes host7 host3 --at 100s
      host7's view of host3 at 100 s, and its cause
  sim why scenarios/lossy-25.toml --seed 3 host1 host2
      the same for any seed: it is rerun and recorded
  sim why reports/three-servers --leader
      the Raft leaders, and why the last leader was lost
  sim why reports/three-servers --leader --at 21s
      how the leader at 21 s was elected, or why there was none
  sim why reports/three-servers host2 --leader
      why host2 last lost leadership
  sim why reports/lock-holder-dies --lock leader
      who held the lock, why it was last lost, and what the next holder waited for
  sim why reports/zone-outage --service web --zone a
      when lookups in zone a were wrong or failed, and the causes of the longest period
  sim why reports/three-datacenters --datacenter us --leader
      the leaders of one of several datacenters

Exit codes:
  0  success
  2  invalid input: a missing file, history, datacenter, node, lock, service or zone, or a scenario without servers
  3  system error";

/// Arguments of `sim why`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group(ArgGroup::new("question").args(["leader", "lock", "service"])))]
#[command(group(ArgGroup::new("clients").args(["lock", "service"])))]
pub(super) struct WhyArgs {
    /// Report directory, or a scenario file to rerun
    #[arg(value_name = "REPORT|FILE")]
    pub(super) source: PathBuf,
    /// The node whose view to explain; with --leader, the server whose leadership to explain
    #[arg(
        value_name = "OBSERVER",
        required_unless_present = "question",
        conflicts_with = "clients"
    )]
    observer: Option<String>,
    /// The node that it observes
    #[arg(
        value_name = "SUBJECT",
        required_unless_present = "question",
        conflicts_with = "question"
    )]
    subject: Option<String>,
    /// List the Raft leaders and explain a change; needs a scenario with servers
    #[arg(long)]
    leader: bool,
    /// List the holders of this lock and explain a loss
    #[arg(long, value_name = "KEY")]
    lock: Option<String>,
    /// List the wrong and failed lookups of this service and explain one period of them
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// With --lock or --service: only the clients in this region
    #[arg(long, value_name = "NAME", requires = "clients")]
    zone: Option<String>,
    /// The datacenter to look at; required if the scenario has several
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,
    /// The time to explain; defaults to the latest verdict against the subject, the latest loss of a leader or lock, or
    /// the longest period of wrong lookups
    #[arg(long, value_name = "T", value_parser = parse_duration)]
    at: Option<u64>,
    /// The seed to run; only with a scenario file
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Maximum history records; only with a scenario file
    #[arg(long, value_name = "N", default_value_t = history::LIMIT)]
    history: usize,
    #[command(flatten)]
    pub(super) sets: Sets,
}

pub(super) fn why(args: &WhyArgs, program: &Program, console: &mut Console) -> Exit {
    let report = args.source.is_dir() || args.source.ends_with(FILE);
    let document = if report {
        if args.seed.is_some() || !args.sets.is_empty() {
            console.error(
                "--seed, --set and --config-file are for scenario files: a report holds one seed, recorded when it was written",
            );
            return Exit::Input;
        }
        let folder = report_of(args).map_err(|error| console.error(error)).ok();
        folder.and_then(|it| recall(&it, args, program, console))
    } else {
        record(&args.source, args.seed, args, program, console).map(|(recorded, _)| recorded)
    };
    let Some((document, servers)) = document else { return Exit::Input };
    let at = args.at.map(|nanos| nanos / 1_000);
    if let Some(at) = at.filter(|at| *at > document.duration) {
        console.error(format!(
            "--at {} is after the end of the run at {}",
            uwasa_sim_report::why::seconds(at),
            uwasa_sim_report::why::seconds(document.duration)
        ));
        return Exit::Input;
    }
    // Times are shown rounded down to the millisecond, so a whole millisecond includes all that is shown with it.
    let at = at.map(|at| if at % 1_000 == 0 { document.duration.min(at + 999) } else { at });
    let text = match (&args.observer, &args.subject) {
        (Some(observer), Some(subject)) => view(&document, observer, subject, at, console),
        (server, _) => {
            let Some(servers) = &servers else {
                console.error(
                    "the history has no servers; use a scenario with servers (servers = 3), or rerun it if an older \
                     version recorded it",
                );
                return Exit::Input;
            };
            let run = Run { document: &document, servers };
            let text =
                if args.leader { lead(run, server.as_deref(), at) } else { clients(run, args, at) };
            text.map_err(|error| console.error(error)).ok()
        }
    };
    let Some(text) = text else { return Exit::Input };
    console.line(match document.trace_hash.as_str() {
        "" => format!("{}, a flight recording", document.scenario),
        _ => format!("{}, seed {}", document.scenario, document.seed),
    });
    console.lines(&text);
    Exit::Met
}

/// Explains one node's view of another.
fn view(
    document: &Document,
    observer: &str,
    subject: &str,
    at: Option<u64>,
    console: &mut Console,
) -> Option<String> {
    let found = [(observer, "observer"), (subject, "subject")].map(|(name, role)| {
        let found = number(name, document);
        if found.is_none() {
            console.error(unknown(name, role, document));
        }
        found
    });
    let [Some(one), Some(other)] = found else { return None };
    if one == other {
        console.error(format!("{subject} is both observer and subject: name two nodes"));
        return None;
    }
    Some(Why::new(document).text(one, other, at))
}

/// Why a leader was lost.
fn lead(
    Run { document, servers }: Run<'_>,
    name: Option<&str>,
    at: Option<u64>,
) -> Result<String, String> {
    let started = servers.started();
    let server = |name: &str| {
        number(name, document).filter(|it| started.contains(it)).ok_or_else(|| {
            let names: Vec<&str> =
                started.iter().map(|it| document.names[*it as usize].as_str()).collect();
            format!("`{name}`: no such server; the run had {}", names.join(", "))
        })
    };
    Ok(WhyLeader::new(document, servers).text(name.map(server).transpose()?, at))
}

/// Why a lock was lost, or why lookups of a service were wrong.
fn clients(run: Run<'_>, args: &WhyArgs, at: Option<u64>) -> Result<String, String> {
    let Run { document, servers } = run;
    let zones = &servers.impact.zones;
    if zones.is_empty() {
        return Err("an older version recorded this history, without locks and services: rerun the scenario".into());
    }
    let zone = |name: &String| {
        let known: Vec<_> = (0..).zip(zones).map(|(index, zone)| (index, &zone.name)).collect();
        find(name, "zone", &known)
    };
    let choice = Choice { zone: args.zone.as_ref().map(zone).transpose()?, at };
    if let Some(name) = &args.lock {
        let is_lock = |(key, _): &(u32, _)| !tenures(servers, *key, document.duration).is_empty();
        let known: Vec<_> = (0..).zip(&servers.keys).filter(is_lock).collect();
        if servers.keys.contains(name) && known.iter().all(|(_, key)| *key != name) {
            return Err(format!("--lock `{name}`: no client acquired a lock on this key"));
        }
        return Ok(locks::text(run, find(name, "lock", &known)?, choice));
    }
    let known: Vec<_> = (0..).zip(&servers.services).collect();
    let name = args.service.as_deref().unwrap_or_default();
    let service = find(name, "service", &known)?;
    if !servers.was_looked_up(service, choice.zone) {
        let zone = args.zone.as_deref().map(in_zone).unwrap_or_default();
        return Err(format!(
            "--service `{name}`: no client{zone} looks it up; add a [[work]] block with dns = \"{name}\""
        ));
    }
    Ok(services::text(run, service, choice))
}

/// The position of the datacenter, zone, lock or service that the flag `--{kind}` names.
fn find<T: Copy>(name: &str, kind: &str, known: &[(T, &String)]) -> Result<T, String> {
    let found = known.iter().find(|(_, it)| *it == name).map(|(index, _)| *index);
    found.ok_or_else(|| {
        let names: Vec<&String> = known.iter().map(|(_, it)| *it).collect();
        format!("--{kind} `{name}`: no such {kind}; {}", hint(name, &names))
    })
}

fn number(name: &str, document: &Document) -> Option<u32> {
    u32::try_from(document.names.iter().position(|it| it == name)?).ok()
}

/// A history, and what servers did in it.
type Recorded = (Document, Option<ServerHistory>);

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

/// The history in a report folder, or that of another run of its seed if it may lack the answer.
fn recall(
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
    let is_answerable = |(document, servers): &Recorded| {
        let mut names = [&args.observer, &args.subject].into_iter().flatten();
        let is_complete =
            document.omitted.is_empty() && servers.iter().all(|it| it.omitted.is_empty());
        is_complete || names.any(|name| number(name, document).is_none())
    };
    if stored.as_ref().is_some_and(is_answerable) {
        return stored;
    }
    console.error("the report's history may lack the answer: running its seed again");
    let seed = stored.as_ref().map(|(document, _)| document.seed);
    let (mut again, has_keys) = record(&scenario, seed, args, program, console)?;
    let Some(stored) = stored else {
        again.0.scenario = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        return Some(again);
    };
    // Stand-ins for gossip keys change the hash and nothing else.
    if again.0.trace_hash != stored.0.trace_hash && !has_keys {
        console.error("that run differs from the report's, which another version has written: answering from its history");
        return Some(stored);
    }
    again.0.scenario = stored.0.scenario;
    Some(again)
}

/// Runs one seed of a scenario and records what the question is about. Also returns whether gossip is encrypted.
fn record(
    file: &Path,
    seed: Option<u64>,
    args: &WhyArgs,
    program: &Program,
    console: &mut Console,
) -> Option<(Recorded, bool)> {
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
    let recorded = run(&spec, seed, &options).datacenters.swap_remove(index);
    let has_keys = spec.pools().any(|it| it.config.keyring.is_enabled());
    Some(((recorded.history?, recorded.writes.and_then(|it| it.history)), has_keys))
}

/// The position of `--datacenter` in `names`; `None`: there are no `[[datacenter]]` blocks.
fn datacenter(args: &WhyArgs, names: &[String]) -> Result<Option<usize>, String> {
    let source = args.source.display();
    match (&args.datacenter, names) {
        (None, []) => Ok(None),
        (Some(_), []) => Err(format!("{source} has only one datacenter: leave out --datacenter")),
        (None, _) => Err(format!(
            "{source} has several datacenters: add --datacenter with one of {}",
            names.join(", ")
        )),
        (Some(name), _) => {
            find(name, "datacenter", &(0..).zip(names).collect::<Vec<_>>()).map(Some)
        }
    }
}

/// The report of the chosen datacenter.
fn report_of(args: &WhyArgs) -> Result<PathBuf, String> {
    let (path, mut names) = (args.source.join("federation.json"), Vec::new());
    if path.exists() {
        let unreadable = |error: &dyn Display| {
            format!("cannot read {}: {error}; rerun the scenario", path.display())
        };
        let bytes = input::bytes(&path, input::DATA_MAX).map_err(|it| unreadable(&it))?;
        let index: Value = serde_json::from_slice(&bytes).map_err(|it| unreadable(&it))?;
        let all = index["datacenters"]
            .as_array()
            .ok_or_else(|| unreadable(&"it lists no datacenters"))?;
        names.extend(all.iter().filter_map(|it| it["name"].as_str()).map(String::from));
    } else if args.source.is_dir() && !args.source.join(FILE).exists() {
        // It is no report at all, which `read` explains.
        return Ok(args.source.clone());
    }
    Ok(datacenter(args, &names)?.map_or(args.source.clone(), |at| args.source.join(&names[at])))
}

fn unknown(name: &str, role: &str, document: &Document) -> String {
    let names: Vec<&String> = document.names.iter().collect();
    format!("{role} `{name}`: no such node; {}", hint(name, &names))
}

/// A known name that is close to `name`, or else the first few.
fn hint(name: &str, known: &[&String]) -> String {
    const SHOWN: usize = 6;
    let distances = known
        .iter()
        .map(|it| (strsim::damerau_levenshtein(&it.to_lowercase(), &name.to_lowercase()), it));
    if let Some((_, near)) = distances.filter(|(distance, _)| *distance <= 2).min() {
        return format!("did you mean {near}?");
    }
    let some: Vec<&str> = known.iter().take(SHOWN).map(|it| it.as_str()).collect();
    match known.len() {
        0 => "the run had none".into(),
        1..=SHOWN => format!("the run had {}", some.join(", ")),
        all => format!("the run had {} and {} more", some.join(", "), all - SHOWN),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_in_the_wrong_case_is_closer_than_another_short_one() {
        assert_eq!(super::hint("US", &[&"eu".into(), &"us".into()]), "did you mean us?");
    }
}
