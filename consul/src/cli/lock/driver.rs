//! Carries out the requests and timers of a [`Lock`].

use futures_util::future::LocalBoxFuture;
use uwasa_catalog::lock::{Event, Lane, Lock, Output, Reply, Settings};

use crate::cli::api::ApiError;
use crate::cli::session::Session;

type InFlight<'a> = Option<LocalBoxFuture<'a, Result<Reply, ApiError>>>;

pub(super) struct Driver<'a> {
    session: &'a Session<'a>,
    lock: Lock<ApiError>,
    /// By lane.
    requests: [InFlight<'a>; 2],
}

async fn reply(request: &mut InFlight<'_>) -> Result<Reply, ApiError> {
    let Some(future) = request else { return std::future::pending().await };
    let result = future.await;
    *request = None;
    result
}

impl<'a> Driver<'a> {
    pub(super) fn new(session: &'a Session<'a>, settings: Settings) -> Self {
        let lock = Lock::new(settings, session.renewals(), session.now());
        Self { session, lock, requests: [None, None] }
    }

    /// Runs until the next event. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Event<ApiError> {
        let session = self.session;
        loop {
            while let Some(output) = self.lock.next_output() {
                match output {
                    Output::Send(lane, request) => {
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
    pub(super) async fn release(mut self) -> bool {
        self.lock.release(self.session.now());
        matches!(self.next().await, Event::Released)
    }
}
