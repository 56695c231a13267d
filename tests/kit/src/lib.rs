//! Test support that several crates share. It depends on none of them, and panics on any failure unless it returns an error.

#[cfg(feature = "browser")]
pub mod browser;
pub mod campaign;
#[cfg(all(feature = "namespace", target_os = "linux"))]
pub mod namespace;
#[cfg(feature = "portable")]
pub mod portable;
pub mod process;
pub mod program;
#[cfg(all(feature = "signals", unix))]
pub mod strace;
pub mod wait;

use std::io::{self, Write as _};

/// Reports that the current test is skipped. Fails it instead if the environment variable `required` is `1`.
pub fn skip(required: &str, reason: &str) {
    assert!(std::env::var_os(required).is_none_or(|it| it != "1"), "{required}=1, but {reason}");
    report_skip(reason);
}

/// Reports that the current test is skipped for a reason that CI accepts too, such as a network without multicast.
pub fn report_skip(reason: &str) {
    let thread = std::thread::current();
    // The test harness would swallow `eprintln!`.
    let _ = writeln!(io::stderr(), "skipped {}: {reason}", thread.name().unwrap_or("a test"));
}
