//! `sim why`: the causes behind one node's view of another, a lost leader or lock, and wrong answers about a service.

mod args;
mod recorded;

use std::fmt::Display;
use std::path::PathBuf;

use serde_json::Value;
use uwasa_sim_base::input;
use uwasa_sim_engine::results::history::document::{Document, FILE};
use uwasa_sim_engine::results::history::locks::tenures;
use uwasa_sim_report::why::chain::{Choice, Run};
use uwasa_sim_report::why::leaders::WhyLeader;
use uwasa_sim_report::why::{Why, locks, services};
use uwasa_sim_scenario::in_zone;

pub(super) use self::args::WhyArgs;
use self::args::{datacenter, find, hint, number};
use self::recorded::{recall, record};
use super::{Console, Exit};
use crate::program::Program;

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
        record(args, program, console)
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
