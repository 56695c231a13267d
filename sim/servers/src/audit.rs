//! One case of `sim audit doctor`: plants a trouble or a healthy look-alike in a random cluster, asks a random agent, and compares
//! its answer with what was planted.

mod cases;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use uwasa_consul_core::doctor::{Assessment, Code, Finding, HostFacts, build_tag};
use uwasa_core::collections::CollectTree as _;
use uwasa_core::rng::Rng;
use uwasa_sim_engine::run::plugin::{Diagnosed, Outcome};
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_engine::world::World;
use uwasa_sim_scenario::{Nanos, NodeIndex, ScenarioErrors, Spec};

use crate::ServerPlugin;
use crate::cluster::Cluster;
use crate::cluster::doctor::Examiner;
use cases::{LOOK_ALIKES, TROUBLES};

const SECOND: Nanos = 1_000_000_000;
/// The second at which a case begins. The cluster has formed by then.
const START: u64 = 15;
/// A trouble must appear, and a cured one disappear, within so many seconds.
const DELAY: u64 = 30;

/// A case in the making. Hosts have their numbers in the scenario, from 1: the servers, a spare host, then the clients.
struct Case {
    rng: Rng,
    servers: u64,
    nodes: u64,
    /// Further top-level keys, and then the blocks of the scenario.
    keys: String,
    blocks: String,
    planted: BTreeMap<NodeIndex, HostFacts>,
    /// The findings that are due, each with exactly the hosts to blame.
    due: Vec<(Code, Vec<u64>)>,
    /// True consequences of the trouble, which may be reported about `involved` hosts.
    also: &'static [Code],
    involved: Vec<u64>,
    /// The first and last second at which the command may run.
    asked_between: (u64, u64),
    /// The host to ask, if only one can tell, and those that are not asked.
    asked: Option<u64>,
    spared: Vec<u64>,
}

impl Case {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::from_seed_stream(*b"uwasa audit of consul doctor, v1", seed);
        let servers = 3 + 2 * rng.below(2);
        Self {
            nodes: servers + 5 + rng.below(30),
            rng,
            servers,
            keys: String::new(),
            blocks: String::new(),
            planted: BTreeMap::new(),
            due: Vec::new(),
            also: &[],
            involved: Vec::new(),
            asked_between: (START + DELAY, START + DELAY + 10),
            asked: None,
            spared: Vec::new(),
        }
    }

    /// A number in `low..=high`.
    fn number(&mut self, low: u64, high: u64) -> u64 {
        low + self.rng.below(high - low + 1)
    }

    fn server(&mut self) -> u64 {
        self.number(1, self.servers)
    }

    const fn spare(&self) -> u64 {
        self.servers + 1
    }

    fn client(&mut self) -> u64 {
        self.number(self.spare() + 1, self.nodes)
    }

    fn any_host(&mut self) -> u64 {
        if self.rng.below(2) == 0 { self.server() } else { self.client() }
    }

    /// Adds a `[[fault]]`, `[[work]]` or `[[node]]` block for so many seconds after the start of the case.
    fn block(&mut self, kind: &str, after: u64, keys: &str) {
        self.blocks.push_str(&format!("\n[[{kind}]]\nat = '{}s'\n{keys}\n", START + after));
    }

    fn expect(&mut self, code: Code, hosts: &[u64]) {
        self.due.push((code, hosts.to_vec()));
        self.involved.extend(hosts);
    }

    fn facts(&mut self, host: u64) -> &mut HostFacts {
        self.planted.entry(index(host)).or_default()
    }

    fn scenario(&mut self, title: &str) -> String {
        let (loss, build) = (self.number(0, 1) * self.number(0, 10), build_tag("1.22.0", "0.2.0"));
        let Self { servers, nodes, keys, blocks, .. } = self;
        format!(
            "title = '{title}'\nduration = '150s'\nservers = {{ count = {servers}, spare = 1 }}\n\
             nodes = {{ count = {nodes}, tags = {{ build = '{build}' }} }}\n\
             network = {{ latency = {{ median = '500us', p99 = '3ms' }}, loss = 0.{loss:03} }}\n{keys}{blocks}"
        )
    }

    fn score(&self, findings: &[Finding]) -> Outcome {
        let names = |hosts: &[u64]| -> BTreeSet<_> {
            hosts.iter().map(|it| format!("host{it}")).collect_tree()
        };
        let blamed = |code| -> BTreeSet<_> {
            let same = findings.iter().filter(|it| it.code == code);
            same.flat_map(|it| it.nodes.clone()).collect_tree()
        };
        let is_true = |found: &Finding| match self.due.iter().find(|it| it.0 == found.code) {
            Some((code, hosts)) => blamed(*code) == names(hosts),
            None => {
                self.also.contains(&found.code)
                    && blamed(found.code).is_subset(&names(&self.involved))
            }
        };
        if !findings.iter().all(is_true) {
            Outcome::Wrong
        } else if self.due.iter().all(|(code, _)| findings.iter().any(|it| it.code == *code)) {
            Outcome::Right
        } else {
            Outcome::Missed
        }
    }
}

fn index(host: u64) -> NodeIndex {
    NodeIndex::try_from(host - 1).expect("a case has few hosts")
}

fn cluster<'a>(world: &'a mut World<'_>) -> &'a mut Cluster {
    let application = world.application.as_deref_mut();
    application.and_then(|it| (it as &mut dyn Any).downcast_mut()).expect("the world has servers")
}

/// Runs the world until the agent of this host has its answer; `None` if that agent does not run, or ends meanwhile.
fn examine(
    world: &mut World<'_>,
    asked: NodeIndex,
    planted: BTreeMap<NodeIndex, HostFacts>,
) -> Option<Assessment> {
    cluster(world).doctor.planted = planted;
    Examiner(cluster(world)).examine(asked);
    world.settle_application(false);
    while Examiner(cluster(world)).is_examining(asked) && world.step(Nanos::MAX) {}
    cluster(world).doctor.answer.take()
}

/// The seeds go through all kinds of cases in turn, the healthy ones first.
pub(crate) fn run_case(seed: u64, sets: &[String]) -> Result<Diagnosed, ScenarioErrors> {
    let kinds = [LOOK_ALIKES, TROUBLES].concat();
    let (name, plant) = kinds[usize::try_from(seed % kinds.len() as u64).unwrap_or_default()];
    let mut case = Case::new(seed);
    plant(&mut case);
    let scenario = case.scenario(name);
    let spec = Spec::parse(&scenario, Path::new("audit.toml"), sets)?;
    let spec = spec.for_seed(seed);
    let options = Options { plugin: Some(&ServerPlugin), ..Options::unchecked() };
    let mut simulation = Simulation::new(&spec, seed, &options);
    let world = simulation.root_mut();
    world.keep_evidence();
    let (first, last) = case.asked_between;
    let asked_at = case.number(first * SECOND, last * SECOND);
    world.run_until(asked_at);
    let mut hosts = Vec::from_iter((1..=case.nodes).filter(|host| !case.spared.contains(host)));
    case.rng.shuffle(&mut hosts);
    // Operators ask servers far more often than their share of the hosts.
    let server = case.server();
    let first =
        case.asked.or((case.number(0, 1) == 0 && hosts.contains(&server)).then_some(server));
    let runs = |host: &u64| world.node(index(*host)).is_some();
    let asked = first.into_iter().chain(hosts).find(runs).unwrap_or(1);
    let assessment = examine(world, index(asked), std::mem::take(&mut case.planted));
    let describe = |it: &Finding| format!("{} {}", it.code.as_str(), it.nodes.join(","));
    Ok(Diagnosed {
        case: name,
        is_healthy: case.due.is_empty(),
        outcome: assessment.as_ref().map_or(Outcome::Missed, |it| case.score(&it.findings)),
        asked: format!("host{asked}"),
        asked_at,
        took: simulation.root_mut().now() - asked_at,
        findings: assessment.iter().flat_map(|it| &it.findings).map(describe).collect(),
        unexamined: assessment.map_or(0, |it| it.unexamined.len()),
        scenario,
    })
}
