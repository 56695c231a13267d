//! DNS questions and Raft messages as strangers may send them, and files as a broken disk may give them back.
#![no_main]

use std::time::Duration;

use hickory_proto::op::Message;
use libfuzzer_sys::fuzz_target;
use uwasa_catalog::consensus::Past;
use uwasa_catalog::dns::{self, Came, Outcome, Settings};
use uwasa_catalog::entry::{Entry, Peer, Servers};
use uwasa_catalog::replica::{Input, Output, Replica, Settings as Server};
use uwasa_catalog::store::{Image, Store};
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
    let came = Came { by_datagram: true, at: 0 };
    let Ok(request) = Message::from_vec(bytes) else { return drop(dns::refuse(bytes)) };
    let mut rng = Rng::from_seed([0; 32]);
    if let Some(Outcome::Answer(reply)) = dns::answer(store, &settings, &request, came, &mut rng) {
        assert!(Message::from_vec(&reply.encode(&request, &settings, came)).is_ok());
    }
}

/// A server of three hears the others; messages are told apart by their lengths.
fn hear(mut bytes: &[u8]) {
    let server = Server {
        me: 1,
        peer: Peer::default(),
        cluster: 0,
        election: Duration::from_secs(1),
        voters_min: 3,
        kept: 4,
    };
    let image = Image::founding(Servers::voting([1, 2, 3].map(|id| (id, Peer::default()))));
    let opened = Replica::open(server, Past::new(Some(image)), [0; 32], Instant::ZERO);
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
        128..192 => hear(rest),
        _ => {
            let _ = Entry::decode(rest);
            let _ = Image::decode(rest);
        }
    }
});
