//! Planted bugs, which prove that the simulator's checkers find what they claim to find.
//!
//! The bugs sit in the code that ships. Without the feature `mutants` none can be turned on, and the compiler removes them.

pub use uwasa_consul_types::Mutant;

/// The bug that is planted, if any.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Planted(Option<Mutant>);

impl Planted {
    /// Plants this bug. It has no effect without the feature `mutants`.
    #[must_use]
    pub const fn new(mutant: Option<Mutant>) -> Self {
        Self(mutant)
    }

    /// Whether this bug is planted.
    #[must_use]
    pub fn is(self, mutant: Mutant) -> bool {
        cfg!(feature = "mutants") && self.0 == Some(mutant)
    }
}
