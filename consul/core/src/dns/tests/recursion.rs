//! Chains that cross the border of the zone.

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{RData, Record, RecordType};

use super::{A, SRV, Server, UDP, assert_is_chain, data, question};
use crate::dns::Completion;
use crate::dns::endpoint::address_data;
use crate::dns::name::parse;

/// Names with their address or CNAME target.
type Hosts<'a> = &'a [(&'a str, &'a str)];

pub(super) fn record(&(name, value): &(&str, &str)) -> Record {
    let alias = || RData::CNAME(CNAME(parse(value).unwrap()));
    Record::from_rdata(
        parse(name).unwrap(),
        60,
        value.parse().map_or_else(|_| alias(), address_data),
    )
}

/// The answer of a recursor that does not follow CNAMEs by itself unless `is_thorough`; then it sends all that it knows.
fn recursor(hosts: Hosts<'_>, is_thorough: bool, query: &Query) -> Vec<u8> {
    let mut answer = Message::query().into_response();
    answer.add_query(query.clone());
    let records = hosts.iter().map(record);
    answer.add_answers(records.filter(|record| is_thorough || record.name == *query.name()));
    if answer.answers.is_empty() {
        answer.metadata.response_code = ResponseCode::NXDomain;
    }
    answer.to_vec().unwrap()
}

impl Server {
    /// Does what the agent does. `outside`: the recursor's answer, if it gives one.
    fn resolve(
        &mut self,
        name: &str,
        kind: RecordType,
        outside: impl Fn(&Query) -> Option<Vec<u8>>,
    ) -> Message {
        let (request, settings) = (question(name, kind), self.settings.clone());
        let first = self.bytes(&request, UDP).or_else(|| outside(&request.queries[0])).unwrap();
        let Some(mut completion) = Completion::new(&first, &settings) else {
            return Message::from_vec(&first).unwrap();
        };
        while let Some(lookup) = completion.lookups(&settings).pop() {
            let answer = if lookup.is_in_zone {
                self.bytes(&question(&lookup.query.name().to_string(), kind), UDP)
            } else {
                outside(&lookup.query)
            };
            completion.add(&lookup, answer.as_deref(), &settings);
        }
        let bytes = completion.encode(&request, &settings, UDP);
        assert!(bytes.len() <= 512);
        Message::from_vec(&bytes).unwrap()
    }
}

#[test]
fn an_outside_chain_is_followed_to_its_address_whatever_the_limits() {
    let hosts = [
        ("c.test", "d.test"),
        ("A.test", "b.test"),
        ("b.test", "C.test"),
        ("unrelated.test", "10.6.6.6"),
        ("d.test", "10.1.1.1"),
        ("d.test", "10.1.1.2"),
    ];
    let mut server = Server::new();
    server.settings.a_record_limit = 1;
    server.catalog.instance("shop", "inner.service.consul");
    server.catalog.instance("inner", "a.test");
    for is_thorough in [false, true] {
        let outside = |query: &Query| Some(recursor(&hosts, is_thorough, query));
        let answer = server.resolve("shop.service.consul", A, outside);
        assert_is_chain(&answer);
        assert_eq!(data(&answer.answers)[4..], ["d.test.", "10.1.1.1"]);
    }
}

#[test]
fn a_chain_that_comes_back_is_answered_by_the_catalog_and_may_not_loop() {
    let hosts = [
        ("back.test", "web.service.consul"),
        ("web.service.consul", "10.6.6.6"),
        ("loop.test", "loop.service.consul"),
    ];
    let outside = |query: &Query| Some(recursor(&hosts, true, query));
    let mut server = Server::new();
    server.catalog.instance("web", "10.0.0.1");
    server.catalog.instance("shop", "back.test");
    server.catalog.instance("loop", "loop.test");
    for name in ["shop.service.consul", "back.test"] {
        let answer = server.resolve(name, A, outside);
        assert_is_chain(&answer);
        assert_eq!(data(&answer.answers).last().unwrap(), "10.0.0.1", "{name}");
    }
    for name in ["loop.service.consul", "loop.test"] {
        assert_eq!(
            server.resolve(name, A, outside).response_code,
            ResponseCode::ServFail,
            "{name}"
        );
    }
}

#[test]
fn an_unknown_target_is_nxdomain_and_a_dead_recursor_leaves_the_cname() {
    let mut server = Server::new();
    server.catalog.instance("db", "db.test");
    let answer = server.resolve("db.service.consul", A, |query| Some(recursor(&[], true, query)));
    assert_eq!((answer.response_code, answer.answers.len()), (ResponseCode::NXDomain, 1));
    let answer = server.resolve("db.service.consul", A, |_| None);
    assert_eq!((answer.response_code, answer.answers.len()), (ResponseCode::NoError, 1));
}

#[test]
fn every_outside_srv_target_gets_its_address() {
    let hosts = [("one.test", "10.1.1.1"), ("two.test", "10.1.1.2"), ("three.test", "10.1.1.3")];
    let mut server = Server::new();
    server.catalog.node("far", "three.test", "other");
    for target in ["one.test", "two.test", "far.node.consul"] {
        server.catalog.instance("db", target);
    }
    let answer =
        server.resolve("db.service.consul", SRV, |query| Some(recursor(&hosts, true, query)));
    let mut found = data(&answer.additionals);
    found.sort();
    assert_eq!(found, ["10.1.1.1", "10.1.1.2", "10.1.1.3", "three.test."]);
}
