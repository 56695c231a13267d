//! Random faults for the user's own cluster: its hosts, settings, services and clients stay, and the swarm draws the rest.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_scenario::{
    JoinPlan, Nanos, NodeIndex, OPERATIONS, Scenario, ScenarioErrors, Spec, Start,
};

use super::clients::{self, SERVICE};
use super::cluster::{self, Size};
use super::document::{Document, span};
use super::draft::{Draft, name};
use super::draw::{Dice, Draws, SECOND};
use super::shape::Shape;
use super::{Due, Generated, damage, faults, in_time, last, wan};

const ATTEMPTS: u64 = 7_801;
const DATACENTER: u64 = 7_802;
const TIMES: u64 = 7_803;
const SERVICES: u64 = 7_804;
/// How often a seed draws again because its faults contradict the scenario, as the crash of an event's sender does.
const ATTEMPTS_MAX: usize = 100;

/// A scenario without its own faults.
pub struct Target {
    document: Document,
    spec: Spec,
}

impl Target {
    /// # Errors
    /// What is left of the scenario depends on one of its faults.
    pub fn new(configured: &Configured) -> Result<Self, ScenarioErrors> {
        let document = Document(configured.standalone()).with_parts(|_, part| {
            part.0.remove("fault");
            part.0.remove("draw_per_seed");
            if let Some(Value::Table(servers)) = part.0.get_mut("servers") {
                // It excuses those faults, and would hide what the random ones do.
                servers.remove("allow");
            }
            remove_blocks(part, "work", &OPERATIONS);
            remove_blocks(part, "work", &["leave", "force_leave"]);
            remove_blocks(part, "node", &["claims", "takes"]);
            // A drawn fault may hit any host at any time, so all are there from the start.
            let mut nodes = Vec::from_iter(part.blocks("node").cloned());
            nodes
                .iter_mut()
                .for_each(|it| it.retain(|key, _| !["at", "every", "for", "exit"].contains(&key)));
            part.set_blocks("node", nodes);
        });
        let spec = Spec::parse(&document.render(), &configured.spec.root().file, &[])?;
        Ok(Self { document, spec })
    }

    pub const fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The scenario with the faults of a seed.
    pub fn generate(&self, seed: u64) -> Generated {
        let mut dice = Draws::new(seed).of(ATTEMPTS);
        let mut draw = || self.draw(seed, &Draws::new(u64::from_le_bytes(dice.bytes())));
        let is_valid = |it: &Generated| {
            Spec::parse(&it.document.render(), &self.spec.root().file, &[]).is_ok()
        };
        // The campaign reports what is wrong with the last one.
        (1..ATTEMPTS_MAX).map(|_| draw()).find(is_valid).unwrap_or_else(draw)
    }

    pub(super) fn title(&self, seed: u64) -> String {
        format!("{} with random faults, seed {seed}", self.spec.root().name)
    }

    /// In a federation, the faults strike one datacenter and the WAN.
    fn draw(&self, seed: u64, draws: &Draws) -> Generated {
        let index = draws.of(DATACENTER).index(self.spec.datacenters.len());
        let datacenter = &self.spec.datacenters[index];
        let (mut draft, mut end) = self.draft(draws, datacenter);
        adapt(&mut draws.of(SERVICES), datacenter, &mut draft);
        let Draft { faults, works, hosts, mut labels, .. } = draft;
        let mut document = self.document.clone();
        let mut struck = 0;
        if self.spec.wan.is_some() {
            let mut faults = Value::from(wan::faults_for(draws, &self.spec, &mut labels));
            rename(&mut faults, &|text| {
                let (host, within) = text.split_once('.')?;
                let datacenter = self.spec.datacenters.iter().find(|it| it.name == within)?;
                Some(format!("{}.{within}", real_name(datacenter, host)?))
            });
            if let Value::Table(wan) =
                document.0.entry("wan").or_insert_with(|| Table::new().into())
            {
                wan.insert("fault".into(), faults);
            }
            // The file and the WAN come first among the parts.
            (struck, end) = (2 + index, end.max(wan::DURATION_MIN));
        }
        let drawn = [("fault", in_time(faults)), ("work", in_time(works)), ("node", hosts)];
        let mut document = document.with_parts(|number, part| {
            if number == struck {
                for (key, blocks) in &drawn {
                    part.set_blocks(key, part.blocks(key).chain(blocks).cloned().collect());
                }
                declare_damage(datacenter, part);
            }
        });
        document.0.insert("title".into(), self.title(seed).into());
        document.0.insert("description".into(), "Made by sim swarm.".into());
        document.0.insert("duration".into(), span(end));
        // Each seed gets a scenario of its own, and the swarm fits further faults to the phases that the parser reports.
        document.share_draws();
        Generated { seed, document, labels }
    }

    /// The faults of a datacenter, and the end of a run that gives it time to recover from them.
    fn draft(&self, draws: &Draws, datacenter: &Scenario) -> (Draft, Nanos) {
        let shape = shape(&mut draws.of(TIMES), datacenter);
        let mut draft = Draft::new(&shape, BTreeSet::new());
        let end = |draft: &Draft, recovery: Nanos| {
            (draft.calm.max(draft.last) + recovery).max(datacenter.duration)
        };
        let Some(servers) = datacenter.servers() else {
            faults::draw(draws, &shape, &mut draft);
            last::draw(draws, &shape, &mut draft);
            let end = end(&draft, Due::of(&self.document, draft.gone_len()).agreed);
            return (draft, end);
        };
        let size = Size {
            servers: servers.count as usize,
            spare: servers.spare as usize,
            nodes: draft.len(),
        };
        cluster::draw_faults(draws, size, !servers.services.is_empty(), &shape, &mut draft);
        // Beyond the deadline of `progress`.
        let end = end(&draft, 20 * (SECOND + servers.election));
        if self.document.parts().iter().all(|part| part.blocks("work").next().is_none()) {
            clients::draw(draws, (0, end), false, &mut draft);
        }
        (draft, end)
    }
}

/// The damage depends on the servers' numbers, which a datacenter may inherit from the top of its file.
fn declare_damage(datacenter: &Scenario, part: &mut Document) {
    let Some(plan) = datacenter.servers() else { return };
    let mut servers = part.0.get("servers").and_then(Value::as_table).cloned().unwrap_or_default();
    servers.insert("count".into(), plan.count.into());
    if plan.bootstrap_expect != plan.count {
        servers.insert("bootstrap_expect".into(), plan.bootstrap_expect.into());
    }
    part.0.insert("servers".into(), servers.into());
    damage::declare(part);
}

fn remove_blocks(part: &mut Document, key: &str, marks: &[&str]) {
    let kept = part.blocks(key).filter(|block| !marks.iter().any(|mark| block.contains_key(*mark)));
    part.set_blocks(key, kept.cloned().collect());
}

/// Faults begin anywhere after the cluster has formed, so that they meet every part of the workload.
fn shape(dice: &mut Dice, datacenter: &Scenario) -> Shape {
    let mut shape = Shape::plain(datacenter.members_len());
    if let Start::Cold { boot, join, .. } = &datacenter.start {
        shape.boots.clone_from(boot);
        shape.seeded = matches!(join, JoinPlan::Seeds(_));
        shape.begin = boot.iter().max().unwrap_or(&0) + 5 * SECOND;
    }
    if let Some(servers) = datacenter.servers() {
        shape.begin += SECOND + 2 * servers.election;
        (shape.rough, shape.pace) = (dice.time(8 * SECOND, 20 * SECOND), 3);
    } else {
        let tenths = datacenter.config.probe_interval.as_millis() / 100;
        shape.pace = u64::try_from(tenths).unwrap_or(u64::MAX).clamp(8, 30);
        shape.rough = dice.time(60 * SECOND, 120 * SECOND) * shape.pace / 10;
    }
    shape.begin = dice.time(shape.begin, datacenter.duration.saturating_sub(shape.rough));
    shape
}

/// Gives the drawn blocks the datacenter's hosts and services, and keeps them from changing its settings.
fn adapt(dice: &mut Dice, datacenter: &Scenario, draft: &mut Draft) {
    let services = datacenter.servers().map_or(&[][..], |it| &it.services);
    let timed = draft.faults.iter_mut().chain(&mut draft.works).map(|(_, block)| block);
    for block in timed.chain(&mut draft.hosts) {
        block.iter_mut().for_each(|(_, value)| rename(value, &|text| real_name(datacenter, text)));
        if let Some(failing) =
            block.get_mut("fail_service").filter(|it| it.as_str() == Some(SERVICE))
        {
            let service = &services[dice.index(services.len())];
            *failing = service.name.as_str().into();
            if let Some(on) = block.get_mut("on") {
                *on = datacenter.node_name(dice.pick(&service.on)).into();
            }
        }
        if !datacenter.config.snapshot {
            block.remove("snapshot");
        }
    }
    draft.labels.remove(cluster::FREQUENT_SNAPSHOTS);
    if !datacenter.config.snapshot {
        draft.labels.retain(|label| !label.starts_with("fault restart from"));
    }
}

/// The name of the host that the swarm calls `drawn`; `None`: that is no host.
fn real_name(datacenter: &Scenario, drawn: &str) -> Option<String> {
    let number: NodeIndex = drawn.trim_start_matches(char::is_alphabetic).parse().ok()?;
    let node = number.checked_sub(1)?;
    (name(node as usize) == drawn).then(|| datacenter.node_name(node).to_owned())
}

fn rename(value: &mut Value, new: &dyn Fn(&str) -> Option<String>) {
    match value {
        Value::String(text) => {
            if let Some(new) = new(text) {
                *text = new;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, new)),
        Value::Table(table) => table.iter_mut().for_each(|(_, item)| rename(item, new)),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use uwasa_sim_library::LIBRARY;
    use uwasa_sim_scenario::config_files::ConfigFiles;

    use super::*;

    const FILES: ConfigFiles =
        ConfigFiles { library: &LIBRARY, translator: None, sources: Vec::new() };

    #[test]
    fn the_key_for_the_removed_faults_does_not_change_the_drawn_ones() {
        let drawn = |key: &str| {
            let text = format!("title = 't'\nduration = '30s'\nnodes = 5\nservers = 3\n{key}");
            let configured = FILES.parse(&text, Path::new("t.toml"), &[]).unwrap();
            Target::new(&configured).unwrap().generate(1).document.render()
        };
        assert_eq!(drawn("draw_per_seed = true"), drawn(""));
    }

    #[test]
    fn every_kind_of_cluster_keeps_its_hosts_and_settings_and_gets_faults() {
        const NAMED: &str = "nodes = { count = 7, name = 'db{n}' }\nregions = ['a', 'b']\n";
        for text in [
            "nodes = ['db1']\nservers = 1".to_owned(),
            "nodes = ['db1', 'db2']\nstart = { kind = 'cold', stagger = '9s' }".to_owned(),
            format!(
                "{NAMED}work = [{{ at = '20s', event = 'e', from = 'db2' }}]\nconfig.snapshot = false"
            ),
            format!(
                "{NAMED}servers = {{ count = 4, spare = 1 }}\nservice = [{{ name = 'api', on = 'db7' }}]"
            ),
            format!(
                "{NAMED}servers = 3\ndatacenter = [{{ name = 'eu' }}, {{ name = 'us', servers = 1 }}]"
            ),
        ] {
            let (text, file) =
                (format!("title = 't'\nduration = '30s'\n{text}"), Path::new("t.toml"));
            let target = Target::new(&FILES.parse(&text, file, &[]).unwrap()).unwrap();
            let kept = |spec: &Spec| -> Vec<_> {
                spec.pools()
                    .map(|it| format!("{:?} {:?} {:?}", it.members(), it.config, it.network))
                    .collect()
            };
            let mut labels = BTreeSet::new();
            for generated in (1..=40).map(|seed| target.generate(seed)) {
                let spec = Spec::of(&generated.document.render());
                assert_eq!(kept(&spec), kept(target.spec()));
                let is_wiped = generated.labels.contains("work restore in a new cluster");
                assert!(!is_wiped || generated.document.render().contains("data_loss"));
                labels.extend(generated.labels);
            }
            assert!(
                labels.iter().filter(|it| it.starts_with("fault")).count() >= 10,
                "{text}: {labels:?}"
            );
            assert_eq!(labels.contains("fault service fails"), text.contains("service"));
            assert_eq!(labels.contains("WAN cut of one server"), text.contains("datacenter"));
        }
    }
}
