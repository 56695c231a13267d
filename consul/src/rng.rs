//! Random numbers from the operating system, for values that need not be reproducible.

use uuid::{Builder, Uuid};

/// Random bytes.
pub(crate) fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // The system's RNG does not fail once it is initialized.
    let _ = getrandom::fill(&mut bytes);
    bytes
}

/// A random UUID.
pub(crate) fn id() -> Uuid {
    Builder::from_random_bytes(bytes()).into_uuid()
}
