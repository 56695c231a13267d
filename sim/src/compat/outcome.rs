//! The released module `outcome`.

pub use crate::results::outcome::*;
