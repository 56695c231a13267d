//! Accidents that befall agents where people run them: one subject a file, each test named after what went wrong.
//!
//! Whole programs, on loopback addresses or on machines of the test's own (`hosts.rs`). `UWASA_TRANSCRIPT_BIN` names
//! another program to be tested in place of ours.

mod addresses;
mod commands;
mod files;
mod flight;
mod hosts;
mod identity;
mod logs;
mod restarts;
mod scripts;
mod seeds;
mod signals;
mod why;
