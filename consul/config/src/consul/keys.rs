//! Every key of the configuration, declared once. Services, checks and watches have readers of their own.
//!
//! ```text
//! "key", type in a file, effect, flag "flag" @ position in the help => field: Rust type = default, if condition;
//! ```
//!
//! All after the effect is optional. A field belongs to the struct of its section. It has its default, or else that of
//! its Rust type, if the key is unset or empty or fails the condition. Keys without a field are read by `rules`, or not
//! at all. Problems and warnings are reported in the order of this table.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use uwasa_consul_core::local::OUTPUT_MAX;
use uwasa_core::config::Options;

use super::RawConfig;
use super::declare::Effect::{Ignored, Moot, Refused, Reload, Start};
use super::declare::{Effect, Field, Flag, Type, keys, section};
use super::reasons::*;

keys! {
    /// The node and its lifecycle. What a signal does by default depends on `server`.
    section AgentConfig {
        "server", Switch, Start, flag "server" @ 21;
        "bootstrap", Switch, Start, flag "bootstrap" @ 22 => bootstrap: bool;
        "bootstrap_expect", Number, Start, flag "bootstrap-expect" @ 34 => bootstrap_expect: usize;
        "data_dir", Text, Start, flag "data-dir" @ 6;
        "datacenter", Text, Start, flag "datacenter" @ 3 => datacenter: String = "dc1".to_owned();
        "node_name", Text, Start, flag "node" @ 1;
        "node_id", Text, Start, flag "node-id" @ 2 => node_id: String;
        "node_meta", Map, Reload, flag "node-meta" @ 56 => node_meta: BTreeMap<String, String>;
        "pid_file", Text, Start, flag "pid-file" @ 14 => pid_file: String;
        "leave_on_terminate", Switch, Start => leave_on_terminate: Option<bool>;
        "skip_leave_on_interrupt", Switch, Start => skip_leave_on_interrupt: Option<bool>;
        "disable_remote_exec", On, Start => disable_remote_exec: bool;
        "auto_reload_config", Switch, Start, flag "auto-reload-config" @ 61 => auto_reload: bool;
    }

    /// The timing of elections, and of requests that wait for one.
    section RaftConfig {
        "performance.raft_multiplier", Number, Start => multiplier: u64 = 5;
        "performance.rpc_hold_timeout", Duration, Start => rpc_hold_timeout: Duration = seconds(7);
        "performance.leave_drain_time", Duration, NO_DRAIN;
        "leave_drain_time", Duration, NO_DRAIN;
        "performance.grpc_keepalive_interval", Duration, NO_GRPC;
        "performance.grpc_keepalive_timeout", Duration, NO_GRPC;
        "performance.enable_xds_load_balancing", Switch, NO_MESH;
        "raft_boltdb", Block, OWN_WAL;
        "raft_logstore", Block, OWN_WAL;
        "raft_snapshot_interval", Duration, OWN_WAL;
        "raft_snapshot_threshold", Number, OWN_WAL;
        "raft_trailing_logs", Number, OWN_WAL;
        "raft_prevote_disabled", Switch, Ignored("elections always begin with a pre-vote");
    }

    /// The autopilot configuration until one is set through the API.
    section AutopilotKeys {
        "autopilot.cleanup_dead_servers", On, Start => cleanup_dead_servers: bool;
        "autopilot.last_contact_threshold", Duration, Start => last_contact_threshold: Option<Duration>;
        "autopilot.max_trailing_logs", Number, Start => max_trailing_logs: Option<u64>;
        "autopilot.min_quorum", Number, Start => min_quorum: u64;
        "autopilot.server_stabilization_time", Duration, Start => server_stabilization_time: Option<Duration>;
        "autopilot.redundancy_zone_tag", Text, ENTERPRISE;
        "autopilot.upgrade_version_tag", Text, ENTERPRISE;
        "autopilot.disable_upgrade_migration", Switch, ENTERPRISE;
    }

    /// How much of its compacted WAL a server keeps for `consul kv history`.
    section HistoryConfig {
        "history.retention", Duration, Start => retention: Duration;
        "history.max_mb", Number, Start => max_mb: u64 = 1_024, if is_not_zero;
    }

    // Other settings of the cluster.
    section _ {
        "non_voting_server", Switch, Ignored("this server becomes a voter like any other"), flag "non-voting-server" @ 31;
        "primary_datacenter", Text, Start;
        "protocol", Number, OWN_PROTOCOL, flag "protocol" @ 44;
        "raft_protocol", Number, OWN_PROTOCOL, flag "raft-protocol" @ 45;
        "ae_interval", Duration, FIXED_TIMER;
        "sync_coordinate_interval_min", Duration, FIXED_TIMER;
        "disable_coordinates", Switch, Ignored("network coordinates are always computed");
        "disable_host_node_id", On, Ignored("the node ID is random unless node_id is set"), flag "disable-host-node-id" @ 29;
        "disable_update_check", On, Ignored("the agent never checks for updates");
        // There is no update check that could carry a signature.
        "disable_anonymous_signature", Switch, Moot;
        "enable_debug", Switch, Ignored("there are no profiling endpoints");
        "read_replica", Switch, Ignored("this server becomes a voter like any other"), flag "read-replica" @ 60;
        "server_rejoin_age_max", Duration, Ignored("a server may rejoin however long it was away");
        "auto_reload_config_coalesce_interval", Duration, Ignored("files are reloaded once they have been unchanged for 2s");
        "experiments", List, Ignored("there are no experimental features");
        "feature_gates", Block, Ignored("there are no experimental features");
        "locality", Block, NO_MESH;
        "license_path", Text, ENTERPRISE;
        "license_poll_base_time", Duration, ENTERPRISE;
        "license_poll_max_time", Duration, ENTERPRISE;
        "license_update_base_time", Duration, ENTERPRISE;
        "license_update_max_time", Duration, ENTERPRISE;
        "reporting", Block, ENTERPRISE;
        "cloud", Block, ENTERPRISE;
        "sentinel", Block, ENTERPRISE;
        // `consul snapshot agent` reads it, and may share a configuration directory with the agent.
        "snapshot_agent", Block, Moot;
        // `RawConfig::of_files` merges a file that has it before all others.
        "package_defaults", Switch, Moot;
        // `protection` refuses any but the default one.
        "partition", Text, Moot;
    }

    /// The addresses of gossip, where they differ from `bind_addr`.
    section AddressConfig {
        "bind_addr", Text, Start, flag "bind" @ 7;
        "client_addr", Text, Start, flag "client" @ 8;
        "advertise_addr", Text, Start, flag "advertise" @ 9 => advertise: Option<IpAddr>;
        "advertise_addr_wan", Text, Start, flag "advertise-wan" @ 10 => advertise_wan: Option<IpAddr>;
        "advertise_addr_ipv4", Text, Start => lan_ipv4: String;
        "advertise_addr_ipv6", Text, Start => lan_ipv6: String;
        "advertise_addr_wan_ipv4", Text, Start => wan_ipv4: String;
        "advertise_addr_wan_ipv6", Text, Start => wan_ipv6: String;
        "tagged_addresses", Map, Start => tagged: BTreeMap<String, String>;
        "translate_wan_addrs", Switch, Start => translate_wan_addrs: bool;
        "serf_lan", Text, Start, flag "serf-lan-bind" @ 16 => serf_lan: Option<IpAddr>;
        "serf_wan", Text, Start, flag "serf-wan-bind" @ 17 => serf_wan: Option<IpAddr>;
        "addresses.dns", Text, Start;
        "addresses.http", Text, Start;
        "addresses.https", Text, Start;
    }

    /// The ports as written; `rules` makes `Ports` of them.
    section PortConfig {
        "ports.dns", Number, Start, flag "dns-port" @ 39 => dns: i64 = 8_600;
        "ports.http", Number, Start, flag "http-port" @ 37 => http: i64 = 8_500;
        "ports.https", Number, Start, flag "https-port" @ 38 => https: i64 = -1;
        "ports.server", Number, Start, flag "server-port" @ 40 => server: i64 = 8_300;
        "ports.serf_lan", Number, Start, flag "serf-lan-port" @ 41 => serf_lan: i64 = 8_301;
        "ports.serf_wan", Number, Start, flag "serf-wan-port" @ 42 => serf_wan: i64 = 8_302;
    }

    // `UnixSockets` reads these.
    section _ {
        "unix_sockets.mode", Text, Start;
        "unix_sockets.user", Text, Start;
        "unix_sockets.group", Text, Start;
    }

    /// TLS. `PortTls` resolves the keys that differ by port.
    section TlsConfig {
        "ca_file", Text, Reload;
        "ca_path", Text, Reload;
        "cert_file", Text, Reload;
        "key_file", Text, Reload;
        "tls_min_version", Text, Reload;
        "tls_cipher_suites", Text, Reload;
        "tls_prefer_server_cipher_suites", Switch, Ignored("the client's order of cipher suites is used");
        "verify_incoming", Switch, Reload;
        "verify_incoming_https", Switch, Reload;
        "verify_incoming_rpc", Switch, Reload;
        "verify_outgoing", Switch, Reload;
        "verify_server_hostname", Switch, Reload;
        "enable_agent_tls_for_checks", Switch, Reload => for_checks: bool;
        "server_name", Text, Ignored("verify_server_hostname requires the name server.DATACENTER.DOMAIN");
        "tls.defaults.ca_file", Text, Reload;
        "tls.defaults.ca_path", Text, Reload;
        "tls.defaults.cert_file", Text, Reload;
        "tls.defaults.key_file", Text, Reload;
        "tls.defaults.tls_min_version", Text, Reload;
        "tls.defaults.tls_cipher_suites", Text, Reload;
        "tls.defaults.tls_ecdh_curves", Text, Reload;
        "tls.defaults.verify_incoming", Switch, Reload;
        "tls.defaults.verify_outgoing", Switch, Reload;
        "tls.defaults.verify_server_hostname", Switch, Reload;
        "tls.internal_rpc.ca_file", Text, Reload;
        "tls.internal_rpc.ca_path", Text, Reload;
        "tls.internal_rpc.cert_file", Text, Reload;
        "tls.internal_rpc.key_file", Text, Reload;
        "tls.internal_rpc.tls_min_version", Text, Reload;
        "tls.internal_rpc.tls_cipher_suites", Text, Reload;
        "tls.internal_rpc.tls_ecdh_curves", Text, Reload;
        "tls.internal_rpc.verify_incoming", Switch, Reload;
        "tls.internal_rpc.verify_outgoing", Switch, Reload;
        "tls.internal_rpc.verify_server_hostname", Switch, Reload;
        "tls.https.ca_file", Text, Reload;
        "tls.https.ca_path", Text, Reload;
        "tls.https.cert_file", Text, Reload;
        "tls.https.key_file", Text, Reload;
        "tls.https.tls_min_version", Text, Reload;
        "tls.https.tls_cipher_suites", Text, Reload;
        "tls.https.tls_ecdh_curves", Text, Reload;
        "tls.https.verify_incoming", Switch, Reload;
        "tls.https.verify_outgoing", Switch, Ignored("the agent never calls its own HTTPS port");
        "auto_config.enabled", Switch,
            Refused("servers hand out no configuration; remove it, and set encrypt, the certificates and acl.tokens.agent");
        "auto_config.authorization", Enabled, NO_AUTO_CONFIG;
        "auto_config.intro_token", Text, NO_AUTO_CONFIG;
        "auto_config.intro_token_file", Text, NO_AUTO_CONFIG;
        "auto_config.server_addresses", List, NO_AUTO_CONFIG;
        "auto_config.dns_sans", List, NO_AUTO_CONFIG;
        "auto_config.ip_sans", List, NO_AUTO_CONFIG;
    }

    /// Certificates that servers issue to clients.
    section AutoEncryptConfig {
        "auto_encrypt.tls", Switch, Start => tls: bool;
        "auto_encrypt.allow_tls", Switch, Start => allow_tls: bool;
        "auto_encrypt.dns_san", List, Start => dns_san: Vec<String>;
        "auto_encrypt.ip_san", List, Start => ip_san: Vec<String>;
    }

    /// The LAN and WAN gossip pools.
    section GossipConfig {
        "encrypt", Text, Start, flag "encrypt" @ 11 => encrypt: String;
        "encrypt_verify_incoming", On, Start => verify_incoming: bool;
        "encrypt_verify_outgoing", On, Start => verify_outgoing: bool;
        "disable_keyring_file", Switch, Start, flag "disable-keyring-file" @ 30 => disable_keyring_file: bool;
        "flight_recorder", Text, Start, flag "flight-recorder" @ 57 => flight_recorder: String;
        "flight_recorder_size", Number, Start, flag "flight-recorder-size" @ 58 => flight_recorder_size: u32;
        "flight_recorder_secrets", Switch, Ignored("a recording holds no keys or payloads"), flag "flight-recorder-secrets" @ 59;
        "disable_flight_recorder", Switch, Start, flag "disable-flight-recorder" @ 69 => disable_flight_recorder: bool;
        "start_join", List, Start, flag "join" @ 51 => start_join: Vec<String>;
        "start_join_wan", List, Start, flag "join-wan" @ 52 => start_join_wan: Vec<String>;
        "retry_join", List, Start, flag "retry-join" @ 53 => retry_join: Vec<String>;
        "retry_join_wan", List, Start, flag "retry-join-wan" @ 54 => retry_join_wan: Vec<String>;
        "retry_interval", Duration, Start, flag "retry-interval" @ 48 => retry_interval: Duration = seconds(30);
        "retry_interval_wan", Duration, Start, flag "retry-interval-wan" @ 49
            => retry_interval_wan: Duration = seconds(30);
        "retry_max", Number, Start, flag "retry-max" @ 35 => retry_max: u64;
        "retry_max_wan", Number, Start, flag "retry-max-wan" @ 36 => retry_max_wan: u64;
        "rejoin_after_leave", Switch, Start, flag "rejoin" @ 28 => rejoin_after_leave: bool;
        "reconnect_timeout", Duration, Start => reconnect_timeout: Duration = seconds(72 * 3_600);
        "reconnect_timeout_wan", Duration, Start => reconnect_timeout_wan: Duration = seconds(72 * 3_600);
        "gossip_lan.gossip_interval", Duration, Start
            => lan_gossip_interval: Duration = Options::lan().gossip_interval;
        "gossip_lan.gossip_nodes", Number, Start => lan_gossip_nodes: u32 = 3;
        "gossip_lan.probe_interval", Duration, Start => lan_probe_interval: Duration = Options::lan().probe_interval;
        "gossip_lan.probe_timeout", Duration, Start => lan_probe_timeout: Duration = Options::lan().probe_timeout;
        "gossip_lan.retransmit_mult", Number, Start => lan_retransmit_mult: u32 = Options::lan().retransmit_mult;
        "gossip_lan.suspicion_mult", Number, Start => lan_suspicion_mult: u32 = Options::lan().suspicion_mult;
        "gossip_wan.gossip_interval", Duration, Start
            => wan_gossip_interval: Duration = Options::wan().gossip_interval;
        "gossip_wan.gossip_nodes", Number, Start => wan_gossip_nodes: u32 = 3;
        "gossip_wan.probe_interval", Duration, Start => wan_probe_interval: Duration = Options::wan().probe_interval;
        "gossip_wan.probe_timeout", Duration, Start => wan_probe_timeout: Duration = Options::wan().probe_timeout;
        "gossip_wan.retransmit_mult", Number, Start => wan_retransmit_mult: u32 = Options::wan().retransmit_mult;
        "gossip_wan.suspicion_mult", Number, Start => wan_suspicion_mult: u32 = Options::wan().suspicion_mult;
        "serf_lan_allowed_cidrs", List, CIDRS, flag "serf-lan-allowed-cidrs" @ 62;
        "serf_wan_allowed_cidrs", List, CIDRS, flag "serf-wan-allowed-cidrs" @ 63;
        "serf_allowed_cidrs_lan", List, CIDRS;
        "serf_allowed_cidrs_wan", List, CIDRS;
        "segments", Block, Ignored("there are no network segments");
        "segment", Text, Ignored("there are no network segments"), flag "segment" @ 64;
        "advertise_reconnect_timeout", Duration, Ignored("set reconnect_timeout on the servers");
    }

    /// The HTTP API.
    section HttpConfig {
        "ui", Switch, Start, flag "ui" @ 23;
        "ui_config.enabled", Switch, Start;
        "ui_dir", Text, BUILT_IN_UI, flag "ui-dir" @ 15;
        "ui_config.dir", Text, BUILT_IN_UI;
        "ui_content_path", Text, Start;
        "ui_config.content_path", Text, Start, flag "ui-content-path" @ 19;
        "ui_config.metrics_provider", Text, UI_METRICS;
        "ui_config.metrics_provider_files", List, UI_METRICS;
        "ui_config.metrics_provider_options_json", Text, UI_METRICS;
        "ui_config.metrics_proxy", Block, UI_METRICS;
        "ui_config.dashboard_url_templates", Block, UI_METRICS;
        "ui_config.hcp_enabled", Switch, ENTERPRISE;
        "default_query_time", Duration, Start, flag "default-query-time" @ 65
            => default_query_time: Duration = seconds(300), if is_not_zero;
        "max_query_time", Duration, Start, flag "max-query-time" @ 66 => max_query_time: Duration = seconds(600), if is_not_zero;
        "http_config.max_header_bytes", Number, Ignored("the limit of a request's head is fixed");
        "http_config.write_token", Text, Start => write_token: String;
        "http_config.allow_write_http_from", List, Start => allow_write_from: Vec<String>;
        "http_config.block_endpoints", List, Start => block_endpoints: Vec<String>;
        "http_config.response_headers", Map, Start => response_headers: BTreeMap<String, String>;
        "http_config.read_timeout", Duration, FIXED_HTTP_TIMEOUTS;
        "http_config.read_header_timeout", Duration, FIXED_HTTP_TIMEOUTS;
        "http_config.write_timeout", Duration, FIXED_HTTP_TIMEOUTS;
        "http_config.idle_timeout", Duration, FIXED_HTTP_TIMEOUTS;
        "http_config.use_cache", On, Start => use_cache: bool;
        "use_streaming_backend", On, Start => use_streaming_backend: bool;
        "rpc.enable_streaming", On, Start => enable_streaming: bool;
        "cache", Block, Ignored("a view fetches only deltas, or its whole answer at most once a second");
        "discovery_max_stale", Duration, Ignored("a read is stale only with ?stale");
        "disable_http_unprintable_char_filter", Switch, Ignored("control characters in paths are always rejected");
        "disable_kv_key_validation", Switch, Ignored("key names are always checked");
        "audit.enabled", Switch, Refused("there is no audit log; remove it");
        // They count only with audit.enabled.
        "audit.sink", Block, Moot;
        "audit.rpc_enabled", Switch, Moot;
    }

    // ACLs. `acl::AclConfig` reads these.
    section _ {
        "acl.enabled", Switch, Start;
        "acl.default_policy", Text, Start;
        "acl.down_policy", Text, Start;
        "acl.tokens.initial_management", Text, Start;
        "acl.tokens.master", Text, Start;
        "acl.tokens.default", Text, Reload;
        "acl.tokens.agent", Text, Reload;
        "acl.tokens.agent_recovery", Text, Reload;
        "acl.tokens.agent_master", Text, Reload;
        "acl.tokens.replication", Text, Reload;
        "acl.tokens.dns", Text, Reload;
        "acl.tokens.config_file_service_registration", Text, Reload;
        "acl.tokens.managed_service_provider", Block, Ignored("there are no tokens for service providers");
        "acl.token_ttl", Duration, Start;
        "acl.policy_ttl", Duration, Start;
        "acl.role_ttl", Duration, Start;
        "acl.disabled_ttl", Duration, Ignored("servers announce whether they have ACLs on");
        "acl.msp_disable_bootstrap", Switch, ENTERPRISE;
        "acl.enable_key_list_policy", Switch, Start;
        "acl.enable_token_persistence", Switch, Start;
        "acl.enable_token_replication", Switch, Start;
        "acl_datacenter", Text, Start;
        "acl_default_policy", Text, Start;
        "acl_down_policy", Text, Start;
        "acl_ttl", Duration, Start;
        "acl_token", Text, Reload;
        "acl_agent_token", Text, Reload;
        "acl_master_token", Text, Start;
        "acl_agent_master_token", Text, Reload;
        "acl_replication_token", Text, Reload;
        "acl_enforce_version_8", On, Ignored("all rules are always enforced");
        "acl_enable_key_list_policy", Switch, Start;
        "enable_acl_replication", Switch, Start;
    }

    /// The DNS server.
    section DnsConfig {
        "domain", Text, Reload, flag "domain" @ 4 => domain: String = "consul".to_owned(), if has_label;
        "alt_domain", Text, Reload, flag "alt-domain" @ 5 => alt_domain: String;
        "recursors", List, Reload, flag "recursor" @ 55 => recursors: Vec<String>;
        "dns_config.allow_stale", On, Reload => allow_stale: bool;
        "dns_config.max_stale", Duration, Reload => max_stale: Option<Duration>;
        "dns_config.only_passing", Switch, Reload => only_passing: bool;
        "dns_config.enable_truncate", Switch, Reload => enable_truncate: bool;
        "dns_config.disable_compression", Switch, Reload => disable_compression: bool;
        "dns_config.enable_additional_node_meta_txt", On, Reload => node_meta_txt: bool;
        "dns_config.udp_answer_limit", Number, Reload => udp_answer_limit: usize = 3;
        "dns_config.a_record_limit", Number, Reload => a_record_limit: usize;
        "dns_config.node_ttl", Duration, Reload => node_ttl: Duration;
        "dns_config.service_ttl", Map, Reload;
        "dns_config.recursor_timeout", Duration, Reload => recursor_timeout: Duration = seconds(2), if is_not_zero;
        "dns_config.soa.refresh", Number, Reload => soa_refresh: u32 = 3_600;
        "dns_config.soa.retry", Number, Reload => soa_retry: u32 = 600;
        "dns_config.soa.expire", Number, Reload => soa_expire: u32 = 86_400;
        "dns_config.soa.min_ttl", Number, Reload => soa_min_ttl: u32;
        "dns_config.use_cache", Switch, Reload => use_cache: bool;
        "dns_config.cache_max_age", Duration, Reload => cache_max_age: Duration;
        "dns_config.recursor_strategy", Text, Ignored("recursors are asked in their order; vary it between hosts to spread the load");
        "dns_config.prefer_namespace", Switch, ENTERPRISE;
    }

    /// Health checks.
    section CheckConfig {
        "enable_script_checks", Switch, Start, flag "enable-script-checks" @ 24 => enable_scripts: bool;
        "enable_local_script_checks", Switch, Reload, flag "enable-local-script-checks" @ 25
            => enable_local_scripts: bool;
        "check_output_max_size", Number, Start, flag "check_output_max_size" @ 67 => output_max: usize = OUTPUT_MAX, if is_not_zero;
        "discard_check_output", Switch, Start => discard_output: bool;
        "check_deregister_interval_min", Duration, FIXED_TIMER;
        "check_reap_interval", Duration, FIXED_TIMER;
        "check_update_interval", Duration, Start => update_interval: Duration = seconds(300);
    }

    /// The log.
    section LogConfig {
        "log_level", Text, Reload, flag "log-level" @ 12 => level: String;
        "log_json", Switch, Start, flag "log-json" @ 26 => json: bool;
        "log_file", Text, Start, flag "log-file" @ 13 => file: String;
        "log_rotate_duration", Duration, Start, flag "log-rotate-duration" @ 50
            => rotate_duration: Duration = seconds(86_400);
        "log_rotate_bytes", Number, Start, flag "log-rotate-bytes" @ 46 => rotate_bytes: u64;
        "log_rotate_max_files", Number, Start, flag "log-rotate-max-files" @ 47 => rotate_max_files: i64;
        "enable_syslog", Switch, Start, flag "syslog" @ 27 => syslog: bool;
        "syslog_facility", Text, Start => syslog_facility: String = "LOCAL0".to_owned();
    }

    /// Metrics.
    section TelemetryConfig {
        "telemetry.prometheus_retention_time", Duration, Start => prometheus_retention: Duration;
        "telemetry.statsd_address", Text, Start => statsd: Option<String>;
        "telemetry.statsite_address", Text, Start => statsite: Option<String>;
        "telemetry.dogstatsd_addr", Text, Start => dogstatsd: Option<String>;
        "telemetry.disable_hostname", Switch, Start => disable_hostname: bool;
        "telemetry.metrics_prefix", Text, ALL_METRICS;
        "telemetry.prefix_filter", List, ALL_METRICS;
        "telemetry.filter_default", On, ALL_METRICS;
        "telemetry.disable_compat_1.9", Switch, ALL_METRICS;
        "telemetry.dogstatsd_tags", List, Ignored("metrics have no tags; add them in the Datadog agent");
        "telemetry.enable_host_metrics", Switch, Ignored("there are no host metrics; use a node exporter");
        "telemetry.disable_per_tenancy_usage_metrics", Switch, ENTERPRISE;
        "telemetry.retry_failed_connection", On, Ignored("the agent always starts without its metrics server");
        "telemetry.certificate", Block, Ignored("the expiry of certificates is always reported, at fixed times; see docs/consul/tls.md");
        "telemetry.circonus_api_app", Text, CIRCONUS;
        "telemetry.circonus_api_token", Text, CIRCONUS;
        "telemetry.circonus_api_url", Text, CIRCONUS;
        "telemetry.circonus_broker_id", Text, CIRCONUS;
        "telemetry.circonus_broker_select_tag", Text, CIRCONUS;
        "telemetry.circonus_check_display_name", Text, CIRCONUS;
        "telemetry.circonus_check_force_metric_activation", Text, CIRCONUS;
        "telemetry.circonus_check_id", Text, CIRCONUS;
        "telemetry.circonus_check_instance_id", Text, CIRCONUS;
        "telemetry.circonus_check_search_tag", Text, CIRCONUS;
        "telemetry.circonus_check_tags", Text, CIRCONUS;
        "telemetry.circonus_submission_interval", Text, CIRCONUS;
        "telemetry.circonus_submission_url", Text, CIRCONUS;
    }

    /// Limits of requests and connections.
    section LimitsConfig {
        "limits.kv_max_value_size", Number, Start => kv_max_value_size: usize = 524_288;
        "limits.txn_max_req_len", Number, Start => txn_max_req_len: usize = 524_288;
        "limits.http_max_conns_per_client", Number, Start => http_max_conns_per_client: i64 = 200;
        "limits.http_max_request_body_size", Number, Start => http_max_request_body_size: usize = usize::MAX, if is_not_zero;
        "limits.grpc_max_conns_per_client", Number, NO_GRPC;
        "limits.https_handshake_timeout", Duration, Start => https_handshake_timeout: Duration = seconds(5);
        "limits.rpc_max_conns_per_client", Number, Start => rpc_max_conns_per_client: i64;
        "limits.rpc_handshake_timeout", Duration, Start
            => rpc_handshake_timeout: Duration = seconds(5), if is_not_zero;
        "limits.memory_mb", Number, Start => memory_mb: u64;
        "limits.rpc_rate", Rate, Reload => rpc_rate: Option<u64>;
        "limits.rpc_max_burst", Number, Reload => rpc_max_burst: u64 = 1_000;
        "limits.rpc_client_timeout", Duration, Ignored("a client gives a request up when its server stops answering");
        "limits.request_limits.mode", Text, Reload => request_mode: String;
        "limits.request_limits.read_rate", Rate, Reload => read_rate: Option<u64>;
        "limits.request_limits.write_rate", Rate, Reload => write_rate: Option<u64>;
        "session_ttl_min", Duration, Start => session_ttl_min: Duration = seconds(10);
    }

    // Service mesh.
    section _ {
        "connect.enabled", Switch, NO_MESH;
        "connect.enable_mesh_gateway_wan_federation", Switch, Ignored("datacenters call each other directly; set retry_join_wan");
        // They count only with connect.enabled.
        "connect.ca_provider", Text, Moot;
        "connect.ca_config", Block, Moot;
        "connect.enable_serverless_plugin", Switch, Moot;
        "connect.test_ca_leaf_root_change_spread", Duration, Moot;
        "connect.proxy", Block, Moot;
        "connect.proxy_defaults", Block, Moot;
        "default_intention_policy", Text, NO_MESH;
        "enable_xds_load_balancing", Switch, NO_MESH;
        "xds", Block, NO_MESH;
        "primary_gateways", List, NO_MESH;
        "primary_gateways_interval", Duration, NO_MESH;
        "peering", Enabled, NO_MESH;
        "config_entries", Block, NO_MESH;
        "enable_central_service_config", Switch, NO_MESH;
        "tls.grpc", Block, NO_MESH;
        "addresses.grpc", Text, NO_MESH;
        "addresses.grpc_tls", Text, NO_MESH;
        "ports.grpc", Number, NO_MESH, flag "grpc-port" @ 43;
        "ports.grpc_tls", Number, NO_MESH, flag "grpc-tls-port" @ 68;
        "ports.expose_min_port", Number, NO_MESH;
        "ports.expose_max_port", Number, NO_MESH;
        "ports.sidecar_min_port", Number, NO_MESH;
        "ports.sidecar_max_port", Number, NO_MESH;
        "ports.proxy_min_port", Number, NO_MESH;
        "ports.proxy_max_port", Number, NO_MESH;
    }
}

/// Settings that files cannot hold.
pub const FLAGS_WITHOUT_KEY: &[Flag] = &[
    Flag { name: "config-format", rank: 18, key: "config_format", kind: Type::Text },
    Flag { name: "primary-gateway", rank: 20, key: "primary_gateway", kind: Type::Text },
    Flag {
        name: "allow-write-http-from-anywhere",
        rank: 32,
        key: "allow_write_http_from_anywhere",
        kind: Type::Switch,
    },
    Flag { name: "dev", rank: 33, key: "dev", kind: Type::Switch },
    Flag { name: "validate", rank: 99, key: "validate", kind: Type::Switch },
];

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn is_not_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value != T::default()
}

fn has_label(domain: &str) -> bool {
    !domain.trim_matches('.').is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The manual may name a key in full, or name its block and its last part.
    #[test]
    fn every_key_is_in_the_manual() {
        let page = concat!(
            include_str!("../../../../docs/consul/configuration.md"),
            include_str!("../../../../docs/consul/acl.md")
        );
        let has = |name: &str| page.contains(&format!("`{name}`"));
        for (name, ..) in KEYS.iter().filter(|(name, ..)| !name.starts_with("dns_config.")) {
            let in_parts = name.rsplit_once('.').is_some_and(|(block, key)| has(block) && has(key));
            assert!(has(name) || in_parts, "{name}");
        }
    }

    #[test]
    fn zero_and_empty_mean_the_default_only_where_the_table_says_so() {
        let mut raw = RawConfig::default();
        assert!(DnsConfig::read(&raw).allow_stale);
        assert_eq!(AgentConfig::read(&raw).leave_on_terminate, None);
        raw.texts.insert("domain", "..".to_owned());
        raw.switches.extend([("dns_config.allow_stale", false), ("leave_on_terminate", false)]);
        raw.numbers.extend([("dns_config.udp_answer_limit", 0), ("check_output_max_size", 0)]);
        raw.durations.extend([("dns_config.max_stale", 0), ("dns_config.recursor_timeout", 0)]);
        raw.durations.insert("telemetry.prometheus_retention_time", -1);
        let dns = DnsConfig::read(&raw);
        assert_eq!((&*dns.domain, dns.allow_stale, dns.udp_answer_limit), ("consul", false, 0));
        assert_eq!((dns.max_stale, dns.recursor_timeout), (Some(Duration::ZERO), seconds(2)));
        assert_eq!(AgentConfig::read(&raw).leave_on_terminate, Some(false));
        assert_eq!(CheckConfig::read(&raw).output_max, OUTPUT_MAX);
        assert!(TelemetryConfig::read(&raw).prometheus_retention.is_zero());
    }
}
