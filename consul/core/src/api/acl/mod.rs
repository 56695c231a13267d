//! Requests about policies, roles, tokens, auth methods and binding rules.

mod copy;
mod expanded;
mod login;
mod read;
mod read_only;
mod shape;
mod template;
mod write;
mod written;

pub(crate) use copy::AclCopy;
pub use expanded::Resolver;
pub use login::LoginRead;
pub use read::{AclRead, Reference};
pub use template::TemplateRead;
pub use write::AclWrite;
pub use write::{AclMutation, Links, TokenDraft};
pub(crate) use written::AclReply;
