//! The gossip settings that `consul` has. A user's scenario with servers may change no others, because no real cluster could follow it.

use uwasa_core::config::Options;
use uwasa_core::config::settings::{SETTINGS, Value};

/// Those of `gossip_lan` and `gossip_wan`.
const OF_POOL: [&str; 6] = [
    "gossip_interval",
    "gossip_nodes",
    "probe_interval",
    "probe_timeout",
    "retransmit_mult",
    "suspicion_mult",
];
/// Those that follow from its other keys.
const OTHERS: [&str; 6] = [
    "reconnect_timeout",
    "rejoin_after_leave",
    "verify_incoming",
    "verify_outgoing",
    "keyring_file",
    "snapshot",
];
/// The limit that `consul` sets for itself, and that its configuration files therefore bring.
const EVENT_BYTES: (&str, Value) = ("user_event_bytes_max", Value::Number(1_200));

/// The names of the settings in which `options` differ from `own`, which is what `consul` starts from, and that it cannot change.
pub(super) fn lacking(options: &Options, own: &Options) -> Vec<&'static str> {
    let settings =
        SETTINGS.iter().filter(|it| !OF_POOL.contains(&it.name) && !OTHERS.contains(&it.name));
    let changed = settings.filter(|it| {
        let value = it.of(options);
        value != it.of(own) && value.is_none_or(|value| (it.name, value) != EVENT_BYTES)
    });
    changed.map(|it| it.name).chain((options.label != own.label).then_some("label")).collect()
}

/// The message for a key that changes such a setting.
pub(super) fn refusal(key: &str) -> String {
    let what = if key == "preset" { "presets" } else { "such setting" };
    format!(
        "`consul` has no {what}, so no real cluster with servers could run like this: leave it out, or change only {}",
        crate::problem::one_of(&[&OF_POOL[..], &OTHERS[..1]].concat())
    )
}

#[cfg(test)]
mod tests {
    use crate::{Source, Spec};

    #[test]
    fn a_scenario_that_was_copied_from_a_capsule_keeps_its_settings() {
        let text = "title = 'Swarm, seed 7'\nnodes = 3\nservers = 3\nduration = '9s'\nconfig.indirect_checks = 1";
        assert!(Spec::read(Source { text, file: "t.toml".as_ref(), sets: &[] }).is_ok());
    }

    fn refusal(rest: &str) -> Option<String> {
        let text = format!("title = 't'\nnodes = 5\nduration = '9s'\n{rest}");
        // Capsules and the swarm keep every setting.
        drop(Spec::of(&text));
        let read = Spec::read(Source { text: &text, file: "t.toml".as_ref(), sets: &[] });
        read.err().map(|it| it.into_errors(&|_, _| None).to_string())
    }

    #[test]
    fn with_servers_only_the_settings_of_consul_may_change() {
        for (key, value) in [
            ("indirect_checks", "5"),
            ("preset", "'wan'"),
            ("lifeguard", "false"),
            ("label", "'a'"),
        ] {
            let refused = refusal(&format!("servers = 3\nconfig.{key} = {value}")).unwrap();
            assert_eq!(refused.lines().count(), 1, "{refused}");
            assert!(refused.contains(&format!("config.{key}: `consul` has no")), "{refused}");
            assert_eq!(refusal(&format!("config.{key} = {value}")), None);
        }
        let own = "rules = 'serf', verify_deaths = true, probe_interval = '5s', indirect_checks = 3, exact_bytes = true";
        assert_eq!(refusal(&format!("servers = 3\nconfig = {{ {own} }}")), None);
    }

    #[test]
    fn the_wan_pool_starts_from_its_own_preset() {
        let two = "servers = 1\ndatacenter = [{ name = 'a' }, { name = 'b' }]";
        assert_eq!(refusal(&format!("{two}\nwan.config.probe_interval = '9s'")), None);
        assert!(
            refusal(&format!("{two}\nwan.config.tcp_pings = false"))
                .unwrap()
                .contains("wan.config.tcp_pings")
        );
    }
}
