//! Ctrl-C: the first one ends the work and keeps what is finished, the second one ends the process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

/// The signal that ended the work; 0: none.
static HEARD: AtomicI32 = AtomicI32::new(0);

/// Listens from now on. What it returns becomes true with the first signal, and the user is told what comes `then`; the
/// second one ends the process.
pub(super) fn listen(then: &'static str) -> Arc<AtomicBool> {
    let stop = Arc::new(AtomicBool::new(false));
    // Without signals the process ends at once, as any other does.
    #[cfg(unix)]
    let _none = signals::listen(stop.clone(), then);
    #[cfg(not(unix))]
    let _ = then;
    stop
}

/// The exit code that tells of a signal, as shells have it: 130 after Ctrl-C.
pub(super) fn code() -> Option<u8> {
    let signal = HEARD.load(Ordering::Relaxed);
    (signal != 0).then(|| u8::try_from(128 + signal).unwrap_or(u8::MAX))
}

#[cfg(unix)]
mod signals {
    use std::io::{self, Write};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
    use signal_hook::iterator::Signals;

    use super::HEARD;

    pub(super) fn listen(stop: Arc<AtomicBool>, then: &'static str) -> io::Result<()> {
        let ignored = ignored();
        // `nohup`, and scripts for their jobs in the background, turn signals off: they stay off.
        let wanted =
            [SIGINT, SIGTERM, SIGHUP].into_iter().filter(|it| (ignored >> (it - 1)) & 1 == 0);
        let mut signals = Signals::new(wanted)?;
        let hear = move || {
            for signal in signals.forever() {
                if HEARD.swap(signal, Ordering::Relaxed) != 0 {
                    std::process::exit(128 + signal);
                }
                stop.store(true, Ordering::Relaxed);
                // Nobody may be left to hear it.
                let _closed = writeln!(
                    io::stderr().lock(),
                    "\ninterrupted: {then}; press Ctrl-C again to exit at once"
                );
            }
        };
        std::thread::Builder::new().name("signals".into()).spawn(hear)?;
        Ok(())
    }

    /// Signals that this process was started without, one bit each from the lowest, if the system says (Linux does).
    fn ignored() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
    }
}
