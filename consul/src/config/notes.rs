//! Warnings about settings that are accepted, so that files written for Consul start the agent, but have no effect.

use super::declare::{Effect, key};
use super::keys::KEYS;
use super::{Config, ListenAddress, Warning};

/// One warning for each such setting.
pub(super) fn notes(config: &Config) -> Vec<Warning> {
    let raw = &config.raw;
    let mut ignored = Vec::new();
    for &(name, kind, effect) in KEYS {
        if let Effect::Ignored(why) = effect
            && raw.asks_for(name, kind)
        {
            ignored.push((name, why));
        }
    }
    ignored.extend(situational(config));
    let mut notes: Vec<_> =
        ignored.into_iter().map(|(setting, reason)| Warning::Ignored { setting, reason }).collect();
    notes.extend(raw.unknown_keys().iter().cloned().map(Warning::UnknownKey));
    notes.extend(of_services(raw));
    notes.extend(of_acls(config));
    notes.extend(of_auto_encrypt(config));
    notes.extend(of_history(config));
    notes.extend(of_scripts(config));
    let lenient = [key!("encrypt_verify_incoming"), key!("encrypt_verify_outgoing")];
    notes.extend(
        lenient
            .into_iter()
            .filter(|key| raw.switches.get(key) == Some(&false))
            .map(|key| Warning::PlainGossip { key }),
    );
    notes
}

/// The warnings about keys in service definitions.
pub(super) fn of_services(raw: &super::RawConfig) -> impl Iterator<Item = Warning> {
    raw.ignored
        .iter()
        .map(|&key| Warning::IgnoredInService { key, reason: "there is no service mesh" })
}

fn of_scripts(config: &Config) -> Option<Warning> {
    let raw = &config.raw;
    let is_guarded = config.has_acls()
        || !raw.list(key!("http_config.allow_write_http_from")).is_empty()
        || !raw.text(key!("http_config.write_token")).is_empty();
    (raw.is(key!("enable_script_checks")) && !is_guarded).then_some(Warning::OpenScripts)
}

fn of_history(config: &Config) -> Option<Warning> {
    let (raw, retention, size) = (&config.raw, key!("history.retention"), key!("history.max_mb"));
    let (setting, reason) = if raw.duration(retention) > 0 {
        (retention, "only a server with a data directory keeps a history")
    } else {
        (raw.number(size) > 0).then_some((size, "it needs history.retention"))?
    };
    config.history().is_none().then_some(Warning::Ignored { setting, reason })
}

/// These do not stop the start, because earlier releases have ignored the keys.
fn of_auto_encrypt(config: &Config) -> Vec<Warning> {
    let (keys, unused) = (&config.auto_encrypt, "only clients with auto_encrypt.tls read it");
    let is_off = !config.requests_certificate();
    let void = [
        (
            config.server && keys.tls,
            key!("auto_encrypt.tls"),
            "a server needs cert_file and key_file",
        ),
        (!config.server && keys.allow_tls, key!("auto_encrypt.allow_tls"), "only servers read it"),
        (
            config.issues_certificates() && !config.rpc_tls.has_certificate(),
            key!("auto_encrypt.allow_tls"),
            "this server has no cert_file",
        ),
        (is_off && !keys.dns_san.is_empty(), key!("auto_encrypt.dns_san"), unused),
        (is_off && !keys.ip_san.is_empty(), key!("auto_encrypt.ip_san"), unused),
    ];
    let void = void
        .into_iter()
        .filter(|it| it.0)
        .map(|(_, setting, reason)| Warning::Ignored { setting, reason });
    let invalid = keys.ip_san.iter().filter(|it| it.parse::<std::net::IpAddr>().is_err());
    let denies = config.has_acls()
        && config.acl.settings.default_policy == uwasa_consul_core::acl::DefaultPolicy::Deny;
    let invalid_hosts = keys.dns_san.iter().filter_map(|host| {
        let checked = uwasa_consul_core::auto_encrypt::check_host(
            host,
            &config.datacenter,
            &config.dns.domain,
        );
        Some(Warning::DnsSan(host.clone(), checked.err()?))
    });
    void.chain(invalid.cloned().map(Warning::IpSan))
        .chain(invalid_hosts)
        .chain((config.issues_certificates() && !denies).then_some(Warning::OpenCa))
        .collect()
}

/// ACL settings that are void, and protections that ACLs depend on.
fn of_acls(config: &Config) -> Vec<Warning> {
    let (raw, acl) = (&config.raw, &config.acl);
    // An agent with ACLs off still presents its own tokens.
    let is_void = |name: &str| name.contains("acl") && name != key!("acl.enabled");
    let void = KEYS.iter().filter(|&&(name, kind, effect)| {
        !config.has_acls() && effect == Effect::Start && is_void(name) && raw.asks_for(name, kind)
    });
    let mut notes: Vec<_> = void
        .map(|&(setting, ..)| Warning::Ignored { setting, reason: "acl.enabled is off" })
        .collect();
    if !config.has_acls() {
        return notes;
    }
    if !config.server && !acl.settings.initial_management.is_empty() {
        notes.push(Warning::Ignored {
            setting: key!("acl.tokens.initial_management"),
            reason: "only servers read it",
        });
    }
    if acl.persists_tokens && config.data_dir.is_empty() {
        notes.push(Warning::Ignored {
            setting: key!("acl.enable_token_persistence"),
            reason: "there is no data_dir",
        });
    }
    let tls = &config.rpc_tls;
    let missing = [
        (config.gossip.encrypt.is_empty(), key!("encrypt")),
        (config.server && tls.verify_incoming.is_none(), key!("verify_incoming")),
        (tls.verify_server_hostname.is_none(), key!("verify_server_hostname")),
    ];
    let missing: Vec<_> =
        missing.into_iter().filter_map(|(is_missing, key)| is_missing.then_some(key)).collect();
    notes.extend((!config.dev && !missing.is_empty()).then_some(Warning::AclsWithout(missing)));
    notes
}

/// Settings that another setting, or the lack of one, makes void, and flags without a key.
fn situational(config: &Config) -> impl Iterator<Item = (&'static str, &'static str)> {
    let raw = &config.raw;
    let has = |name: &str| !raw.text(name).is_empty();
    let any = |prefix: &str| {
        KEYS.iter().any(|&(name, kind, _)| name.starts_with(prefix) && raw.asks_for(name, kind))
    };
    let wants_https = raw.number(key!("ports.https")) > 0;
    let has_socket = config
        .http_addresses
        .iter()
        .chain(&config.https_addresses)
        .any(|address| matches!(address, ListenAddress::Path(_)));
    let (https_off, dev) = ("ports.https is off", "-dev runs one server, in memory");
    [
        (
            wants_https && config.ports.https == 0,
            key!("ports.https"),
            "HTTPS is not served without cert_file and key_file",
        ),
        (!wants_https && has(key!("addresses.https")), key!("addresses.https"), https_off),
        (
            !wants_https && raw.is(key!("verify_incoming_https")),
            key!("verify_incoming_https"),
            https_off,
        ),
        (!wants_https && any("tls.https."), "tls.https", https_off),
        (
            has(key!("ca_file")) && has(key!("ca_path")),
            key!("ca_path"),
            "ca_file is set and takes precedence",
        ),
        (!has_socket && any("unix_sockets."), "unix_sockets", "no address begins with unix://"),
        (config.dev && has(key!("data_dir")), key!("data_dir"), dev),
        (config.dev && raw.switches.get(key!("server")) == Some(&false), "server = false", dev),
        (!has(key!("log_file")) && any("log_rotate_"), "log_rotate_*", "log_file is not set"),
        (
            !raw.is(key!("enable_syslog")) && has(key!("syslog_facility")),
            key!("syslog_facility"),
            "enable_syslog is off",
        ),
        (
            has(key!("telemetry.statsd_address")) && has(key!("telemetry.dogstatsd_addr")),
            key!("telemetry.dogstatsd_addr"),
            "telemetry.statsd_address is set and takes precedence",
        ),
        (
            !config.server && !config.needs_wan_pool() && any(key!("retry_join_wan")),
            key!("retry_join_wan"),
            "only servers read it",
        ),
        (!config.server && any("autopilot."), "autopilot", "only servers read it"),
        (
            config.http.max_query_time.as_secs() > 600,
            "max_query_time above 10m",
            "a wait is cut to 10m",
        ),
        (has(key!("primary_gateway")), "-primary-gateway", "there is no service mesh"),
        (
            raw.is(key!("allow_write_http_from_anywhere")),
            "-allow-write-http-from-anywhere",
            "http_config.allow_write_http_from alone decides who may write",
        ),
    ]
    .into_iter()
    .chain(idle_limits(config))
    .chain(idle_recorder(config))
    .filter_map(|(applies, name, why)| applies.then_some((name, why)))
}

/// Settings of a flight recorder that does not run.
fn idle_recorder(config: &Config) -> [(bool, &'static str, &'static str); 3] {
    let gossip = &config.gossip;
    let (is_off, off) = (gossip.disable_flight_recorder, "disable_flight_recorder is set");
    let (has_path, has_size) =
        (!gossip.flight_recorder.is_empty(), gossip.flight_recorder_size != 0);
    let is_dev_without_file = config.dev && !is_off && !has_path;
    [
        (is_off && has_path, key!("flight_recorder"), off),
        (is_off && has_size, key!("flight_recorder_size"), off),
        (
            is_dev_without_file && has_size,
            key!("flight_recorder_size"),
            "-dev records only with flight_recorder",
        ),
    ]
}

/// Limits that have no effect on this agent.
fn idle_limits(config: &Config) -> [(bool, &'static str, &'static str); 5] {
    let limits = &config.limits;
    let has_rates = limits.read_rate.or(limits.write_rate).is_some();
    [
        (
            config.server && limits.rates().client.is_some(),
            key!("limits.rpc_rate"),
            "only clients read it; a server has limits.request_limits",
        ),
        (
            !config.server && (has_rates || limits.limits_requests()),
            "limits.request_limits",
            "only servers read it; a client has limits.rpc_rate",
        ),
        (
            config.server && has_rates && !limits.limits_requests(),
            "limits.request_limits",
            "its mode is disabled; set it to enforcing or permissive",
        ),
        (
            config.server && !has_rates && limits.limits_requests(),
            key!("limits.request_limits.mode"),
            "no rate is limited; set read_rate or write_rate",
        ),
        (!config.server && limits.memory_mb > 0, key!("limits.memory_mb"), "only servers read it"),
    ]
}

impl Config {
    /// Warnings for an agent that runs with this configuration and reloads `new`: what has changed but needs a restart,
    /// and what is new and has no effect.
    pub(crate) fn reload_notes(&self, new: &Self) -> Vec<Warning> {
        let has_changed = |name: &str| match name {
            // A certificate that was added switches the port on.
            "ports.https" => self.ports.https != new.ports.https,
            _ => !self.raw.agrees_with(&new.raw, name),
        };
        let stale =
            KEYS.iter().filter(|(name, _, effect)| *effect == Effect::Start && has_changed(name));
        stale
            .map(|&(key, ..)| Warning::NeedsRestart { key })
            .chain(new.notes.iter().filter(|note| !self.notes.contains(note)).cloned())
            .collect()
    }
}
