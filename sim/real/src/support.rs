//! What a real run can follow. Keys are looked up in lists of the supported ones, so a new key of scenarios is refused until it is
//! listed here.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_core::config::settings::Setting;
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_scenario::figures::INSIDE;
use uwasa_sim_scenario::{Effect, ExpectKind, OnDisk, Scenario, Spec};

use crate::program::Program;

/// Each takes a process, a thread and several descriptors.
const HOSTS_MAX: usize = 1_000;

const GOSSIP_WORK: &str = "at every count from event payload coalesce leave exit_after join to replay query nodes tags ack \
    relay_factor timeout answer set_tags keys key force_leave prune";
const SERVER_WORK: &str = "at for until every from leave exit_after terminate clients timeout put swap read mode strict keys \
    value_size lock ttl hold holders lock_delay serf_health dns health";
const CHECK: &str = "interval timeout failures_before_critical failures_before_warning success_before_passing \
    deregister_critical_service_after";

/// The keys that a real run has no use for, because the machine or the program decides.
const REPLACED: [(&str, &str); 4] = [
    ("sync", "the disk of this machine"),
    ("receive_buffer", "the socket buffers of this machine"),
    ("snapshot_every", "the program's own threshold"),
    ("exit_after", "the time that the program takes to exit"),
];

/// The supported keys of the tables with this name; `None`: all.
fn keys_of(table: &str, has_servers: bool) -> Option<&'static str> {
    Some(match table {
        "" => {
            "title description nodes node regions seeds duration start config network link fault work expect unchecked \
            series_bucket compare_with_serf draw_per_seed servers agent service"
        }
        "nodes" if has_servers => "count name addr port",
        "nodes" => "count name addr port tags",
        "node" if has_servers => "name nodes addr port region at",
        "node" => "name nodes addr port region at tags rules join replay",
        "start" => "kind stagger join join_after discover_limit retry",
        "config" => "preset rules encrypt lifeguard phase exact_bytes",
        "fault" => {
            "at for until every cycle crash restart snapshot keep_state pause partition one_way cut degrade fail_service on how"
        }
        "work" if has_servers => SERVER_WORK,
        "work" => GOSSIP_WORK,
        "servers" => "count election bootstrap_expect",
        "agent" => "rpc_hold_timeout session_ttl_min leave_on_terminate dns services checks",
        "dns" => "allow_stale max_stale only_passing service_ttl",
        "service" | "services" => "name on count instances check",
        "check" | "checks" => CHECK,
        _ => return None,
    })
}

#[derive(Default)]
pub(crate) struct Review {
    pub(crate) problems: Vec<String>,
    pub(crate) notes: Vec<String>,
    /// `config.preset`.
    pub(crate) preset: String,
}

pub(crate) fn review(spec: &Spec, root: Table, programs: &[Program]) -> Review {
    let (scenario, mut review) = (spec.root(), Review::default());
    let preset = root.get("config").and_then(|it| it.get("preset")?.as_str());
    review.preset = preset.unwrap_or("lan").to_owned();
    review.keys(("", ""), &Value::Table(root), spec.has_servers());
    review.hosts(scenario);
    review.expectations(scenario);
    for Program { name, .. } in programs.iter().filter(|it| it.is_consul != spec.has_servers()) {
        let what =
            if spec.has_servers() { "servers: name a consul" } else { "no servers: name a serf" };
        review.problems.push(format!("--real {name}: the scenario has {what} program"));
    }
    let is_stale = |it| matches!(it, Effect::Starts { snapshot: OnDisk::Stale, .. });
    if scenario.fault_kinds().any(|it| is_stale(it.nature().effect)) {
        review.problems.push("snapshot = \"stale\": a real run cannot make this: write \"kept\", \"torn\" or \"none\"".into());
    }
    review
}

impl Review {
    fn keys(&mut self, (name, path): (&str, &str), value: &Value, has_servers: bool) {
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            self.keys((name, &format!("{path}[{index}]")), item, has_servers);
        }
        let known = keys_of(name, has_servers);
        for (key, value) in value.as_table().into_iter().flatten() {
            let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
            let is_listed = known.is_none_or(|all| all.split_whitespace().any(|it| it == key));
            if let Some((_, by)) = REPLACED.iter().find(|it| it.0 == key) {
                self.notes.push(format!("{path} gives way to {by}."));
            } else if !is_listed && (name != "config" || Setting::named(key).is_none()) {
                self.problems.push(format!(
                    "{path}: a real run cannot make this: remove it, or run without --real"
                ));
                // The other keys of a block are mostly the options of this one.
                if matches!(name, "fault" | "work") && !is_option(key) {
                    return;
                }
            } else if known.is_some() && !matches!(name, "fault" | "work" | "node" | "nodes") {
                self.keys((key, &path), value, has_servers);
            }
        }
    }

    fn hosts(&mut self, scenario: &Scenario) {
        let hosts = scenario.members().len();
        if hosts > HOSTS_MAX {
            let remedy = format!("use --set nodes={HOSTS_MAX} or fewer");
            self.problems
                .push(format!("nodes: {hosts} hosts are too many for one machine: {remedy}"));
        }
        let mut taken = BTreeSet::new();
        let is_usable =
            |ip: std::net::IpAddr| ip.is_ipv4() && !ip.is_loopback() && !ip.is_multicast();
        let odd = scenario
            .members()
            .iter()
            .find(|it| !is_usable(it.addr.ip()) || !taken.insert(it.addr.ip()));
        if let Some(it) = odd.filter(|_| !scenario.is_wan) {
            let rule =
                "each host of a real run needs an IPv4 address of its own, outside 127.0.0.0/8";
            self.problems.push(format!(
                "nodes: {} has the address {}, but {rule}",
                it.name,
                it.addr.ip()
            ));
        }
    }

    fn expectations(&mut self, scenario: &Scenario) {
        let inside =
            scenario.expects.iter().filter_map(|it| Some((it.line, needs_inside(&it.kind)?)));
        let figures =
            scenario.expects.iter().filter_map(|it| Some((it.line, it.figure()?.name.metric)));
        let hidden = figures.filter(|it| it.1.is(INSIDE)).map(|(line, it)| (line, it.key));
        let traffic = scenario.servers().into_iter().flat_map(|it| &it.traffic_bounds);
        for (line, name) in inside.chain(hidden).chain(traffic.map(|it| (it.line, "traffic"))) {
            let remedy = "remove this expectation, or all with --set 'expect=[]'";
            self.problems
                .push(format!("line {line}: a real program does not show `{name}`: {remedy}"));
        }
    }
}

/// Whether a key of a fault or of work modifies another one.
fn is_option(key: &str) -> bool {
    ["batch", "by", "cached", "delay", "operations", "service", "to", "wait", "when"].contains(&key)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are judged by member events")]
const fn needs_inside(kind: &ExpectKind) -> Option<&'static str> {
    Some(match kind {
        ExpectKind::Coordinates { .. } => "coordinates",
        ExpectKind::Keys { .. } => "keys",
        ExpectKind::Tags { .. } => "tags",
        ExpectKind::Queues { .. } => "queues",
        ExpectKind::ShutDown { .. } => "shut_down",
        ExpectKind::StateAt { state: Some(MemberState::Suspect), .. } => "suspect",
        ExpectKind::Status { status: Some(MemberStatus::Leaving), .. } => "leaving",
        _ => return None,
    })
}
