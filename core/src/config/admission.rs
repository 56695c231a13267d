//! Admission of members. It separates pools that share a key, such as those of two datacenters.

use core::fmt;
use core::panic::RefUnwindSafe;
use std::sync::Arc;

/// A member that asks to be admitted.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Candidate<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its gossip port.
    pub port: u16,
    /// Its encoded tags.
    pub meta: &'a [u8],
}

type Rule = dyn Fn(Candidate<'_>) -> Option<String> + Send + Sync + RefUnwindSafe;

/// Returns why a candidate is refused.
#[derive(Clone)]
pub(super) struct Admission(pub(super) Arc<Rule>);

impl PartialEq for Admission {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Admission")
    }
}
