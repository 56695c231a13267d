//! The released module `oracle`.

pub use crate::check::oracle::*;
