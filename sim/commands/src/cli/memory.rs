//! Refuses a world that cannot fit, and ends a command before the system kills it for its memory.

use std::io::Write as _;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use uwasa_sim_engine::run::memory::{Footprint, memory_available};

use super::{Console, Exit};

/// The pauses between two looks at the free memory.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// No run takes memory faster, in bytes per millisecond.
const GROWTH_MAX: u64 = 16 << 20;
/// An allocator may take 64 MiB at once.
const RESERVE_MAX: u64 = 96 << 20;

/// Watches the free memory until it is dropped.
#[must_use]
pub(super) struct Watch {
    _alive: Sender<()>,
}

/// `least`: the bytes that the world is sure to need. Above those only the run can tell, whatever the estimate says.
pub(super) fn admit(size: Footprint, least: u64, console: &mut Console) -> Result<Watch, Exit> {
    let (alive, dropped) = channel();
    if let Some(memory) = uwasa_platform::memory::available() {
        let free = memory.bytes;
        if least > free {
            console.error(size.refusal(free));
            return Err(Exit::Failed);
        }
        console.flush();
        // A single allocation can exceed the reserve. Rust then names its size, and aborts.
        uwasa_platform::interrupt::exit_on_abort(Exit::Failed as i32);
        // The allocator's reserves can fill the address space, although a small world fits well into them.
        if !memory.counts_reserves() || size.bytes > free / 2 {
            // Without a thread the run only lacks the advice.
            let _unwatched = std::thread::Builder::new().spawn(move || watch(size, free, &dropped));
        }
    }
    Ok(Watch { _alive: alive })
}

/// `free`: the bytes that were free at the start.
fn watch(size: Footprint, free: u64, dropped: &Receiver<()>) {
    while let Some(left) = memory_available() {
        if left < RESERVE_MAX.min(free / 4) {
            let refusal = size.exhaustion(free);
            let _closed = writeln!(std::io::stderr(), "\nout of memory: {refusal}");
            std::process::exit(Exit::Failed as i32);
        }
        let pause = Duration::from_millis(left / GROWTH_MAX).clamp(PAUSE_MIN, PAUSE_MAX);
        if dropped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}
