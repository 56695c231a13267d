//! Feeds handwritten facts to one checker.

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::{ServerCheckers as _, Standing};
use uwasa_sim_engine::fact::{Answered, HostState, KvOperation, Moment, ServerFact};
use uwasa_sim_scenario::invariants::{INVARIANTS, Scope};
use uwasa_sim_scenario::{Nanos, NodeIndex, Spec};

use super::Checkers;
use super::truth::Truth;

/// Clients 0 to 2 write, read by default and read consistently, all on host4.
const SCENARIO: &str = r#"
title = "t"
nodes = 5
duration = "900s"
servers = 3
service = [{ name = "web" }, { name = "job", check = { deregister_critical_service_after = "1m" } }]
work = [
  { at = "1s", put = ["a", "b"], from = "host4" },
  { at = "1s", read = "a", from = "host4" },
  { at = "1s", read = "a", mode = "consistent", from = "host4" },
  { at = "1s", api = "a", from = "host4" },
  { at = "1s", tokens = "a", token_ttl = "5s", from = "host4" },
]
"#;

/// A cluster of three servers and two clients, whose leader is host1. Times are in seconds.
pub(crate) struct Stand(Checkers);

impl Stand {
    pub(crate) fn new(name: &str) -> Self {
        Self::with(name, "")
    }

    /// With more lines in the scenario.
    pub(crate) fn with(name: &str, more: &str) -> Self {
        Self::parse(name, &format!("{SCENARIO}{more}"))
    }

    /// With these services and clients in place of the usual ones.
    pub(crate) fn of(name: &str, lines: &str) -> Self {
        Self::parse(
            name,
            &format!("title = 't'\nnodes = 5\nduration = '900s'\nservers = 3\n{lines}"),
        )
    }

    fn parse(name: &str, text: &str) -> Self {
        let spec = Spec::of(text);
        let mut checkers = Checkers::new(spec.root(), &|it| it == name).expect("it has servers");
        let mut tell = |node, fact| checkers.truth.observe(Moment { at: 0, node }, &fact);
        for node in 0..5 {
            tell(node, ServerFact::Host(HostState::Up));
        }
        for node in 0..3 {
            tell(node, ServerFact::InCluster(1));
            tell(node, ServerFact::Began { index: 0, whole: true });
        }
        tell(0, ServerFact::Leads { term: 1 });
        Self(checkers)
    }

    pub(crate) fn observe(&mut self, at: u64, node: NodeIndex, fact: &ServerFact) -> &mut Self {
        self.0.observe_server(Moment { at: at * SECOND, node }, fact);
        self
    }

    /// All servers stop, and empty ones form another cluster.
    pub(crate) fn replace_cluster(&mut self, at: u64) -> &mut Self {
        for node in 0..3 {
            self.observe(at, node, &ServerFact::Ended);
            self.observe(
                at,
                node,
                &ServerFact::DiskDamaged(uwasa_sim_engine::fact::DiskDamage::Wiped),
            );
        }
        for node in 0..3 {
            self.observe(at, node, &ServerFact::InCluster(2));
            self.observe(at, node, &ServerFact::Began { index: 1, whole: true });
        }
        self
    }

    /// From this time on, a stable quorum serves every host.
    pub(crate) fn serve(&mut self, at: u64) -> &mut Self {
        let since = Some(at * SECOND);
        for host in &mut self.0.truth.hosts {
            (host.served_since, host.reached_since) = (since, since);
            host.connected_since = since;
            host.linked_since = since.filter(|_| host.is_server);
        }
        self
    }

    /// Begins a fault of this host's clock.
    pub(crate) fn skew(&mut self, at: u64, host: &str) -> &mut Self {
        let fault =
            format!("fault = [{{ at = \"1s\", clock = {{ nodes = \"{host}\", drift = -0.5 }} }}]");
        self.0.truth.observe_fault(
            at * SECOND,
            0,
            true,
            Spec::of(&format!("{SCENARIO}{fault}")).root(),
        );
        self
    }

    pub(crate) fn truth(&mut self) -> &mut Truth {
        &mut self.0.truth
    }

    pub(crate) fn tick(&mut self, at: u64) -> &mut Self {
        self.0.tick(at * SECOND);
        self
    }

    /// The verdict if the run ends at this time, and its first violation.
    pub(crate) fn verdict(&mut self, at: u64) -> (Standing, String) {
        let verdict = self.0.verdicts(at * SECOND).remove(0);
        (verdict.standing, verdict.first.map(|first| first.text).unwrap_or_default())
    }

    pub(crate) fn standing(&mut self) -> Standing {
        self.verdict(0).0
    }

    /// The first violation; empty if there is none.
    pub(crate) fn first(&mut self) -> String {
        self.verdict(0).1
    }
}

/// An answer about key `a`, to a request that began at this second.
pub(crate) fn answer(began: Nanos, index: u64, value: u64, deed: KvOperation) -> ServerFact {
    ServerFact::Answered(Answered { began: began * SECOND, key: 0, index, value, deed })
}

#[test]
fn each_checker_has_its_name_and_says_when_nothing_has_tested_it() {
    let of_clusters =
        INVARIANTS.iter().filter(|it| matches!(it.scope, Scope::Cluster | Scope::Acl));
    for name in of_clusters.map(|it| it.name) {
        let verdict = Stand::new(name).serve(0).tick(500).0.verdicts(500 * SECOND).remove(0);
        assert_eq!((verdict.name, verdict.standing), (name, Standing::Unknown));
    }
}
