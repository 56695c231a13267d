//! Follows the prefixes of `env` with blocking queries, and reports their variables once they have settled.

use std::time::Duration;

use futures_util::future::select_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::options::Options;
use super::read::read;
use super::variables::{Keys, Skipped, Variables};
use crate::cli::api::{Api, ApiError};
use crate::cli::session::RETRY_INTERVAL;
use crate::cli::warn;

/// The least time between two queries of a prefix, in case something answers them without blocking.
const QUERY_INTERVAL: Duration = Duration::from_millis(20);

/// The keys of each prefix; `None` until they were read.
type State = Vec<Option<Keys>>;

/// The variables as they change.
pub(super) struct Updates<'a> {
    options: &'a Options,
    state: watch::Receiver<State>,
    current: Option<Variables>,
    skipped: Vec<Skipped>,
    /// When the first and the last change came that are not reported yet.
    pending: Option<(Instant, Instant)>,
}

/// The updates, and the future that feeds them. That ends only with `-once`, when a prefix cannot be read.
pub(super) fn start<'a>(
    api: &'a Api,
    options: &'a Options,
) -> (Updates<'a>, impl Future<Output = ApiError> + 'a) {
    let (sender, state) = watch::channel(vec![None; options.prefixes.len()]);
    let followers = options.prefixes.iter().enumerate().map(move |(at, prefix)| {
        let sender = sender.clone();
        let publish = move |keys| {
            sender.send_if_modified(|state: &mut State| state[at].replace(keys) != state[at]);
        };
        Box::pin(follow(api, prefix, options.once, publish))
    });
    let updates = Updates { options, state, current: None, skipped: Vec::new(), pending: None };
    (updates, async move { select_all(followers).await.0 })
}

async fn follow(api: &Api, prefix: &str, once: bool, publish: impl Fn(Keys)) -> ApiError {
    let (mut index, mut failure, mut known) = (0, None, None);
    loop {
        match read(api, prefix, index, known.as_ref()).await {
            Ok((keys, at)) => {
                if failure.take().is_some() {
                    warn(&format!("The prefix {prefix:?} can be read again"));
                }
                publish(keys.clone());
                known = Some(keys);
                if once {
                    return std::future::pending().await;
                }
                // An index that falls means that the state was replaced.
                index = if at < index { 0 } else { at.max(1) };
                sleep(QUERY_INTERVAL).await;
            }
            Err(error) if once => return error,
            Err(error) => {
                let text = Some(error.to_string());
                if std::mem::replace(&mut failure, text) != failure {
                    warn(&format!(
                        "Error reading the prefix {prefix:?}, retrying every {RETRY_INTERVAL:?}: {error}"
                    ));
                }
                index = 0;
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

impl Updates<'_> {
    /// The first variables, as soon as all prefixes are read; then each different set after its quiet period. Safe to cancel.
    pub(super) async fn next(&mut self) -> Variables {
        let (quiet, longest) = self.options.wait;
        loop {
            let due = self.pending.map(|(first, last)| (last + quiet).min(first + longest));
            let changed = match due {
                Some(due) if self.current.is_none() || due <= Instant::now() => None,
                Some(due) => timeout_at(due, self.state.changed()).await.ok(),
                None => Some(self.state.changed().await),
            };
            match changed {
                Some(Ok(())) => {
                    let now = Instant::now();
                    self.pending = Some((self.pending.map_or(now, |(first, _)| first), now));
                }
                Some(Err(_)) => return std::future::pending().await,
                None => {
                    if let Some(variables) = self.settle() {
                        return variables;
                    }
                }
            }
        }
    }

    /// The variables, if they are complete and new.
    fn settle(&mut self) -> Option<Variables> {
        self.pending = None;
        let state = self.state.borrow_and_update();
        let keys: Vec<&Keys> = state.iter().map(Option::as_ref).collect::<Option<_>>()?;
        let (variables, skipped) =
            self.options.naming.variables(self.options.prefixes.iter().zip(keys));
        skipped.iter().filter(|new| !self.skipped.contains(new)).for_each(warn);
        self.skipped = skipped;
        (self.current.replace(variables.clone()) != self.current).then_some(variables)
    }
}
