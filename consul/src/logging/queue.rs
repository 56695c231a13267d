//! A thread that writes log lines to a file, so that a slow disk does not stall the tasks that log, such as gossip.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a caller waits for its line. After that nobody waits until the thread has caught up.
const WRITE_TIMEOUT: Duration = Duration::from_millis(20);
/// How long the end of the process waits for the last lines.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes that may wait; further lines are refused, and the log counts them as lost.
const BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// Of the waiting lines and the one that is being written.
    bytes: usize,
    /// Why a line was not written, until a caller is told.
    error: Option<io::Error>,
}

/// Clones are handles to the same queue.
#[derive(Clone, Default)]
pub(crate) struct LogQueue(Arc<(Mutex<State>, Condvar)>);

impl LogQueue {
    /// Starts the thread, which lives as long as the process.
    pub(super) fn start(
        mut write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Self> {
        let queue = Self::default();
        let own = queue.clone();
        std::thread::Builder::new().name("log".to_owned()).spawn(move || {
            loop {
                let waited = own.0.1.wait_while(own.lock(), |state| state.lines.is_empty());
                let line = waited.unwrap_or_else(PoisonError::into_inner).lines.pop_front();
                let line = line.unwrap_or_default();
                let written = write(&line);
                let mut state = own.lock();
                state.bytes -= line.len();
                state.error = written.err();
                own.0.1.notify_all();
            }
        })?;
        Ok(queue)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait<'a>(&self, state: MutexGuard<'a, State>, limit: Duration) -> MutexGuard<'a, State> {
        let waited = self.0.1.wait_timeout_while(state, limit, |state| state.bytes > 0);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Waits, for a limited time, until all lines are written.
    pub(crate) fn drain(&self) {
        drop(self.wait(self.lock(), DRAIN_TIMEOUT));
    }
}

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut state = self.lock();
        let is_behind = state.bytes > 0;
        if is_behind && state.bytes + line.len() > BYTES_MAX {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.0.1.notify_all();
        if !is_behind {
            state = self.wait(state, WRITE_TIMEOUT);
        }
        state.error.take().map_or(Ok(line.len()), Err)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_disk_that_hangs_stalls_no_caller_and_bounds_the_queue() {
        let (disk, written) = mpsc::sync_channel(0);
        let write = move |line: &[u8]| disk.send(line[0]).map_err(io::Error::other);
        let mut queue = LogQueue::start(write).expect("a thread");
        let taken: Vec<bool> =
            (0..5).map(|number| queue.write(&vec![number; BYTES_MAX / 4]).is_ok()).collect();
        assert_eq!(taken, [true, true, true, true, false]);
        assert_eq!(written.iter().take(4).collect::<Vec<_>>(), [0, 1, 2, 3]);
    }
}
