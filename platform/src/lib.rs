//! The platform layer: all that differs between operating systems. It is internal, and may change in any release.
//!
//! What only the agents need is in `uwasa-platform-runtime`, so that `sim` builds without Tokio.

#[cfg(feature = "program")]
pub mod encoding;
pub mod fs;
#[cfg(any(unix, windows))]
#[cfg(feature = "program")]
pub mod interrupt;
pub mod memory;
#[cfg(any(unix, windows))]
#[cfg(feature = "program")]
pub mod process;
pub mod quote;
#[cfg(any(unix, windows))]
#[cfg(feature = "program")]
pub mod terminal;

use std::sync::LazyLock;

/// Whether a server may rely on its data directory. Windows cannot sync a directory as POSIX does.
pub const SUPPORTS_PERSISTENT_SERVERS: bool = cfg!(unix);

/// Whether to use the interfaces that only Linux has. With `UWASA_PORTABLE=1`, Linux runs the code of the other Unix systems.
#[must_use]
pub fn uses_linux_paths() -> bool {
    static PORTABLE: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("UWASA_PORTABLE").is_some_and(|value| value == "1"));
    cfg!(target_os = "linux") && !*PORTABLE
}
