//! Helpers that the test modules share.

pub(crate) mod agent;
pub(crate) mod authority;
pub(crate) mod cluster;
pub(crate) mod fixtures;
pub(crate) mod packet;
pub(crate) mod protocol;
pub(crate) mod value;
