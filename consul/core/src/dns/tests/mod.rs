//! Questions and answers on the wire, against a catalog and a recursor that are values.

mod cache;
mod chains;
mod records;
mod recursion;
mod roster;

use std::collections::BTreeMap;

use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{Record, RecordType};
use uwasa_core::rng::Rng;

use super::name::parse;
use super::{Outcome, QueryContext, Settings, Source, answer_as, answer_shared};
use crate::acl::Authorizer;
use crate::http::testing::Catalog;
use crate::memo::Memo;

pub(crate) const A: RecordType = RecordType::A;
const AAAA: RecordType = RecordType::AAAA;
const SRV: RecordType = RecordType::SRV;
const UDP: QueryContext = QueryContext { by_datagram: true, at: 0 };
const TCP: QueryContext = QueryContext { by_datagram: false, at: 0 };

pub(crate) fn settings() -> Settings {
    Settings {
        domain: "consul".into(),
        alt_domain: String::new(),
        datacenter: "dc1".into(),
        node_ttl: 0,
        service_ttl: BTreeMap::new(),
        soa: [1; 4],
        only_passing: false,
        enable_truncate: false,
        disable_compression: false,
        udp_answer_limit: 3,
        a_record_limit: 0,
        node_meta_txt: true,
        recurses: true,
    }
}

struct Server {
    catalog: Catalog,
    settings: Settings,
    rng: Rng,
    memo: Option<Memo>,
}

impl Server {
    fn new() -> Self {
        let settings = settings();
        Self {
            catalog: Catalog::default(),
            memo: Some(Memo::default()),
            settings,
            rng: Rng::from_seed([7; 32]),
        }
    }

    /// The catalog's answer; `None`: the question is forwarded.
    fn bytes(&mut self, request: &Message, context: QueryContext) -> Option<Vec<u8>> {
        let (store, source) =
            (&self.catalog.store, Source::new("agent", Some([10, 0, 0, 2].into())));
        match answer_shared(
            (store, &self.catalog.caller, self.memo.as_ref()),
            &self.settings,
            request,
            context,
            source,
            &mut self.rng,
        )
        .unwrap()
        {
            Outcome::Answer(reply) => Some(reply.encode(request, &self.settings, context)),
            Outcome::Forward => None,
        }
    }

    fn send(&mut self, request: &Message, context: QueryContext) -> Message {
        Message::from_vec(&self.bytes(request, context).unwrap()).unwrap()
    }

    /// Asks over UDP without EDNS.
    fn ask(&mut self, name: &str, kind: RecordType) -> Message {
        self.send(&question(name, kind), UDP)
    }
}

pub(crate) fn question(name: &str, kind: RecordType) -> Message {
    let mut message = Message::query();
    message.add_query(Query::query(parse(name).unwrap(), kind));
    message
}

fn with_edns(mut message: Message, change: impl FnOnce(&mut Edns)) -> Message {
    change(message.edns.insert(Edns::new()));
    message
}

/// The data of records as text.
fn data(records: &[Record]) -> Vec<String> {
    records.iter().map(|record| record.data.to_string()).collect()
}

fn has_soa(answer: &Message) -> bool {
    answer.authorities.iter().any(|record| record.record_type() == RecordType::SOA)
}

/// Asserts that the answer section leads, name by name, from the question to its other records.
fn assert_is_chain(answer: &Message) {
    let mut name = answer.queries[0].name().clone();
    for record in &answer.answers {
        assert_eq!(record.name, name, "{answer}");
        if let hickory_proto::rr::RData::CNAME(target) = &record.data {
            name = target.0.clone();
        }
    }
}
