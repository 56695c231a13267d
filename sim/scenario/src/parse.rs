//! From a TOML file to a validated [`Spec`], or to every problem the file has.

use std::collections::BTreeSet;
use std::path::Path;

use uwasa_core::collections::{CollectTree as _, Order as _};

use super::document::{self, Item, Value};
use super::draws::{self, Attempt, Chance};
use super::fault::{self, Placed};
use super::federation::{self, Part};
use super::field::{Field, Table};
use super::invariants::INVARIANTS;
use super::problem::{Problems, ScenarioErrors};
use super::{
    churn, expect, hash, lives, network, nodes, script, servers, settings, sides, start, work,
};
use crate::{Nanos, Scenario, Source, Spec, Start};

/// Most seeds of one run.
const SEEDS_MAX: u64 = 1_000_000;
const SERIES_BUCKET: Nanos = 1_000_000_000;

impl Source<'_> {
    /// Parses a user's scenario, as [`Spec::read`] does.
    ///
    /// # Errors
    /// Every problem of the text and the changes.
    pub fn parse(self) -> Result<Spec, ScenarioErrors> {
        Spec::read(self).map_err(|it| it.into_errors(&|_, _| None))
    }
}

impl Spec {
    /// Validates a scenario after applying the `key=value` changes in `sets`. `file` names it in messages and in the report.
    /// Capsules and drawn scenarios are parsed with this; those of users with [`Self::read`].
    ///
    /// # Errors
    /// Every problem of the text and the changes, each with place, key, rule and fix.
    pub fn parse(text: &str, file: &Path, sets: &[String]) -> Result<Self, ScenarioErrors> {
        Self::read_drawn(Source { text, file, sets }, None, false)
            .map_err(|it| it.into_errors(&|_, _| None))
    }

    /// For tests: parses a text that must be valid.
    #[must_use]
    pub fn of(text: &str) -> Self {
        Self::parse(text, Path::new("t.toml"), &[]).unwrap_or_else(|errors| panic!("{errors}"))
    }

    /// Parses a user's scenario, for a caller that words the problems itself. It also refuses what can be simulated, but would
    /// mislead: gossip settings that `consul` does not have, and changes that add hosts to no side of a partition.
    pub fn read(source: Source<'_>) -> Result<Self, Problems<'_>> {
        // The scenario of a capsule is copied to a file to try it with other seeds, and the swarm draws every setting.
        let of_swarm =
            |it: &Self| it.root().title.starts_with("Swarm") && it.root().title.contains(", seed ");
        let spec = Self::read_drawn(source, None, true).or_else(|problems| {
            Self::read_drawn(source, None, false).ok().filter(of_swarm).ok_or(problems)
        })?;
        let mut problems = Problems::new(source.file, source.sets);
        sides::refuse_added_hosts(&spec, source, &mut problems);
        if problems.is_empty() { Ok(spec) } else { Err(problems) }
    }

    /// Parses with the draw of one seed; `None`: with the draw that seeds share.
    pub(crate) fn read_drawn(
        source: Source<'_>,
        attempt: Option<Attempt>,
        is_of_user: bool,
    ) -> Result<Self, Problems<'_>> {
        let build = |part: &Part, problems: &mut Problems<'_>| {
            let chance = Chance::new(attempt, &part.path);
            let mut table = part.field().table("a table", problems)?;
            let is_per_seed =
                table.field(draws::KEY).and_then(|it| it.boolean(problems)) != Some(false);
            let compare_with_serf = flag(&mut table, "compare_with_serf", problems);
            let mut pool = build(part, table, source, &chance, problems)?;
            pool.compare_with_serf = compare_with_serf;
            chance.mark(&mut pool, is_per_seed, source);
            Some(pool)
        };
        let mut problems = Problems::new(source.file, source.sets);
        problems.is_of_user = is_of_user;
        let spec = document::read_with(source.text, source.sets, &mut problems).and_then(|root| {
            if federation::is_federation(&root) {
                return federation::read(&root, &build, &mut problems);
            }
            build(&Part::whole(root), &mut problems).map(Self::from)
        });
        match spec {
            Some(spec) if problems.is_empty() => {
                Ok(Self { retired_keys: problems.retired_keys, ..spec })
            }
            _ => Err(problems),
        }
    }
}

/// Reads seeds as the command line and scenario files write them: `20` means 1 to 20, `5..9` means 5 to 9.
///
/// # Errors
/// The rule and the fix in words.
pub fn parse_seeds(text: &str) -> Result<Vec<u64>, String> {
    let number = |text: &str| {
        text.trim().parse::<u64>().map_err(|_| {
            format!(
                "\"{text}\" is not a number: write a count such as 20 or a range such as 1..100"
            )
        })
    };
    let (low, high) = match text.split_once("..") {
        Some((low, high)) => (number(low)?, number(high)?),
        None => (1, number(text)?),
    };
    if low > high {
        return Err(format!(
            "\"{text}\" is an empty range: the first seed must not be above the last"
        ));
    }
    if high - low >= SEEDS_MAX {
        return Err(format!("\"{text}\" names more than {SEEDS_MAX} seeds"));
    }
    Ok((low..=high).collect())
}

fn build(
    part: &Part,
    mut table: Table<'_>,
    source: Source<'_>,
    chance: &Chance,
    problems: &mut Problems<'_>,
) -> Option<Scenario> {
    let (root, federation) = (&part.root, part.federation.as_ref());
    let (title, description) = heading(&mut table, problems);
    let seeds = seeds(&mut table, problems);
    let duration = duration(&mut table, problems);
    let series_bucket = series_bucket(&mut table, duration, problems);
    let mut script = script::Draft::default();
    let nodes::Nodes { specs, names, regions, takers, like_serf, arrivals } =
        nodes::read(&mut table, duration, &mut script, problems);
    let mut settings = settings::read(&mut table, problems);
    let network = network::read(&mut table, &regions, problems);
    let start = start::read(&mut table, duration, &names, &mut script, problems);
    let hosts = (&names, settings.on_disk());
    let mut faults = fault::read(&mut table, duration, hosts, arrivals.crashes, chance, problems);
    let drawn = (&faults[..], chance);
    let servers = servers::read(&mut table, duration, &names, &specs, drawn, federation, problems);
    settings.keep_snapshots(&faults, problems);
    settings.check_rekeys(&faults, problems);
    settings.check_names(&specs, problems);
    let around = work::Around { duration, names: &names, specs: &specs, config: &settings.config };
    let mut workload = work::read(&mut table, &around, arrivals.leaves, problems);
    churn::skip_hosts_that_are_down(&mut faults, &mut workload, &names);
    settings.coalesce_events(&workload, servers.is_some(), problems);
    let script = script.finish(servers.is_some(), problems);
    if let Start::Warm = start {
        settings.check_warm(&specs[..names.members().len()], problems);
    }
    lives::check((&start, &arrivals.boots), &specs, &takers, &faults, &workload, &names, problems);
    let faults = fault::without_roles(faults);
    let complete = all_read(root, "fault", &faults) && all_read(root, "work", &workload);
    let (names, config) = (&names, &settings.config);
    let around =
        expect::Around { duration, names, config, faults: &faults, workload: &workload, complete };
    let expects = expect::read(&mut table, &around, servers.as_ref(), problems);
    let unchecked = unchecked(&mut table, problems);
    table.finish(&TOP_HINTS, problems);
    settings.let_keep_serf_rules(&like_serf);
    let scenario = Scenario {
        name: source.file.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
        file: source.file.to_owned(),
        title: title?.trim().into(),
        description: description.unwrap_or_default().trim().into(),
        text: source.text.into(),
        sets: source.sets.into(),
        seeds: seeds?,
        start,
        faults: values(faults),
        workload: values(workload),
        expects,
        unchecked,
        series_bucket: series_bucket?,
        has_token_clients: servers.as_ref().is_some_and(|it| !it.tokens.is_empty()),
        servers: servers.map(Into::into),
        joins_any_seed: settings.joins_any_seed,
        buggify: settings.buggify,
        buggify_driver: settings.buggify_driver,
        sampled_from: (!settings.exact_bytes).then_some(crate::sampling::NODES_MIN),
        arrivals: arrivals.boots,
        replacements: names.replacements().count(),
        script,
        ..Scenario::new(specs, settings.config.clone(), network, duration?)
    };
    Some(Scenario { config_hash: hash::config_hash(&scenario), ..scenario })
}

fn duration(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<Nanos> {
    table
        .required("duration", "duration = \"60s\", the virtual time to simulate", problems)
        .and_then(|field| field.positive(problems))
}

fn flag(table: &mut Table<'_>, key: &'static str, problems: &mut Problems<'_>) -> bool {
    table.field(key).and_then(|field| field.boolean(problems)) == Some(true)
}

/// The title and the description.
fn heading<'a>(
    table: &mut Table<'a>,
    problems: &mut Problems<'_>,
) -> (Option<&'a str>, Option<&'a str>) {
    let title = table
        .required("title", "title = \"What this scenario shows\"", problems)
        .and_then(|field| field.string("one line of text", problems));
    let description =
        table.field("description").and_then(|field| field.string("a few lines of text", problems));
    (title, description)
}

/// Keys that people look for at the top and that live elsewhere.
const TOP_HINTS: [(&str, &str); 11] = [
    ("datacenters", "write one [[datacenter]] block for each"),
    ("wan", "it needs two or more [[datacenter]] blocks"),
    ("services", "write one [[service]] block for each"),
    ("latency", "it belongs in `network`, as in network = { latency = \"1ms\" }"),
    ("loss", "it belongs in `network`, as in network = { loss = 0.01 }"),
    ("preset", "it belongs in `config`, as in config = { preset = \"lan\" }"),
    ("faults", "write one [[fault]] block for each"),
    ("workload", "write one [[work]] block for each"),
    ("expects", "write one [[expect]] block for each"),
    ("links", "write one [[link]] block for each"),
    ("name", "a scenario is named after its file"),
];

fn seeds(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Option<Vec<u64>> {
    let Some(field) = table.field("seeds") else { return Some(vec![1]) };
    match &field.item.value {
        Value::Integer(_) => field.integer(1, SEEDS_MAX, problems).map(|n| (1..=n).collect()),
        Value::String(text) => {
            parse_seeds(text).map_err(|error| field.refuse(error, problems)).ok()
        }
        Value::Float(_) | Value::Bool(_) | Value::Other(_) | Value::Array(_) | Value::Table(_) => {
            let fields = field.list("a count, a list of numbers or \"1..100\"", problems)?;
            let seeds: Option<Vec<u64>> = fields
                .iter()
                .map(|one| one.integer(0, i64::MAX.unsigned_abs(), problems))
                .collect();
            let seeds = seeds?;
            let mut sorted = seeds.clone();
            sorted.order();
            if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
                field.refuse(format!("seed {} is listed twice", pair[0]), problems);
            }
            if seeds.is_empty() {
                field.refuse("is empty: name at least one seed", problems);
            }
            Some(seeds)
        }
    }
}

/// Invariants that are not checked, by the names of the checkers.
fn unchecked(table: &mut Table<'_>, problems: &mut Problems<'_>) -> Vec<String> {
    let Some(field) = table.field("unchecked") else { return Vec::new() };
    let wanted = "a list of invariants such as [\"convergence\"]";
    let choices: Vec<(&str, &str)> = INVARIANTS.iter().map(|it| (it.name, it.name)).collect();
    let fields = field.list(wanted, problems).unwrap_or_default();
    // Releases up to 0.2.0 had this invariant. It stays in the list, which the hash of a stored sweep covers.
    let name = |one: &Field<'_>| match one.item.text() {
        Some("checkpoints") => Some("checkpoints"),
        _ => one.word(&choices, problems),
    };
    fields.iter().filter_map(name).map(String::from).collect()
}

/// Buckets of the bytes-per-node series, neither longer than the run nor absurdly many.
fn series_bucket(
    table: &mut Table<'_>,
    duration: Option<Nanos>,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    const BUCKETS_MAX: u64 = 100_000;
    let Some(field) = table.field("series_bucket") else {
        let coarse = duration.unwrap_or(0) / BUCKETS_MAX;
        return Some(SERIES_BUCKET.max(coarse));
    };
    let bucket = field.positive(problems)?;
    if duration.is_some_and(|duration| duration / bucket > BUCKETS_MAX) {
        field.refuse(
            format!("makes more than {BUCKETS_MAX} buckets in this run: make it longer"),
            problems,
        );
    }
    Some(bucket)
}

/// Whether every block under `key` could be read. One block may stand for many faults or pieces of work, and so may the
/// `for` of a `[[node]]` block and `churn`.
fn all_read<T>(root: &Item, key: &str, read: &[Placed<T>]) -> bool {
    let paths = read.iter().map(|one| one.path.as_str()).filter(|path| path.ends_with(']'));
    let paths: BTreeSet<&str> = paths.collect_tree();
    paths.len() == blocks(root, key)
}

/// How many blocks there are under `key`; those about servers are read apart.
fn blocks(root: &Item, key: &str) -> usize {
    let Value::Table(entries) = &root.value else { return 0 };
    match entries.iter().find(|entry| entry.key == key).map(|entry| &entry.item.value) {
        Some(Value::Array(items)) => {
            let fields = items.iter().map(|item| Field { item, path: String::new() });
            fields
                .filter(|it| {
                    !work::is_of_clients(it)
                        && !fault::is_of_servers(it, entries.iter().any(|it| it.key == "servers"))
                })
                .count()
        }
        _ => 0,
    }
}

fn values<T>(placed: Vec<Placed<T>>) -> Vec<T> {
    placed.into_iter().map(|one| one.value).collect()
}
