//! The JSON forms of the state store's rows, as Consul's API defines them.

mod fields;

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};
use uwasa_core::collections::CollectTree as _;

use crate::entry::{
    Address, Check, CheckDefinition, Coordinate, Listeners, Mesh, NamedPort, Node, Service, Timing,
    Weights,
};
use crate::store::{CheckRow, NodeRow, ServiceRow, SessionRow, Store};

type Texts = BTreeMap<String, String>;

/// A map that is `null` when it is empty.
pub(crate) fn given(map: &Texts) -> Option<&Texts> {
    Some(map).filter(|map| !map.is_empty())
}

/// An empty object.
#[derive(Serialize)]
pub(crate) struct Nothing {}

/// `Proxy` of a service. It always ends with `MeshGateway` and `Expose`.
pub(crate) struct ProxyShape(pub(crate) Map<String, Value>);

impl Serialize for ProxyShape {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        const ALWAYS: [&str; 2] = ["MeshGateway", "Expose"];
        let empty = Value::Object(Map::new());
        let given = self.0.iter().map(|(name, value)| (name.as_str(), value));
        let always = ALWAYS.map(|name| (name, self.0.get(name).unwrap_or(&empty)));
        serializer.collect_map(given.filter(|(name, _)| !ALWAYS.contains(name)).chain(always))
    }
}

/// `Connect` of a service.
#[derive(Serialize)]
pub(crate) struct ConnectShape {
    #[serde(rename = "Native", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_native: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct WeightsShape {
    passing: i64,
    warning: i64,
}

impl From<Weights> for WeightsShape {
    fn from(weights: Weights) -> Self {
        Self { passing: weights.passing, warning: weights.warning }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AddressShape<'a> {
    address: &'a str,
    port: i64,
}

/// Addresses of a service; `None` if there are none.
pub(crate) fn addresses(
    addresses: &BTreeMap<String, Address>,
) -> Option<BTreeMap<&str, AddressShape<'_>>> {
    let shapes = addresses.iter().map(|(tag, address)| {
        (tag.as_str(), AddressShape { address: &address.address, port: address.port })
    });
    (!addresses.is_empty()).then(|| shapes.collect_tree())
}

/// A node.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeShape<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: Option<&'a Texts>,
    meta: Option<&'a Texts>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> NodeShape<'a> {
    pub(crate) fn new(row: &'a NodeRow, datacenter: &'a str) -> Self {
        let Node { name, id, address, tagged_addresses, meta } = &row.node;
        Self {
            id,
            node: name,
            address,
            datacenter,
            tagged_addresses: given(tagged_addresses),
            meta: given(meta),
            create_index: row.create_index,
            modify_index: row.modify_index,
        }
    }
}

impl NodeShape<'_> {
    /// The same with its WAN address, if `translate` is set.
    pub(super) fn translated(mut self, translate: bool) -> Self {
        if let Some(wan) = self.tagged_addresses.filter(|_| translate).and_then(wan_address) {
            self.address = wan;
        }
        self
    }
}

fn parts(listeners: Option<&Listeners>) -> (&str, &[NamedPort]) {
    listeners.map_or(("", &[]), |it| (&it.socket_path, &it.ports))
}

/// `Kind`, `Proxy` and `Connect`.
fn mesh_parts(listeners: Option<&Listeners>) -> (&str, ProxyShape, ConnectShape) {
    let mesh = listeners.and_then(|it| it.mesh.as_deref());
    let proxy = ProxyShape(mesh.and_then(Mesh::proxy).unwrap_or_default());
    (
        mesh.map_or("", |it| &it.kind),
        proxy,
        ConnectShape { is_native: mesh.is_some_and(|it| it.is_native) },
    )
}

/// A service instance.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceShape<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    kind: &'a str,
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: Option<&'a [String]>,
    address: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    tagged_addresses: Option<BTreeMap<&'a str, AddressShape<'a>>>,
    meta: Option<&'a Texts>,
    port: i64,
    #[serde(skip_serializing_if = "str::is_empty")]
    socket_path: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    ports: &'a [NamedPort],
    weights: WeightsShape,
    enable_tag_override: bool,
    proxy: ProxyShape,
    connect: ConnectShape,
    create_index: u64,
    modify_index: u64,
}

impl<'a> ServiceShape<'a> {
    pub(crate) fn new(store: &'a Store, row: &'a ServiceRow) -> Self {
        Self::of_parts(row, store.services().listeners(row))
    }

    pub(super) fn of_parts(row: &'a ServiceRow, listeners: Option<&'a Listeners>) -> Self {
        let service = &row.service;
        Self {
            kind: "",
            id: &service.id,
            service: &service.name,
            tags: Some(&service.tags),
            address: &service.address,
            tagged_addresses: addresses(&service.tagged_addresses),
            meta: given(&service.meta),
            port: service.port,
            socket_path: "",
            ports: &[],
            weights: service.weights.into(),
            enable_tag_override: service.enable_tag_override,
            proxy: ProxyShape(Map::new()),
            connect: ConnectShape { is_native: false },
            create_index: row.create_index,
            modify_index: row.modify_index,
        }
        .listening(listeners)
    }

    /// The same with these listeners.
    pub(crate) fn listening(self, listeners: Option<&'a Listeners>) -> Self {
        let (socket_path, ports) = parts(listeners);
        let (kind, proxy, connect) = mesh_parts(listeners);
        Self { kind, socket_path, ports, proxy, connect, ..self }
    }

    /// The same with its WAN address and port, if `translate` is set.
    pub(super) fn translated(mut self, translate: bool) -> Self {
        if translate {
            translate_service(self.tagged_addresses.as_ref(), &mut self.address, &mut self.port);
        }
        self
    }

    /// The same with `null` for no tags, as transactions and prepared queries show it.
    pub(crate) fn bare(store: &'a Store, row: &'a ServiceRow) -> Self {
        let shape = Self::new(store, row);
        Self { tags: shape.tags.filter(|tags| !tags.is_empty()), ..shape }
    }
}

/// An instance with its node, flattened into one object.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct InstanceShape<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: Option<&'a Texts>,
    node_meta: Option<&'a Texts>,
    service_kind: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    service_address: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_tagged_addresses: Option<BTreeMap<&'a str, AddressShape<'a>>>,
    service_weights: WeightsShape,
    service_meta: &'a Texts,
    service_port: i64,
    #[serde(skip_serializing_if = "str::is_empty")]
    service_socket_path: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    service_ports: &'a [NamedPort],
    service_enable_tag_override: bool,
    service_proxy: ProxyShape,
    service_connect: ConnectShape,
    create_index: u64,
    modify_index: u64,
}

impl<'a> InstanceShape<'a> {
    pub(crate) fn new(
        store: &'a Store,
        node: &'a NodeRow,
        row: &'a ServiceRow,
        datacenter: &'a str,
    ) -> Self {
        Self::of_parts(node, row, store.services().listeners(row), datacenter)
    }

    pub(super) fn of_parts(
        node: &'a NodeRow,
        row: &'a ServiceRow,
        listeners: Option<&'a Listeners>,
        datacenter: &'a str,
    ) -> Self {
        let (service_socket_path, service_ports) = parts(listeners);
        let (service_kind, service_proxy, service_connect) = mesh_parts(listeners);
        let (host, service) = (&node.node, &row.service);
        Self {
            id: &host.id,
            node: &host.name,
            address: &host.address,
            datacenter,
            tagged_addresses: given(&host.tagged_addresses),
            node_meta: given(&host.meta),
            service_kind,
            service_id: &service.id,
            service_name: &service.name,
            service_tags: &service.tags,
            service_address: &service.address,
            service_tagged_addresses: addresses(&service.tagged_addresses),
            service_weights: service.weights.into(),
            service_meta: &service.meta,
            service_port: service.port,
            service_socket_path,
            service_ports,
            service_enable_tag_override: service.enable_tag_override,
            service_proxy,
            service_connect,
            create_index: row.create_index,
            modify_index: row.modify_index,
        }
    }

    /// The same with the WAN addresses of its node and its service, if `translate` is set.
    pub(super) fn translated(mut self, translate: bool) -> Self {
        if translate {
            self.address = self.tagged_addresses.and_then(wan_address).unwrap_or(self.address);
            let tagged = self.service_tagged_addresses.as_ref();
            translate_service(tagged, &mut self.service_address, &mut self.service_port);
        }
        self
    }
}

fn wan_address(tagged: &Texts) -> Option<&str> {
    tagged.get("wan").map(String::as_str).filter(|address| !address.is_empty())
}

/// Replaces address and port with what the tagged address `wan` sets of them.
fn translate_service<'a>(
    tagged: Option<&BTreeMap<&str, AddressShape<'a>>>,
    address: &mut &'a str,
    port: &mut i64,
) {
    let Some(wan) = tagged.and_then(|tagged| tagged.get("wan")) else { return };
    if !wan.address.is_empty() {
        *address = wan.address;
    }
    if wan.port != 0 {
        *port = wan.port;
    }
}

/// A check as catalogs and agents show it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CheckShape<'a> {
    node: &'a str,
    #[serde(rename = "CheckID")]
    id: &'a str,
    name: &'a str,
    status: &'a str,
    notes: &'a str,
    output: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: Option<&'a [String]>,
    #[serde(rename = "Type")]
    kind: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    interval: Cow<'a, str>,
    #[serde(skip_serializing_if = "str::is_empty")]
    timeout: Cow<'a, str>,
    #[serde(serialize_with = "or_nothing")]
    definition: Option<&'a CheckDefinition>,
    create_index: u64,
    modify_index: u64,
}

fn or_nothing<S: Serializer>(
    definition: &Option<&CheckDefinition>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match definition {
        Some(definition) => definition.serialize(serializer),
        None => Nothing {}.serialize(serializer),
    }
}

impl<'a> CheckShape<'a> {
    /// A check of `node`, with its service if it has one.
    pub(crate) fn new(
        node: &'a str,
        check: &'a Check,
        service: Option<&'a Service>,
        indexes: (u64, u64),
    ) -> Self {
        Self {
            node,
            id: &check.id,
            name: &check.name,
            status: &check.status,
            notes: &check.notes,
            output: &check.output,
            service_id: &check.service_id,
            service_name: service.map_or("", |service| &service.name),
            service_tags: Some(service.map_or(&[], |service| &service.tags)),
            kind: &check.kind,
            interval: "".into(),
            timeout: "".into(),
            definition: None,
            create_index: indexes.0,
            modify_index: indexes.1,
        }
    }

    pub(crate) fn of_row(store: &'a Store, row: &'a CheckRow) -> Self {
        let node = store.nodes().get(&row.node).map_or(row.node.as_str(), |node| &node.node.name);
        Self::joined(store, row, node, store.services().of_check(&row.node, &row.check.service_id))
    }

    /// [`Self::of_row`] for a caller that has the instance of the check, and the registered spelling of its node.
    pub(crate) fn joined(
        store: &'a Store,
        row: &'a CheckRow,
        node: &'a str,
        service: Option<&'a ServiceRow>,
    ) -> Self {
        let service = service.map(|row| &row.service);
        Self::new(node, &row.check, service, (row.create_index, row.modify_index))
            .defined(store.checks().definition(&row.node, &row.check.id))
            .timed(store.checks().timing(row))
    }

    /// The same with a definition.
    pub(crate) fn defined(self, definition: Option<&'a CheckDefinition>) -> Self {
        let (interval, timeout) = definition.map_or(("", ""), |it| (&it.interval, &it.timeout));
        Self { definition, interval: interval.into(), timeout: timeout.into(), ..self }
    }

    /// The same with the timing by which an agent runs it, if one does.
    pub(crate) fn timed(self, timing: Option<Timing>) -> Self {
        let Some(Timing { interval, timeout }) = timing else { return self };
        let text =
            |nanos| if nanos > 0 { uwasa_core::duration::format(nanos).into() } else { "".into() };
        Self { interval: text(interval), timeout: text(timeout), ..self }
    }

    /// The same with `null` for no tags.
    pub(crate) fn bare(self) -> Self {
        Self { service_tags: self.service_tags.filter(|tags| !tags.is_empty()), ..self }
    }
}

/// A session.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SessionShape<'a> {
    #[serde(rename = "ID")]
    id: String,
    name: &'a str,
    node: &'a str,
    lock_delay: u64,
    behavior: &'a str,
    #[serde(rename = "TTL")]
    ttl: &'a str,
    node_checks: &'a [String],
    service_checks: Option<Vec<ServiceCheckShape<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    checks: Option<&'a [String]>,
    create_index: u64,
    modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceCheckShape<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    namespace: &'a str,
}

impl<'a> SessionShape<'a> {
    pub(crate) fn new(row: &'a SessionRow) -> Self {
        let session = &row.session;
        let check = |id: &'a String| ServiceCheckShape { id, namespace: "" };
        let is_told = |checks: &&Vec<String>| !checks.is_empty() && **checks != session.node_checks;
        Self {
            id: session.id.to_string(),
            name: &session.name,
            node: &session.node,
            lock_delay: session.lock_delay,
            behavior: match session.behavior {
                crate::entry::Behavior::Release => "release",
                crate::entry::Behavior::Delete => "delete",
            },
            ttl: &session.ttl,
            node_checks: &session.node_checks,
            service_checks: (!session.service_checks.is_empty())
                .then(|| session.service_checks.iter().map(check).collect()),
            checks: Some(&session.old_checks).filter(is_told).map(Vec::as_slice),
            create_index: row.create_index,
            modify_index: row.create_index,
        }
    }
}

/// A node's network coordinate.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CoordinateShape<'a> {
    /// The node.
    pub node: &'a str,
    /// Always empty.
    pub segment: &'a str,
    /// The coordinate.
    pub coord: CoordShape<'a>,
}

/// The JSON form of a coordinate.
pub struct CoordShape<'a>(pub &'a Coordinate);

impl Serialize for CoordShape<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Shape<'a> {
            vec: &'a [f64],
            error: f64,
            adjustment: f64,
            height: f64,
        }
        let Coordinate { vec, error, adjustment, height } = self.0;
        Shape { vec, error: *error, adjustment: *adjustment, height: *height }.serialize(serializer)
    }
}
