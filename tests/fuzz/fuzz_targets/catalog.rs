//! DNS questions and Raft messages as strangers may send them, and files as a broken disk may give them back.
#![no_main]

use std::time::Duration;

use hickory_proto::op::Message;
use libfuzzer_sys::fuzz_target;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::dns::{self, Outcome, QueryContext, Settings, Source};
use uwasa_consul_core::entry::{Entry, Membership, Peer};
use uwasa_consul_core::raft::RecoveredState;
use uwasa_consul_core::replica::{Input, Output, Replica, Settings as Server};
use uwasa_consul_core::store::{Snapshot, Store};
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

fn resolve(store: &Store, bytes: &[u8]) {
    let settings = Settings {
        domain: "consul".into(),
        alt_domain: "alt".into(),
        datacenter: "dc1".into(),
        node_ttl: 0,
        service_ttl: std::collections::BTreeMap::new(),
        soa: [0; 4],
        only_passing: false,
        enable_truncate: true,
        disable_compression: false,
        udp_answer_limit: 3,
        a_record_limit: 0,
        node_meta_txt: true,
        recurses: false,
    };
    let context = QueryContext { by_datagram: true, at: 0 };
    let Ok(request) = Message::from_vec(bytes) else { return drop(dns::refuse(bytes)) };
    let mut rng = Rng::from_seed([0; 32]);
    let view = (store, Authorizer::open());
    let outcome = dns::answer_as(view, &settings, &request, context, Source::default(), &mut rng);
    if let Some(Outcome::Answer(reply)) = outcome {
        assert!(Message::from_vec(&reply.encode(&request, &settings, context)).is_ok());
    }
}

/// One of three servers receives length-prefixed messages from a peer.
fn receive(mut bytes: &[u8]) {
    let server = Server {
        me: 1,
        peer: Peer::default(),
        cluster: 0,
        election: Duration::from_secs(1),
        voters_min: 3,
        kept: 4,
    };
    let snapshot =
        Snapshot::bootstrap(Membership::voting([1, 2, 3].map(|id| (id, Peer::default()))));
    let opened = Replica::open(server, RecoveredState::new(Some(snapshot)), [0; 32], Instant::ZERO);
    let Ok(mut replica) = opened else { return };
    while let Some((length, rest)) = bytes.split_first() {
        let (message, rest) = rest.split_at(rest.len().min(usize::from(*length)));
        let message = [&[0; 8], message].concat().into();
        replica.handle(Input::Peer { from: 2, bytes: message }, Instant::ZERO);
        for output in replica.take_outputs() {
            if let Output::Store { token: Some(token), .. } = output {
                replica.handle(Input::Stored(token), Instant::ZERO);
            }
        }
        bytes = rest;
    }
}

fuzz_target!(|bytes: &[u8]| {
    let Some((kind, rest)) = bytes.split_first() else { return };
    match kind {
        0..128 => resolve(&Store::default(), rest),
        128..192 => receive(rest),
        _ => {
            let _ = Entry::decode(rest);
            let _ = Snapshot::decode(rest);
        }
    }
});
