//! The hash that names what is simulated: same hash and same seed, same run.

use std::fmt::{self, Write};

use uwasa_core::config::{Options, StateRules};
use uwasa_core::internal::{RULES, corrected_by};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::{Datacenter, FaultKind, RemoteClients, Scenario, Servers, Start, Variant, Variants};

/// Hashes everything that decides how a run goes, in resolved form: defaults filled in, durations in nanoseconds, nodes
/// by index. Title, comments, spelling, seeds and expectations leave it unchanged.
pub(super) fn config_hash(
    scenario: &Scenario,
    servers: Option<&Servers>,
    variants: &Variants,
) -> u64 {
    let mut hasher = Hasher(Xxh3::new());
    let written = canonical(scenario, servers, &mut hasher);
    assert!(written.is_ok(), "hashing never fails");
    for (index, variant) in variants {
        // `Servers::new_servers` covers these two.
        if !matches!(variant, Variant::AddServer | Variant::ReplaceServer) {
            hasher.0.update(format!("variant {index} {variant:?}\n").as_bytes());
        }
    }
    hasher.0.digest()
}

/// Adds when and how hosts join, and whether bytes are sampled, to the hash of a datacenter.
pub(super) fn with_joins(mut datacenter: Datacenter) -> Datacenter {
    let has_seeds = matches!(datacenter.start, Start::Cold { .. }) && !datacenter.legacy_joins;
    let mut change = u64::from(datacenter.joins_any_seed)
        | u64::from(has_seeds) << 1
        | u64::from(datacenter.buggify) << 2
        | u64::from(datacenter.buggify_driver) << 3
        | u64::from(datacenter.samples_bytes()) << 4;
    if !datacenter.arrivals.is_empty() {
        change ^= xxh3_64(format!("{:?}", datacenter.arrivals).as_bytes());
    }
    if datacenter.script != crate::Script::default() {
        change ^= xxh3_64(format!("{:?}", datacenter.script).as_bytes());
    }
    datacenter.scenario.config_hash ^= change;
    datacenter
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

/// Writes the rules so that a scenario has the hash that it had before a rule existed if it runs as it did then.
fn write_rules(rules: &StateRules, out: &mut Hasher) -> fmt::Result {
    let mut hashed = *rules;
    // Without the rules that they modify, these two make no difference.
    hashed.heal_in_turns |= !rules.heal_partitions;
    hashed.legacy_rules |=
        !(rules.eager_gossip || rules.ring_gossip || rules.heal_partitions || rules.pace_events);
    let values = RULES.iter().map(|rule| (rule, *(rule.switch)(&mut hashed)));
    let listed = Vec::from_iter(values.filter(|(rule, is_on)| rule.unhashed != Some(*is_on)));
    if listed.iter().any(|(rule, is_on)| rule.unhashed.is_some() || !is_on) {
        let listed =
            Vec::from_iter(listed.iter().map(|(rule, is_on)| format!("{}: {is_on}", rule.name)));
        writeln!(out, "StateRules {{ {} }}", listed.join(", "))?;
    }
    corrected_by(rules).map_or(Ok(()), |release| writeln!(out, "release {release}"))
}

fn canonical(scenario: &Scenario, servers: Option<&Servers>, out: &mut Hasher) -> fmt::Result {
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
        writeln!(out, "fault {} {:?} {:?}", fault.at, fault.until, fault.kind)?;
        if let FaultKind::Rekey { keyring, .. } = &fault.kind {
            for key in keyring.keys() {
                writeln!(out, "key {:02x?}", key.as_bytes())?;
            }
        }
    }
    for work in &scenario.workload {
        writeln!(out, "work {} {:?}", work.at, work.kind)?;
    }
    servers.map_or(Ok(()), |servers| write_servers(servers, out))
}

fn write_servers(servers: &Servers, out: &mut Hasher) -> fmt::Result {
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
    let Servers { actions, role_faults, new_servers, .. } = servers;
    writeln!(out, "{actions:?} {role_faults:?} {new_servers:?}")?;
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

    #[test]
    fn the_rules_of_each_release_keep_their_hash() {
        let hash = |config| {
            Spec::of(&format!("title = 't'\nnodes = 3\nduration = '5s'\nconfig = {{ {config} }}"))
                .root()
                .config_hash
        };
        let first = uwasa_core::internal::later_rules().map(|it| format!("{} = false", it.name));
        let first = Vec::from_iter(first).join(", ");
        for (config, pinned) in [
            ("release = '0.1.4'", 0x3abe_7369_6937_8ae1),
            ("release = '0.1.5'", 0xc5c4_dc3d_ce3f_5053),
            ("rules = 'serf'", 0xac76_e658_1785_19be),
            ("legacy_rules = true", 0x02a7_299b_f603_6bf6),
            ("legacy_rules = true, heal_in_turns = true", 0xc975_8705_bdba_78a0),
            ("legacy_joins = true", 0xc158_d06b_765c_ba17),
            (
                "release = '0.1.4', ordered_events = false, heal_partitions = false",
                0xdc51_c412_8ad7_8498,
            ),
            ("release = '0.1.4', rules = 'serf', pace_leaves = true", 0x301f_067a_eba1_20ec),
            (&first, 0x675e_ed2c_9583_bcd1),
        ] {
            assert_eq!(hash(config), pinned, "{config}");
            assert_ne!(hash(""), pinned);
        }
    }
}
