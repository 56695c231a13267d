//! Finds the instances in the answer to a lookup that the scenario never registered, or registered with another address.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::Value;
use uwasa_sim_scenario::{Scenario, short};

use crate::settings::SERVICE_PORT;

const QUOTED_CHARS_MAX: usize = 60;

/// The instances of one service, as the agents' files register them.
pub(super) struct Registered<'a> {
    service: &'a str,
    /// The name and the address of each host.
    hosts: Vec<(&'a str, IpAddr)>,
}

impl<'a> Registered<'a> {
    pub(super) fn of(scenario: &'a Scenario, service: u32) -> Self {
        let service = &scenario.servers().expect("lookups need servers").services[service as usize];
        let hosts = service.on.iter().map(|it| &scenario.nodes[*it as usize]);
        let mut hosts = Vec::from_iter(hosts.map(|it| (it.name.as_str(), it.addr.ip())));
        hosts.sort_unstable();
        Self { service: &service.name, hosts }
    }

    /// Describes the first address of a DNS answer at which there is no instance.
    pub(super) fn invented_address(&self, addresses: &[IpAddr]) -> Option<String> {
        let known = BTreeSet::from_iter(self.hosts.iter().map(|it| it.1));
        let odd = addresses.iter().find(|it| !known.contains(it))?;
        Some(format!("the address {odd}, at which no instance was registered"))
    }

    /// Describes the first entry of an answer of `/v1/health/service` that is no registered instance.
    pub(super) fn invented_entry(&self, entries: &[Value]) -> Option<String> {
        let mut seen = BTreeSet::new();
        entries.iter().find_map(|entry| {
            let (node, service) = (&entry["Node"], &entry["Service"]);
            let quoted = |value: &Value| short(&value.to_string(), QUOTED_CHARS_MAX).to_string();
            let name = node["Node"].as_str().unwrap_or_default();
            let Ok(at) = self.hosts.binary_search_by_key(&name, |it| it.0) else {
                return Some(format!(
                    "an instance on the node {}, where none was registered",
                    quoted(&node["Node"])
                ));
            };
            let address = Value::from(self.hosts[at].1.to_string());
            let fields = [
                ("node address", &node["Address"], address.clone()),
                ("service address", &service["Address"], address),
                ("port", &service["Port"], SERVICE_PORT.into()),
                ("service name", &service["Service"], self.service.into()),
                ("ID", &service["ID"], self.service.into()),
            ];
            if let Some((what, given, right)) = fields.iter().find(|it| *it.1 != it.2) {
                return Some(format!(
                    "the instance on {name} with the {what} {} instead of {right}",
                    quoted(given)
                ));
            }
            (!seen.insert(at)).then(|| format!("the instance on {name} twice"))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uwasa_sim_scenario::Spec;

    use super::*;

    #[test]
    fn only_an_instance_as_it_was_registered_passes() {
        let spec = Spec::of(
            "title = 't'\nnodes = 3\nservers = 1\nduration = '9s'\nservice = [{ name = 'web', on = 'host2' }]",
        );
        let (web, [other, own]) =
            (Registered::of(spec.root(), 0), [0, 1].map(|it| spec.root().nodes[it].addr.ip()));
        assert_eq!(web.invented_address(&[own]), None);
        assert!(web.invented_address(&[own, other]).is_some());
        let right = json!({
            "Node": {"Node": "host2", "Address": own},
            "Service": {"ID": "web", "Service": "web", "Address": own, "Port": SERVICE_PORT},
        });
        assert_eq!(web.invented_entry(std::slice::from_ref(&right)), None);
        for (field, value, said) in [
            ("/Node/Node", json!("host1"), "where none was registered"),
            ("/Node/Address", json!(other), "node address"),
            ("/Service/Address", json!("192.0.2.7"), "service address"),
            ("/Service/Port", json!(1), "port 1 instead of 8080"),
            ("/Service/ID", json!("web-2"), "ID"),
            ("/Service/ID", json!("web"), "twice"),
        ] {
            let mut entry = right.clone();
            *entry.pointer_mut(field).expect("a field") = value;
            let found = web.invented_entry(&[right.clone(), entry]);
            assert!(found.as_ref().is_some_and(|it| it.contains(said)), "{field}: {found:?}");
        }
    }
}
