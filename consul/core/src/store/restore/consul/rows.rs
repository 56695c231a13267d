//! Reads the rows of the catalog, of the KV store, and of sessions and prepared queries from Consul's objects.

use std::time::Duration;

use bytes::Bytes;
use uwasa_core::collections::CollectTree as _;
use uwasa_core::duration;

use super::object::Object;
use crate::entry::{
    Address, AutopilotConfig, Behavior, Check, CheckDefinition, Coordinate, Listeners, NamedPort,
    Node, PreparedQuery, QueryOptions, Service, Session, Weights,
};
use crate::store::{AutopilotRow, CoordinateRow, NodeRow, QueryRow, Row, SessionRow};

/// The create and the modify index. A row without them dates from the backup's `index`.
pub fn indexes(row: Object<'_>, index: u64) -> (u64, u64) {
    let known = |name| Some(row.natural(name)).filter(|index| *index > 0);
    let modified = known("ModifyIndex").unwrap_or(index);
    (known("CreateIndex").unwrap_or(modified), modified)
}

fn name(row: Object<'_>, field: &'static str) -> String {
    row.require(field, Some(row.text(field)).filter(|name| !name.is_empty())).unwrap_or_default()
}

pub fn node(row: Object<'_>, index: u64) -> NodeRow {
    let (create_index, modify_index) = indexes(row, index);
    let node = Node {
        name: name(row, "Node"),
        id: row.text("ID"),
        address: row.text("Address"),
        tagged_addresses: row.text_map("TaggedAddresses"),
        meta: row.text_map("NodeMeta"),
    };
    NodeRow { node, create_index, modify_index }
}

/// Whether a service is a proxy or a gateway of the mesh.
pub(crate) fn is_mesh(service: Object<'_>) -> bool {
    !matches!(&*service.text("Kind"), "" | "typical")
}

pub fn service(row: Object<'_>) -> (Service, Listeners) {
    let port = |it: Object<'_>| NamedPort {
        name: it.text("Name"),
        port: it.integer("Port"),
        default: it.is("Default"),
    };
    let listeners = Listeners {
        socket_path: row.text("SocketPath"),
        ports: row.objects("Ports").into_iter().map(port).collect(),
        mesh: super::mesh::read(row),
    };
    let address = |(tag, it): (String, Object<'_>)| {
        (tag, Address { address: it.text("Address"), port: it.integer("Port") })
    };
    let weights = row
        .object("Weights")
        .map(|it| Weights { passing: it.integer("Passing"), warning: it.integer("Warning") });
    let service = Service {
        id: name(row, "ID"),
        name: name(row, "Service"),
        tags: row.texts("Tags"),
        address: row.text("Address"),
        tagged_addresses: row.object_map("TaggedAddresses").into_iter().map(address).collect_tree(),
        meta: row.text_map("Meta"),
        port: listeners.default_port().unwrap_or(row.integer("Port")),
        weights: weights.filter(|it| it.passing > 0).unwrap_or_default(),
        enable_tag_override: row.is("EnableTagOverride"),
    };
    (service, listeners)
}

pub fn check(row: Object<'_>) -> Check {
    Check {
        id: name(row, "CheckID"),
        name: row.text("Name"),
        status: row.text("Status"),
        notes: row.text("Notes"),
        output: row.text("Output"),
        service_id: row.text("ServiceID"),
        kind: row.text("Type"),
    }
}

pub fn definition(row: Object<'_>) -> CheckDefinition {
    let period = |name| {
        Some(row.integer(name))
            .filter(|nanos| *nanos != 0)
            .map(duration::format)
            .unwrap_or_default()
    };
    CheckDefinition {
        interval: period("Interval"),
        output_max_size: row.natural("OutputMaxSize"),
        timeout: period("Timeout"),
        deregister_critical_service_after: period("DeregisterCriticalServiceAfter"),
        http: row.text("HTTP"),
        tls_server_name: row.text("TLSServerName"),
        tls_skip_verify: row.is("TLSSkipVerify"),
        header: row.list_map("Header"),
        method: row.text("Method"),
        body: row.text("Body"),
        disable_redirects: row.is("DisableRedirects"),
        tcp: row.text("TCP"),
        tcp_use_tls: row.is("TCPUseTLS"),
        udp: row.text("UDP"),
        h2ping: row.text("H2PING"),
        h2ping_use_tls: row.is("H2PingUseTLS"),
        os_service: row.text("OSService"),
        script_args: row.texts("ScriptArgs"),
        docker_container_id: row.text("DockerContainerID"),
        shell: row.text("Shell"),
        grpc: row.text("GRPC"),
        grpc_use_tls: row.is("GRPCUseTLS"),
        alias_node: row.text("AliasNode"),
        alias_service: row.text("AliasService"),
        ttl: row.integer("TTL"),
    }
}

pub fn key(row: Object<'_>, index: u64) -> (Bytes, Row) {
    let (create_index, modify_index) = indexes(row, index);
    let (value, flags, session, lock_index) = (
        row.bytes("Value"),
        row.natural("Flags"),
        row.optional_id("Session"),
        row.natural("LockIndex"),
    );
    (row.bytes("Key"), Row { value, flags, session, lock_index, create_index, modify_index })
}

pub fn session(row: Object<'_>, index: u64) -> SessionRow {
    let session = Session {
        id: row.id("ID"),
        name: row.text("Name"),
        node: name(row, "Node"),
        lock_delay: u64::try_from(row.integer("LockDelay")).unwrap_or(0),
        behavior: if row.text("Behavior") == "delete" {
            Behavior::Delete
        } else {
            Behavior::Release
        },
        ttl: row.text("TTL"),
        node_checks: row.texts("NodeChecks"),
        service_checks: row.objects("ServiceChecks").into_iter().map(|it| it.text("ID")).collect(),
        old_checks: row.texts("Checks"),
    };
    SessionRow { session, create_index: indexes(row, index).0 }
}

pub fn coordinate(row: Object<'_>) -> CoordinateRow {
    let it = row.object_or_empty("Coord");
    let coordinate = Coordinate {
        vec: it.floats("Vec"),
        error: it.float("Error"),
        adjustment: it.float("Adjustment"),
        height: it.float("Height"),
    };
    CoordinateRow { node: name(row, "Node"), coordinate }
}

pub(super) fn query(row: Object<'_>, index: u64) -> (QueryRow, QueryOptions) {
    let (service, template) = (row.object_or_empty("Service"), row.object_or_empty("Template"));
    let failover = service.object_or_empty("Failover");
    let query = PreparedQuery {
        id: row.id("ID"),
        name: row.text("Name"),
        session: row.text("Session"),
        service: service.text("Service"),
        nearest: failover.integer("NearestN"),
        datacenters: failover.texts("Datacenters"),
        only_passing: service.is("OnlyPassing"),
        near: service.text("Near"),
        tags: service.texts("Tags"),
        node_meta: service.text_map("NodeMeta"),
        service_meta: service.text_map("ServiceMeta"),
        ttl: row.object_or_empty("DNS").text("TTL"),
    };
    let options = QueryOptions {
        is_template: !template.text("Type").is_empty(),
        regexp: template.text("Regexp"),
        remove_empty_tags: template.is("RemoveEmptyTags"),
        ignore_check_ids: service.texts("IgnoreCheckIDs"),
        token: row.text("Token"),
    };
    let (create_index, modify_index) = indexes(row, index);
    (QueryRow { query, create_index, modify_index }, options)
}

pub(super) fn autopilot(row: Object<'_>, index: u64) -> AutopilotRow {
    let config = AutopilotConfig {
        cleanup_dead_servers: row.is("CleanupDeadServers"),
        last_contact_threshold: Duration::from_nanos(row.natural("LastContactThreshold")),
        max_trailing_logs: row.natural("MaxTrailingLogs"),
        min_quorum: row.natural("MinQuorum"),
        server_stabilization_time: Duration::from_nanos(row.natural("ServerStabilizationTime")),
    };
    let (create_index, modify_index) = indexes(row, index);
    AutopilotRow { config, create_index, modify_index }
}
