//! Refuses a world that cannot fit, and ends a command before the system kills it for its memory.

use std::io::Write as _;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use uwasa_sim_engine::run::memory::{Footprint, memory_available};

use super::{Console, Exit};

const LOOK_EVERY: Duration = Duration::from_millis(50);
/// An allocator may take 64 MiB at once.
const RESERVE_MAX: u64 = 96 << 20;

/// Watches the free memory until it is dropped.
pub(super) struct Watch {
    _alive: Sender<()>,
}

/// `least`: the bytes that the world is sure to need. Between those and its estimate, only the run can tell.
pub(super) fn admit(size: Footprint, least: u64, console: &mut Console) -> Result<Watch, Exit> {
    let (alive, dropped) = channel();
    if let Some(free) = memory_available().filter(|free| size.bytes > free / 2) {
        let refusal = size.refusal(free);
        if least > free {
            console.error(refusal);
            return Err(Exit::Failed);
        }
        console.flush();
        // Without a thread the run only lacks this message.
        let _unwatched = std::thread::Builder::new().spawn(move || {
            while dropped.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                if memory_available().is_some_and(|left| left < RESERVE_MAX.min(free / 8)) {
                    let _closed = writeln!(std::io::stderr(), "\nout of memory: {refusal}");
                    std::process::exit(Exit::Failed as i32);
                }
            }
        });
    }
    Ok(Watch { _alive: alive })
}
