//! Requests about policies, roles and tokens.

mod read;
mod shape;
mod write;

pub(crate) use read::{AclCopy, AclRead, Reference};
pub use write::AclWrite;
pub(crate) use write::{AclMutation, AclReply, Links, TokenDraft};
