//! The request for a certificate, which anybody who reaches port 8300 can send.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let _ = uwasa_consul_adapter::sign::fuzz_request(bytes);
});
