//! Writes a state that Consul restores. Its leader panics at a row that it would not have accepted, so those are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::time::Duration;

use rmpv::Value;
use uuid::Uuid;
use uwasa_core::duration;
use uwasa_core::time::duration_nanos;

use super::object::{map, row, text_map, texts};
use super::{
    AUTOPILOT, BOOTSTRAP_INDEX, COORDINATES, INDEX, Inventory, KEY, POLICY, QUERY, REGISTRATION,
    ROLE, SESSION, TOKEN, acl, regexp,
};
use crate::entry::{Behavior, CheckDefinition, Coordinate, Listeners, QueryOptions, check_meta};
use crate::store::{
    AutopilotRow, CheckRow, CoordinateRow, NodeRow, QueryRow, Row, ServiceRow, SessionRow, Store,
    template,
};

struct Writer<W> {
    out: W,
    inventory: Inventory,
    node_ids: BTreeSet<Uuid>,
}

impl<W: Write> Writer<W> {
    fn record(&mut self, kind: u8, value: &Value) -> io::Result<()> {
        self.out.write_all(&[kind])?;
        Ok(rmpv::encode::write_value(&mut self.out, value)?)
    }

    fn counted(&mut self, kind: u8, what: &'static str, value: &Value) -> io::Result<()> {
        self.inventory.keep(what);
        self.record(kind, value)
    }

    /// Consul takes only a UUID with hyphens, and each only once.
    fn node_id(&mut self, NodeRow { node, .. }: &NodeRow) -> String {
        match Uuid::try_parse(&node.id).ok().filter(|id| self.node_ids.insert(*id)) {
            Some(id) if id.to_string().eq_ignore_ascii_case(&node.id) => node.id.clone(),
            Some(id) => id.to_string(),
            None => {
                if !node.id.is_empty() {
                    self.inventory
                        .leave_out_named("node IDs that are no UUID, or not unique", &node.name);
                }
                String::new()
            }
        }
    }

    /// Of the IDs on a node that differ only in case, Consul keeps the last.
    fn note_collisions<'a>(&mut self, node: &str, ids: impl Iterator<Item = &'a str>) {
        let mut seen = BTreeMap::new();
        for lost in ids.filter_map(|id| seen.insert(id.to_lowercase(), id)) {
            self.inventory.leave_out_named(
                "services and checks whose ID differs from another only in case",
                &format!("{node}/{lost}"),
            );
        }
    }

    fn node(&mut self, store: &Store, datacenter: &str, found: &NodeRow) -> io::Result<()> {
        let node = &found.node;
        let fields = [
            ("ID", self.node_id(found).into()),
            ("Node", (*node.name).into()),
            ("Address", (*node.address).into()),
            ("Datacenter", datacenter.into()),
            ("TaggedAddresses", text_map(&node.tagged_addresses)),
            ("NodeMeta", text_map(&node.meta)),
        ];
        let with = |more: Option<(&str, Value)>| {
            row(fields.clone().into_iter().chain(more), found.create_index, found.modify_index)
        };
        self.counted(REGISTRATION, "nodes", &with(None))?;
        self.note_collisions(
            &node.name,
            store.services().of_node(&node.name).map(|it| &*it.service.id),
        );
        self.note_collisions(
            &node.name,
            store.checks().of_node(&node.name).map(|it| &*it.check.id),
        );
        for row in store.services().of_node(&node.name) {
            let service = self.service(row, store.services().listeners(row));
            self.counted(REGISTRATION, "service instances", &with(Some(("Service", service))))?;
        }
        for row in store.checks().of_node(&node.name) {
            self.counted(
                REGISTRATION,
                "checks",
                &with(Some(("Check", check(store, &node.name, row)))),
            )?;
        }
        Ok(())
    }

    fn service(&mut self, found: &ServiceRow, listeners: Option<&Listeners>) -> Value {
        let (service, empty) = (&found.service, BTreeMap::new());
        let meta = if check_meta(&service.meta).is_ok() {
            &service.meta
        } else {
            self.inventory.leave_out_named(
                "metadata of service instances that Consul refuses",
                &format!("{}/{}", found.node, service.id),
            );
            &empty
        };
        let addresses = service.tagged_addresses.iter().map(|(tag, it)| {
            (&**tag, map([("Address", (*it.address).into()), ("Port", it.port.into())]))
        });
        let ports = listeners.into_iter().flat_map(|it| &it.ports);
        let ports = ports.map(|it| {
            map([
                ("Name", (*it.name).into()),
                ("Port", it.port.into()),
                ("Default", it.default.into()),
            ])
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
        if is_partial == Some(true) {
            self.inventory.leave_out_named(
                "unknown fields in the Proxy of service instances",
                &format!("{}/{}", found.node, service.id),
            );
        }
        row(
            fields.into_iter().chain(mesh.into_iter().flatten()),
            found.create_index,
            found.modify_index,
        )
    }

    fn key(&mut self, key: &[u8], it: &Row) -> io::Result<()> {
        let fields = [
            (
                "Value",
                if it.value.is_empty() { Value::Nil } else { Value::Binary(it.value.to_vec()) },
            ),
            ("Flags", it.flags.into()),
            ("Session", it.session.map(|id| id.to_string()).unwrap_or_default().into()),
            ("LockIndex", it.lock_index.into()),
            ("CreateIndex", it.create_index.into()),
            ("ModifyIndex", it.modify_index.into()),
            // Consul needs a `str` even if the key is not UTF-8, where the library writes a `bin`. So it replaces this filler.
            ("Key", " ".repeat(key.len()).into()),
        ];
        let mut record = vec![KEY];
        rmpv::encode::write_value(&mut record, &map(fields))?;
        self.inventory.keep("keys");
        self.out.write_all(&record[..record.len() - key.len()])?;
        self.out.write_all(key)
    }

    fn query(&mut self, store: &Store, found: &QueryRow) -> io::Result<()> {
        let mut options = store.queries().options(found.query.id).cloned().unwrap_or_default();
        let mut found = found.clone();
        // A template that cannot be read here came from Consul, and returns as it is.
        if options.is_template && template::validate(&found.query, &options).is_ok() {
            let Some(regexp) = regexp::for_go(&options.regexp) else {
                let name = format!("{} ({})", found.query.name, options.regexp);
                self.inventory.leave_out_named(
                    "query templates whose Regexp has syntax that Go lacks",
                    &name,
                );
                return Ok(());
            };
            options.regexp = regexp;
            template::respell_matches(&mut found.query, &mut options);
        }
        if let Ok(session) = Uuid::try_parse(&found.query.session) {
            found.query.session = session.to_string();
        }
        self.counted(QUERY, "prepared queries", &query(&found, &options))
    }

    fn acls(&mut self, store: &Store) -> io::Result<()> {
        let acls = store.acls();
        acls.all_tokens()
            .try_for_each(|it| self.counted(TOKEN, "ACL tokens", &acl::write_token(it, acls)))?;
        acls.policies
            .all()
            .try_for_each(|it| self.counted(POLICY, "ACL policies", &acl::write_policy(it)))?;
        acls.roles
            .all()
            .try_for_each(|it| self.counted(ROLE, "ACL roles", &acl::write_role(it, acls)))?;
        if acls.bootstrap_index == 0 {
            return Ok(());
        }
        // Without this row, anybody could bootstrap again.
        self.record(
            INDEX,
            &map([("Key", BOOTSTRAP_INDEX.into()), ("Value", acls.bootstrap_index.into())]),
        )
    }
}

/// Writes the store of a datacenter as Consul's state.
///
/// # Errors
/// Those of the writer.
pub fn write(store: &Store, datacenter: &str, mut out: impl Write) -> io::Result<Inventory> {
    rmpv::encode::write_value(&mut out, &map([("LastIndex", store.modify_index().into())]))?;
    let mut writer = Writer { out, inventory: Inventory::default(), node_ids: BTreeSet::new() };
    store.nodes().all().try_for_each(|node| writer.node(store, datacenter, node))?;
    store
        .coordinates()
        .all()
        .try_for_each(|it| writer.record(COORDINATES, &Value::Array(vec![coordinate(it)])))?;
    store.sessions().all().try_for_each(|it| writer.counted(SESSION, "sessions", &session(it)))?;
    if store.has_acls() {
        writer.acls(store)?;
    }
    store.keys().all(b"").try_for_each(|(key, it)| writer.key(key, it))?;
    store.queries().all().try_for_each(|it| writer.query(store, it))?;
    store.autopilot().iter().try_for_each(|it| writer.record(AUTOPILOT, &autopilot(it)))?;
    Ok(writer.inventory)
}

fn check(store: &Store, node: &str, found: &CheckRow) -> Value {
    let check = &found.check;
    let service = store.services().get(node, &check.service_id).map(|row| &row.service);
    let fields = [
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
        (
            "Definition",
            store.checks().definition(node, &check.id).map_or_else(|| map([]), definition),
        ),
    ];
    row(fields, found.create_index, found.modify_index)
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

fn coordinate(found: &CoordinateRow) -> Value {
    let Coordinate { vec, error, adjustment, height } = found.coordinate.clone();
    let fields = [
        ("Vec", vec.into_iter().collect()),
        ("Error", error.into()),
        ("Adjustment", adjustment.into()),
        ("Height", height.into()),
    ];
    map([("Node", (*found.node).into()), ("Coord", map(fields))])
}

fn session(SessionRow { session, create_index }: &SessionRow) -> Value {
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
    row(fields, *create_index, *create_index)
}

fn query(found: &QueryRow, options: &QueryOptions) -> Value {
    let query = &found.query;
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
    row(fields, found.create_index, found.modify_index)
}

fn autopilot(&AutopilotRow { config, create_index, modify_index }: &AutopilotRow) -> Value {
    let nanos = |time: Duration| duration_nanos(time).into();
    let fields = [
        ("CleanupDeadServers", config.cleanup_dead_servers.into()),
        ("LastContactThreshold", nanos(config.last_contact_threshold)),
        ("MaxTrailingLogs", config.max_trailing_logs.into()),
        ("MinQuorum", config.min_quorum.into()),
        ("ServerStabilizationTime", nanos(config.server_stabilization_time)),
    ];
    row(fields, create_index, modify_index)
}
