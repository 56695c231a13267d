//! A scenario that the given programs can follow.

use serde_json::Value;
use uwasa_core::config::{Config, StateRules};
use uwasa_sim_scenario::{NodeIndex, Scenario, Spec};

use crate::error::Error;
use crate::program::Program;
use crate::{settings, support};

#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) scenario: Scenario,
    pub(crate) programs: Vec<Program>,
    /// For each host, the part of its configuration file that is the same at every start.
    pub(crate) settings: Vec<Value>,
    pub(crate) notes: Vec<String>,
}

impl Plan {
    /// `document` has the keys of the scenario after `--set` and `--config-file`.
    pub(crate) fn new(
        spec: &Spec,
        document: toml::Table,
        programs: Vec<Program>,
    ) -> Result<Self, Error> {
        let scenario = spec.root().clone();
        let support::Review { mut problems, mut notes, preset } =
            support::review(spec, document, &programs);
        let of_host =
            |(host, program)| settings::of_host(&scenario, host, program, &preset, &mut problems);
        let hosts = (0..scenario.members_len()).zip(programs.iter().cycle());
        let settings = hosts.map(of_host).collect();
        if !problems.is_empty() {
            let lines = problems.iter().map(|it| format!("{}: {it}", scenario.file.display()));
            return Err(Error::Unsupported(lines.collect()));
        }
        let foreign = programs.iter().filter(|it| !it.is_uwasa).count();
        if foreign == programs.len() {
            notes.push(
                "the simulated seeds gossip by Serf's rules, because the program is not Uwasa's."
                    .into(),
            );
        } else if foreign > 0 {
            notes.push("the simulated seeds have the scenario's rules on all hosts, although the real programs differ.".into());
        }
        Ok(Self { scenario, programs, settings, notes })
    }

    /// The plan with the faults that this seed also draws in a simulation.
    pub(crate) fn for_seed(&self, seed: u64) -> Self {
        let scenario = Spec::from(self.scenario.clone()).for_seed(seed).root().clone();
        Self { scenario, ..self.clone() }
    }

    /// The hosts take the programs in turn.
    pub(crate) fn program(&self, host: NodeIndex) -> &Program {
        &self.programs[host as usize % self.programs.len()]
    }

    /// The simulation whose figures stand beside the real ones.
    pub(crate) fn simulated(&self) -> Spec {
        self.spec(self.programs.iter().all(|it| !it.is_uwasa))
    }

    /// The simulation that sets the deadlines of liveness. Serf's rules take much longer than Uwasa's to heal a partition, so they
    /// apply as soon as one program is not Uwasa's.
    pub(crate) fn slowest(&self) -> Spec {
        self.spec(self.programs.iter().any(|it| !it.is_uwasa))
    }

    fn spec(&self, has_serf_rules: bool) -> Spec {
        let mut copy = self.scenario.clone();
        if has_serf_rules {
            copy.config = Config::clone(&copy.config).with_rules(StateRules::serf()).into();
        }
        copy.into()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OURS: &str = "Serf v0.10.2\nUwasa v0.1.6 (commit unknown)\n";
    const GO: &str = "0.8.2-dev\nAgent Protocol: 5\n";
    const CONSUL: &str = "Consul v1.8.7\n";

    fn plan(text: &str, version: &str) -> Result<Plan, String> {
        let spec = Spec::of(&format!("title = 't'\nnodes = 4\nduration = '60s'\n{text}"));
        let program = Program::described("p".into(), "p".into(), version);
        Plan::new(&spec, spec.root().text.parse().unwrap(), vec![program])
            .map_err(|error| error.to_string())
    }

    #[test]
    fn what_cannot_be_made_is_refused_by_its_name() {
        for (text, version, named) in [
            (
                "fault = [{ at = '1s', clock = { nodes = ['host1'], jump = '9s' } }]",
                OURS,
                "fault[0].clock:",
            ),
            ("config.coordinates = false", OURS, "config.coordinates:"),
            ("config.probe_interval = '2s'", GO, "config.probe_interval:"),
            ("config.eager_gossip = false", GO, "config.eager_gossip:"),
            ("expect = [{ queues = { most = 1, by = '9s' } }]", OURS, "`queues`"),
            (
                "servers = 3\nfault = [{ at = '1s', hang_disk = 'host1' }]",
                CONSUL,
                "fault[0].hang_disk:",
            ),
            ("servers = { count = 3, election = '700ms' }", CONSUL, "servers.election:"),
            ("servers = 3", OURS, "has servers"),
            ("", CONSUL, "has no servers"),
        ] {
            let error = plan(text, version).err().unwrap_or_default();
            assert!(error.contains(named), "{text}: {error}");
        }
    }

    #[test]
    fn settings_become_the_keys_of_the_agent() {
        let text = "config = { preset = 'wan', tombstone_timeout = '9s', lifeguard.buddy = false }";
        let settings = &plan(text, OURS).expect("a plan").settings[1];
        let keys = ["node_name", "profile", "tombstone_timeout", "gossip"].map(|it| &settings[it]);
        assert_eq!(json!(keys), json!(["host2", "wan", "9s", {"lifeguard": {"buddy": false}}]));
        let settings = &plan("config.rules = 'serf'", OURS).expect("a plan").settings[0];
        assert_eq!(settings["gossip"]["eager_gossip"], false);
    }

    #[test]
    fn an_election_timeout_becomes_the_multiplier_that_means_it_to_the_program() {
        let ours = "Consul v1.22.0\nUwasa v0.1.6 (commit unknown)\n";
        for (election, version, expected) in [
            ("5s", CONSUL, Some(json!(null))),
            ("1s", CONSUL, Some(json!(1))),
            ("10s", CONSUL, Some(json!(10))),
            ("11s", CONSUL, None),
            ("500ms", ours, Some(json!(1))),
            ("1s", ours, Some(json!(null))),
            ("2s", ours, Some(json!(10))),
            ("400ms", ours, None),
            ("5s", ours, None),
        ] {
            let plan =
                plan(&format!("servers = {{ count = 3, election = '{election}' }}"), version);
            let found =
                plan.ok().map(|it| it.settings[0]["performance"]["raft_multiplier"].clone());
            assert_eq!(found, expected, "{election} with {version}");
        }
    }

    #[test]
    fn another_program_is_compared_with_the_rules_of_serf_and_hardware_gives_a_note() {
        let plan = plan("servers = { count = 3, sync = '9ms' }", CONSUL).expect("a plan");
        assert_eq!(*plan.simulated().root().config.rules(), StateRules::serf());
        assert!(plan.notes[0].starts_with("servers.sync "), "{:?}", plan.notes);
    }

    #[test]
    fn a_mixed_cluster_gets_the_deadlines_of_serfs_rules() {
        let mut plan = plan("", OURS).expect("a plan");
        let is_serf = |spec: Spec| *spec.root().config.rules() == StateRules::serf();
        assert!(!is_serf(plan.slowest()));
        plan.programs.push(Program::described("p".into(), "p".into(), GO));
        assert_eq!([plan.slowest(), plan.simulated()].map(is_serf), [true, false]);
    }
}
