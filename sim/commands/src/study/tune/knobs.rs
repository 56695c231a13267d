//! The settings that a search may change, and the values that it tries.

use std::str::FromStr;

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::run::memory::Footprint;
use uwasa_sim_scenario::Spec;

use super::Subject;
use super::agent::Agent;
use super::known::{KNOWN, known, last_part, unknown};
use crate::study::sweep::{Axis, magnitude};

/// One `--vary`: names of known settings, or any key of a scenario with the values to try.
#[derive(Clone, Debug)]
pub(crate) struct Vary(Vec<Axis>);

impl FromStr for Vary {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_multiplier = |name: &str| last_part(name) == "raft_multiplier";
        if text.contains('=') {
            let Axis { key, values } = text.parse()?;
            if is_multiplier(&key) {
                return Err("scenarios have the election timeout instead, which is 200ms times the multiplier: write \
                    servers.election=600ms,1s, or raft_multiplier without values"
                    .into());
            }
            let key = known(&key).map_or(key, |it| it.key.into());
            let sets = Vec::from_iter(values.iter().map(|it| format!("{key}={it}")));
            if (uwasa_sim_scenario::Source { text: "", file: "".as_ref(), sets: &sets })
                .has_key_in_sets()
            {
                return Err(
                    "has a gossip key, which the report would show: give the key with --set".into(),
                );
            }
            return Ok(Self(vec![Axis { key, values }]));
        }
        let axis = |name: &str| {
            let name = if is_multiplier(name) { "election" } else { name };
            let key = known(name).ok_or_else(|| unknown(name))?.key.into();
            Ok(Axis { key, values: Vec::new() })
        };
        text.split(',').map(str::trim).map(axis).collect::<Result<_, _>>().map(Self)
    }
}

impl Vary {
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|it| it.key.as_str())
    }
}

/// One setting of a search.
pub(super) struct Knob {
    pub(super) key: String,
    /// In ascending order if they are quantities. One of them is the scenario's own.
    pub(super) values: Vec<String>,
    pub(super) own: usize,
    /// Whether it is set in each datacenter of a federation, whose own settings would otherwise hide it.
    is_per_datacenter: bool,
}

impl Knob {
    /// `values` may be empty for a known setting, which then gets its usual ones.
    fn new(Axis { key, mut values }: Axis, subject: &Subject) -> Self {
        let known = KNOWN.iter().find(|it| it.key == key);
        if let Some(it) = known.filter(|_| values.is_empty()) {
            values = it.ladder.split(' ').map(String::from).collect();
        }
        let written = || subject.leaves().into_iter().find(|it| it.0 == key);
        let own = known.and_then(|it| (it.read)(&subject.spec.datacenters[0]));
        let own = own.or_else(|| Some(written()?.1)).unwrap_or_else(|| "unchanged".into());
        values
            .retain(|it| *it != own && magnitude(it).is_none_or(|it| Some(it) != magnitude(&own)));
        values.insert(0, own.clone());
        values.order_by(|a, b| {
            let [a, b] = [a, b].map(|it| magnitude(it).unwrap_or(f64::NEG_INFINITY));
            a.total_cmp(&b)
        });
        let own = values.iter().position(|it| *it == own).unwrap_or(0);
        Self { key, values, own, is_per_datacenter: known.is_some() && subject.spec.wan.is_some() }
    }
}

/// For each knob, the position of its value.
pub(super) type Choice = Vec<usize>;

/// All settings of a search.
pub(crate) struct Space {
    pub(super) knobs: Vec<Knob>,
    datacenters: usize,
    /// Whether a candidate must leave time for indirect probes. Values that the user names are tried as they are.
    keeps_probe_margin: bool,
    /// The largest world that a single change makes.
    pub(crate) footprint: Footprint,
}

impl Space {
    /// The settings that are `named`, or else the usual ones that the agent has.
    ///
    /// # Errors
    /// What is wrong with those that are named, ready to print.
    pub(crate) fn new(
        subject: &Subject,
        agent: Agent,
        named: &[Vary],
    ) -> Result<Self, Vec<String>> {
        let mut axes = Vec::from_iter(named.iter().flat_map(|it| it.0.clone()));
        let first = &subject.spec.datacenters[0];
        if axes.is_empty() {
            let usual = KNOWN.iter().filter(|it| it.is_usual && (it.read)(first).is_some());
            let own = usual.filter(|it| agent.path(it.key).is_some());
            axes.extend(own.map(|it| Axis { key: it.key.into(), values: Vec::new() }));
        }
        let mut space = Self {
            keeps_probe_margin: axes
                .iter()
                .all(|it| it.values.is_empty() || !it.key.starts_with("config.probe_"))
                && has_probe_margin(&subject.spec),
            knobs: axes.into_iter().map(|it| Knob::new(it, subject)).collect(),
            datacenters: subject.spec.datacenters.len(),
            footprint: Footprint::of(&subject.spec),
        };
        let problems = if named.is_empty() { Vec::new() } else { space.check(subject) };
        if problems.is_empty() { Ok(space) } else { Err(problems) }
    }

    /// Checks the settings that the user has named, and notes the largest world.
    fn check(&mut self, subject: &Subject) -> Vec<String> {
        let (mut problems, mut footprint) = (Vec::new(), self.footprint);
        for (at, Knob { key, values, own, .. }) in self.knobs.iter().enumerate() {
            if self.knobs[..at].iter().any(|it| it.key == *key) {
                problems.push(format!("--vary {key}: given twice: give all values to one --vary"));
            } else if key.starts_with("expect") || key.contains(".expect") {
                problems.push(format!(
                    "--vary {key}: the expectations are the goals of the search: change one with --set"
                ));
            } else if values.len() < 2 {
                let own = &values[*own];
                problems
                    .push(format!("--vary {key}: {own} is the scenario's own value: add others"));
            }
            // A usual value may not go with the scenario's other settings. It is then left out, unless all are like that.
            let is_named = |value: &String| {
                KNOWN.iter().all(|it| it.key != key || it.ladder.split(' ').all(|it| it != value))
            };
            let (mut has_valid, mut refused) = (false, Vec::new());
            for value in (0..values.len()).filter(|it| it != own) {
                let choice = Self::changed(&self.own(), at, value);
                let valid = self.usable(subject, &choice, at).unwrap_or(choice);
                match subject.with(&self.sets(&valid)) {
                    Ok(spec) => {
                        (has_valid, footprint) = (true, footprint.max(Footprint::of(&spec)))
                    }
                    Err(errors) => refused.push((is_named(&values[value]), errors.messages)),
                }
            }
            if let Some((_, messages)) = refused.into_iter().find(|it| it.0 || !has_valid) {
                problems.push(format!("--vary {key}: a value does not give a valid scenario:"));
                problems.extend(messages.iter().map(|it| format!("  {it}")));
            }
        }
        self.footprint = footprint;
        problems
    }

    /// The scenario's own settings.
    pub(super) fn own(&self) -> Choice {
        self.knobs.iter().map(|it| it.own).collect()
    }

    pub(super) fn changed(choice: &Choice, knob: usize, value: usize) -> Choice {
        let mut changed = choice.clone();
        changed[knob] = value;
        changed
    }

    /// The knobs that do not have their own value, each with the one that it has.
    pub(super) fn changes<'a>(
        &'a self,
        choice: &'a Choice,
    ) -> impl Iterator<Item = (&'a Knob, &'a str)> {
        let changed = self.knobs.iter().zip(choice).filter(|(knob, value)| knob.own != **value);
        changed.map(|(knob, value)| (knob, knob.values[*value].as_str()))
    }

    /// How far the values are from the scenario's own, in positions.
    pub(super) fn steps(&self, choice: &Choice) -> usize {
        self.knobs.iter().zip(choice).map(|(knob, value)| knob.own.abs_diff(*value)).sum()
    }

    /// The changes as `--set` takes them.
    pub(super) fn sets(&self, choice: &Choice) -> Vec<String> {
        let mut sets = Vec::new();
        for (Knob { key, is_per_datacenter, .. }, value) in self.changes(choice) {
            if *is_per_datacenter {
                sets.extend(
                    (0..self.datacenters).map(|at| format!("datacenter[{at}].{key}={value}")),
                );
            } else {
                sets.push(format!("{key}={value}"));
            }
        }
        sets
    }

    pub(super) fn is_usable(&self, subject: &Subject, choice: &Choice) -> bool {
        let spec = subject.with(&self.sets(choice));
        spec.is_ok_and(|it| !self.keeps_probe_margin || has_probe_margin(&it))
    }

    /// `choice` if it gives a valid scenario, or else the nearest that does and differs in one knob other than `kept`.
    /// For example, a short `probe_interval` needs a shorter `probe_timeout`.
    pub(super) fn usable(&self, subject: &Subject, choice: &Choice, kept: usize) -> Option<Choice> {
        if self.is_usable(subject, choice) {
            return Some(choice.clone());
        }
        let mut others = Vec::new();
        for (at, knob) in self.knobs.iter().enumerate().filter(|(at, _)| *at != kept) {
            others.extend(
                (0..knob.values.len()).map(|value| (choice[at].abs_diff(value), at, value)),
            );
        }
        others.order();
        let others = others.into_iter().filter(|(distance, ..)| *distance > 0);
        others
            .map(|(_, at, value)| Self::changed(choice, at, value))
            .find(|it| self.is_usable(subject, it))
    }

    /// Every combination of values, unless there are more than `most`.
    pub(super) fn all(&self, most: usize) -> Option<Vec<Choice>> {
        let mut all = vec![Vec::new()];
        for knob in &self.knobs {
            let longer = |start: &Choice| {
                Vec::from_iter((0..knob.values.len()).map(|value| [&start[..], &[value]].concat()))
            };
            all = all.iter().flat_map(longer).collect();
            if all.len() > most {
                return None;
            }
        }
        Some(all)
    }
}

/// Whether a probe interval leaves time for indirect probes after the direct one has timed out.
fn has_probe_margin(spec: &Spec) -> bool {
    spec.datacenters.iter().all(|it| it.config.probe_timeout < it.config.probe_interval)
}

#[cfg(test)]
mod tests {
    use super::super::known::Known;
    use super::*;

    fn space(more: &str, agent: Agent, named: &[&str]) -> Result<(Subject, Space), String> {
        let subject = Subject::of(more);
        let named: Vec<Vary> = named.iter().map(|it| it.parse()).collect::<Result<_, _>>()?;
        let space = Space::new(&subject, agent, &named).map_err(|it| it.join("\n"))?;
        Ok((subject, space))
    }

    #[test]
    fn only_the_settings_that_the_agent_has_are_searched() {
        let has = |more, agent, key: &str| {
            space(more, agent, &[]).unwrap().1.knobs.iter().any(|it| it.key == key)
        };
        assert!(has("", Agent::Serf, "config.indirect_checks"));
        assert!(!has("", Agent::Consul, "config.indirect_checks"));
        assert!(!has("", Agent::Consul, "servers.election"));
        assert!(has("servers = 3", Agent::Consul, "servers.election"));
    }

    #[test]
    fn every_usual_value_is_valid_and_is_read_back() {
        for Known { key, ladder, read, .. } in KNOWN {
            // With servers, the settings that only `serf` has are refused.
            let servers = if key.starts_with("config.") { "" } else { "servers = 3" };
            let config = "config = { probe_timeout = '50ms', probe_interval = '15s' }";
            let subject = Subject::of(&format!("{servers}\n{config}"));
            for value in ladder.split(' ') {
                let spec = subject.with(&[format!("{key}={value}")]).unwrap();
                assert_eq!(read(spec.root()).as_deref(), Some(value), "{key}");
            }
        }
    }

    #[test]
    fn a_short_probe_interval_takes_the_timeout_with_it() {
        let (subject, space) = space("", Agent::Serf, &["probe_interval,probe_timeout"]).unwrap();
        let shortest = space.usable(&subject, &Space::changed(&space.own(), 0, 0), 0).unwrap();
        assert_eq!(
            space.sets(&shortest),
            ["config.probe_interval=200ms", "config.probe_timeout=100ms"]
        );
    }

    #[test]
    fn values_for_another_setting_do_not_admit_a_probe_interval_without_indirect_probes() {
        let is_usable = |named: &[&str]| {
            let (subject, space) = space("", Agent::Serf, named).unwrap();
            let value = space.knobs[0].values.iter().position(|it| it == "500ms").unwrap();
            space.is_usable(&subject, &Space::changed(&space.own(), 0, value))
        };
        assert!(!is_usable(&["probe_interval", "suspicion_mult=8"]));
        assert!(is_usable(&["probe_interval=500ms"]));
    }

    #[test]
    fn the_scenarios_own_value_is_no_change_however_it_is_spelled() {
        let (_, space) =
            space("", Agent::Serf, &["gossip_lan.probe_interval=3s,1000ms,2s"]).unwrap();
        assert_eq!(space.knobs[0].values, ["1s", "2s", "3s"]);
    }

    #[test]
    fn wrong_settings_say_what_to_write() {
        for (named, part) in [
            (&["probe_intervall"][..], "did you mean probe_interval?"),
            (&["network.loss"], "give them as in network.loss=1,2,3"),
            (&["raft_multiplier=1,2"], "servers.election=600ms,1s"),
            (&["raft_multiplier"], "count"),
            (&["suspicion_mult=4"], "4 is the scenario's own value"),
            (&["suspicion_mult=0,5"], "must be 1 to 1000"),
            (&["suspicion_mult", "config.suspicion_mult=5"], "given twice"),
            (&["expect=[]"], "goals of the search"),
            (&["config.fanout=1,2"], "gossip_nodes"),
        ] {
            let error = space("", Agent::Serf, named).err().expect(named[0]);
            assert!(error.contains(part), "{named:?}: {error}");
        }
    }
}
