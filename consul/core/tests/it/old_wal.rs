//! A replica reads the WAL of an earlier release.

use std::time::Duration;

use bytes::Bytes;
use uwasa_consul_core::entry::Peer;
use uwasa_consul_core::raft::RecoveredState;
use uwasa_consul_core::replica::{Input, Output, Replica, Settings};
use uwasa_core::time::Instant;

#[test]
fn a_wal_of_format_1_opens_and_its_server_leads() {
    let file = include_bytes!("../../../tests/data/format-1/server/log-00000000000000000001");
    let mut recovered = RecoveredState::new(None);
    recovered.read(&Bytes::from_static(file), u64::MAX).expect("no corruption");
    let last = recovered.last();
    let settings = Settings {
        me: 1,
        peer: Peer::default(),
        cluster: 7,
        election: Duration::from_secs(1),
        voters_min: 1,
        kept: 50,
    };
    let mut server = Replica::open(settings, recovered, [1; 32], Instant::ZERO).expect("it opens");
    let colour = server.store().keys().get(b"colour").map(|row| row.value.to_vec());
    assert_eq!(colour.as_deref(), Some(&b"blue"[..]));
    while let Some(token) = server.take_outputs().iter().find_map(|output| match output {
        Output::Store { token, .. } => *token,
        _ => None,
    }) {
        server.handle(Input::Stored(token), Instant::ZERO);
    }
    assert!(server.is_leader(), "it is alone");
    assert_eq!(server.store().index(), last + 1);
}
