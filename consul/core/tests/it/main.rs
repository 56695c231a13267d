//! Tests of the crate's public API. They run in virtual time.
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::wildcard_enum_match_arm,
    reason = "a test may panic on an unexpected value"
)]

mod history;
mod log_format;
mod old_wal;
mod properties;
