//! Ctrl-C: the first one ends the work and keeps what is finished, the second one ends the process.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

/// The signal that ended the work; 0: none.
static HEARD: AtomicI32 = AtomicI32::new(0);

/// Listens from now on. What it returns becomes true with the first signal, and the user is told what comes `then`; the
/// second one ends the process.
pub fn listen(then: &'static str) -> Arc<AtomicBool> {
    let stop = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&stop);
    // Without signals the process ends at once, as any other does.
    let _none = uwasa_platform::interrupt::on_signal(move |signal| {
        if HEARD.swap(signal, Ordering::Relaxed) != 0 {
            std::process::exit(128 + signal);
        }
        flag.store(true, Ordering::Relaxed);
        // Standard error may be closed.
        let _closed = writeln!(
            io::stderr().lock(),
            "\ninterrupted: {then}; press Ctrl-C again to exit at once"
        );
    });
    stop
}

/// The exit code that tells of a signal, as shells have it: 130 after Ctrl-C.
pub(super) fn code() -> Option<u8> {
    let signal = HEARD.load(Ordering::Relaxed);
    (signal != 0).then(|| u8::try_from(128 + signal).unwrap_or(u8::MAX))
}
