//! Polling until something has happened.

use std::fmt::Debug;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The timeout of a wait. It is generous, so that a busy machine fails no test.
pub const DEADLINE: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// The result of one attempt: `true`, `Some` and `Ok` end a wait.
pub trait Attempt {
    /// What a success carries.
    type Value;

    /// Whether the wait is over.
    fn is_success(&self) -> bool;

    /// The value of a success. Panics with `message` and the error otherwise.
    #[track_caller]
    fn expect_success(self, message: &str) -> Self::Value;
}

impl Attempt for bool {
    type Value = ();

    fn is_success(&self) -> bool {
        *self
    }

    fn expect_success(self, message: &str) {
        assert!(self, "{message}");
    }
}

impl<T> Attempt for Option<T> {
    type Value = T;

    fn is_success(&self) -> bool {
        self.is_some()
    }

    fn expect_success(self, message: &str) -> T {
        self.expect(message)
    }
}

impl<T, E: Debug> Attempt for Result<T, E> {
    type Value = T;

    fn is_success(&self) -> bool {
        self.is_ok()
    }

    fn expect_success(self, message: &str) -> T {
        self.expect(message)
    }
}

/// Repeats an attempt until it succeeds. After [`DEADLINE`] it panics with `what` and the last error.
#[track_caller]
pub fn wait_for<A: Attempt>(what: &str, attempt: impl FnMut() -> A) -> A::Value {
    wait_within(DEADLINE, what, attempt)
}

/// Like [`wait_for`], with another timeout.
#[track_caller]
pub fn wait_within<A: Attempt>(
    timeout: Duration,
    what: &str,
    attempt: impl FnMut() -> A,
) -> A::Value {
    poll(timeout, attempt).expect_success(&format!("not within {timeout:?}: {what}"))
}

/// Repeats an attempt until it succeeds or the time is over, and returns the last result.
///
/// The pause grows with the time so far, so a short wait ends promptly and a long one costs little. It also grows with
/// the duration of an attempt, which may start a process: waiting tests must leave the CPU to what they wait for.
pub fn poll<A: Attempt>(timeout: Duration, attempt: impl FnMut() -> A) -> A {
    repeat(timeout, |waited, took| (waited / 5).max(took * 10).clamp(PAUSE_MIN, PAUSE_MAX), attempt)
}

/// Like [`poll`], with a fixed pause: for measurements, and for what must be noticed at once.
pub fn poll_every<A: Attempt>(pause: Duration, timeout: Duration, attempt: impl FnMut() -> A) -> A {
    repeat(timeout, |_, _| pause, attempt)
}

/// `pause` gets the duration of the wait so far, and that of the last attempt.
fn repeat<A: Attempt>(
    timeout: Duration,
    pause: impl Fn(Duration, Duration) -> Duration,
    mut attempt: impl FnMut() -> A,
) -> A {
    let start = Instant::now();
    loop {
        let before = Instant::now();
        let result = attempt();
        if result.is_success() || start.elapsed() >= timeout {
            return result;
        }
        sleep(pause(start.elapsed(), before.elapsed()));
    }
}
