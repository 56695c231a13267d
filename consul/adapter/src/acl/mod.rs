//! ACLs: the endpoints that manage them, and the lookup of a caller's rights.

mod logins;
mod objects;
mod resolve;

pub(crate) use objects::{read, write};
pub(crate) use resolve::resolve;
