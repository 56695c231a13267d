//! Released names that our own code no longer uses. Each is re-exported at its released path.

pub use crate::daemon as life;
