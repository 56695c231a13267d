//! The released module `expect`.

pub use crate::base::nanos_text as seconds;
pub use crate::results::expect::*;
