//! The released module `sweep`.

pub use crate::study::sweep::*;
