//! The sans-IO core of the `consul` agent: Raft, the state store (nodes, services, checks, KV, sessions, prepared
//! queries and ACLs), the agent's local state, and the HTTP and DNS interfaces to them.
//!
//! An [`entry::Entry`] is one command in the Raft log; a [`store::Store`] is the state after applying the entries in
//! order. Every server must reach the same state, so applying reads no clock and no RNG: the time and new ids come with
//! the entry.
//!
//! ```
//! use bytes::Bytes;
//! use uwasa_consul_core::entry::{Change, Entry, KeyChange};
//! use uwasa_consul_core::store::{Applied, Store};
//!
//! let mut store = Store::default();
//! let key = Bytes::from_static(b"config/colour");
//! let set = KeyChange::Set { value: Bytes::from_static(b"blue"), flags: 0 };
//! let applied = store.apply(2, &Entry { at: 0, change: Change::Key { key: key.clone(), change: set } });
//! assert_eq!(applied, Applied::Change(Ok(true)));
//! assert_eq!(store.keys().get(&key).map(|row| &row.value[..]), Some(&b"blue"[..]));
//! ```

#![allow(
    missing_docs,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]
#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "most code picks one kind of JSON value, record or outcome, and treats the others alike"
)]

pub mod acl;
pub mod action;
pub mod agent;
pub mod api;
pub mod auto_encrypt;
pub mod cache_sizes;
pub mod dns;
pub mod doctor;
pub mod egress;
pub mod entry;
pub mod fields;
pub mod filter;
mod footprint;
pub mod headroom;
pub mod health;
pub mod http;
mod invariant;
mod json;
pub mod jwt;
pub mod local;
pub mod lock;
pub mod login;
pub mod memo;
pub mod mutant;
mod proxy;
mod query;
pub mod raft;
pub mod replica;
pub mod request_log;
pub mod rpc;
pub mod server;
pub mod storage;
pub mod store;
pub mod syntax;
mod unpack;
