//! The addresses of a node or service instance: `Address` and the tagged addresses.

use std::net::IpAddr;

use hickory_proto::rr::{RData, RecordType};

use crate::entry::Service;
use crate::query::Instance;
use crate::store::NodeRow;

/// The tags of the IPv4 and IPv6 addresses.
const LAN: [&str; 2] = ["lan_ipv4", "lan_ipv6"];
const WAN: [&str; 2] = ["wan_ipv4", "wan_ipv6"];

/// The addresses of a node or instance.
#[derive(Clone, Copy)]
pub(super) struct Endpoint<'a> {
    /// Its `Address`: an IP address or a host name.
    pub(super) host: &'a str,
    v4: Option<IpAddr>,
    v6: Option<IpAddr>,
}

pub(super) fn parse_ip(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// The data of an A or AAAA record.
pub(super) fn address_data(ip: IpAddr) -> RData {
    match ip {
        IpAddr::V4(ip) => RData::A(ip.into()),
        IpAddr::V6(ip) => RData::AAAA(ip.into()),
    }
}

impl<'a> Endpoint<'a> {
    pub(super) fn of_host(host: &'a str) -> Self {
        Self::of_ip(parse_ip(host), host)
    }

    pub(super) fn of_ip(ip: Option<IpAddr>, host: &'a str) -> Self {
        Self { host, v4: ip.filter(IpAddr::is_ipv4), v6: ip.filter(IpAddr::is_ipv6) }
    }

    pub(super) fn of_node(row: &'a NodeRow) -> Self {
        Self::of_host(&row.node.address).with_tagged_of_node(LAN, row)
    }

    /// `None` if the node has no tagged address `wan`.
    pub(super) fn of_node_in_wan(row: &'a NodeRow) -> Option<Self> {
        let host = row.node.tagged_addresses.get("wan").filter(|host| !host.is_empty())?;
        Some(Self::of_host(host).with_tagged_of_node(WAN, row))
    }

    /// The addresses that a service has itself, without those of its node.
    pub(super) fn of_service(service: &'a Service) -> Self {
        Self::of_host(&service.address).with_tagged_of(LAN, service)
    }

    /// An instance without an `Address` is at the addresses of its node. `translate` prefers WAN addresses.
    pub(super) fn of_instance(instance: &Instance<'a>, translate: bool) -> Self {
        let service = &instance.row.service;
        if instance.is_self_named {
            let wan = translate.then(|| Self::of_node_in_wan(instance.node)).flatten();
            wan.unwrap_or_else(|| Self::of_node(instance.node))
        } else if let Some(endpoint) =
            translate.then(|| Self::of_instance_in_wan(instance)).flatten()
        {
            endpoint
        } else if service.address.is_empty() {
            Self::of_node(instance.node).with_tagged_of(LAN, service)
        } else {
            Self::of_service(service)
        }
    }

    fn of_instance_in_wan(instance: &Instance<'a>) -> Option<Self> {
        let service = &instance.row.service;
        match service.tagged_addresses.get("wan").filter(|wan| !wan.address.is_empty()) {
            // Agents fill `wan_ipv4` and `wan_ipv6` with `Address`, so they must not override this one.
            Some(wan) => Some(Self::of_host(&wan.address)),
            None if service.address.is_empty() => Self::of_node_in_wan(instance.node),
            None => None,
        }
    }

    fn with_tagged_of_node(self, tags: [&str; 2], row: &NodeRow) -> Self {
        self.with_tagged(tags.map(|tag| parse_ip(row.node.tagged_addresses.get(tag)?)))
    }

    fn with_tagged_of(self, tags: [&str; 2], service: &Service) -> Self {
        self.with_tagged(tags.map(|tag| parse_ip(&service.tagged_addresses.get(tag)?.address)))
    }

    /// A tagged address overrides `Address` in its address family.
    fn with_tagged(self, [v4, v6]: [Option<IpAddr>; 2]) -> Self {
        Self {
            host: self.host,
            v4: v4.filter(IpAddr::is_ipv4).or(self.v4),
            v6: v6.filter(IpAddr::is_ipv6).or(self.v6),
        }
    }

    pub(super) fn without_host(self) -> Endpoint<'static> {
        Endpoint { host: "", v4: self.v4, v6: self.v6 }
    }

    /// Whether it has only a host name, and so answers with a CNAME.
    pub(super) fn is_alias(self) -> bool {
        self.v4.is_none() && self.v6.is_none()
    }

    /// Whether one of its addresses is `ip`.
    pub(super) fn has(self, ip: IpAddr) -> bool {
        [self.v4, self.v6, parse_ip(self.host)].contains(&Some(ip))
    }

    /// The addresses for a question of this type.
    pub(super) fn addresses(self, kind: RecordType) -> impl Iterator<Item = IpAddr> + use<> {
        let v4 = self.v4.filter(|_| kind != RecordType::AAAA);
        let v6 = self.v6.filter(|_| kind != RecordType::A);
        v4.into_iter().chain(v6)
    }
}
