//! A cluster of servers and clients, each on a loopback address of its own.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use crate::support::agent::Agent;

/// How many lines of each log a failed test prints.
const LOG_TAIL_LINES: usize = 15;

/// Agents on the default ports, servers first. Dropping the cluster kills them.
pub(crate) struct Cluster {
    pub(crate) agents: Vec<Agent>,
    servers: usize,
}

impl Cluster {
    /// Starts a cluster, and waits until every agent reports all nodes as healthy.
    pub(crate) fn new(servers: usize, clients: usize) -> Self {
        let mut cluster = Self::prepared(servers, clients);
        cluster.start();
        cluster.settled();
        cluster
    }

    /// As [`Cluster::new`], for tests that need the leader to stay. The election timeout is 2 s instead of 500 ms, so that
    /// a busy machine causes no election.
    pub(crate) fn with_stable_leader(servers: usize, clients: usize) -> Self {
        let mut cluster = Self::prepared(servers, clients);
        for agent in &mut cluster.agents {
            agent.config["performance"]["raft_multiplier"] = json!(10);
        }
        cluster.start();
        cluster.settled();
        cluster
    }

    /// Prepares a cluster without starting it.
    pub(crate) fn prepared(servers: usize, clients: usize) -> Self {
        let agents = (0..servers + clients).map(|at| {
            let is_server = at < servers;
            let (kind, number) =
                if is_server { ("srv", at + 1) } else { ("cli", at + 1 - servers) };
            let mut config = json!({
                "node_name": format!("{kind}-{number}"), "log_level": "info", "retry_interval": "1s",
                "node_id": format!("00000000-0000-4000-8000-0000000000{at:02x}"),
                "performance": {"raft_multiplier": 1},
            });
            if is_server {
                config["server"] = json!(true);
                config["bootstrap_expect"] = json!(servers);
            }
            Agent::new(&config, false)
        });
        let mut cluster = Self { agents: agents.collect(), servers };
        cluster.set_retry_join(servers);
        cluster
    }

    /// Sets every agent's `retry_join` to the first `seeds` agents, for its next start.
    pub(crate) fn set_retry_join(&mut self, seeds: usize) {
        let ips: Vec<_> = self.agents[..seeds].iter().map(|agent| agent.ip).collect();
        self.agents.iter_mut().for_each(|agent| agent.config["retry_join"] = json!(ips));
    }

    /// Starts all stopped agents.
    pub(crate) fn start(&mut self) {
        self.agents.iter_mut().filter(|agent| !agent.runs()).for_each(|agent| _ = agent.start());
    }

    pub(crate) fn kill(&mut self, agents: &[usize]) {
        // All at once, as when the power fails.
        agents.iter().for_each(|at| self.agents[*at].signal(Signal::SIGKILL));
        agents.iter().for_each(|at| _ = self.agents[*at].end());
    }

    /// Kills agents, and deletes their data directories.
    pub(crate) fn wipe(&mut self, agents: &[usize]) {
        self.kill(agents);
        for at in agents {
            std::fs::remove_dir_all(self.agents[*at].dir.path().join("data")).expect("it has data");
        }
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Agent> {
        self.agents.iter().filter(|agent| agent.runs())
    }

    /// Waits until every running agent reports all running agents as registered and healthy.
    pub(crate) fn settled(&self) {
        for asked in self.running() {
            wait_for(&format!("{} reports all nodes as healthy", asked.name()), || {
                let passing = asked.get("/v1/health/state/passing?filter=CheckID==serfHealth");
                let nodes = asked.get("/v1/catalog/nodes");
                let named = |found: &Value, agent: &Agent| -> Option<Value> {
                    found.as_array()?.iter().find(|row| row["Node"] == agent.name()).cloned()
                };
                let is_whole = |agent: &Agent| {
                    named(&passing, agent).is_some()
                        && named(&nodes, agent)
                            .is_some_and(|node| node["TaggedAddresses"]["lan"] == json!(agent.ip))
                };
                self.running().all(is_whole).then_some(())
            });
        }
    }

    /// Waits until all running agents name the same leader, and returns it.
    pub(crate) fn leader(&self) -> usize {
        wait_for("all agents name the same leader", || {
            let mut said = self.running().map(|agent| agent.get("/v1/status/leader"));
            let first = said.next()?;
            said.all(|other| other == first).then_some(())?;
            let leads = |agent: &Agent| agent.runs() && first == format!("{}:8300", agent.ip);
            self.agents[..self.servers].iter().position(leads)
        })
    }

    /// The running followers.
    pub(crate) fn followers(&self) -> Vec<usize> {
        let leader = self.leader();
        (0..self.servers).filter(|at| *at != leader && self.agents[*at].runs()).collect()
    }

    /// Waits until every running agent reports exactly these servers as voters.
    pub(crate) fn wait_for_voters(&self, servers: &[usize]) {
        let mut wanted: Vec<String> =
            servers.iter().map(|at| format!("{}:8300", self.agents[*at].ip)).collect();
        wanted.sort();
        for asked in self.running() {
            wait_for(&format!("{} reports the voters", asked.name()), || {
                let found = asked.get("/v1/operator/raft/configuration");
                let voters = found["Servers"].as_array()?.iter().filter(|one| one["Voter"] == true);
                let mut voters: Vec<&str> =
                    voters.filter_map(|one| one["Address"].as_str()).collect();
                voters.sort_unstable();
                (voters == wanted).then_some(())
            });
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for agent in &self.agents {
                let log = agent.log();
                let lines: Vec<&str> = log.lines().collect();
                let last = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
                eprintln!("--- {} at {}\n{}", agent.name(), agent.ip, last.join("\n"));
            }
        }
    }
}
