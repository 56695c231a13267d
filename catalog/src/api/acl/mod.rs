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
#[doc(hidden)]
pub use expanded::Resolver;
#[doc(hidden)]
pub use login::LoginRead;
#[doc(hidden)]
pub use read::{AclRead, Reference};
#[doc(hidden)]
pub use template::TemplateRead;
pub use write::AclWrite;
#[doc(hidden)]
pub use write::{AclMutation, Links, TokenDraft};
pub(crate) use written::AclReply;
