//! The agent's configuration: files and flags, merged so that later ones win. `uwasa-consul-config` has the format of the
//! files; the checks that need this machine are here.

mod error;
mod flags;
mod load;
mod notes;
mod package;
mod protection;
mod rules;
mod tls;
mod unix_sockets;
mod warning;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use uwasa_agent::agent::lookup::Lookup;
use uwasa_consul_config::consul::acl::AclConfig;
use uwasa_consul_config::consul::{RawConfig, declare, keys};
use uwasa_consul_core::storage::history::Retention;

pub(crate) use error::{ConfigError, LoadError, TlsConflict, unreadable};
pub(crate) use flags::keys as flag_keys;
pub(crate) use keys::{
    AddressConfig, AgentConfig, AutoEncryptConfig, CheckConfig, DnsConfig, GossipConfig,
    HttpConfig, LimitsConfig, LogConfig, RaftConfig, TelemetryConfig, TlsConfig,
};
pub(crate) use load::{
    Loaded, check_format, load, load_files, locate, named_paths, read_blocks, services,
};
pub(crate) use rules::NoPrivateAddress;
pub(crate) use tls::{PortTls, offered_curves, tls_conflicts};
pub(crate) use unix_sockets::UnixSockets;
pub(crate) use uwasa_consul_config::consul::definitions::{Definitions, InvalidDefinition};
pub(crate) use uwasa_consul_config::consul::error::listed;
pub(crate) use uwasa_consul_config::consul::{fault, syntax};
pub(crate) use warning::Warning;

/// The agent's ports; 0 disables one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ports {
    pub(crate) dns: u16,
    pub(crate) http: u16,
    pub(crate) https: u16,
    pub(crate) server: u16,
    pub(crate) serf_lan: u16,
    pub(crate) serf_wan: u16,
}

/// An address of the HTTP or HTTPS listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ListenAddress {
    Ip(IpAddr),
    /// A Unix socket.
    Path(PathBuf),
}

/// The path of the web UI unless the configuration names another.
pub(crate) const UI_PATH: &str = "/ui/";

/// A validated configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Config {
    pub(crate) dev: bool,
    pub(crate) server: bool,
    pub(crate) node: String,
    pub(crate) datacenter: String,
    pub(crate) data_dir: String,
    pub(crate) bind: IpAddr,
    pub(crate) clients: Vec<IpAddr>,
    pub(crate) http_addresses: Vec<ListenAddress>,
    pub(crate) https_addresses: Vec<ListenAddress>,
    pub(crate) dns_addresses: Vec<IpAddr>,
    pub(crate) ports: Ports,
    pub(crate) unix_sockets: UnixSockets,
    /// The path of the web UI, with a slash at both ends; `None`: it is off.
    pub(crate) ui_path: Option<String>,
    pub(crate) agent: AgentConfig,
    pub(crate) raft: RaftConfig,
    pub(crate) addresses: AddressConfig,
    pub(crate) tls: TlsConfig,
    pub(crate) auto_encrypt: AutoEncryptConfig,
    pub(crate) gossip: GossipConfig,
    pub(crate) http: HttpConfig,
    pub(crate) acl: AclConfig,
    pub(crate) dns: DnsConfig,
    pub(crate) checks: CheckConfig,
    pub(crate) log: LogConfig,
    pub(crate) telemetry: TelemetryConfig,
    pub(crate) limits: LimitsConfig,
    pub(crate) rpc_tls: PortTls,
    pub(crate) https_tls: PortTls,
    /// `encrypt` is that of the Debian package, and the user has set no other.
    pub(crate) has_package_key: bool,
    raw: RawConfig,
    /// Warnings about settings that have no effect.
    pub(crate) notes: Vec<Warning>,
}

impl Config {
    /// Takes the role and the datacenter from the running configuration. Only a restart changes them, but the settings of TLS and DNS,
    /// which a reload builds anew, depend on them.
    pub(crate) fn keep_role(&mut self, running: &Self) {
        self.server = running.server;
        self.datacenter.clone_from(&running.datacenter);
    }

    pub(crate) const fn issues_certificates(&self) -> bool {
        self.server && self.auto_encrypt.allow_tls
    }

    pub(crate) const fn requests_certificate(&self) -> bool {
        !self.server && self.auto_encrypt.tls
    }

    /// `-validate`: the agent is not to start.
    pub(crate) fn is_only_validated(&self) -> bool {
        self.raw.is(declare::key!("validate"))
    }

    pub(crate) const fn has_acls(&self) -> bool {
        self.acl.settings.is_enabled
    }

    /// How many servers bootstrap the cluster together; 0: this server waits to be added to one.
    pub(crate) fn servers_expected(&self) -> usize {
        if self.dev { 1 } else { self.agent.servers_expected() }
    }

    /// Whether the agent exits if it has no WAN pool. Earlier releases skipped `provider=`, and their files must still start.
    pub(crate) fn needs_wan_pool(&self) -> bool {
        let is_cloud = |it: &String| matches!(Lookup::parse(it), Some(Lookup::Provider(_)));
        !self.gossip.start_join_wan.is_empty() || !self.gossip.retry_join_wan.iter().all(is_cloud)
    }

    /// The services and checks of the files.
    ///
    /// # Errors
    /// The first definition that is not valid.
    pub(crate) fn definitions(&self) -> Result<Definitions, InvalidDefinition> {
        Definitions::of(&self.raw, &self.checks)
    }

    /// The autopilot configuration of the files, if they have one.
    pub(crate) fn autopilot(&self) -> Option<uwasa_consul_core::entry::AutopilotConfig> {
        keys::AutopilotKeys::read(&self.raw).config()
    }

    /// The limits of the history, if this agent is a server that keeps one.
    pub(crate) fn history(&self) -> Option<Retention> {
        let keys::HistoryConfig { retention: time, max_mb, .. } =
            keys::HistoryConfig::read(&self.raw);
        let is_kept = self.server && !self.dev && !time.is_zero();
        is_kept.then(|| Retention { time, bytes: max_mb.saturating_mul(1 << 20) })
    }

    pub(crate) fn watch_definitions(&self) -> &[serde_json::Value] {
        &self.raw.watches
    }

    /// DNS TTLs in seconds, by service name.
    pub(crate) fn service_ttl(&self) -> &BTreeMap<String, u32> {
        &self.raw.service_ttl
    }
}
