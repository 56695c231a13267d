//! Replays the recorded cluster of three servers and two clients, some of which are killed.

use serde_json::Value;
use uwasa_testkit::wait::wait_for;

use super::Wrong;
use super::http::{Play, name};
use crate::support::cluster::Cluster;
use crate::support::value::Variables;

const SERVERS: usize = 3;

/// The agents by their role in the recording. An agent keeps its role when the leader changes.
struct Cast {
    cluster: Cluster,
    parts: Vec<(&'static str, usize)>,
}

impl Cast {
    fn new() -> Self {
        let cluster = Cluster::with_stable_leader(SERVERS, 2);
        // The catalog may be ahead of gossip.
        for agent in &cluster.agents {
            wait_for("all are members", || agent.get("/v1/agent/members")[SERVERS + 1].is_object());
        }
        let (leader, followers) = (cluster.leader(), cluster.followers());
        let servers =
            [("leader", leader), ("follower1", followers[0]), ("follower2", followers[1])];
        let clients = [("client1", SERVERS), ("client2", SERVERS + 1)];
        Self { cluster, parts: [&servers[..], &clients].concat() }
    }

    fn agent(&self, part: &Value) -> usize {
        let known = self.parts.iter().find(|(name, _)| part == name);
        known.unwrap_or_else(|| panic!("nobody plays {part}")).1
    }

    fn variables(&self) -> Variables {
        let of = |(part, at): &(&str, usize)| {
            let agent = &self.cluster.agents[*at];
            let id = agent.config["node_id"].as_str().expect("an id").to_owned();
            [
                ((*part).to_owned(), agent.ip.to_string()),
                (format!("{part}_node"), agent.name().to_owned()),
                (format!("{part}_id"), id),
            ]
        };
        self.parts.iter().flat_map(of).collect()
    }

    /// Performs an action that precedes a case.
    fn act(&mut self, action: &Value) {
        match action["action"].as_str().expect("an action") {
            "kill" => {
                let at = self.agent(&action["target"]);
                self.cluster.kill(&[at]);
            }
            "start" => {
                let at = self.agent(&action["target"]);
                self.cluster.agents[at].start();
            }
            "wait_leader" => _ = self.cluster.leader(),
            "kill_other_two" => {
                let survivor = self.cluster.followers()[0];
                self.parts.push(("survivor", survivor));
                let others: Vec<usize> = (0..SERVERS).filter(|at| *at != survivor).collect();
                self.cluster.kill(&others);
            }
            "start_all_servers" => {
                let servers = self.cluster.agents.iter_mut().take(SERVERS);
                servers.filter(|agent| !agent.runs()).for_each(|agent| _ = agent.start());
            }
            other => panic!("unknown action {other}"),
        }
    }
}

/// Plays the scenario.
pub(crate) fn play(cases: &[&Value]) -> Vec<(String, Wrong)> {
    let mut cast = Cast::new();
    let mut play = Play::new(Variables::new());
    let mut found = Vec::new();
    for group in cases.chunk_by(|one, next| is_held(one) && is_held(next)) {
        let &[case] = group else {
            found.extend(at_once(group, &play.variables));
            continue;
        };
        case["before"].as_array().into_iter().flatten().for_each(|action| cast.act(action));
        play.variables.extend(cast.variables());
        found.push((name(case), play.case(case)));
        if case["request"]["path"] == "/v1/agent/leave" {
            let at = cast.agent(&case["target"]);
            cast.cluster.agents[at].end();
        }
    }
    found
}

/// Whether a request only waits for a leader until its timeout. Such requests do not depend on each other.
fn is_held(case: &Value) -> bool {
    case["timing"]["class"] == "held" && case["before"].is_null() && case["capture"].is_null()
}

fn at_once(cases: &[&Value], variables: &Variables) -> Vec<(String, Wrong)> {
    let one = |case: &Value| (name(case), Play::new(variables.clone()).case(case));
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(cases.iter().map(|case| scope.spawn(|| one(case))));
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}
