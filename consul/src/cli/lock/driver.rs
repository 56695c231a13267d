//! Carries out the requests and timers of a [`Lock`].

use futures_util::future::LocalBoxFuture;
use uwasa_consul_core::lock::{Event, Lane, Lock, MONITOR_RETRIES, Output, Reply, Settings};

use crate::cli::api::{ApiError, path};
use crate::cli::session::Session;

type InFlight<'a> = Option<LocalBoxFuture<'a, Result<Reply, ApiError>>>;

pub(in crate::cli) struct Driver<'a> {
    session: &'a Session<'a>,
    lock: Lock<ApiError>,
    /// By lane.
    requests: [InFlight<'a>; 2],
    /// For [`Driver::for_key`]: the path of the key that [`Lock`] names, and the path that takes its place.
    renamed: Option<(String, String)>,
}

async fn reply(request: &mut InFlight<'_>) -> Result<Reply, ApiError> {
    let Some(future) = request else { return std::future::pending().await };
    let result = future.await;
    *request = None;
    result
}

impl<'a> Driver<'a> {
    pub(in crate::cli) fn new(session: &'a Session<'a>, settings: Settings) -> Self {
        let lock = Lock::new(settings, session.renewals(), session.now());
        Self { session, lock, requests: [None, None], renamed: None }
    }

    /// A mutex on exactly `key`, without a timeout. [`Lock`] itself uses `KEY/.lock`, which a token for `key` may not write.
    pub(in crate::cli) fn for_key(session: &'a Session<'a>, key: &str) -> Self {
        let settings = Settings {
            prefix: key.to_owned(),
            holders: 1,
            retries: MONITOR_RETRIES,
            timeout: None,
        };
        let exact = path("/v1/kv/", key);
        Self { renamed: Some((format!("{exact}/.lock"), exact)), ..Self::new(session, settings) }
    }

    /// Runs until the next event. Nothing is lost if the future is dropped.
    pub(in crate::cli) async fn next(&mut self) -> Event<ApiError> {
        let session = self.session;
        loop {
            while let Some(output) = self.lock.next_output() {
                match output {
                    Output::Send(lane, mut request) => {
                        if let Some((named, exact)) = &self.renamed
                            && request.path == *named
                        {
                            request.path.clone_from(exact);
                        }
                        self.requests[lane as usize] = Some(Box::pin(session.send(request)));
                    }
                    Output::Cancel => self.requests = [None, None],
                    Output::Event(event) => return event,
                }
            }
            let ([main, renewal], deadline) = (&mut self.requests, self.lock.deadline());
            tokio::select! {
                biased;
                result = reply(renewal) => self.lock.on_reply(Lane::Renewal, result, session.now()),
                result = reply(main) => match result {
                    Err(error) if error.is_throttled() => self.lock.on_throttled(session.now()),
                    result => self.lock.on_reply(Lane::Main, result, session.now()),
                },
                () = session.sleep_until(deadline) => self.lock.on_timeout(session.now()),
            }
        }
    }

    /// Releases the lock and destroys the session. Returns whether that ended in time.
    pub(in crate::cli) async fn release(mut self) -> bool {
        self.lock.release(self.session.now());
        matches!(self.next().await, Event::Released)
    }
}
