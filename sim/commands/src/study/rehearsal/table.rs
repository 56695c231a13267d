//! The table of a rehearsal, and the sentences around it. The terminal, the page and the CSV file all show this.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{counted, short_seconds};
use uwasa_sim_engine::results::metric_table::{ENDED_WITH_LEADER, measure};
use uwasa_sim_engine::results::metrics::Standing;
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::results::values::Values;
use uwasa_sim_engine::run::Run;
use uwasa_sim_scenario::{Command, Spec};

use super::cell::Cell;
use super::cluster::{Cluster, Column};
use super::incidents::Incident;
use super::questions::{Agent, LEADERLESS, Question};

/// What is kept of one run.
pub(crate) struct Seen {
    seed: u64,
    values: Values,
    /// The first invariant that was violated.
    violated: Option<String>,
}

impl Seen {
    pub(crate) fn new(spec: &Spec, run: Run) -> Self {
        let run = run.into_root();
        let violated = run.invariants.iter().find(|it| it.standing == Standing::Fail);
        Self {
            seed: run.seed,
            values: measure(spec.root(), &run),
            violated: violated.map(|it| it.name.to_string()),
        }
    }

    fn lacks_leader(&self) -> bool {
        self.values.get(ENDED_WITH_LEADER) == Some(0.0)
    }
}

/// One figure of an incident.
pub(crate) struct Line {
    pub(crate) question: &'static Question,
    /// One for each column; `None`: real agents contradict the simulation.
    pub(crate) cells: [Option<Cell>; 2],
}

pub(crate) struct Row<'a> {
    pub(crate) incident: &'a Incident,
    /// Whether the cluster had no leader at the end of some run.
    pub(crate) ends_leaderless: bool,
    /// The most important one comes first.
    pub(crate) lines: Vec<Line>,
}

impl<'a> Row<'a> {
    /// `columns` has the runs of each column.
    fn new(incident: &'a Incident, agent: Agent, columns: &[Vec<&Seen>; 2]) -> Self {
        let line = |question: &'static Question| {
            let name = question.name();
            let cell = |runs: &Vec<&Seen>| {
                let of_run = |it: &&Seen| {
                    Sample::worst(&mut it.values.samples(&name.subject, name.metric), false)
                };
                Cell::new(
                    &Vec::from_iter(runs.iter().map(of_run)),
                    name.metric.unit,
                    incident.watched,
                )
            };
            let [own, other] = columns.each_ref().map(cell);
            Line {
                question,
                cells: [Some(own), (!question.contradicted_by.contains(&agent)).then_some(other)],
            }
        };
        let ends_leaderless = columns.iter().flatten().any(|it| it.lacks_leader());
        let first = ends_leaderless.then_some(&LEADERLESS);
        let lines = first.into_iter().chain(incident.questions.iter().copied()).map(line).collect();
        Self { incident, ends_leaderless, lines }
    }
}

pub(crate) struct Rehearsal<'a> {
    cluster: &'a Cluster<'a>,
    /// Those that have finished in all incidents.
    pub(crate) seeds: Vec<u64>,
    /// Whether the size of the cluster, or its servers, have lowered the number of seeds.
    pub(crate) has_fewer_seeds: bool,
    /// The incidents that end without a leader come first.
    pub(crate) rows: Vec<Row<'a>>,
    /// For each scenario that has violated an invariant, a sentence and the command that replays it.
    pub(crate) violations: Vec<(String, Command)>,
}

impl<'a> Rehearsal<'a> {
    /// `specs` has both columns of each incident in turn, and `seen` has for each seed the runs of `specs`.
    pub(crate) fn new(
        cluster: &'a Cluster<'a>,
        incidents: &'a [Incident],
        specs: &[Spec],
        seen: &[Vec<Seen>],
    ) -> Self {
        let agent = if cluster.servers() > 0 { Agent::Consul } else { Agent::Serf };
        let runs_of = |spec: usize| Vec::from_iter(seen.iter().map(|it| &it[spec]));
        let row = |(at, incident)| {
            Row::new(
                incident,
                agent,
                &[0, 1].map(|column| runs_of(Column::ALL.len() * at + column)),
            )
        };
        let mut rows = Vec::from_iter(incidents.iter().enumerate().map(row));
        rows.order_by_key(|it| {
            (!it.ends_leaderless, it.ends_leaderless && it.incident.zones.is_empty())
        });
        let violation = |(at, spec): (usize, &Spec)| {
            let (seed, name) =
                runs_of(at).into_iter().find_map(|it| Some((it.seed, it.violated.as_ref()?)))?;
            let text =
                format!("{} violates the invariant {name} in seed {seed}.", spec.root().name);
            Some((text, Command::new("replay", &spec.root().file).flag("--seed", seed)))
        };
        let violations = specs.iter().enumerate().filter_map(violation).collect();
        Self {
            cluster,
            seeds: seen.iter().map(|it| it[0].seed).collect(),
            has_fewer_seeds: false,
            rows,
            violations,
        }
    }

    pub(crate) fn title(&self) -> String {
        let fewer = if self.has_fewer_seeds { " (fewer than usual)" } else { "" };
        let seeds = counted(self.seeds.len(), "seed");
        format!(
            "Rehearsal of {}: {}, {seeds}{fewer}",
            self.cluster.scenario.name,
            self.cluster.size()
        )
    }

    /// What the second column is.
    pub(crate) fn heading(&self) -> String {
        match self.cluster.consul_election() {
            Some(election) => format!(
                "HashiCorp: Serf's rules, Consul's election timeout ({} s). Raft and the catalog are Uwasa's in both.",
                short_seconds(election)
            ),
            None => "HashiCorp: the same simulated agents, with Serf's gossip rules.".into(),
        }
    }

    /// A sentence for each loss after which the remaining servers are no majority and have elected nobody.
    pub(crate) fn lost_quorums(&self) -> Vec<String> {
        let servers = self.cluster.servers();
        let losses = self.rows.iter().filter(|it| it.ends_leaderless).map(|it| it.incident);
        let sentence = |it: &Incident| {
            let lost = if it.zones.is_empty() {
                "the leader".into()
            } else {
                format!("zone {}", it.zone_names())
            };
            format!(
                "The loss of {lost} takes the quorum, with {} of {}.",
                it.servers_lost,
                counted(servers, "server")
            )
        };
        losses.filter(|it| 2 * it.servers_lost >= servers).map(sentence).collect()
    }

    /// Explains the empty cells, if there are any.
    pub(crate) fn footnote(&self) -> Option<&'static str> {
        let mut cells = self.rows.iter().flat_map(|it| &it.lines).flat_map(|it| &it.cells);
        cells
            .any(Option::is_none)
            .then_some("-: left out, because HashiCorp's real agents contradict the simulation.")
    }
}

impl Line {
    /// The median and the worst seed of each column.
    pub(crate) fn values(&self) -> Vec<String> {
        let words = |cell: &Option<Cell>| {
            cell.as_ref().map_or_else(|| ["-", "-"].map(String::from), Cell::words)
        };
        self.cells.iter().flat_map(words).collect()
    }
}
