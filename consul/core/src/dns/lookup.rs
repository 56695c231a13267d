//! Resolves a name in the zone to a node, service, prepared query or address.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use hickory_proto::rr::RecordType;
use uwasa_core::duration;

use super::endpoint::Endpoint;
use super::name::{NameKind, parse};
use super::roster::{self, Roster, Wanted};
use super::route::{owner, query_name, rfc2782, service_and_tag, service_labels, split};
use super::zone::Zone;
use super::{Settings, TTL_MAX};
use crate::entry::{PreparedQuery, QueryOptions};
use crate::query::{self, Failover, Instance, Resolved, Selection};
use crate::store::NodeRow;

/// A name that exists.
pub(super) enum Subject<'a> {
    Node(&'a NodeRow),
    /// A service or prepared query: at least one instance, in the order of the answer.
    Instances {
        instances: Vec<Instance<'a>>,
        ttl: u32,
        /// It is a service, whose instances are in random order and depend on the catalog alone.
        is_service: bool,
    },
    /// A service with at least one instance, of which an answer draws as many as it needs.
    Roster {
        roster: Arc<Roster>,
        ttl: u32,
    },
    /// `HEX.addr`; `None` if the digits are malformed.
    Address(Option<IpAddr>),
}

/// Where a name points. A CNAME never stands beside an address (RFC 1034, 3.6.2), so one instance with an IP address of
/// either family hides all that have only a host name.
pub(super) enum Targets<'a> {
    /// The addresses of the family that was asked; possibly none.
    Addresses(Vec<IpAddr>),
    /// Host names, of which one becomes the CNAME.
    Aliases(Vec<&'a str>),
}

impl<'a> Zone<'a> {
    /// Whether a name belongs to another datacenter than the one that answers.
    pub(super) fn is_elsewhere(&self, labels: &[String]) -> bool {
        owner(labels, self.settings)
            .is_some_and(|owner| !owner.eq_ignore_ascii_case(self.datacenter))
    }

    /// Whether a name is that of a prepared query with a failover policy.
    pub(super) fn may_fail_over(&self, labels: &[String]) -> bool {
        self.named_query(labels).is_some_and(|it| query::may_fail_over(&it.query))
    }

    /// Whether a name is that of a prepared query that runs with its own token.
    pub(super) fn has_own_token(&self, labels: &[String]) -> bool {
        self.named_query(labels).is_some_and(|it| !it.options.token.is_empty())
    }

    fn named_query(&self, labels: &[String]) -> Option<Resolved<'a>> {
        let (_, name) = split(labels).0.split_last().filter(|(kind, _)| *kind == "query")?;
        query::resolve(self.store, &query_name(name)).ok()
    }

    /// What the question itself names.
    pub(super) fn find_asked(
        &mut self,
        labels: &[String],
        failover: Option<&Failover>,
    ) -> Option<Subject<'a>> {
        match failover {
            Some(Failover { query, options, .. }) => {
                let subject = self.prepared(query, options)?;
                Some(self.mark_self_named(subject, labels))
            }
            None => self.find(labels),
        }
    }

    /// `labels` are in lower case and lack the domain. `None`: there is no such name here.
    pub(super) fn find(&mut self, labels: &[String]) -> Option<Subject<'a>> {
        let subject = self.look_up(labels)?;
        Some(self.mark_self_named(subject, labels))
    }

    /// Marks the instances whose address is the name with these labels. A CNAME to that address would be a loop.
    fn mark_self_named(&self, mut subject: Subject<'a>, labels: &[String]) -> Subject<'a> {
        let Subject::Instances { instances, .. } = &mut subject else { return subject };
        for instance in instances {
            let endpoint = Endpoint::of_instance(instance, self.translate);
            // The first label rules out nearly all host names, without the cost of parsing them.
            let first = endpoint.host.split('.').next().unwrap_or_default();
            if endpoint.is_alias()
                && labels.first().is_some_and(|label| label.eq_ignore_ascii_case(first))
                && let Some(host) = parse(endpoint.host)
                && let NameKind::Zone(named) = NameKind::new(&host, self.settings)
            {
                instance.is_self_named = named == labels;
            }
        }
        subject
    }

    fn look_up(&mut self, labels: &[String]) -> Option<Subject<'a>> {
        self.cost += 1;
        if self.is_elsewhere(labels) {
            return None;
        }
        let (labels, _) = split(labels);
        if let Some((service, port)) = service_labels(labels) {
            return self.service(service, port);
        }
        let (word, name) = labels.split_last().filter(|(_, name)| !name.is_empty())?;
        match word.as_str() {
            "node" => self
                .store
                .nodes()
                .get(&name.join("."))
                .filter(|row| self.shows(row, None))
                .map(Subject::Node),
            "query" => {
                let Resolved { query, options, .. } =
                    query::resolve(self.store, &query_name(name)).ok()?;
                self.prepared(&query, &options)
            }
            "addr" => Some(Subject::Address(hex_address(name))),
            _ => None,
        }
    }

    /// `web`, `v1.web` or `_web._v1`; with `port`, only the instances that have a port of that name.
    fn service(&mut self, labels: &[String], port: Option<&str>) -> Option<Subject<'a>> {
        let Self { store, caller, settings, translate, .. } = *self;
        let (name, tag) = service_and_tag(labels)?;
        let mut wanted = Wanted { store, caller, settings, translate, name, tag: &tag, port };
        let memo = self.memo.filter(|_| store.services().has_more_than(name, roster::FEW));
        if matches!(rfc2782(labels), Some((_, "udp"))) && !wanted.is_tagged(memo) {
            wanted.tag = "";
        }
        let ttl = service_ttl(settings, name);
        if let Some(roster) = memo.map(|memo| wanted.roster(memo))
            && !roster.names_own_service
        {
            self.cost += roster.examined;
            return (!roster.is_empty).then_some(Subject::Roster { roster, ttl });
        }
        let instances = self.shuffled(wanted.select(&mut store.services().named(name)))?;
        Some(Subject::Instances { instances, ttl, is_service: true })
    }

    fn prepared(&mut self, query: &PreparedQuery, options: &QueryOptions) -> Option<Subject<'a>> {
        let selection = query::execute(self.store, query, &options.ignore_check_ids);
        let mut instances = self.shuffled(selection)?;
        query::sort_by_distance(self.store, &mut instances, &query.near, self.source);
        let seconds = duration::parse(&query.ttl).map(|nanoseconds| nanoseconds / 1_000_000_000);
        let own = seconds.ok().and_then(|seconds| u32::try_from(seconds.min(TTL_MAX.into())).ok());
        let ttl = own.unwrap_or_else(|| service_ttl(self.settings, &query.service));
        Some(Subject::Instances { instances, ttl, is_service: false })
    }

    fn shuffled(&mut self, selection: Selection<'a>) -> Option<Vec<Instance<'a>>> {
        let Selection { mut instances, examined } = selection;
        self.cost += examined;
        instances.retain(|one| self.shows(one.node, Some(one.row)));
        self.rng.shuffle(&mut instances);
        (!instances.is_empty()).then_some(instances)
    }

    /// Where a name points for a question of type `kind`, with the TTL of its records.
    pub(super) fn targets(
        &mut self,
        subject: &Subject<'a>,
        kind: RecordType,
    ) -> (u32, Targets<'a>) {
        let node_ttl = self.settings.node_ttl;
        let most = match self.settings.a_record_limit {
            0 => self.capacity,
            limit => limit.min(self.capacity),
        };
        let (ttl, limit, endpoints) = match subject {
            Subject::Roster { roster, ttl } if roster.has_addresses => {
                return (
                    *ttl,
                    Targets::Addresses(roster::draw(roster.addresses(kind), most, self.rng)),
                );
            }
            Subject::Roster { roster, ttl } => {
                // Any name outside the zone ends the search for a chain.
                let count = if roster.leads_into_zone { usize::MAX } else { 1 };
                let instances = roster.draw_instances(self.store, count, self.rng);
                return self
                    .targets(&Subject::Instances { instances, ttl: *ttl, is_service: true }, kind);
            }
            Subject::Address(ip) => {
                let addresses = Endpoint::of_ip(*ip, "").addresses(kind);
                return (node_ttl, Targets::Addresses(addresses.collect()));
            }
            Subject::Node(row) => {
                let wan = self.translate.then(|| Endpoint::of_node_in_wan(row)).flatten();
                (node_ttl, self.capacity, vec![wan.unwrap_or_else(|| Endpoint::of_node(row))])
            }
            Subject::Instances { instances, ttl, .. } => {
                let endpoints =
                    instances.iter().map(|one| Endpoint::of_instance(one, self.translate));
                (*ttl, most, endpoints.collect())
            }
        };
        if endpoints.iter().all(|endpoint| endpoint.is_alias()) {
            return (ttl, Targets::Aliases(endpoints.iter().map(|one| one.host).collect()));
        }
        let mut seen = BTreeSet::new();
        let addresses = endpoints.iter().flat_map(|endpoint| endpoint.addresses(kind));
        (ttl, Targets::Addresses(addresses.filter(|ip| seen.insert(*ip)).take(limit).collect()))
    }
}

fn hex_address(labels: &[String]) -> Option<IpAddr> {
    let [digits] = labels else { return None };
    let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    match digits.len() {
        8 if is_hex => Some(Ipv4Addr::from(u32::from_str_radix(digits, 16).ok()?).into()),
        32 if is_hex => Some(Ipv6Addr::from(u128::from_str_radix(digits, 16).ok()?).into()),
        _ => None,
    }
}

/// The TTL for the exact name, else for the longest `prefix*`; names match in any case.
fn service_ttl(settings: &Settings, name: &str) -> u32 {
    let matches = settings.service_ttl.iter().filter_map(|(pattern, ttl)| {
        let precision = match pattern.strip_suffix('*') {
            Some(prefix) => {
                name.get(..prefix.len())?.eq_ignore_ascii_case(prefix).then_some(prefix.len())
            }
            None => name.eq_ignore_ascii_case(pattern).then_some(usize::MAX),
        };
        Some((precision?, *ttl))
    });
    matches.max().map_or(0, |(_, ttl)| ttl.min(TTL_MAX))
}
