//! Reads `socket_path` and `ports` of a service.

use std::collections::BTreeSet;

use crate::entry::{Listeners, NamedPort, Service};
use crate::fields::Fields;

/// Reads the listeners of a service, and makes the default port the service's own. Errors are collected in `fields`.
pub(crate) fn read_listeners(fields: &mut Fields, service: &mut Service) -> Listeners {
    let ports = fields.inners("ports", |port| NamedPort {
        name: port.text_or_empty("name"),
        port: port.integer("port").unwrap_or(0),
        default: port.boolean("default").unwrap_or(false),
    });
    let listeners = Listeners { socket_path: fields.text_or_empty("socket_path"), ports };
    if let Some(problem) = port_problem(&listeners, service) {
        fields.wrong("ports", &problem);
    }
    service.port = listeners.default_port().unwrap_or(service.port);
    if !listeners.socket_path.is_empty() && (service.port != 0 || !service.address.is_empty()) {
        fields.wrong("socket_path", "stands in place of an address and a port: leave those out");
    }
    listeners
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
