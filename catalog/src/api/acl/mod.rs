//! Requests about policies, roles and tokens.

mod copy;
mod expanded;
mod read;
mod read_only;
mod shape;
mod write;

pub(crate) use copy::AclCopy;
pub(crate) use expanded::Resolver;
pub(crate) use read::{AclRead, Reference};
pub use write::AclWrite;
pub(crate) use write::{AclMutation, AclReply, Links, TokenDraft};
