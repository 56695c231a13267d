//! The protocol settings by name. Scenario files and agent configurations share this table.

use core::fmt;
use core::time::Duration;

use super::state_rules::RULES;
use super::{Options, StateRules};
use crate::base::duration;

/// The type of a setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A duration.
    Duration,
    /// An integer from 0 to this maximum; [`Options::validate`] may be stricter.
    Number(u32),
    /// A number of bytes.
    Bytes,
    /// On or off.
    Switch,
}

/// The value of a setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Value {
    /// For [`Kind::Duration`].
    Duration(Duration),
    /// For [`Kind::Number`] and [`Kind::Bytes`].
    Number(u64),
    /// For [`Kind::Switch`].
    Switch(bool),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Duration(time) => {
                let nanoseconds = i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
                f.write_str(&duration::format(nanoseconds))
            }
            Self::Number(number) => number.fmt(f),
            Self::Switch(on) => on.fmt(f),
        }
    }
}

/// Where a setting is kept.
#[derive(Clone, Copy, Debug)]
enum Slot {
    Duration(fn(&mut Options) -> &mut Duration),
    Byte(fn(&mut Options) -> &mut u8),
    Count(fn(&mut Options) -> &mut u32),
    Chosen(fn(&mut Options) -> &mut Option<u32>),
    Limit(fn(&mut Options) -> &mut usize),
    Bytes(fn(&mut Options) -> &mut usize),
    Switch(fn(&mut Options) -> &mut bool),
    Rule(fn(&mut StateRules) -> &mut bool),
}

/// A setting that has a name: that of its field in [`Options`] or [`StateRules`].
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name; that of a field of [`Lifeguard`](super::Lifeguard) begins with `lifeguard.`.
    pub name: &'static str,
    slot: Slot,
}

impl Setting {
    /// The setting of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// The type of its value.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self.slot {
            Slot::Duration(_) => Kind::Duration,
            Slot::Byte(_) => Kind::Number(u8::MAX.into()),
            Slot::Count(_) | Slot::Limit(_) => Kind::Number(u32::MAX),
            Slot::Chosen(_) => Kind::Number(64),
            Slot::Bytes(_) => Kind::Bytes,
            Slot::Switch(_) | Slot::Rule(_) => Kind::Switch,
        }
    }

    /// Its value in these options; `None` for a rule, and for a number that is left to its default.
    #[must_use]
    pub fn of(&self, options: &Options) -> Option<Value> {
        // The slots only lend their fields mutably.
        let options = &mut options.clone();
        Some(match self.slot {
            Slot::Duration(of) => Value::Duration(*of(options)),
            Slot::Byte(of) => Value::Number((*of(options)).into()),
            Slot::Count(of) => Value::Number((*of(options)).into()),
            Slot::Chosen(of) => Value::Number((*of(options))?.into()),
            Slot::Limit(of) | Slot::Bytes(of) => Value::Number(*of(options) as u64),
            Slot::Switch(of) => Value::Switch(*of(options)),
            Slot::Rule(_) => return None,
        })
    }

    /// Stores a value in the setting's field. A number that is too large saturates; a value of another type is ignored.
    pub fn put(&self, value: Value, options: &mut Options, rules: &mut StateRules) {
        match (self.slot, value) {
            (Slot::Duration(of), Value::Duration(time)) => *of(options) = time,
            (Slot::Byte(of), Value::Number(number)) => {
                *of(options) = u8::try_from(number).unwrap_or(u8::MAX);
            }
            (Slot::Count(of), Value::Number(number)) => *of(options) = count(number),
            (Slot::Chosen(of), Value::Number(number)) => *of(options) = Some(count(number)),
            (Slot::Limit(of) | Slot::Bytes(of), Value::Number(number)) => {
                *of(options) = usize::try_from(number).unwrap_or(usize::MAX);
            }
            (Slot::Switch(of), Value::Switch(on)) => *of(options) = on,
            (Slot::Rule(of), Value::Switch(on)) => *of(rules) = on,
            _ => {}
        }
    }
}

fn count(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

const fn setting(name: &'static str, slot: Slot) -> Setting {
    Setting { name, slot }
}

/// What `lifeguard = true` and `lifeguard = false` switch together: the parts that memberlist has.
pub const LIFEGUARD: [&str; 3] =
    ["lifeguard.local_health", "lifeguard.suspicion_shrink", "lifeguard.buddy"];

/// The switches that releases up to 0.1.7 had for the rules of earlier releases. A configuration that names one still loads, with a
/// warning, so that an upgrade does not keep a member from starting.
pub const RETIRED: [&str; 2] = ["heal_in_turns", "legacy_rules"];

/// All named settings. Strings, lists, keys and the settings only for simulators are not included.
pub const SETTINGS: &[Setting] = &{
    let mut all = [OPTIONS[0]; OPTIONS.len() + RULES.len()];
    let mut index = 0;
    while index < all.len() {
        all[index] = match index.checked_sub(OPTIONS.len()) {
            None => OPTIONS[index],
            Some(rule) => setting(RULES[rule].0, Slot::Rule(RULES[rule].1)),
        };
        index += 1;
    }
    all
};

const OPTIONS: &[Setting] = &[
    setting("tcp_timeout", Slot::Duration(|o| &mut o.tcp_timeout)),
    setting("push_pull_interval", Slot::Duration(|o| &mut o.push_pull_interval)),
    setting("probe_interval", Slot::Duration(|o| &mut o.probe_interval)),
    setting("probe_timeout", Slot::Duration(|o| &mut o.probe_timeout)),
    setting("gossip_interval", Slot::Duration(|o| &mut o.gossip_interval)),
    setting("gossip_to_the_dead", Slot::Duration(|o| &mut o.gossip_to_the_dead)),
    setting("dead_node_reclaim", Slot::Duration(|o| &mut o.dead_node_reclaim)),
    setting("broadcast_timeout", Slot::Duration(|o| &mut o.broadcast_timeout)),
    setting("leave_propagate_delay", Slot::Duration(|o| &mut o.leave_propagate_delay)),
    setting("coalesce_period", Slot::Duration(|o| &mut o.coalesce_period)),
    setting("quiescent_period", Slot::Duration(|o| &mut o.quiescent_period)),
    setting("user_coalesce_period", Slot::Duration(|o| &mut o.user_coalesce_period)),
    setting("user_quiescent_period", Slot::Duration(|o| &mut o.user_quiescent_period)),
    setting("reap_interval", Slot::Duration(|o| &mut o.reap_interval)),
    setting("reconnect_interval", Slot::Duration(|o| &mut o.reconnect_interval)),
    setting("reconnect_timeout", Slot::Duration(|o| &mut o.reconnect_timeout)),
    setting("tombstone_timeout", Slot::Duration(|o| &mut o.tombstone_timeout)),
    setting("flap_timeout", Slot::Duration(|o| &mut o.flap_timeout)),
    setting("recent_intent_timeout", Slot::Duration(|o| &mut o.recent_intent_timeout)),
    setting("queue_check_interval", Slot::Duration(|o| &mut o.queue_check_interval)),
    setting("indirect_checks", Slot::Count(|o| &mut o.indirect_checks)),
    setting("retransmit_mult", Slot::Count(|o| &mut o.retransmit_mult)),
    setting("suspicion_mult", Slot::Count(|o| &mut o.suspicion_mult)),
    setting("suspicion_max_timeout_mult", Slot::Count(|o| &mut o.suspicion_max_timeout_mult)),
    setting("awareness_max_multiplier", Slot::Count(|o| &mut o.awareness_max_multiplier)),
    setting("gossip_nodes", Slot::Count(|o| &mut o.gossip_nodes)),
    setting("event_buffer", Slot::Count(|o| &mut o.event_buffer)),
    setting("query_buffer", Slot::Count(|o| &mut o.query_buffer)),
    setting("query_timeout_mult", Slot::Count(|o| &mut o.query_timeout_mult)),
    setting("protocol_version", Slot::Byte(|o| &mut o.protocol_version)),
    setting("serf_protocol_version", Slot::Byte(|o| &mut o.serf_protocol_version)),
    setting("queue_depth_warning", Slot::Limit(|o| &mut o.queue_depth_warning)),
    setting("queue_depth_max", Slot::Limit(|o| &mut o.queue_depth_max)),
    setting("queue_depth_min", Slot::Limit(|o| &mut o.queue_depth_min)),
    setting("members_max", Slot::Limit(|o| &mut o.members_max)),
    setting("streams_max", Slot::Limit(|o| &mut o.streams_max)),
    setting("packet_bytes_max", Slot::Bytes(|o| &mut o.packet_bytes_max)),
    setting("user_event_bytes_max", Slot::Bytes(|o| &mut o.user_event_bytes_max)),
    setting("query_bytes_max", Slot::Bytes(|o| &mut o.query_bytes_max)),
    setting("query_response_bytes_max", Slot::Bytes(|o| &mut o.query_response_bytes_max)),
    setting("tcp_pings", Slot::Switch(|o| &mut o.tcp_pings)),
    setting("verify_incoming", Slot::Switch(|o| &mut o.verify_incoming)),
    setting("verify_outgoing", Slot::Switch(|o| &mut o.verify_outgoing)),
    setting("compression", Slot::Switch(|o| &mut o.compression)),
    setting("skip_inbound_label_check", Slot::Switch(|o| &mut o.skip_inbound_label_check)),
    setting("snapshot", Slot::Switch(|o| &mut o.snapshot)),
    setting("rejoin_after_leave", Slot::Switch(|o| &mut o.rejoin_after_leave)),
    setting("name_conflict_resolution", Slot::Switch(|o| &mut o.name_conflict_resolution)),
    setting("coordinates", Slot::Switch(|o| &mut o.coordinates)),
    setting("keyring_file", Slot::Switch(|o| &mut o.keyring_file)),
    setting("validate_node_names", Slot::Switch(|o| &mut o.validate_node_names)),
    setting("lifeguard.local_health", Slot::Switch(|o| &mut o.lifeguard.local_health)),
    setting("lifeguard.suspicion_shrink", Slot::Switch(|o| &mut o.lifeguard.suspicion_shrink)),
    setting("lifeguard.buddy", Slot::Switch(|o| &mut o.lifeguard.buddy)),
    setting("lifeguard.scaled_period", Slot::Switch(|o| &mut o.lifeguard.scaled_period)),
    setting("lifeguard.confirmations", Slot::Chosen(|o| &mut o.lifeguard.confirmations)),
];

#[cfg(test)]
mod tests {
    use super::super::Lifeguard;
    use super::*;

    /// A value of the right kind that no preset has.
    fn other(kind: Kind) -> [Value; 2] {
        match kind {
            Kind::Duration => [1, 2].map(|nanos| Value::Duration(Duration::from_nanos(nanos))),
            Kind::Number(_) | Kind::Bytes => [61, 62].map(Value::Number),
            Kind::Switch => [true, false].map(Value::Switch),
        }
    }

    #[test]
    fn every_name_leads_to_a_field_of_its_own() {
        let mut names: Vec<_> = SETTINGS.iter().map(|setting| setting.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), SETTINGS.len(), "a name is there twice");
        for setting in SETTINGS {
            let [one, two] = other(setting.kind()).map(|value| {
                let (mut options, mut rules) = (Options::lan(), StateRules::default());
                setting.put(value, &mut options, &mut rules);
                format!("{options:#?}\n{rules:#?}")
            });
            let field = setting.name.rsplit('.').next().unwrap_or_default();
            let changed: Vec<_> = one.lines().zip(two.lines()).filter(|(a, b)| a != b).collect();
            let own = format!("{field}: ");
            // A number that was chosen stands on a line below its field.
            let rightly = |(line, _): &(&str, &str)| {
                line.trim().starts_with(&own) || field == "confirmations" && line.contains("61")
            };
            assert!(changed.len() == 1 && changed.iter().all(rightly), "{field}: {changed:?}");
        }
    }

    #[test]
    fn values_of_another_kind_change_nothing_and_large_ones_end_at_the_limit() {
        let (mut options, mut rules) = (Options::lan(), StateRules::default());
        let mut put = |name: &str, value| {
            Setting::named(name).expect("a name").put(value, &mut options, &mut rules);
        };
        put("gossip_nodes", Value::Switch(true));
        put("probe_interval", Value::Number(5));
        put("protocol_version", Value::Number(256));
        put("retransmit_mult", Value::Number(1 << 32));
        assert_eq!(
            options,
            Options { protocol_version: 255, retransmit_mult: u32::MAX, ..Options::lan() }
        );
    }

    /// Fails to compile when there is an option that has no name yet.
    #[test]
    fn every_option_has_a_name() {
        let Options {
            tcp_timeout: _,
            push_pull_interval: _,
            probe_interval: _,
            probe_timeout: _,
            gossip_interval: _,
            gossip_to_the_dead: _,
            dead_node_reclaim: _,
            broadcast_timeout: _,
            leave_propagate_delay: _,
            coalesce_period: _,
            quiescent_period: _,
            user_coalesce_period: _,
            user_quiescent_period: _,
            reap_interval: _,
            reconnect_interval: _,
            reconnect_timeout: _,
            tombstone_timeout: _,
            flap_timeout: _,
            recent_intent_timeout: _,
            queue_check_interval: _,
            indirect_checks: _,
            retransmit_mult: _,
            suspicion_mult: _,
            suspicion_max_timeout_mult: _,
            awareness_max_multiplier: _,
            gossip_nodes: _,
            event_buffer: _,
            query_buffer: _,
            query_timeout_mult: _,
            protocol_version: _,
            serf_protocol_version: _,
            queue_depth_warning: _,
            queue_depth_max: _,
            queue_depth_min: _,
            members_max: _,
            streams_max: _,
            packet_bytes_max: _,
            user_event_bytes_max: _,
            query_bytes_max: _,
            query_response_bytes_max: _,
            tcp_pings: _,
            verify_incoming: _,
            verify_outgoing: _,
            compression: _,
            skip_inbound_label_check: _,
            snapshot: _,
            rejoin_after_leave: _,
            name_conflict_resolution: _,
            coordinates: _,
            keyring_file: _,
            validate_node_names: _,
            lifeguard:
                Lifeguard {
                    local_health: _,
                    suspicion_shrink: _,
                    buddy: _,
                    scaled_period: _,
                    confirmations: _,
                },
            // Texts, lists and keys; then what only a simulator decides.
            cidrs_allowed: _,
            label: _,
            keyring: _,
            timer_phase: _,
            trace: _,
            #[cfg(feature = "mutants")]
                mutant: _,
        } = Options::lan();
    }
}
