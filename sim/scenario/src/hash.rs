//! The hash that names what is simulated: same hash and same seed, same run.

use std::borrow::Cow;
use std::fmt::{self, Write};

use uwasa_core::config::{Options, StateRules};
use uwasa_core::internal::RULES;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::{FaultKind, OnDisk, RemoteClients, RoleFault, Scenario, Script, Servers, Start};

/// Hashes everything that decides how a run goes, in resolved form: defaults filled in, durations in nanoseconds, nodes
/// by index. Title, comments, spelling, seeds and expectations leave it unchanged.
pub(super) fn config_hash(scenario: &Scenario) -> u64 {
    let mut hasher = Hasher(Xxh3::new());
    let written = canonical(scenario, &mut hasher);
    assert!(written.is_ok(), "hashing never fails");
    hasher.0.digest() ^ hash_of_joins(scenario)
}

/// Hashes when and how hosts join, and whether bytes are sampled.
fn hash_of_joins(scenario: &Scenario) -> u64 {
    let has_seeds = matches!(scenario.start, Start::Cold { .. });
    let mut change = u64::from(scenario.joins_any_seed)
        | u64::from(has_seeds) << 1
        | u64::from(scenario.buggify) << 2
        | u64::from(scenario.buggify_driver) << 3
        | u64::from(scenario.samples_bytes()) << 4;
    if !scenario.arrivals.is_empty() {
        change ^= xxh3_64(format!("{:?}", scenario.arrivals).as_bytes());
    }
    let flagged = scenario.workload.iter().enumerate().filter(|(_, work)| work.is_flagged);
    let flagged = Vec::from_iter(flagged.map(|(index, _)| index.to_string())).join(", ");
    if scenario.script != Script::default() || !flagged.is_empty() {
        let Script { unseeded, replaying, serf_snapshots, moves } = &scenario.script;
        let text = format!(
            "Script {{ unseeded: {unseeded:?}, replaying: {replaying:?}, serf_snapshots: {serf_snapshots:?}, \
             moves: {moves:?}, flagged_work: {{{flagged}}} }}"
        );
        change ^= xxh3_64(text.as_bytes());
    }
    change
}

/// Stored sweeps merge only if their hashes agree, and the hashed form writes four kinds of faults as a restart or as a fault
/// of the clock. Later lines of the form tell them apart.
fn hashed_kind(kind: &FaultKind) -> Cow<'_, FaultKind> {
    if let FaultKind::AddServer { nodes }
    | FaultKind::ReplaceServer { nodes }
    | FaultKind::Wipe { nodes } = kind
    {
        Cow::Owned(FaultKind::Restart {
            nodes: nodes.clone(),
            snapshot: OnDisk::None,
            running: true,
        })
    } else if let FaultKind::WallClock { nodes, .. } = kind {
        Cow::Owned(FaultKind::Clock { nodes: nodes.clone(), drift_ppm: 0, jump: 0 })
    } else {
        Cow::Borrowed(kind)
    }
}

struct Hasher(Xxh3);

impl Write for Hasher {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.update(text.as_bytes());
        Ok(())
    }
}

/// Version of the form below; a change of the form changes every hash, and this number says so.
const FORM: u32 = 4;

/// Writes the rules in the text that 0.1.7 has hashed, so that its sweeps can be resumed, and merged with new parts.
fn write_rules(rules: &StateRules, out: &mut Hasher) -> fmt::Result {
    let (mut copy, mut listed) = (*rules, Vec::new());
    for (index, (name, switch)) in RULES.iter().enumerate() {
        let is_on = *switch(&mut copy);
        if index < 4 || is_on != (*name == "ordered_events") {
            listed.push(format!("{name}: {is_on}"));
        }
        if *name == "pace_events" {
            let has_any = rules.eager_gossip || rules.ring_gossip || rules.heal_partitions || is_on;
            listed.extend(rules.heal_partitions.then(|| "heal_in_turns: false".into()));
            listed.extend(has_any.then(|| "legacy_rules: false".into()));
        }
    }
    writeln!(out, "StateRules {{ {} }}", listed.join(", "))?;
    if rules.is_serf() { Ok(()) } else { writeln!(out, "release 0.1.7") }
}

fn canonical(scenario: &Scenario, out: &mut Hasher) -> fmt::Result {
    writeln!(out, "form {FORM}")?;
    writeln!(out, "duration {} bucket {}", scenario.duration, scenario.series_bucket)?;
    for node in &scenario.nodes {
        writeln!(out, "node {:?} {} {} {}", node.name, node.addr, node.advertise, node.region)?;
        writeln!(out, "tags {:?} claim {:?}", node.tags, node.claim)?;
        if scenario.config.rules_of(&node.name) != *scenario.config.rules() {
            writeln!(out, "rules serf")?;
        }
    }
    writeln!(out, "start {:?}", scenario.start)?;
    // Where planted bugs can be had, a scenario with none of them hashes as it does elsewhere.
    let options: &Options = &scenario.config;
    writeln!(out, "config Config({})", format!("{options:?}").replace(", mutant: None", ""))?;
    write_rules(scenario.config.rules(), out)?;
    for key in scenario.config.keyring.keys() {
        // The text form of a key hides it, and two keys must not hash alike.
        writeln!(out, "key {:02x?}", key.as_bytes())?;
    }
    writeln!(out, "network {:?}", scenario.network)?;
    for fault in &scenario.faults {
        writeln!(out, "fault {} {:?} {:?}", fault.at, fault.until, hashed_kind(&fault.kind))?;
        if let FaultKind::Rekey { keyring, .. } = &fault.kind {
            for key in keyring.keys() {
                writeln!(out, "key {:02x?}", key.as_bytes())?;
            }
        }
    }
    for work in &scenario.workload {
        writeln!(out, "work {} {:?}", work.at, work.kind)?;
    }
    if let Some(servers) = scenario.servers() {
        write_servers(scenario, servers, out)?;
    }
    for (index, fault) in scenario.faults.iter().enumerate() {
        if let FaultKind::Wipe { .. } = fault.kind {
            writeln!(out, "variant {index} Wipe")?;
        } else if let FaultKind::WallClock { offset, .. } = fault.kind {
            writeln!(out, "variant {index} WallClock({offset})")?;
        }
    }
    Ok(())
}

fn write_servers(scenario: &Scenario, servers: &Servers, out: &mut Hasher) -> fmt::Result {
    let Servers { count, spare, bootstrap_expect, election, sync, snapshot_every, .. } = servers;
    writeln!(
        out,
        "servers {count} {spare} {bootstrap_expect} {election} {sync:?} {snapshot_every}"
    )?;
    let Servers { planted, agent, services, keys, clients, lookups, .. } = servers;
    writeln!(out, "{planted:?} {agent:?} {services:?} {keys:?} {clients:?} {lookups:?}")?;
    if servers.loads != super::Loads::default() {
        writeln!(out, "{:?}", servers.loads)?;
    }
    let Servers { holders, unfiled, cached, .. } = servers;
    if holders.values().any(|it| *it > 1) || !unfiled.is_empty() || !cached.is_empty() {
        writeln!(out, "{holders:?} {unfiled:?} {cached:?}")?;
    }
    let hashed = |it: &RoleFault| RoleFault { kind: hashed_kind(&it.kind).into_owned(), ..*it };
    let role_faults = Vec::from_iter(servers.role_faults.iter().map(hashed));
    let new_servers = scenario.faults.iter().enumerate().filter(|(_, it)| it.kind.makes_servers());
    let new_servers = Vec::from_iter(new_servers.map(|(index, fault)| {
        let replaces = matches!(fault.kind, FaultKind::ReplaceServer { .. });
        format!("NewServer {{ fault: {index}, replaces: {replaces} }}")
    }));
    writeln!(out, "{:?} {role_faults:?} [{}]", servers.actions, new_servers.join(", "))?;
    if !servers.aimed_faults.is_empty() || servers.autopilot.is_some() {
        writeln!(out, "{:?} {:?}", servers.aimed_faults, servers.autopilot)?;
    }
    if servers.views != super::servers::ViewPlan::default() {
        writeln!(out, "{:?}", servers.views)?;
    }
    if servers.guards != super::Guards::default() || servers.sweep_every.is_some() {
        writeln!(out, "{:?} {:?}", servers.guards, servers.sweep_every)?;
    }
    if let Some(history) = servers.history {
        writeln!(out, "history {history:?}")?;
    }
    if !servers.aliases.is_empty() {
        writeln!(out, "{:?}", servers.aliases)?;
    }
    if !servers.logins.is_empty() {
        writeln!(out, "logins {:?}", servers.logins)?;
    }
    if !servers.api.is_empty() {
        writeln!(out, "{:?}", servers.api)?;
    }
    if !servers.tokens.is_empty() {
        writeln!(out, "{:?}", servers.tokens)?;
    }
    servers.acl.iter().try_for_each(|acl| writeln!(out, "{acl:?}"))?;
    if let Some(federation) = &servers.federation {
        let remote = servers.remote.iter().map(|it| RemoteClients { line: 0, ..it.clone() });
        writeln!(out, "{federation:?} {:?}", remote.collect::<Vec<_>>())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::Spec;

    fn spec(config: &str) -> Spec {
        Spec::of(&format!("title = 't'\nnodes = 3\nduration = '5s'\nconfig = {{ {config} }}"))
    }

    #[test]
    fn the_rules_keep_the_hashes_of_0_1_7() {
        for (config, pinned) in [
            ("", 0xeb7b_b5a5_768a_6d48),
            ("rules = 'serf'", 0xac76_e658_1785_19be),
            ("ordered_events = false, heal_partitions = false", 0xa71d_bacd_d588_9e22),
            ("rules = 'serf', ring_gossip = true, pace_leaves = true", 0x14ff_a40a_37aa_2e51),
        ] {
            assert_eq!(spec(config).root().config_hash, pinned, "{config}");
        }
    }

    #[test]
    fn retired_keys_change_nothing() {
        let old = spec(
            "release = '0.1.4', heal_in_turns = true, legacy_rules = true, legacy_joins = true",
        );
        assert_eq!(old.root().config_hash, spec("").root().config_hash);
        assert!(old.retired_keys_note().is_some() && spec("").retired_keys_note().is_none());
    }

    #[test]
    fn five_rules_that_are_off_leave_the_others_on() {
        let spec = spec(
            "eager_gossip = false, ring_gossip = false, verify_deaths = false, heal_partitions = false, pace_events = false",
        );
        let mut rules = *spec.root().config.rules();
        assert_eq!(super::RULES.iter().filter(|(_, switch)| *switch(&mut rules)).count(), 10);
    }

    #[test]
    fn wipes_new_servers_wall_clocks_and_flags_of_work_keep_the_hashes_of_0_1_7() {
        for (blocks, pinned) in [
            (
                "fault = [{ at = '1s', wipe = 'host2' }, { at = '2s', for = '1s', wall_clock = '*', offset = '-1h' }]",
                0x495f_2200_f84b_d74b,
            ),
            (
                "servers = { count = 3, spare = 1 }\nfault = [{ at = '1s', add_server = 'host4' }, { at = '2s', replace_server = 'follower' }]",
                0x81ef_f85b_3d85_0271,
            ),
            (
                "config.user_coalesce_period = '0s'\nwork = [{ at = '1s', event = 'e', coalesce = true }, { at = '2s', event = 'f' }, { at = '3s', join = 'host2', to = 'host1', replay = true }]",
                0xa3a4_954c_c7cc_d7c9,
            ),
        ] {
            let spec = Spec::of(&format!("title = 't'\nnodes = 5\nduration = '5s'\n{blocks}"));
            assert_eq!(spec.root().config_hash, pinned, "{blocks}");
        }
    }
}
