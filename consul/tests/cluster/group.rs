//! Servers and clients that find each other, each on a loopback address of its own.

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::agent::{Agent, wait_for};

/// Lines of each log that a failed test shows.
const LAST_WORDS: usize = 15;

/// Agents with the usual ports. Servers come first. They end with this value.
pub(crate) struct Cluster {
    pub(crate) agents: Vec<Agent>,
    servers: usize,
}

impl Cluster {
    /// Agents that know each other: every one of them calls all of them healthy.
    pub(crate) fn new(servers: usize, clients: usize) -> Self {
        let mut cluster = Self::prepared(servers, clients);
        cluster.start();
        cluster.settled();
        cluster
    }

    /// Agents that do not run yet.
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
        cluster.meets(servers);
        cluster
    }

    /// From their next start on, all look for the first so many agents.
    pub(crate) fn meets(&mut self, seeds: usize) {
        let ips: Vec<_> = self.agents[..seeds].iter().map(|agent| agent.ip).collect();
        self.agents.iter_mut().for_each(|agent| agent.config["retry_join"] = json!(ips));
    }

    /// Starts all that do not run.
    pub(crate) fn start(&mut self) {
        self.agents.iter_mut().filter(|agent| !agent.runs()).for_each(|agent| _ = agent.start());
    }

    pub(crate) fn kill(&mut self, agents: &[usize]) {
        // All at once, as when the power fails.
        agents.iter().for_each(|at| self.agents[*at].signal(Signal::SIGKILL));
        agents.iter().for_each(|at| _ = self.agents[*at].end());
    }

    /// Kills agents, and their disks with them.
    pub(crate) fn wipe(&mut self, agents: &[usize]) {
        self.kill(agents);
        for at in agents {
            std::fs::remove_dir_all(self.agents[*at].dir.path().join("data")).expect("it has data");
        }
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Agent> {
        self.agents.iter().filter(|agent| agent.runs())
    }

    /// Waits until everyone who runs is whole and healthy in the eyes of everyone who runs.
    pub(crate) fn settled(&self) {
        for asked in self.running() {
            wait_for(&format!("{} calls all healthy", asked.name()), || {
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

    /// The server that leads, once all who run agree.
    pub(crate) fn leader(&self) -> usize {
        wait_for("all agree who leads", || {
            let mut said = self.running().map(|agent| agent.get("/v1/status/leader"));
            let first = said.next()?;
            said.all(|other| other == first).then_some(())?;
            let leads = |agent: &Agent| agent.runs() && first == format!("{}:8300", agent.ip);
            self.agents[..self.servers].iter().position(leads)
        })
    }

    /// The servers that do not lead.
    pub(crate) fn followers(&self) -> Vec<usize> {
        let leader = self.leader();
        (0..self.servers).filter(|at| *at != leader && self.agents[*at].runs()).collect()
    }

    /// Waits until these are the servers that decide, as everyone who runs says.
    pub(crate) fn decide(&self, servers: &[usize]) {
        let mut wanted: Vec<String> =
            servers.iter().map(|at| format!("{}:8300", self.agents[*at].ip)).collect();
        wanted.sort();
        for asked in self.running() {
            wait_for(&format!("{} knows who decides", asked.name()), || {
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
                let last = &lines[lines.len().saturating_sub(LAST_WORDS)..];
                eprintln!("--- {} at {}\n{}", agent.name(), agent.ip, last.join("\n"));
            }
        }
    }
}
