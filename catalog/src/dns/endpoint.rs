//! The addresses of a node or service instance: `Address`, and the tagged addresses `lan_ipv4` and `lan_ipv6`.

use std::net::IpAddr;

use hickory_proto::rr::{RData, RecordType};

use crate::entry::Service;
use crate::query::Instance;
use crate::store::NodeRow;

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
        let tagged = |tag: &str| parse_ip(row.node.tagged_addresses.get(tag)?);
        Self::of_host(&row.node.address).with_tagged(tagged)
    }

    /// The addresses that a service has itself, without those of its node.
    pub(super) fn of_service(service: &'a Service) -> Self {
        Self::of_host(&service.address).with_tagged_of(service)
    }

    /// An instance without an `Address` is at the addresses of its node.
    pub(super) fn of_instance(instance: &Instance<'a>) -> Self {
        let service = &instance.row.service;
        if service.address.is_empty() {
            Self::of_node(instance.node).with_tagged_of(service)
        } else {
            Self::of_service(service)
        }
    }

    fn with_tagged_of(self, service: &Service) -> Self {
        self.with_tagged(|tag| parse_ip(&service.tagged_addresses.get(tag)?.address))
    }

    /// A tagged address overrides `Address` in its address family.
    fn with_tagged(self, tagged: impl Fn(&str) -> Option<IpAddr>) -> Self {
        Self {
            host: self.host,
            v4: tagged("lan_ipv4").filter(IpAddr::is_ipv4).or(self.v4),
            v6: tagged("lan_ipv6").filter(IpAddr::is_ipv6).or(self.v6),
        }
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
