//! The messages of the server port (8300). Their serde field and variant names are the wire format.
//!
//! The protocol is Uwasa's own, not Consul's. One connection carries Raft messages, bootstrap messages and RPCs.

mod acl;
mod body;
mod call;
mod hello;
mod message;
mod screen;

pub use acl::{Credential, Invalidation, ResolveCall};
pub use call::{BackupCall, DnsQuestion, GossipCall, RpcRequest, RpcResponse, Staleness};
pub use hello::{Hello, LEVEL};
pub use message::Message;
pub use message::Progress;
pub use screen::{LargeCall, Screen, Screened};
