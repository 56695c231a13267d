//! SRV records, and the addresses of their targets in the additional section.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hickory_proto::rr::rdata::SRV;
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::chain::{Chain, End};
use super::endpoint::{Endpoint, parse_ip};
use super::lookup::Targets;
use super::name::{NameKind, parse};
use super::size::{RECORD_BYTES_MIN, SRV_BYTES_MIN};
use super::zone::{Zone, address_records, meta_records};
use super::{Answer, ExternalName, Reply};
use crate::entry::folded;
use crate::query::Instance;

/// Most addresses given for a target that is itself a service.
const TARGET_ADDRESSES_MAX: usize = 8;

/// What the target of an SRV record names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Target<'a> {
    /// A node, by its folded name.
    Node(&'a str),
    Address(IpAddr),
    /// A host name, in lower case.
    Host(String),
}

/// What an answer holds already. A repeated record would take the room of an instance.
#[derive(Default)]
struct Listed<'a> {
    /// The node, target, port and weight of each SRV record. As in Consul, instances of different nodes never share one.
    locations: BTreeSet<(&'a str, Target<'a>, u16, u16)>,
    /// The targets whose addresses are in the additional section.
    targets: BTreeSet<Target<'a>>,
    /// The nodes whose metadata is there.
    nodes: BTreeSet<&'a str>,
}

impl<'a> Zone<'a> {
    /// Adds an SRV record for each instance, or one for equal instances of a node. Returns whether the reply has more than it can hold.
    pub(super) fn add_locations(
        &mut self,
        reply: &mut Reply,
        instances: &[Instance<'a>],
        ttl: u32,
    ) -> bool {
        reply.is_choice = true;
        let number = |number: i64| u16::try_from(number.max(0)).unwrap_or(u16::MAX);
        let mut listed = Listed::default();
        let mut bytes_min = 0;
        for instance in instances {
            let endpoint = Endpoint::of_instance(instance, self.translate);
            let Some((target, name)) = self.target(instance, endpoint) else { continue };
            let service = &instance.row.service;
            let weights = service.weights;
            let weight = if instance.is_warning { weights.warning } else { weights.passing };
            let wan = self.translate.then(|| service.tagged_addresses.get("wan")).flatten();
            let port = wan.map(|wan| wan.port).filter(|port| *port != 0).unwrap_or(service.port);
            let (port, weight) = (number(instance.named_port.unwrap_or(port)), number(weight));
            if !listed.locations.insert((&instance.row.node, target.clone(), port, weight)) {
                continue;
            }
            let mut extra = match target {
                _ if !listed.targets.insert(target.clone()) => Vec::new(),
                Target::Node(_) => address_records(&name, ttl, endpoint.addresses(RecordType::ANY)),
                Target::Address(ip) => address_records(&name, ttl, [ip]),
                Target::Host(_) => self.resolve(reply, &name, ttl),
            };
            if self.settings.node_meta_txt
                && !instance.node.node.meta.is_empty()
                && !matches!(target, Target::Host(_))
                && listed.nodes.insert(&instance.row.node)
                && let Some(node) = self.name(&instance.node.node.name, "node")
            {
                extra.extend(meta_records(instance.node, &node, ttl));
            }
            let target_bytes: usize = name.iter().map(|label| 1 + label.len()).sum();
            let has_address = extra.iter().any(|record| record.record_type().is_ip_addr());
            bytes_min += SRV_BYTES_MIN + target_bytes + usize::from(has_address) * RECORD_BYTES_MIN;
            let data = RData::SRV(SRV::new(1, weight, port, name));
            let record = Record::from_rdata(self.query.name().clone(), ttl, data);
            reply.answers.push(Answer { record, extra });
            if reply.answers.len() >= self.locations || bytes_min > self.bytes_max {
                return true;
            }
        }
        false
    }

    /// The target of an instance, with its name. `None`: DNS cannot carry its address.
    fn target(
        &self,
        instance: &Instance<'a>,
        endpoint: Endpoint<'a>,
    ) -> Option<(Target<'a>, Name)> {
        let addresses = || endpoint.addresses(RecordType::ANY);
        let registered = parse_ip(endpoint.host).filter(|ip| addresses().any(|own| own == *ip));
        let Some(ip) = registered.or_else(|| addresses().next()) else {
            return Some((
                Target::Host(folded(endpoint.host.trim_end_matches('.'))),
                parse(endpoint.host)?,
            ));
        };
        if (instance.row.service.address.is_empty() || instance.is_self_named)
            && addresses().eq(Endpoint::of_node(instance.node).addresses(RecordType::ANY))
            && let Some(name) = self.name(&instance.node.node.name, "node")
        {
            return Some((Target::Node(&instance.row.node), name));
        }
        let digits = match ip {
            IpAddr::V4(ip) => format!("{:08x}", ip.to_bits()),
            IpAddr::V6(ip) => format!("{:032x}", ip.to_bits()),
        };
        Some((Target::Address(ip), self.name(&digits, "addr")?))
    }

    /// The additional records for a target that is a host name.
    fn resolve(&mut self, reply: &mut Reply, target: &Name, ttl: u32) -> Vec<Record> {
        let chain = match NameKind::new(target, self.settings) {
            NameKind::Zone(labels) => self.chain_in_zone(target, &labels),
            NameKind::Reverse(_) | NameKind::Other => {
                Some(Chain { aliases: Vec::new(), last: target.clone(), end: End::Outside })
            }
        };
        let Some(Chain { mut aliases, last, end }) = chain else { return Vec::new() };
        match end {
            End::Addresses { ttl, mut addresses } => {
                addresses.truncate(TARGET_ADDRESSES_MAX);
                aliases.extend(address_records(&last, ttl, addresses));
                aliases
            }
            End::Outside if self.settings.recurses => {
                let outside = ExternalName { name: last, kind: RecordType::A, ttl: Some(ttl) };
                reply.outside.get_or_insert(outside);
                aliases
            }
            End::Outside | End::Elsewhere | End::Loop | End::NoSuchName | End::NoData => Vec::new(),
        }
    }

    fn chain_in_zone(&mut self, name: &Name, labels: &[String]) -> Option<Chain> {
        if self.is_exhausted() {
            return None;
        }
        let subject = self.find(labels)?;
        match self.targets(&subject, RecordType::ANY) {
            (ttl, Targets::Aliases(hosts)) => self.chain((name, ttl), hosts, RecordType::ANY),
            (ttl, Targets::Addresses(addresses)) => {
                let end = End::Addresses { ttl, addresses };
                Some(Chain { aliases: Vec::new(), last: name.clone(), end })
            }
        }
    }
}
