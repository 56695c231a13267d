//! The rewriter of HTTP/2's header blocks, which reads a caller's bytes before any authentication.
#![no_main]

#[path = "../../../consul/src/http/http2/fuzz.rs"]
mod fuzz;
#[path = "../../../consul/src/http/http2/rewriter.rs"]
mod rewriter;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    fuzz::run(bytes);
});
