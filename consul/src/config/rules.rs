//! Validates the raw configuration.

use std::net::{IpAddr, Ipv4Addr};

use uwasa_agent::config::interface::{Interfaces, is_private};
use uwasa_consul_config::consul::acl::AclConfig;
use uwasa_consul_config::consul::template;
use uwasa_consul_config::consul::values::{gossip_key, numbers, services};
use uwasa_consul_core::local::check_meta;

use super::declare::key;
use super::error::{ConfigError, DefinitionError, ValueError};
use super::keys::{
    AddressConfig, AgentConfig, AutoEncryptConfig, CheckConfig, DnsConfig, GossipConfig,
    HttpConfig, LimitsConfig, LogConfig, PortConfig, RaftConfig, TelemetryConfig, TlsConfig,
};
use super::{
    Config, ListenAddress, PortTls, Ports, RawConfig, UnixSockets, Warning, notes, protection,
};

const LEVELS: [&str; 6] = ["trace", "debug", "info", "warn", "err", "error"];

/// Builds the configuration.
///
/// # Errors
/// A value is invalid, or settings contradict each other.
pub(super) fn check(
    mut raw: RawConfig,
    warnings: &mut Vec<Warning>,
) -> Result<Config, ConfigError> {
    template::expand(&mut raw, machine)?;
    let dev = raw.is(key!("dev"));
    let server = dev || raw.is(key!("server"));
    let data_dir = if dev { String::new() } else { raw.text(key!("data_dir")).to_owned() };
    bootstrap(&raw, dev, warnings)?;
    if data_dir.is_empty() && !dev {
        return Err(ValueError::NoDataDir.into());
    }
    let agent = AgentConfig::read(&raw);
    let datacenter = datacenter(&agent)?;
    let node = node_name(&raw, warnings);
    numbers(&raw)?;
    strings(&raw, warnings)?;
    services(&raw)?;
    let mut ports = ports(&raw)?;
    let (bind, clients) = (bind(&raw, dev)?, clients(&raw)?);
    let http = listen_addresses(&raw, key!("addresses.http"), &clients)?;
    let tls = PortTls::https(&raw);
    let has_certificate = tls.has_certificate() || !server && raw.is(key!("auto_encrypt.tls"));
    // Consul's Go test helper sets the port without a certificate.
    if !has_certificate && tls.verify_incoming.is_none() && has_http(ports.http > 0, &http) {
        ports.https = 0;
    }
    // The addresses of a disabled port are ignored.
    let https = if ports.https > 0 {
        listen_addresses(&raw, key!("addresses.https"), &clients)?
    } else {
        Vec::new()
    };
    let config = Config {
        dev,
        server,
        node,
        datacenter,
        data_dir,
        bind,
        dns_addresses: addresses(&raw, key!("addresses.dns"), &clients)?,
        clients,
        http_addresses: http,
        https_addresses: https,
        ports,
        ui_path: has_ui(&raw, dev).then(|| ui_path(&raw)).transpose()?,
        unix_sockets: UnixSockets::read(&raw)?,
        agent,
        raft: RaftConfig::read(&raw),
        addresses: AddressConfig::read(&raw),
        tls: TlsConfig::read(&raw),
        auto_encrypt: AutoEncryptConfig::read(&raw),
        gossip: GossipConfig::read(&raw),
        http: HttpConfig::read(&raw),
        acl: AclConfig::read(&raw)?,
        dns: DnsConfig::read(&raw),
        checks: CheckConfig::read(&raw),
        log: LogConfig::read(&raw),
        telemetry: TelemetryConfig::read(&raw),
        limits: LimitsConfig::read(&raw),
        rpc_tls: PortTls::rpc(&raw),
        https_tls: tls,
        has_package_key: false,
        raw,
        notes: Vec::new(),
    };
    protection::check(&config)?;
    Ok(Config { notes: notes::notes(&config), ..config })
}

/// Whether plain HTTP is served, on a port or on a Unix socket.
fn has_http(has_port: bool, addresses: &[ListenAddress]) -> bool {
    has_port || addresses.iter().any(|address| matches!(address, ListenAddress::Path(_)))
}

/// The addresses that templates select from.
fn machine() -> Vec<template::Address> {
    let mut found = Vec::new();
    for (it, is_default) in Interfaces::read().all() {
        found.extend(it.addrs.iter().map(|&network| template::Address {
            interface: it.name.clone(),
            network,
            is_up: it.up,
            is_default,
            is_private: is_private(network.addr()),
        }));
    }
    found
}

fn bind(raw: &RawConfig, dev: bool) -> Result<IpAddr, ValueError> {
    Ok(match raw.text(key!("bind_addr")) {
        "" if dev => Ipv4Addr::LOCALHOST.into(),
        "" => Ipv4Addr::UNSPECIFIED.into(),
        // Consul's manual writes the IPv6 wildcard in brackets.
        text => text
            .trim_matches(['[', ']'])
            .parse()
            .map_err(|_| ValueError::Address { key: key!("bind_addr"), value: text.to_owned() })?,
    })
}

fn has_ui(raw: &RawConfig, dev: bool) -> bool {
    let switches =
        [key!("ui"), key!("ui_config.enabled")].map(|name| raw.switches.get(name).copied());
    switches.into_iter().flatten().max().unwrap_or(dev) || !raw.text(key!("ui_dir")).is_empty()
}

fn ui_path(raw: &RawConfig) -> Result<String, ConfigError> {
    let keys = [key!("ui_config.content_path"), key!("ui_content_path")];
    let Some((key, value)) =
        keys.into_iter().map(|key| (key, raw.text(key))).find(|(_, value)| !value.is_empty())
    else {
        return Ok(super::UI_PATH.to_owned());
    };
    let segments: Vec<&str> = value.split('/').filter(|segment| !segment.is_empty()).collect();
    let is_plain = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_".contains(&byte));
    if !is_plain || segments.first() == Some(&"v1") {
        return Err(ConfigError::UiPath { key, value: value.to_owned() });
    }
    Ok(segments.iter().fold("/".to_owned(), |path, segment| path + segment + "/"))
}

fn datacenter(agent: &AgentConfig) -> Result<String, ValueError> {
    let datacenter = agent.datacenter.to_lowercase();
    if !datacenter
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte))
    {
        return Err(ValueError::Datacenter(datacenter));
    }
    Ok(datacenter)
}

fn node_name(raw: &RawConfig, warnings: &mut Vec<Warning>) -> String {
    let node = match raw.text(key!("node_name")) {
        "" => uwasa_platform_runtime::host::name().unwrap_or_default(),
        name => name.to_owned(),
    };
    if !node.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        warnings.push(Warning::NodeName(node.clone()));
    }
    node
}

fn bootstrap(raw: &RawConfig, dev: bool, warnings: &mut Vec<Warning>) -> Result<(), ValueError> {
    let expect = raw.number(key!("bootstrap_expect"));
    if expect < 0 {
        return Err(ValueError::Negative { key: key!("bootstrap_expect"), value: expect });
    }
    if expect > 0 && dev {
        return Err(ValueError::BootstrapInDevMode);
    }
    for (set, setting) in
        [(raw.is(key!("bootstrap")), "bootstrap = true"), (expect > 0, "bootstrap_expect > 0")]
    {
        if set && !dev && !raw.is(key!("server")) {
            return Err(ValueError::ServerOnly { setting });
        }
    }
    if raw.is(key!("bootstrap")) && expect > 0 {
        return Err(ValueError::BootstrapTwice);
    }
    if raw.is(key!("bootstrap")) {
        warnings.push(Warning::Bootstrap);
    }
    if expect == 2 {
        warnings.push(Warning::TwoServers);
    } else if expect > 2 && expect % 2 == 0 {
        warnings.push(Warning::EvenServers { count: expect });
    }
    Ok(())
}

fn strings(raw: &RawConfig, warnings: &mut Vec<Warning>) -> Result<(), ValueError> {
    let level = raw.text(key!("log_level")).to_lowercase();
    if !level.is_empty() && !LEVELS.contains(&level.as_str()) {
        return Err(ValueError::LogLevel(level));
    }
    if raw.is(key!("ui")) && !raw.text(key!("ui_dir")).is_empty() && !raw.is(key!("dev")) {
        return Err(ValueError::UiAndUiDir);
    }
    gossip_key(raw)?;
    if matches!(raw.text(key!("advertise_addr")), "0.0.0.0" | "::" | "[::]") {
        return Err(ValueError::AdvertiseAny);
    }
    if !raw.text(key!("acl_datacenter")).is_empty() {
        warnings.push(Warning::AclDatacenter);
    }
    if let Some(meta) = raw.maps.get(key!("node_meta")) {
        check_meta(meta).map_err(|reason| ValueError::NodeMeta { reason })?;
    }
    // `bind_addr` has its own rule and message.
    for name in template::SINGLE.into_iter().filter(|name| *name != key!("bind_addr")) {
        let text = raw.text(name);
        if !text.is_empty() && text.parse::<IpAddr>().is_err() {
            return Err(ValueError::Address { key: name, value: text.to_owned() });
        }
    }
    Ok(())
}

/// Why an agent would refuse to register these services.
pub(super) fn service_errors(raw: &RawConfig) -> impl Iterator<Item = DefinitionError> {
    raw.services.iter().filter_map(|service| {
        let name = &service.service.name;
        if name.is_empty() {
            return Some(DefinitionError::NoServiceName);
        }
        service
            .clone()
            .check()
            .err()
            .map(|reason| DefinitionError::Service { name: name.clone(), reason })
    })
}

/// Why an agent would refuse these services, checks and watches.
pub(super) fn definition_errors(raw: &RawConfig) -> impl Iterator<Item = DefinitionError> {
    let checks = raw.checks.iter().map(|spec| &spec.definition).filter_map(|check| {
        if check.id.is_empty() {
            return Some(DefinitionError::NoCheckId);
        }
        check
            .clone()
            .check()
            .err()
            .map(|reason| DefinitionError::Check { id: check.id.clone(), reason })
    });
    service_errors(raw)
        .chain(checks)
        .chain(crate::watch::definition::read(&raw.watches).err().map(DefinitionError::Watch))
}

fn ports(raw: &RawConfig) -> Result<Ports, ValueError> {
    let given = PortConfig::read(raw);
    let port = |key, value: i64| {
        // A negative port disables the listener.
        u16::try_from(value.max(0)).map_err(|_| ValueError::Port { key, value })
    };
    if given.serf_lan <= 0 {
        return Err(ValueError::NoLanPort);
    }
    let ports = Ports {
        dns: port(key!("ports.dns"), given.dns)?,
        http: port(key!("ports.http"), given.http)?,
        https: port(key!("ports.https"), given.https)?,
        server: port(key!("ports.server"), given.server)?,
        serf_lan: port(key!("ports.serf_lan"), given.serf_lan)?,
        serf_wan: port(key!("ports.serf_wan"), given.serf_wan)?,
    };
    let used = [
        ("DNS", ports.dns),
        ("HTTP", ports.http),
        ("HTTPS", ports.https),
        ("RPC", ports.server),
        ("Serf LAN", ports.serf_lan),
        ("Serf WAN", ports.serf_wan),
    ];
    for (at, &(listener, port)) in used.iter().enumerate() {
        if let Some((other, _)) = used[..at].iter().find(|(_, other)| *other == port && port > 0) {
            return Err(ValueError::PortConflict { listener, port, other });
        }
    }
    Ok(ports)
}

fn clients(raw: &RawConfig) -> Result<Vec<IpAddr>, ValueError> {
    addresses(raw, key!("client_addr"), &[Ipv4Addr::LOCALHOST.into()])
}

/// Addresses separated by spaces.
fn addresses(
    raw: &RawConfig,
    key: &'static str,
    default: &[IpAddr],
) -> Result<Vec<IpAddr>, ValueError> {
    let text = raw.text(key);
    if text.trim().is_empty() {
        return Ok(default.to_vec());
    }
    let parse = |word: &str| {
        word.trim_matches(['[', ']'])
            .parse()
            .map_err(|_| ValueError::ListenAddress { key, value: word.to_owned() })
    };
    text.split_whitespace().map(parse).collect()
}

/// Listener addresses: IP addresses, and Unix sockets as `unix://PATH`.
fn listen_addresses(
    raw: &RawConfig,
    key: &'static str,
    clients: &[IpAddr],
) -> Result<Vec<ListenAddress>, ValueError> {
    let text = raw.text(key);
    if text.trim().is_empty() {
        return Ok(clients.iter().copied().map(ListenAddress::Ip).collect());
    }
    let parse = |word: &str| match word.strip_prefix("unix://") {
        Some(path) => Ok(ListenAddress::Path(path.into())),
        None => word
            .trim_matches(['[', ']'])
            .parse()
            .map(ListenAddress::Ip)
            .map_err(|_| ValueError::ListenAddress { key, value: word.to_owned() }),
    };
    text.split_whitespace().map(parse).collect()
}

/// The agent binds all addresses, and none of them is private.
#[derive(Debug, thiserror::Error)]
#[error(
    "No private IP address found: set -advertise to the address at which other agents reach this machine"
)]
pub(crate) struct NoPrivateAddress;

impl Config {
    /// The advertised address.
    ///
    /// # Errors
    /// No private address can be chosen.
    pub(crate) fn advertised(&self, interfaces: &Interfaces) -> Result<IpAddr, NoPrivateAddress> {
        match self.addresses.advertise {
            None if !self.bind.is_unspecified() => Ok(self.bind),
            None => interfaces.private_address().ok_or(NoPrivateAddress),
            Some(address) => Ok(address),
        }
    }
}
