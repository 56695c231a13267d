//! From the sections of the configuration to the settings of gossip, Raft and DNS.

use std::collections::BTreeMap;
use std::time::Duration;

use uwasa_consul_core::agent::RateLimits;
use uwasa_consul_core::dns::Settings;
use uwasa_consul_core::entry::AutopilotConfig;
use uwasa_core::collections::CollectTree as _;
use uwasa_core::config::Options;

use super::keys::{
    AddressConfig, AgentConfig, AutopilotKeys, DnsConfig, GossipConfig, LimitsConfig, RaftConfig,
};

/// The shortest election timeout, in milliseconds: a slow disk must not look like a failed leader.
const ELECTION_MIN: u64 = 500;

impl GossipConfig {
    /// The settings of the LAN pool, without its keyring and snapshot.
    pub fn lan_options(&self) -> Options {
        Options {
            gossip_interval: self.lan_gossip_interval,
            gossip_nodes: self.lan_gossip_nodes,
            probe_interval: self.lan_probe_interval,
            probe_timeout: self.lan_probe_timeout,
            retransmit_mult: self.lan_retransmit_mult,
            suspicion_mult: self.lan_suspicion_mult,
            reconnect_timeout: self.reconnect_timeout,
            ..self.common(Options::lan())
        }
    }

    /// The settings of the WAN pool, without its keyring and snapshot.
    pub fn wan_options(&self) -> Options {
        Options {
            gossip_interval: self.wan_gossip_interval,
            gossip_nodes: self.wan_gossip_nodes,
            probe_interval: self.wan_probe_interval,
            probe_timeout: self.wan_probe_timeout,
            retransmit_mult: self.wan_retransmit_mult,
            suspicion_mult: self.wan_suspicion_mult,
            reconnect_timeout: self.reconnect_timeout_wan,
            ..self.common(Options::wan())
        }
    }

    fn common(&self, profile: Options) -> Options {
        Options {
            rejoin_after_leave: self.rejoin_after_leave,
            verify_incoming: self.verify_incoming,
            verify_outgoing: self.verify_outgoing,
            trace: true,
            // The HTTP API allows 512 bytes; this is for their envelope (JSON, base64), and still fits one packet.
            user_event_bytes_max: 1_200,
            ..profile
        }
    }
}

impl RaftConfig {
    /// The election timeout.
    pub fn election(&self) -> Duration {
        Duration::from_millis((200 * self.multiplier).max(ELECTION_MIN))
    }
}

impl LimitsConfig {
    /// Whether `limits.request_limits` is switched on.
    pub fn limits_requests(&self) -> bool {
        matches!(&*self.request_mode, "permissive" | "enforcing")
    }

    /// The rate limits of both kinds of agent.
    pub fn rates(&self) -> RateLimits {
        RateLimits {
            read: self.read_rate.filter(|_| self.limits_requests()),
            write: self.write_rate.filter(|_| self.limits_requests()),
            is_permissive: self.request_mode == "permissive",
            // Earlier releases took 0 for no limit.
            client: self.rpc_rate.filter(|rate| *rate > 0),
            client_burst: self.rpc_max_burst,
        }
    }
}

impl AutopilotKeys {
    /// `None` if the keys ask for nothing.
    pub fn config(&self) -> Option<AutopilotConfig> {
        let mut config = AutopilotConfig::default();
        (config.cleanup_dead_servers, config.min_quorum) =
            (self.cleanup_dead_servers, self.min_quorum);
        config.last_contact_threshold =
            self.last_contact_threshold.unwrap_or(config.last_contact_threshold);
        config.max_trailing_logs = self.max_trailing_logs.unwrap_or(config.max_trailing_logs);
        config.server_stabilization_time =
            self.server_stabilization_time.unwrap_or(config.server_stabilization_time);
        (*self != Self::read(&super::RawConfig::default())).then_some(config)
    }
}

impl AddressConfig {
    /// The tagged addresses that the files give the node.
    pub fn tagged_addresses(&self) -> BTreeMap<String, String> {
        let named = [
            ("lan_ipv4", &self.lan_ipv4),
            ("lan_ipv6", &self.lan_ipv6),
            ("wan_ipv4", &self.wan_ipv4),
            ("wan_ipv6", &self.wan_ipv6),
        ];
        let named = named.into_iter().filter(|(_, address)| !address.is_empty());
        self.tagged
            .clone()
            .into_iter()
            .chain(named.map(|(tag, address)| (tag.to_owned(), address.clone())))
            .collect_tree()
    }
}

impl AgentConfig {
    /// How many servers bootstrap the cluster together; 0: this server waits to be added to one.
    pub fn servers_expected(&self) -> usize {
        if self.bootstrap { 1 } else { self.bootstrap_expect }
    }
}

impl DnsConfig {
    /// How queries are answered. `service_ttl` is that of `RawConfig`.
    pub fn settings(
        &self,
        datacenter: &str,
        service_ttl: &BTreeMap<String, u32>,
        recurses: bool,
    ) -> Settings {
        Settings {
            domain: self.domain.trim_matches('.').to_owned(),
            alt_domain: self.alt_domain.trim_matches('.').to_owned(),
            datacenter: datacenter.to_owned(),
            node_ttl: u32::try_from(self.node_ttl.as_secs()).unwrap_or(0),
            service_ttl: service_ttl.clone(),
            soa: [self.soa_refresh, self.soa_retry, self.soa_expire, self.soa_min_ttl],
            only_passing: self.only_passing,
            enable_truncate: self.enable_truncate,
            disable_compression: self.disable_compression,
            udp_answer_limit: self.udp_answer_limit,
            a_record_limit: self.a_record_limit,
            node_meta_txt: self.node_meta_txt,
            recurses,
        }
    }
}
