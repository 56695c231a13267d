//! The `Definition` of a catalog check. It tells external monitors what to run; no agent runs it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How an external monitor runs a check.
///
/// It is stored as the HTTP API shows it: with Consul's field names, and without empty fields.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct CheckDefinition {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) interval: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) output_max_size: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) timeout: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) deregister_critical_service_after: String,
    #[serde(rename = "HTTP", skip_serializing_if = "is_default")]
    pub(crate) http: String,
    #[serde(rename = "TLSServerName", skip_serializing_if = "is_default")]
    pub(crate) tls_server_name: String,
    #[serde(rename = "TLSSkipVerify", skip_serializing_if = "is_default")]
    pub(crate) tls_skip_verify: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) header: BTreeMap<String, Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) method: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) body: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) disable_redirects: bool,
    #[serde(rename = "TCP", skip_serializing_if = "is_default")]
    pub(crate) tcp: String,
    #[serde(rename = "TCPUseTLS", skip_serializing_if = "is_default")]
    pub(crate) tcp_use_tls: bool,
    #[serde(rename = "UDP", skip_serializing_if = "is_default")]
    pub(crate) udp: String,
    #[serde(rename = "H2PING", skip_serializing_if = "is_default")]
    pub(crate) h2ping: String,
    #[serde(rename = "H2PingUseTLS", skip_serializing_if = "is_default")]
    pub(crate) h2ping_use_tls: bool,
    #[serde(rename = "OSService", skip_serializing_if = "is_default")]
    pub(crate) os_service: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) script_args: Vec<String>,
    #[serde(rename = "DockerContainerID", skip_serializing_if = "is_default")]
    pub(crate) docker_container_id: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) shell: String,
    #[serde(rename = "GRPC", skip_serializing_if = "is_default")]
    pub(crate) grpc: String,
    #[serde(rename = "GRPCUseTLS", skip_serializing_if = "is_default")]
    pub(crate) grpc_use_tls: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) alias_node: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) alias_service: String,
    /// In nanoseconds, unlike the other durations, which are strings such as `1m30s`.
    #[serde(rename = "TTL", skip_serializing_if = "is_default")]
    pub(crate) ttl: i64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl CheckDefinition {
    /// Whether no field is set.
    pub(crate) fn is_empty(&self) -> bool {
        is_default(self)
    }

    /// The `Type` of a check with this definition; empty if it is incomplete.
    pub(crate) fn kind(&self) -> &'static str {
        let periodic = |target: &str| !self.interval.is_empty() && !target.is_empty();
        let kinds = [
            ("grpc", periodic(&self.grpc)),
            ("http", periodic(&self.http)),
            ("ttl", self.ttl > 0),
            ("tcp", periodic(&self.tcp)),
            ("udp", periodic(&self.udp)),
            ("alias", !self.alias_node.is_empty() || !self.alias_service.is_empty()),
            ("docker", periodic(&self.docker_container_id)),
            ("script", self.script_args.first().is_some_and(|program| periodic(program))),
            ("h2ping", periodic(&self.h2ping)),
            ("os_service", periodic(&self.os_service)),
        ];
        kinds.into_iter().find(|(_, fits)| *fits).map_or("", |(kind, _)| kind)
    }
}
