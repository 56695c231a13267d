//! Assertions on the state of a server. The simulator evaluates them after every input; `consul` does not.

/// The first assertion that does not hold.
pub(crate) type Checked = Result<(), &'static str>;

pub(crate) fn ensure(holds: bool, assertion: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(assertion) }
}
