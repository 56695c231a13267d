//! `sim tune SCENARIO`: checks the question, runs the search, and prints the answer.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use clap::Args;
use uwasa_sim_base::{folder, shell_word};
use uwasa_sim_engine::run::memory::least_bytes;
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_report::terminal::{Row, Text, Tone};
use uwasa_sim_scenario::config_files::Configured;

use super::super::config_flags::announce;
use super::super::{Console, Exit, Sets, findings, interrupt, memory, progress};
use super::{TuneArgs, failed};
use crate::program::Program;
use crate::study::sweep::page::PAGE;
use crate::study::tune::Standing;
use crate::study::tune::for_scenario::{
    AGENT, Agent, Configuration, Question, SCENARIO, Space, Subject, Tuning, Vary, foreign, search,
    write,
};

/// The most runs, unless `--budget` is given.
const BUDGET: u32 = 800;
/// The most expectations that hold before and after the change and are listed on a terminal without `--verbose`.
const UNCHANGED_MAX: usize = 4;

/// The arguments that only a search for a scenario takes.
#[derive(Debug, Args)]
pub(in crate::cli) struct ScenarioArgs {
    /// Scenario file, whose expectations are the goals
    #[arg(value_name = "SCENARIO")]
    pub(in crate::cli) file: Option<PathBuf>,
    /// Change only these settings: suspicion_mult,probe_interval. Any key of --set can be given with its values:
    /// probe_interval=2s,5s. Can be repeated
    #[arg(long, value_name = "NAME,…|KEY=VALUE,…", conflicts_with = "nodes")]
    pub(in crate::cli) vary: Vec<Vary>,
    /// The agent whose settings are searched and written; defaults to consul with servers or with its files, and else to serf
    #[arg(long, value_name = "serf|consul", conflicts_with = "nodes")]
    agent: Option<Agent>,
    /// Number of fresh seeds that must confirm the result for a scenario
    #[arg(long, value_name = "N", default_value_t = 100, conflicts_with = "nodes")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    confirm: u16,
    #[command(flatten)]
    pub(in crate::cli) sets: Sets,
    /// On a terminal, also show the expectations that were never at stake, and the agent's file. Piped output always has them
    #[arg(long, conflicts_with = "nodes")]
    verbose: bool,
}

pub(super) fn tune(
    file: &Path,
    args: &TuneArgs,
    program: &Program,
    console: &mut Console,
) -> Result<Exit, Exit> {
    let (question, mut remarks) = ask(file, args, program, console).ok_or(Exit::Input)?;
    let unwritable = |error: &dyn std::fmt::Display, console: &mut Console| {
        console.error(error.to_string());
        Exit::Failed
    };
    folder::check(&args.out).map_err(|error| unwritable(&error, console))?;
    let (spec, footprint) = (&question.subject.spec, question.space.footprint);
    let _watch = memory::admit(footprint, least_bytes(spec), console)?;
    let jobs = footprint.jobs(question.budget, args.jobs);
    jobs.limited.filter(|_| !args.quiet).into_iter().for_each(|it| console.error(it));
    let (name, runs) = (spec.root().name.clone(), question.budget);
    let total = spec.root().duration.saturating_mul(runs as u64);
    let todo = progress::Work { name, noun: progress::BUDGETED, runs, total };
    let stop = interrupt::listen("reporting the best settings so far");
    let work = |progress: &Progress| search(&question, jobs.count, progress);
    let found = progress::shown_work(todo, args.quiet, &stop, work);
    let found = found.map_err(|error| failed(&error, console))?;
    if found.runs == 0 {
        console.error("interrupted: no run finished, so there are no results");
        return Err(Exit::Failed);
    }
    remarks.extend(stop.load(Ordering::Relaxed).then(|| "The search was interrupted.".into()));
    let tuning = Tuning { question: &question, found, remarks };
    let written = write(&tuning, &args.out);
    let files = if written.is_ok() { files(&tuning, &args.out) } else { Vec::new() };
    let verdict = Text::toned(tone(tuning.standing()), format!("{}.", tuning.verdict()));
    console.rows(
        [rows(&tuning, args.scenario.verbose), files, vec![Row::main(verdict)]].concat(),
        args.scenario.verbose,
    );
    written.map_err(|error| unwritable(&error, console))?;
    Ok(if tuning.standing() == Standing::Met { Exit::Met } else { Exit::Missed })
}

/// The question, and remarks on how it differs from the file. `None`: its problems have been printed.
fn ask(
    file: &Path,
    args: &TuneArgs,
    program: &Program,
    console: &mut Console,
) -> Option<(Question, Vec<String>)> {
    let ScenarioArgs { vary, sets: own, .. } = &args.scenario;
    let files = own.config.read(program, console)?;
    let text = program.library.read(file).map_err(|it| console.errors(&it.to_string())).ok()?;
    let Configured { spec, sets, account, .. } =
        announce(files.parse(&text, file, &own.sets), console)?;
    let mut subject = Subject { text, file: file.into(), sets, spec };
    let remarks = Vec::from_iter(subject.draw_per_seed());
    let of_files = account.and_then(|it| it.agent.parse().ok());
    let implied = of_files.or(subject.spec.has_servers().then_some(Agent::Consul));
    let agent = implied.or(args.scenario.agent).unwrap_or(Agent::Serf);
    let mut problems = Vec::new();
    if let Some(asked) = args.scenario.agent.filter(|it| *it != agent) {
        let reason = if of_files.is_some() { "configuration files are" } else { "servers are" };
        let (asked, agent) = (asked.name(), agent.name());
        problems
            .push(format!("--agent {asked}: the {reason} those of {agent}: leave the flag out"));
    }
    if subject.spec.expectations() == 0 {
        problems.push(format!(
            "{}: has no expectations, so there is nothing to tune for: add an [[expect]] block, such as figure = {{ name \
             = \"flaps\", at_most = 0 }}",
            file.display()
        ));
    }
    let inputs = files.sources.iter().map(|it| it.path.as_path()).chain([file]);
    let mut endangered =
        Vec::from_iter(inputs.filter(|it| is_output(it, &args.out)).map(PathBuf::from));
    if endangered.is_empty() {
        endangered = foreign(&args.out);
    }
    problems.extend(endangered.iter().map(|it| {
        format!("{}: the search would replace this file: give another --out", it.display())
    }));
    let space = Space::new(&subject, agent, vary).map_err(|all| problems.extend(all)).ok();
    problems.iter().for_each(|it| console.error(it));
    let mut configuration = Configuration::of(&subject, agent);
    if of_files.is_some() {
        configuration.keep_only(&own.sets);
    }
    let question = Question {
        space: space.filter(|_| problems.is_empty())?,
        subject,
        configuration,
        plugin: program.plugin,
        seeds: args.seeds.0.clone(),
        confirmations: args.scenario.confirm.into(),
        budget: usize::try_from(args.budget.unwrap_or(BUDGET)).unwrap_or(usize::MAX),
    };
    Some((question, remarks))
}

/// Whether the search writes or removes this file.
fn is_output(input: &Path, out: &Path) -> bool {
    let Ok(input) = input.canonicalize() else { return false };
    [SCENARIO, AGENT].iter().any(|name| out.join(name).canonicalize().is_ok_and(|it| it == input))
}

const fn tone(standing: Standing) -> Tone {
    match standing {
        Standing::Met => Tone::Good,
        Standing::Unproven => Tone::Warning,
        Standing::Missed => Tone::Bad,
    }
}

fn rows(tuning: &Tuning<'_>, verbose: bool) -> Vec<Row> {
    let root = tuning.question.subject.spec.root();
    let mut rows = vec![
        Row::main(Text::toned(Tone::Strong, format!("{}: {}", root.name, root.title))),
        Row::main(format!("  {}", tuning.effort())),
    ];
    rows.extend(
        tuning.remarks.iter().map(|it| Row::main(Text::toned(Tone::Faint, format!("  {it}")))),
    );
    rows.push(Row::blank());
    if tuning.standing() == Standing::Missed {
        rows.extend(
            tuning.conflict_words().into_iter().flat_map(|it| [Row::main(it), Row::blank()]),
        );
        let nearest = tuning.nearest();
        rows.extend((!nearest.is_empty()).then(|| Row::main("The nearest candidates:")));
        for (changes, missed) in nearest {
            rows.push(Row::main(Text::toned(Tone::Strong, format!("  {changes}"))));
            rows.extend(missed.iter().map(|it| Row::main(Text::status(Tone::Bad, "  MISS", it))));
        }
    } else {
        rows.extend(passing(tuning, verbose));
    }
    rows.push(Row::blank());
    rows.extend(tuning.warnings().iter().map(|it| findings::warning(it)));
    rows
}

/// The changes, the expectations with them, and their price.
fn passing(tuning: &Tuning<'_>, verbose: bool) -> Vec<Row> {
    let mut rows = Vec::new();
    for [key, own, value] in tuning.changes() {
        let change = Text::from("  set ").and(Tone::Strong, format!("{key} = {value}"));
        rows.push(Row::main(change.and(Tone::Plain, format!(" (now {own})"))));
    }
    rows.extend((!rows.is_empty()).then(Row::blank));
    let mut unchanged = 0;
    for (answer, own) in tuning.answers() {
        let was_met = own.is_none_or(|it| it.is_met());
        unchanged += usize::from(was_met);
        let is_main = !was_met || unchanged <= UNCHANGED_MAX;
        let word = if answer.standing == Standing::Met { "PASS" } else { "OPEN" };
        rows.push(Row::new(is_main, Text::status(tone(answer.standing), word, &answer.wish)));
        rows.push(Row::new(!was_met || unchanged == 1, format!("        {}", answer.measured)));
        let before =
            own.map(|it| Text::toned(Tone::Faint, format!("        before: {}", it.measured())));
        rows.extend(before.map(|it| Row::new(!was_met, it)));
    }
    if unchanged > UNCHANGED_MAX && !verbose {
        let text =
            format!("and {} more, as before (--verbose shows them)", unchanged - UNCHANGED_MAX);
        rows.push(Row::main(Text::toned(Tone::Faint, format!("        {text}"))).screen_only());
    }
    let effects = tuning.effects();
    if !effects.is_empty() {
        rows.extend([Row::blank(), Row::main("What else changes, as medians:")]);
    }
    for it in effects {
        rows.push(Row::main(format!("  {}: from {} to {}", it.name.title(), it.before, it.after)));
    }
    rows
}

/// The files, and what to do with them.
fn files(tuning: &Tuning<'_>, out: &Path) -> Vec<Row> {
    let path = |name: &str| shell_word(&out.join(name).display().to_string()).to_string();
    let mut rows = Vec::new();
    if let Some(configuration) = tuning.configuration() {
        let agent = configuration.agent.name();
        rows.push(Row::main(format!("configuration: {agent} agent -config-file {}", path(AGENT))));
        rows.extend(configuration.file().0.lines().map(|it| Row::detail(format!("  {it}"))));
        rows.push(Row::main(format!("scenario:      sim run {}", path(SCENARIO))));
    }
    rows.extend([Row::main(format!("report:        {}", out.join(PAGE).display())), Row::blank()]);
    rows
}
