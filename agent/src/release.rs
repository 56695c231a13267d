//! The release number and commit of the running program.

use std::sync::OnceLock;

/// Uwasa's release number, as opposed to the version of Serf or Consul that a program reports.
pub const NUMBER: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Called by `main` before anything else. As a constant here, the commit would recompile the libraries whenever it changes.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The commit that the program was built from, or `unknown`.
#[must_use]
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or("unknown")
}
