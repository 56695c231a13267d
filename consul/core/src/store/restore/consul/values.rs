//! Rows as Consul's objects, for its backups and for calls to its servers.

use std::collections::BTreeMap;
use std::time::Duration;

use rmpv::Value;
use uwasa_core::duration;
use uwasa_core::time::duration_nanos;

use super::object::{map, text_map, texts};
use crate::entry::{
    AutopilotConfig, Behavior, Check, CheckDefinition, Coordinate, Listeners, PreparedQuery,
    QueryOptions, Service, Session,
};

/// An object without its indexes.
pub type Fields = Vec<(&'static str, Value)>;

/// A service with this metadata, and whether fields of its proxy are left out.
pub fn service(
    service: &Service,
    meta: &BTreeMap<String, String>,
    listeners: Option<&Listeners>,
) -> (Fields, bool) {
    let addresses = service.tagged_addresses.iter().map(|(tag, it)| {
        (&**tag, map([("Address", (*it.address).into()), ("Port", it.port.into())]))
    });
    let ports = listeners.into_iter().flat_map(|it| &it.ports);
    let ports = ports.map(|it| {
        map([("Name", (*it.name).into()), ("Port", it.port.into()), ("Default", it.default.into())])
    });
    let fields = [
        ("ID", (*service.id).into()),
        ("Service", (*service.name).into()),
        ("Tags", texts(&service.tags)),
        ("Address", (*service.address).into()),
        ("TaggedAddresses", map(addresses)),
        ("Meta", text_map(meta)),
        ("Port", service.port.into()),
        ("Ports", ports.collect()),
        ("SocketPath", listeners.map_or("", |it| &it.socket_path).into()),
        (
            "Weights",
            map([
                ("Passing", service.weights.passing.into()),
                ("Warning", service.weights.warning.into()),
            ]),
        ),
        ("EnableTagOverride", service.enable_tag_override.into()),
    ];
    let (mesh, is_partial) =
        listeners.and_then(|it| it.mesh.as_deref()).map(super::mesh::write).unzip();
    (fields.into_iter().chain(mesh.into_iter().flatten()).collect(), is_partial == Some(true))
}

pub fn check(
    node: &str,
    check: &Check,
    service: Option<&Service>,
    defined: Option<&CheckDefinition>,
) -> Fields {
    vec![
        ("Node", node.into()),
        ("CheckID", (*check.id).into()),
        ("Name", (*check.name).into()),
        ("Status", (*check.status).into()),
        ("Notes", (*check.notes).into()),
        ("Output", (*check.output).into()),
        ("ServiceID", (*check.service_id).into()),
        ("ServiceName", service.map_or("", |it| &it.name).into()),
        ("ServiceTags", texts(service.map_or(&[], |it| &it.tags))),
        ("Type", (*check.kind).into()),
        ("Definition", defined.map_or_else(|| map([]), definition)),
    ]
}

/// A definition has Consul's field names, but keeps its durations as text.
fn definition(definition: &CheckDefinition) -> Value {
    let bytes = rmp_serde::to_vec_named(definition).unwrap_or_default();
    let Ok(Value::Map(mut fields)) = rmpv::decode::read_value(&mut &bytes[..]) else {
        return map([]);
    };
    for (name, value) in &mut fields {
        if matches!(name.as_str(), Some("Interval" | "Timeout" | "DeregisterCriticalServiceAfter"))
        {
            *value = value.as_str().and_then(|text| duration::parse(text).ok()).unwrap_or(0).into();
        }
    }
    Value::Map(fields)
}

pub fn coordinate(node: &str, coordinate: &Coordinate) -> Fields {
    let Coordinate { vec, error, adjustment, height } = coordinate.clone();
    let fields = [
        ("Vec", vec.into_iter().collect()),
        ("Error", error.into()),
        ("Adjustment", adjustment.into()),
        ("Height", height.into()),
    ];
    vec![("Node", node.into()), ("Coord", map(fields))]
}

pub fn session(session: &Session) -> Fields {
    let fields = [
        ("ID", session.id.to_string().into()),
        ("Name", (*session.name).into()),
        ("Node", (*session.node).into()),
        ("LockDelay", session.lock_delay.into()),
        (
            "Behavior",
            if session.behavior == Behavior::Delete { "delete" } else { "release" }.into(),
        ),
        ("TTL", (*session.ttl).into()),
        ("NodeChecks", texts(&session.node_checks)),
        (
            "ServiceChecks",
            session.service_checks.iter().map(|id| map([("ID", id.as_str().into())])).collect(),
        ),
        ("Checks", texts(&session.old_checks)),
    ];
    fields.into()
}

pub fn query(query: &PreparedQuery, options: &QueryOptions) -> Fields {
    let service = [
        ("Service", (*query.service).into()),
        (
            "Failover",
            map([("NearestN", query.nearest.into()), ("Datacenters", texts(&query.datacenters))]),
        ),
        ("OnlyPassing", query.only_passing.into()),
        ("IgnoreCheckIDs", texts(&options.ignore_check_ids)),
        ("Near", (*query.near).into()),
        ("Tags", texts(&query.tags)),
        ("NodeMeta", text_map(&query.node_meta)),
        ("ServiceMeta", text_map(&query.service_meta)),
    ];
    let template = [
        ("Type", if options.is_template { "name_prefix_match" } else { "" }.into()),
        ("Regexp", (*options.regexp).into()),
        ("RemoveEmptyTags", options.remove_empty_tags.into()),
    ];
    let fields = [
        ("ID", query.id.to_string().into()),
        ("Name", (*query.name).into()),
        ("Session", (*query.session).into()),
        ("Token", (*options.token).into()),
        ("Template", map(template)),
        ("Service", map(service)),
        ("DNS", map([("TTL", (*query.ttl).into())])),
    ];
    fields.into()
}

pub fn autopilot(config: AutopilotConfig) -> Fields {
    let nanos = |time: Duration| duration_nanos(time).into();
    let fields = [
        ("CleanupDeadServers", config.cleanup_dead_servers.into()),
        ("LastContactThreshold", nanos(config.last_contact_threshold)),
        ("MaxTrailingLogs", config.max_trailing_logs.into()),
        ("MinQuorum", config.min_quorum.into()),
        ("ServerStabilizationTime", nanos(config.server_stabilization_time)),
    ];
    fields.into()
}
