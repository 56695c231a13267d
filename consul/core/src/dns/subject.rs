//! The rows that answer a question, for the views of an agent.

use std::net::IpAddr;

use hickory_proto::op::{Header, Message, Query};
use hickory_proto::rr::RecordType;
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};

use super::endpoint::{Endpoint, parse_ip};
use super::name::{NameKind, is_in_zone, parse};
use super::roster::Wanted;
use super::route::{owner, query_name, service_and_tag, service_labels, split};
use super::{Answerer, Settings};
use crate::entry::folded;
use crate::store::extract::{Picked, RowSet};
use crate::store::{NodeRow, ServiceRow, Store};

/// A service with no more instances is answered quickly without its roster.
const QUICK_INSTANCES: usize = 16;

/// The name in an encoded question, and whether it asks for the name servers.
fn name(question: &[u8], settings: &Settings) -> Option<(NameKind, bool)> {
    let mut decoder = BinDecoder::new(question);
    Header::read(&mut decoder).ok()?;
    let query = Query::read(&mut decoder).ok()?;
    Some((
        NameKind::new(query.name(), settings),
        [RecordType::SOA, RecordType::NS].contains(&query.query_type()),
    ))
}

fn named_by(labels: &[String]) -> Option<RowSet> {
    let (labels, _) = split(labels);
    if let Some((service, _)) = service_labels(labels) {
        return Some(RowSet::Service(folded(service_and_tag(service)?.0)));
    }
    match labels.split_last().filter(|(_, name)| !name.is_empty())? {
        (kind, name) if kind == "node" => Some(RowSet::Node(folded(&name.join(".")))),
        (kind, name) => (kind == "query").then(|| RowSet::Query(query_name(name))),
    }
}

/// The rows that an encoded question names, whatever its datacenter. All names that need none share the node without a name.
pub fn rows(question: &[u8], settings: &Settings) -> Option<RowSet> {
    let named = match name(question, settings)? {
        (NameKind::Zone(_), true) => Some(RowSet::Service("consul".to_owned())),
        (NameKind::Zone(labels), false) => named_by(&labels),
        (NameKind::Reverse(ip), _) => ip.map(|it| RowSet::Address(it.to_canonical())),
        (NameKind::Other, _) => return None,
    };
    Some(named.unwrap_or(RowSet::Node(String::new())))
}

/// The tag that all instances in the answer to an encoded question have.
pub fn tag(question: &[u8], settings: &Settings) -> Option<String> {
    let (NameKind::Zone(labels), false) = name(question, settings)? else { return None };
    let (_, tag) = service_and_tag(service_labels(split(&labels).0)?.0)?;
    // `_udp` counts only if an instance has that tag.
    Some(tag).filter(|tag| !["", "udp"].contains(&&**tag))
}

/// The addresses of a node, which may be host names.
pub fn hosts_of_node(NodeRow { node, .. }: &NodeRow) -> impl Iterator<Item = &String> {
    node.tagged_addresses.get("wan").into_iter().chain([&node.address])
}

/// The same of an instance.
pub fn hosts_of(ServiceRow { service, .. }: &ServiceRow) -> impl Iterator<Item = &String> {
    service.tagged_addresses.get("wan").map(|it| &it.address).into_iter().chain([&service.address])
}

/// Settings that only say which names belong to the zone.
pub fn zone([domain, alt_domain, datacenter]: [String; 3]) -> Settings {
    let (node_ttl, service_ttl, soa, udp_answer_limit, a_record_limit) = Default::default();
    let [only_passing, enable_truncate, disable_compression, node_meta_txt, recurses] = [false; 5];
    Settings {
        domain,
        alt_domain,
        datacenter,
        node_ttl,
        service_ttl,
        soa,
        only_passing,
        enable_truncate,
        disable_compression,
        udp_answer_limit,
        a_record_limit,
        node_meta_txt,
        recurses,
    }
}

/// The rows of `datacenter` to which an address leads, if it is a name of the zone.
pub fn target(host: &str, settings: &Settings, datacenter: &str) -> Option<RowSet> {
    parse_ip(host).is_none().then_some(())?;
    let NameKind::Zone(labels) = NameKind::new(&parse(host)?, settings) else { return None };
    owner(&labels, settings).filter(|it| it.eq_ignore_ascii_case(datacenter))?;
    named_by(&labels)
}

/// Whether a reverse lookup of an address finds this node.
pub fn is_at(node: &NodeRow, ip: IpAddr) -> bool {
    Endpoint::of_node(node).has(ip)
}

/// Picks the rows for a reverse lookup.
pub(crate) fn pick_at(store: &Store, ip: IpAddr, picked: &mut Picked) {
    let nodes = store.nodes().all().filter(|row| is_at(row, ip));
    picked.nodes.extend(nodes.map(|row| folded(&row.node.name)));
    let instances = store.services().all().filter(|row| Endpoint::of_service(&row.service).has(ip));
    instances.for_each(|row| picked.instance(row));
}

/// The address in the EDNS client subnet of a question.
pub(crate) fn subnet(request: &Message) -> Option<IpAddr> {
    let option = request.edns.as_ref()?.option(EdnsCode::Subnet)?;
    if let EdnsOption::Subnet(subnet) = option { Some(subnet.addr()) } else { None }
}

/// Whether an encoded question is answered without a pass over many rows. Over TCP, an answer holds all instances.
pub(crate) fn is_quick(
    answerer: Answerer<'_>,
    question: &[u8],
    settings: &Settings,
    by_datagram: bool,
) -> bool {
    let Answerer { store, memo, caller, translate, .. } = answerer;
    let Some((NameKind::Zone(labels), false)) = name(question, settings) else { return false };
    let (labels, _) = split(&labels);
    let Some((service, port)) = service_labels(labels) else {
        return labels.last().is_none_or(|kind| kind != "query");
    };
    service_and_tag(service).is_none_or(|(name, tag)| {
        let wanted = Wanted { store, caller, settings, translate, name, tag: &tag, port };
        !store.services().has_more_than(name, QUICK_INSTANCES)
            || by_datagram && memo.is_some_and(|memo| wanted.is_ready(memo))
    })
}

/// Whether an address in a view is a name of the zone, and needs further rows.
pub(crate) fn leads_into_zone(view: &Store, settings: &Settings) -> bool {
    let mut hosts =
        view.nodes().all().flat_map(hosts_of_node).chain(view.services().all().flat_map(hosts_of));
    hosts.any(|host| {
        !host.is_empty()
            && parse_ip(host).is_none()
            && parse(host).is_some_and(|name| is_in_zone(&name, settings))
    })
}

pub(crate) fn has_records(answer: &[u8]) -> bool {
    Header::read(&mut BinDecoder::new(answer)).is_ok_and(|header| header.counts.answers > 0)
}
