//! The state in a backup of Consul. One that is accepted can be loaded, written and read again.
#![no_main]

use libfuzzer_sys::fuzz_target;
use uwasa_consul_core::store::restore::consul::{read, write};

const RECORDED: &[u8] = include_bytes!("../../../consul/core/tests/data/consul-state.bin");

fuzz_target!(|bytes: &[u8]| {
    // Random bytes are rarely a state, so they also stand for edits of a real one.
    let mut edited = RECORDED.to_vec();
    for edit in bytes.chunks_exact(3) {
        edited[usize::from(u16::from_le_bytes([edit[0], edit[1]])) % RECORDED.len()] = edit[2];
    }
    for state in [bytes, &edited] {
        let _ = read(state, &mut |chunk| {
            let (index, mut written) = (chunk.index, Vec::new());
            write(&chunk.store(index), "dc1", &mut written).unwrap();
            read(&written[..], &mut |_| true).unwrap();
            true
        });
    }
});
