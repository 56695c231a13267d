//! `/v1/catalog/register` and `deregister`, and the nodes, services and checks that transactions write in the same form.

use uwasa_core::duration;

use super::body::{default_tenancy, unsupported};
use super::{Ask, Outcome, Response};
use crate::api::{Definitions, Mutation};
use crate::entry::{
    CRITICAL, Check, CheckDefinition, Deregistration, Listeners, Mesh, Node, Registration, Service,
    Weights, folded,
};
use crate::fields::Fields;
use crate::local::{read_listeners, read_mesh, service_of};

const NO_MESH: &str = "there is no service mesh";

/// Takes the fields that the server computes: clients send back rows that they have read.
fn skip_computed(fields: &mut Fields, others: &[&str]) {
    for name in ["create_index", "modify_index"].iter().chain(others) {
        fields.take(name);
    }
}

/// A node; `meta` is the name of the field with its metadata.
pub(super) fn read_node(fields: &mut Fields, meta: &str) -> Node {
    default_tenancy(fields);
    skip_computed(fields, &[]);
    unsupported(fields, "Locality", "put the region and zone into the node's metadata");
    Node {
        name: fields.text_or_empty("node"),
        id: fields.text_or_empty("id"),
        address: fields.text_or_empty("address"),
        tagged_addresses: fields.map("tagged_addresses"),
        meta: fields.map(meta),
    }
}

/// What is wrong with the id of a node, if anything.
pub(super) fn bad_node_id(id: &str) -> Option<String> {
    let is_bad = !id.is_empty() && uuid::Uuid::try_parse(id).is_err();
    is_bad.then(|| format!("Bad node ID \"{id}\": an id is a UUID of 36 characters"))
}

/// A service instance.
pub(super) fn read_service(fields: &mut Fields) -> (Service, Listeners) {
    let (id, name) = (fields.text_or_empty("id"), fields.text_or_empty("service"));
    default_tenancy(fields);
    skip_computed(fields, &["content_hash", "datacenter", "locally_registered_as_sidecar"]);
    let (proxy, is_native) = read_mesh(fields);
    let mesh = Mesh::new(&fields.text_or_empty("kind"), proxy, is_native);
    unsupported(fields, "Locality", "put the region and zone into Meta");
    let mut service = service_of(fields, id, name);
    let Weights { passing, warning } = service.weights;
    for (name, weight) in [("Weights.Passing", passing), ("Weights.Warning", warning)] {
        if u16::try_from(weight).is_err() {
            fields
                .wrong(name, &format!("is {weight}: a weight is a number from 0 to {}", u16::MAX));
        }
    }
    // Clients send zeros where the user has set no weights.
    if passing == 0 {
        service.weights = Weights { passing: 1, warning: warning.max(1) };
    }
    let listeners = read_listeners(fields, &mut service);
    (service, Listeners { mesh, ..listeners })
}

/// A check as a request writes it.
pub(super) struct CheckRequest {
    /// May be empty in a registration.
    pub(super) node: String,
    pub(super) check: Check,
    pub(super) definition: CheckDefinition,
}

pub(super) fn read_check(fields: &mut Fields) -> CheckRequest {
    default_tenancy(fields);
    skip_computed(fields, &["service_name", "service_tags"]);
    unsupported(fields, "ExposedPort", NO_MESH);
    let mut text = |name| fields.text_or_empty(name);
    let (id, name, status) = (text("check_id"), text("name"), text("status"));
    let check = Check {
        id: if id.is_empty() { name.clone() } else { id },
        name,
        status: if status.is_empty() { CRITICAL.to_owned() } else { status },
        notes: text("notes"),
        output: text("output"),
        service_id: text("service_id"),
        kind: text("type"),
    };
    let node = text("node");
    let mut definition = fields.inner("definition", read_definition).unwrap_or_default();
    // Checks that are read have these twice.
    for (name, stored) in
        [("interval", &mut definition.interval), ("timeout", &mut definition.timeout)]
    {
        if let Some(time) = fields.duration(name).filter(|time| *time != 0 && stored.is_empty()) {
            *stored = duration::format(time);
        }
    }
    CheckRequest { node, check, definition }
}

fn read_definition(fields: &mut Fields) -> CheckDefinition {
    // Go's client has each duration under a second name, which wins.
    let mut period = |name: &str| {
        let given = [fields.duration(&format!("{name}_duration")), fields.duration(name)];
        given
            .into_iter()
            .flatten()
            .find(|time| *time != 0)
            .map(duration::format)
            .unwrap_or_default()
    };
    let (interval, timeout) = (period("interval"), period("timeout"));
    let deregister_critical_service_after = period("deregister_critical_service_after");
    unsupported(fields, "SessionName", "checks do not follow sessions");
    CheckDefinition {
        interval,
        timeout,
        deregister_critical_service_after,
        output_max_size: fields.natural("output_max_size").unwrap_or(0),
        http: fields.text_or_empty("http"),
        tls_server_name: fields.text_or_empty("tls_server_name"),
        tls_skip_verify: fields.boolean("tls_skip_verify").unwrap_or(false),
        header: fields.lists("header"),
        method: fields.text_or_empty("method"),
        body: fields.text_or_empty("body"),
        disable_redirects: fields.boolean("disable_redirects").unwrap_or(false),
        tcp: fields.text_or_empty("tcp"),
        tcp_use_tls: fields.boolean("tcp_use_tls").unwrap_or(false),
        udp: fields.text_or_empty("udp"),
        h2ping: fields.text_or_empty("h2ping"),
        h2ping_use_tls: fields.boolean("h2ping_use_tls").unwrap_or(false),
        os_service: fields.text_or_empty("os_service"),
        script_args: fields.texts("script_args"),
        docker_container_id: fields.text_or_empty("docker_container_id"),
        shell: fields.text_or_empty("shell"),
        grpc: fields.text_or_empty("grpc"),
        grpc_use_tls: fields.boolean("grpc_use_tls").unwrap_or(false),
        alias_node: fields.text_or_empty("alias_node"),
        alias_service: fields.text_or_empty("alias_service"),
        ttl: fields.duration("ttl").unwrap_or(0),
    }
}

/// A check of a registration for `node`. An object without any field that is set stands for no check.
fn read_check_on(node: &str, fields: &mut Fields) -> Option<(Check, CheckDefinition)> {
    let CheckRequest { node: own, mut check, definition } = read_check(fields);
    if !own.is_empty() && folded(&own) != folded(node) {
        fields.wrong("Node", &format!("is {own:?}, which does not match the node {node:?}"));
    }
    if check.id.is_empty() {
        let blank = Check { status: CRITICAL.to_owned(), ..Check::default() };
        if check != blank || !definition.is_empty() {
            fields.wrong("CheckID", "is missing: a check needs a CheckID or a Name");
        }
        return None;
    }
    if check.kind.is_empty() {
        definition.kind().clone_into(&mut check.kind);
    }
    Some((check, definition))
}

pub(super) fn register(ask: &mut Ask<'_>) -> Outcome {
    let mut definitions = Definitions::new();
    let (datacenter, registration, listeners) = ask.fields(true, |fields| {
        // Only the token of the request counts.
        fields.take("token");
        let node = read_node(fields, "node_meta");
        let read = |fields: &mut Fields| read_check_on(&node.name, fields);
        let (several, one) = (fields.inners("checks", read), fields.inner("check", read));
        let mut checks = Vec::new();
        for (check, definition) in several.into_iter().chain(one).flatten() {
            definitions.insert((folded(&node.name), check.id.clone()), definition);
            checks.push(check);
        }
        let (service, listeners) = fields.inner("service", read_service).unzip();
        let registration = Registration {
            node,
            skip_node_update: fields.boolean("skip_node_update").unwrap_or(false),
            service,
            checks,
        };
        (fields.text_or_empty("datacenter"), registration, listeners.unwrap_or_default())
    })?;
    if let Some(problem) = bad_node_id(&registration.node.id) {
        return Err(Response::text(400, problem));
    }
    ask.write_in(datacenter, Mutation::register(registration, definitions, listeners))
}

pub(super) fn deregister(ask: &mut Ask<'_>) -> Outcome {
    let (datacenter, gone) = ask.fields(true, |fields| {
        let named = |text: String| Some(text).filter(|text| !text.is_empty());
        fields.take("address");
        fields.take("token");
        default_tenancy(fields);
        let service_id = named(fields.text_or_empty("service_id"));
        // With both, Consul removes the service.
        let check_id = named(fields.text_or_empty("check_id")).filter(|_| service_id.is_none());
        let gone = Deregistration { node: fields.text_or_empty("node"), service_id, check_id };
        (fields.text_or_empty("datacenter"), gone)
    })?;
    ask.write_in(datacenter, Mutation::Deregister(gone))
}
