//! The parts of an agent's local state.

/// A local service or check, by id.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Item {
    /// A service.
    Service(String),
    /// A check.
    Check(String),
}
