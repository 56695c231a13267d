//! What the driver adds to the core. `uwasa-agent` and `uwasa` test it on sockets.

use std::net::Ipv4Addr;
use std::sync::Arc;

use uwasa_core::config::{Identity, Options};
use uwasa_core::keyring::{Key, Keyring};
use uwasa_core::msg::swim::{Ping, Source};
use uwasa_core::wire::seal::NONCE_BYTES;
use uwasa_core::wire::swim::encode_ping;

use super::*;

/// What a node seals after it was cloned, with the rest of its machine, from one that has this seed.
fn nonce_of_a_clone(renewed: bool) -> Vec<u8> {
    let keyring = Keyring::with_primary(Key::new(&[7; 16]).unwrap());
    let options = Options { keyring, verify_incoming: false, ..Options::local() };
    let (config, me) = (Arc::new(options.validate().unwrap()), (Ipv4Addr::LOCALHOST, 1).into());
    let (mut pool, mut out) = (Pool::new(1), Outbox::new());
    let mut cx = Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
    let mut node = Node::new(config, Identity::new("me", me).unwrap(), [9; 32], &mut cx);
    while cx.out.pop().is_some() {}
    if renewed {
        renew_nonces(&mut node, &mut cx);
    }
    let mut bytes = Vec::new();
    let source = Source { addr: b"", port: 0, node: "" };
    encode_ping(&Ping { seq_no: 1, node: "me", source }, &mut bytes);
    node.handle(Input::Datagram { from: (Ipv4Addr::LOCALHOST, 2).into(), bytes: &bytes }, &mut cx);
    while let Some(output) = out.pop() {
        if let Output::Datagram { bytes, .. } = output {
            // The version comes first.
            return bytes[1..=NONCE_BYTES].to_vec();
        }
    }
    panic!("no answer");
}

#[test]
fn a_cloned_machine_does_not_repeat_a_nonce() {
    assert_eq!(nonce_of_a_clone(false), nonce_of_a_clone(false), "all else is the same");
    assert_ne!(nonce_of_a_clone(true), nonce_of_a_clone(true));
}
