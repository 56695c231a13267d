//! Requests about policies, roles and tokens.

mod expanded;
mod read;
mod read_only;
mod shape;
mod write;

pub(crate) use expanded::Resolver;
pub(crate) use read::{AclCopy, AclRead, Reference};
pub use write::AclWrite;
pub(crate) use write::{AclMutation, AclReply, Links, TokenDraft};
