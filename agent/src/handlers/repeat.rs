//! Repeated runs of scripts that ask for them.
//!
//! A script asks by creating the file that `UWASA_REPEAT` names. Unlike an exit status or a line of output, a file outlasts
//! a timeout and a redirection, and neither an existing script nor an echoed payload produces it by accident.

use core::time::Duration;
use std::collections::HashMap;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::Read as _;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::task::{AbortHandle, spawn_blocking};
use tokio::time::Instant;

use crate::event::AgentEvent;
use crate::handlers::Handler;
use crate::handlers::script::Script;

const DELAY_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Limit on pending repeats. Senders choose the names of user events, so the configuration does not bound them.
const PENDING_MAX: usize = 1024;

/// What a script has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Request {
    /// Another run if this one fails.
    OnFailure,
    /// The same, and another run after this delay if it succeeds.
    After(Duration),
}

impl Request {
    fn parse(text: &str) -> Self {
        let after = |seconds: u32| Self::After(Duration::from_secs(seconds.into()).max(DELAY_MIN));
        text.trim().parse().map_or(Self::OnFailure, after)
    }
}

/// The unpredictable path at which one run may leave its request.
pub(super) struct RequestFile(PathBuf);

impl RequestFile {
    pub(super) fn new() -> Self {
        let random = RandomState::new().hash_one(());
        Self(std::env::temp_dir().join(format!("serf-repeat-{random:016x}")))
    }

    /// The script's variables. `elapsed` is the time since its first run for the event.
    pub(super) fn environment(&self, elapsed: Duration) -> Vec<(String, String)> {
        vec![
            ("UWASA_REPEAT".to_owned(), self.0.to_string_lossy().into_owned()),
            ("UWASA_REPEAT_ELAPSED".to_owned(), elapsed.as_secs().to_string()),
        ]
    }

    /// Reads and removes the file.
    pub(super) async fn take(self) -> Option<Request> {
        let read = move || {
            let mut text = String::new();
            // A file without a readable number still asks for a repeat on failure.
            let _ = File::open(&self.0).ok()?.take(32).read_to_string(&mut text);
            let _ = fs::remove_file(&self.0);
            Some(Request::parse(&text))
        };
        spawn_blocking(read).await.ok().flatten()
    }
}

/// Decides when a script runs again. It holds the delay after the last failure, or zero after a success.
#[derive(Clone, Copy, Default, Debug)]
struct Backoff(Duration);

impl Backoff {
    fn next(&mut self, request: Request, succeeded: bool) -> Option<Duration> {
        if !succeeded {
            self.0 = (self.0 * 2).clamp(DELAY_MIN, BACKOFF_MAX);
            return Some(self.0);
        }
        self.0 = Duration::ZERO;
        match request {
            Request::OnFailure => None,
            Request::After(delay) => Some(delay),
        }
    }
}

/// Runs with the same key supersede each other.
#[derive(PartialEq, Eq, Hash, Debug)]
struct Key {
    script: Script,
    /// `None` for member events.
    user_event: Option<String>,
}

impl Key {
    fn of(handler: &Handler, event: &AgentEvent) -> Self {
        let user_event = match event {
            AgentEvent::User { name, .. } => Some(name.to_string()),
            AgentEvent::Members { .. } | AgentEvent::Query { .. } => None,
        };
        Self { script: handler.script.clone(), user_event }
    }
}

/// The runs of one handler for one event.
#[derive(Clone, Debug)]
pub(super) struct Series {
    pub(super) handler: Handler,
    pub(super) event: Arc<AgentEvent>,
    pub(super) started: Instant,
    backoff: Backoff,
}

impl Series {
    pub(super) fn new(handler: &Handler, event: &Arc<AgentEvent>) -> Self {
        Self {
            handler: handler.clone(),
            event: Arc::clone(event),
            started: Instant::now(),
            backoff: Backoff::default(),
        }
    }

    /// Whether its user event was sent before that of `other`.
    fn precedes(&self, other: &Self) -> bool {
        matches!(
            (&*self.event, &*other.event),
            (AgentEvent::User { ltime, .. }, AgentEvent::User { ltime: later, .. }) if ltime < later
        )
    }
}

#[derive(Debug)]
struct Pending {
    series: Series,
    timer: AbortHandle,
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.timer.abort();
    }
}

/// The pending repeats of one runner.
#[derive(Default, Debug)]
pub(super) struct Repeats(HashMap<Key, Pending>);

impl Repeats {
    /// The series that a due repeat continues, unless it was superseded while it was queued.
    pub(super) fn resume(&self, handler: &Handler, event: &Arc<AgentEvent>) -> Option<Series> {
        let series = &self.0.get(&Key::of(handler, event))?.series;
        Arc::ptr_eq(&series.event, event).then(|| series.clone())
    }

    /// Records the result of a run, and calls `start_timer` if another run follows.
    pub(super) fn finish(
        &mut self,
        mut series: Series,
        request: Option<Request>,
        succeeded: bool,
        start_timer: impl FnOnce(Series, Duration) -> AbortHandle,
    ) {
        let key = Key::of(&series.handler, &series.event);
        if self.0.get(&key).is_some_and(|pending| series.precedes(&pending.series)) {
            return;
        }
        self.0.remove(&key);
        let Some(delay) = request.and_then(|it| series.backoff.next(it, succeeded)) else { return };
        let script = &key.script;
        if self.0.len() >= PENDING_MAX {
            tracing::warn!(target: "agent", "Not repeating script '{script}': {PENDING_MAX} repeats wait");
            return;
        }
        if !succeeded {
            tracing::info!(target: "agent", "Repeating script '{script}' in {delay:?}");
        }
        let timer = start_timer(series.clone(), delay);
        self.0.insert(key, Pending { series, timer });
    }

    /// Cancels the repeats of all other handlers.
    pub(super) fn retain(&mut self, handlers: &[Handler]) {
        self.0.retain(|_, pending| handlers.contains(&pending.series.handler));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_its_cap_and_resets_on_success() {
        let mut backoff = Backoff::default();
        let mut next = |text, ok| backoff.next(Request::parse(text), ok).map(|it| it.as_secs());
        for seconds in [1, 2, 4, 8, 16, 30, 30] {
            assert_eq!(next("", false), Some(seconds));
        }
        assert_eq!(next("10\n", true), Some(10));
        assert_eq!(next("10\n", false), Some(1));
        assert_eq!(next("0", true), Some(1));
        for text in ["", "soon", "-1", "99999999999999999999"] {
            assert_eq!(next(text, true), None);
        }
    }
}
