//! `sim rehearse`: a fixed list of incidents on the cluster of a scenario, with Uwasa's and with HashiCorp's behaviour.

mod rows;

use std::path::{Path, PathBuf};

use clap::Args;
use uwasa_sim_base::{folder, parallel};
use uwasa_sim_engine::run::memory::{Footprint, least_bytes};
use uwasa_sim_engine::run::runner::{Progress, RunError};
use uwasa_sim_report::Rerun;
use uwasa_sim_scenario::config_files::{Account, Configured};
use uwasa_sim_scenario::{Command, Spec};

use super::run::Seeds;
use super::{Console, Exit, Sets, interrupt, memory, progress};
use crate::program::Program;
use crate::study::rehearsal::{self, Cluster, Column, INCIDENTS, Incident, Rehearsal, Seen};
use crate::study::sweep::page::PAGE;

const EXAMPLES: &str = "\
Examples:
  sim rehearse cluster.toml
      the cluster that `sim init --members` has written, or that of any other scenario
  sim rehearse cluster.toml --config-dir /etc/serf
      with the settings of your own agents
  sim rehearse cluster.toml --set network.loss=0.02 --seeds 50
      on a worse network, with more seeds

The incidents are a quiet minute, an event at 10 % loss, a crash, a pause of 5 s, a tenth more hosts that join at once, a rolling \
restart, and each zone cut off for a minute. With servers, the leader also crashes, and each zone is lost for good. The scenario's \
own faults, work and expectations are not used. Each incident is written as a scenario file that `sim run` takes.

Exit codes:
  0  rehearsed, whatever the incidents did to the cluster
  1  an invariant was violated; the output names the command that replays it
  2  invalid input
  3  system error
130  interrupted by Ctrl-C: the table covers the seeds that finished in all incidents";

/// The seeds for up to so many hosts. The cost of a cut or a merge grows with the square of the hosts.
const SEEDS: [(usize, u64); 4] = [(100, 10), (300, 5), (600, 3), (1_200, 2)];

/// Arguments of `sim rehearse`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RehearseArgs {
    /// Scenario file, or a name that `sim list` shows
    #[arg(value_name = "SCENARIO")]
    pub(super) file: PathBuf,
    /// Seeds of each incident: a count (seeds 1 to N) or a range a..b. Defaults to 10, and to fewer above 100 hosts or with servers
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    seeds: Option<Seeds>,
    /// Threads; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Directory for report.html, table.csv and incidents/; defaults to reports/rehearse-NAME, with the name of the scenario
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    pub(super) sets: Sets,
    /// Do not show progress
    #[arg(long)]
    quiet: bool,
    /// Show all lines, and what became of the keys of the configuration files, even if that takes more than one screen
    #[arg(long)]
    verbose: bool,
}

pub(super) fn rehearse(args: &RehearseArgs, program: &Program, console: &mut Console) -> Exit {
    let Some(loaded) =
        super::load_all(std::slice::from_ref(&args.file), &args.sets, program, console)
    else {
        return Exit::Input;
    };
    play(&loaded[0], args, program, console).unwrap_or_else(|exit| exit)
}

fn play(
    configured: &Configured,
    args: &RehearseArgs,
    program: &Program,
    console: &mut Console,
) -> Result<Exit, Exit> {
    let scenario = configured.spec.root();
    let cluster = Cluster::new(configured).map_err(|problem| {
        console.error(format!("{}: {problem}", scenario.file.display()));
        Exit::Input
    })?;
    let usual = SEEDS.iter().find(|it| cluster.hosts() <= it.0).map_or(1, |it| it.1);
    // Servers add incidents, and make every run slower.
    let usual = if cluster.servers() > 0 { usual.div_ceil(2) } else { usual };
    let seeds = args.seeds.as_ref().map_or_else(|| (1..=usual).collect(), |it| it.0.clone());
    let out = args
        .out
        .clone()
        .unwrap_or_else(|| Path::new("reports").join(format!("rehearse-{}", scenario.name)));
    let incidents = rehearsal::incidents(&cluster);
    let specs = specs(&cluster, &incidents, &seeds, &out, console)?;
    folder::check(&out.join(INCIDENTS)).map_err(|error| failed(&error, console))?;
    let seen = run(&specs, &seeds, args, program, console)?;
    let mut rehearsal = Rehearsal::new(&cluster, &incidents, &specs, &seen);
    rehearsal.has_fewer_seeds = args.seeds.is_none() && usual < SEEDS[0].1;
    let account = configured.account.as_ref();
    let page = write(&rehearsal, configured, &specs, &out).map_err(|error| failed(&error, console));
    console.rows(rows::rows(&rehearsal, account, page.as_deref().ok(), args.verbose), true);
    page.map(|_| if rehearsal.violations.is_empty() { Exit::Met } else { Exit::Missed })
}

fn failed(error: &dyn std::fmt::Display, console: &mut Console) -> Exit {
    console.error(error.to_string());
    Exit::Failed
}

/// The scenario of each incident for each column, parsed from the text that the user gets.
fn specs(
    cluster: &Cluster<'_>,
    incidents: &[Incident],
    seeds: &[u64],
    out: &Path,
    console: &mut Console,
) -> Result<Vec<Spec>, Exit> {
    let mut all = Vec::new();
    for (incident, column) in incidents.iter().flat_map(|it| Column::ALL.map(|column| (it, column)))
    {
        let file = out.join(INCIDENTS).join(incident.file_name(column));
        all.push(Spec::parse(&incident.scenario(cluster, column, seeds), &file, &[]).map_err(
            |errors| {
                console
                    .error(format!("\"{}\" cannot be played on this cluster:", incident.label()));
                console.errors(&errors.to_string());
                Exit::Input
            },
        )?);
    }
    Ok(all)
}

/// For each seed that has finished in all scenarios, what each of them has shown.
fn run(
    specs: &[Spec],
    seeds: &[u64],
    args: &RehearseArgs,
    program: &Program,
    console: &mut Console,
) -> Result<Vec<Vec<Seen>>, Exit> {
    let size =
        specs.iter().map(Footprint::of).max_by_key(|it| it.bytes).expect("there are incidents");
    let _watch = memory::admit(size, specs.iter().map(least_bytes).max().unwrap_or(0), console)?;
    // Seed by seed, so that an interrupt leaves whole tables.
    let runs =
        Vec::from_iter(seeds.iter().flat_map(|seed| specs.iter().map(move |spec| (spec, *seed))));
    let jobs = size.jobs(runs.len(), args.jobs);
    if let Some(limited) = jobs.limited.filter(|_| !args.quiet) {
        console.error(limited);
    }
    let total = runs.iter().map(|it| it.0.root().duration).fold(0, u64::saturating_add);
    let work = progress::Work { name: "rehearsal".into(), noun: "runs", runs: runs.len(), total };
    let stop = interrupt::listen("reporting the seeds that finished in all incidents");
    let run_all = |progress: &Progress| -> Result<Vec<_>, RunError> {
        let one = |_, &(spec, seed): &(&Spec, u64)| {
            Ok(progress.run(spec, program.plugin, seed, None)?.map(|run| Seen::new(spec, run)))
        };
        parallel::pool(jobs.count)?.install(|| parallel::map(&runs, &one)).into_iter().collect()
    };
    let all = progress::shown_work(work, args.quiet, &stop, run_all)
        .map_err(|error| failed(&error, console))?;
    let mut all = all.into_iter();
    let of_seeds = seeds.iter().map(|_| Vec::from_iter(all.by_ref().take(specs.len()).flatten()));
    let whole = Vec::from_iter(of_seeds.filter(|it| it.len() == specs.len()));
    if whole.is_empty() {
        return Err(failed(&"no seed finished in all incidents: there is no table", console));
    }
    Ok(whole)
}

/// Writes the incidents, the page and the CSV file, and returns the path of the page.
fn write(
    rehearsal: &Rehearsal<'_>,
    configured: &Configured,
    specs: &[Spec],
    out: &Path,
) -> Result<PathBuf, folder::Unwritable> {
    let file =
        |spec: &Spec| (format!("{}.toml", spec.root().name), spec.root().text.clone().into_bytes());
    folder::exchange(
        &out.join(INCIDENTS),
        &Vec::from_iter(specs.iter().map(file)),
        &rehearsal::is_incident_file,
    )?;
    let rerun = Rerun::new([configured.spec.root().source()], &rehearsal.seeds, |[source]| {
        Command::of("rehearse", source).seeds(&rehearsal.seeds)
    });
    let configuration = configured.account.as_ref().map(Account::rows).unwrap_or_default();
    let files = [(PAGE, rehearsal.page(&rerun, &configuration)), ("table.csv", rehearsal.csv())];
    folder::exchange(
        out,
        &files.map(|(name, text)| (name.to_owned(), text.into_bytes())),
        &|_| false,
    )?;
    Ok(out.join(PAGE))
}
