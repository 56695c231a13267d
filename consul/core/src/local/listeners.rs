//! Reads `socket_path`, `ports`, `proxy` and `connect` of a service.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::spec::is_unset;
use crate::entry::{Listeners, NamedPort, Service};
use crate::fields::{Fields, Style};
use crate::proxy::Normalizer;

/// Reads the listeners of a service, and makes the default port the service's own. Errors are collected in `fields`.
pub(crate) fn read_listeners(fields: &mut Fields, service: &mut Service) -> Listeners {
    let ports = fields.inners("ports", |port| NamedPort {
        name: port.text_or_empty("name"),
        port: port.integer("port").unwrap_or(0),
        default: port.boolean("default").unwrap_or(false),
    });
    let listeners =
        Listeners { socket_path: fields.text_or_empty("socket_path"), ports, mesh: None };
    if let Some(problem) = port_problem(&listeners, service) {
        fields.wrong("ports", &problem);
    }
    service.port = listeners.default_port().unwrap_or(service.port);
    if !listeners.socket_path.is_empty() && (service.port != 0 || !service.address.is_empty()) {
        fields.wrong("socket_path", "stands in place of an address and a port: leave those out");
    }
    listeners
}

/// Reads `proxy` and `connect.native`. What is invalid in a file is left out: these keys get a warning, and stop no agent.
pub(crate) fn read_mesh(fields: &mut Fields) -> (Option<Map<String, Value>>, bool) {
    let mut normalizer = Normalizer::all_fields();
    let proxy = fields.take("proxy").and_then(|it| normalizer.run(it));
    if fields.style() == Style::File {
        let connect = fields.take("connect").and_then(|it| Fields::open(Style::File, "", it).ok());
        return (proxy, connect.and_then(|mut it| it.boolean("native")) == Some(true));
    }
    if let Some((path, why, quote)) = normalizer.problem {
        fields.misplaced(&path, &why, &quote);
    }
    let mut is_native = false;
    for (name, value) in fields.object("connect").unwrap_or_default() {
        match value {
            Value::Bool(value) if name.eq_ignore_ascii_case("native") => is_native = value,
            // Even an empty `SidecarService` asks for a sidecar.
            value if value.is_object() || !is_unset(&value) => {
                let name = uwasa_core::text::start(&name, 64);
                let remedy = "there is no service mesh; set only Native, as a bool";
                fields.wrong("connect", &format!("is not supported with {name:?}: {remedy}"));
            }
            _ => {}
        }
    }
    (proxy, is_native)
}

fn port_problem(listeners: &Listeners, service: &Service) -> Option<String> {
    let mut names = BTreeSet::new();
    for NamedPort { name, port, .. } in &listeners.ports {
        let shown = uwasa_core::text::start(name, 64);
        if name.is_empty() || !names.insert(name.to_ascii_lowercase()) {
            return Some(format!("has the name {shown:?}: give each port a name of its own"));
        }
        if !(1..=65_535).contains(port) {
            return Some(format!("has the port {port} for {shown:?}: use 1 to 65535"));
        }
    }
    let defaults = listeners.ports.iter().filter(|it| it.default).count();
    if !listeners.ports.is_empty() && defaults != 1 {
        return Some(format!("has {defaults} default ports: set default on exactly one"));
    }
    // Clients send back what they have read, which has both.
    let differs = listeners.default_port().is_some_and(|port| ![0, port].contains(&service.port));
    differs.then(|| format!("stands in place of port, which is {}: leave that out", service.port))
}
