//! The handle of a running member.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};
use uwasa_app::budget::Budget;
use uwasa_app::limits::Limits;
use uwasa_app::runtime::View as _;
use uwasa_app::{Error, Member, Query, Request, Response};
use uwasa_core::command::{Command, OpError, QueryParams};
use uwasa_core::internal::FLUSH_MAX;
use uwasa_core::tags::Tags;
use uwasa_driver::driver::{self, Ended, Handle};
use uwasa_driver::event::{MemberStatus, QueryRecord};
use uwasa_driver::task;

use crate::events::{Events, Hub};
use crate::seeds::Seeds;
use crate::watch::MemberWatch;

/// Before it copies a message of this length into a queue that holds so much, `send` lets other tasks run. Tokio would let a loop
/// copy 128 messages first, which keeps the driver from its socket and takes fresh memory for all of them.
const YIELD_LEN: usize = 16 << 10;
const YIELD_QUEUED: usize = 512 << 10;

/// A running member. Clones are handles to the same one.
///
/// Dropping the last handle stops it, and frees its tasks and ports in the background. The others then see a failure, so call
/// [`leave`](Self::leave) first. Every call is safe to cancel: it then takes effect as a whole or not at all.
///
/// ```
/// use std::time::Duration;
/// use uwasa::{Event, Node, Request};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), uwasa::Error> {
/// let (node, mut events) = Node::builder("db1").bind(([127, 0, 0, 1], 0)).start().await?;
/// let mut responses = node.query(Request::new("load", "").timeout(Duration::from_secs(30))).await?;
/// while let Some(event) = events.next().await {
///     if let Event::Query(query) = event {
///         node.respond(&query, "0.3").await?;
///         break;
///     }
/// }
/// assert_eq!(responses.next().await.unwrap().payload, b"0.3");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Node {
    pub(crate) driver: Handle,
    pub(crate) hub: Arc<Hub>,
    /// The member's tasks hold receivers. They end when no sender is left, and all have ended when no receiver is.
    pub(crate) lifetime: watch::Sender<()>,
    /// Why the application has failed.
    pub(crate) failure: Arc<OnceLock<String>>,
    pub(crate) budget: Budget,
    pub(crate) broadcasts: Arc<Semaphore>,
    /// The tag that tells restarts.
    pub(crate) boot: Option<Arc<str>>,
    /// The application drops what it gets from here when it has handled its queued events.
    pub(crate) drain: Option<mpsc::Sender<oneshot::Sender<()>>>,
}

/// The responses to one query.
#[derive(Debug)]
pub struct Responses(mpsc::UnboundedReceiver<Response>);

impl Responses {
    /// The next response; `None` once the query has timed out, or all members that it names have responded.
    /// Cancelling the call loses none.
    pub async fn next(&mut self) -> Option<Response> {
        self.0.recv().await
    }
}

impl Node {
    /// The name of this member.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.driver.name
    }

    /// The address at which the others reach it, with the actual port.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.driver.addr
    }

    /// All members, including this one and those that have failed or left, sorted by name.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.hub.members()
    }

    /// The member of this name, in any status.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<Member> {
        self.hub.member(name)
    }

    /// Follows the live members and their tags. Unlike [`Events`], it always yields the whole current list.
    #[must_use]
    pub fn watch_members(&self) -> MemberWatch {
        MemberWatch::new(&self.hub)
    }

    /// Another reader of the events, from now on.
    #[must_use]
    pub fn subscribe(&self) -> Events {
        self.hub.subscribe()
    }

    /// Joins these seeds once, except this member, and returns how many have answered by then.
    /// [`Builder::seeds`](crate::Builder::seeds) keeps trying instead.
    ///
    /// # Errors
    /// [`Error::Join`] if none has answered, or [`Error::Invalid`].
    pub async fn join(
        &self,
        seeds: impl IntoIterator<Item = impl ToString>,
    ) -> Result<usize, Error> {
        let seeds = Seeds::parse(&Vec::from_iter(seeds.into_iter().map(|it| it.to_string())))?;
        seeds.join(&self.driver, Some(self.addr())).await
    }

    /// Waits until another member is alive, whichever side has joined. The first member of a cluster waits for the second, so put
    /// a timeout around it.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn joined(&self) -> Result<(), Error> {
        let mut events = self.subscribe();
        while let Some(event) = events.next().await {
            if event.is_member_change()
                && self.members().iter().any(|it| it.is_alive() && it.name() != self.name())
            {
                // By its answer, the driver has published all members of that join.
                return self
                    .driver
                    .ask(driver::Request::Local)
                    .await
                    .map(drop)
                    .ok_or(Error::Stopped);
            }
        }
        Err(Error::Stopped)
    }

    /// Replaces all tags of this member. It returns when they are in effect here.
    /// To change one tag while other tasks change others, use [`set_tag`](Self::set_tag).
    ///
    /// # Errors
    /// [`Error::TooLarge`] above 512 bytes.
    pub async fn set_tags<K: AsRef<str>, V: AsRef<str>>(
        &self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), Error> {
        let mut tags = Tags::from_iter(tags);
        self.limits().tags(&mut tags)?;
        // The command itself completes only after its last retransmission.
        self.driver.submit(Command::SetTags(tags)).await;
        let own = self.driver.ask(driver::Request::Local).await.flatten();
        own.filter(|it| it.status == Some(MemberStatus::Alive)).map(drop).ok_or(Error::Stopped)
    }

    /// Sets one tag of this member, and keeps the others. The change is atomic, so tasks that set different tags at once lose none.
    /// It returns when the tag is in effect here.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if all tags together would exceed 512 bytes, or [`Error::Stopped`].
    pub async fn set_tag(
        &self,
        name: impl AsRef<str>,
        value: impl AsRef<str>,
    ) -> Result<(), Error> {
        self.change_tag(name.as_ref().into(), Some(value.as_ref().into())).await
    }

    /// Removes one tag of this member, if it has that tag. The change is atomic, like that of [`set_tag`](Self::set_tag).
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn remove_tag(&self, name: impl AsRef<str>) -> Result<(), Error> {
        self.change_tag(name.as_ref().into(), None).await
    }

    async fn change_tag(&self, name: String, value: Option<String>) -> Result<(), Error> {
        if self.limits().is_reserved_tag(&name) {
            return Ok(());
        }
        self.driver.change_tag(name, value).await.map_err(refusal)
    }

    /// Sends an [`Event::User`](crate::Event::User) to all members, including this one. Beyond a burst of 512, it waits for gossip.
    /// Until another member has joined, it may reach only this one. A member that misses more than the last 512 gets
    /// [`Event::BroadcastsLost`](crate::Event::BroadcastsLost) in place of the older ones.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if name and payload exceed 472 bytes.
    pub async fn broadcast(&self, name: &str, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        let command = self.limits().event(name, payload.as_ref())?;
        let permit = Arc::clone(&self.broadcasts).acquire_owned().await;
        let result = self.driver.begin(command).await;
        // The event of a cancelled call still waits in the node, and keeps its permit.
        let result = task::spawn(async move { (result.await, permit).0 }).await;
        result.ok().and_then(Result::ok).ok_or(Error::Stopped)?.map(drop).map_err(refusal)
    }

    /// Sends an [`Event::Message`](crate::Event::Message) to one member. It arrives if both keep running and can reach each
    /// other, except that the network can lose one of up to 1,024 bytes, which may go in a datagram. It may be duplicated or
    /// overtaken, and a `serf` agent drops it. A message that is given up is logged.
    ///
    /// The call waits while 16 MiB wait for that member, or 64 MiB for all. So a slow receiver slows its senders. Calls that
    /// wait take turns.
    ///
    /// # Errors
    /// [`Error::UnknownMember`], or [`Error::TooLarge`] above 4 MiB.
    pub async fn send(&self, to: &str, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        let is_short = self.limits().message(to, self.hub.can_address(to), payload.as_ref())?;
        if payload.as_ref().len() >= YIELD_LEN && self.budget.queued(to) >= YIELD_QUEUED {
            tokio::task::yield_now().await;
        }
        let payload = self.budget.charge_in_turn(to, payload, is_short).await?;
        self.driver.send_message(to.into(), payload).await.then_some(()).ok_or(Error::Stopped)
    }

    /// Sends a query.
    ///
    /// # Errors
    /// [`Error::TooLarge`], [`Error::TooManyQueries`], or [`Error::Invalid`] for a name that begins with `_serf_`.
    pub async fn query(&self, request: Request) -> Result<Responses, Error> {
        // The node accepts a bounded number of responses.
        let (sender, responses) = mpsc::unbounded_channel();
        let emit = move |response: Option<_>| _ = response.map(|it| sender.send(it));
        query(&self.driver, self.limits().query(request)?, emit)
            .await
            .map(|()| Responses(responses))
    }

    /// Responds to a query, in one datagram.
    ///
    /// # Errors
    /// [`Error::QueryClosed`], or [`Error::TooLarge`] above about 950 bytes.
    pub async fn respond(&self, query: &Query, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        let command = self.limits().response(query, payload.as_ref())?;
        match self.driver.command(command).await {
            Ok(_) | Err(OpError::RelayTooLarge { .. }) => Ok(()),
            Err(error) => Err(refusal(error)),
        }
    }

    /// Explains why this member shows another as it does, as `serf why` would. The text is for people, and may change.
    ///
    /// # Errors
    /// [`Error::UnknownMember`].
    pub async fn why(&self, member: &str) -> Result<String, Error> {
        let ago = |time: Duration| {
            format!("{:.1} s ago", (UNIX_EPOCH + time).elapsed().unwrap_or_default().as_secs_f64())
        };
        let question =
            driver::Question { name: member.into(), at: None, reads_recording: false, show: ago };
        match self.driver.why(question).await {
            Some(explanation) => Ok(explanation.text()),
            None if self.driver.has_ended() => Err(Error::Stopped),
            None => Err(Error::UnknownMember(member.into())),
        }
    }

    /// [`leave_within`](Self::leave_within) 30 s.
    pub async fn leave(&self) {
        self.leave_within(FLUSH_MAX).await;
    }

    /// Tells the others that this member leaves, and stops it. That takes about two seconds, and at most eleven.
    ///
    /// Before that it waits up to `flush`: for the application to handle its queued events, and for the broadcasts and messages
    /// that were accepted by then. It returns, and logs, how many are still queued at the end, later ones included. So end your
    /// own input first. A message that was given up before is logged, and does not count.
    pub async fn leave_within(&self, flush: Duration) -> usize {
        // The clone keeps the member running if the caller drops its handle.
        let node = self.clone();
        let leave = task::spawn(async move {
            let (Self { driver, lifetime: _lifetime, drain, .. }, start) = (node, Instant::now());
            if let Some(drain) = drain {
                let (waiting, drained) = oneshot::channel();
                _ = timeout(flush, async {
                    drain.send(waiting).await.is_ok() && drained.await.is_ok()
                })
                .await;
            }
            driver.flush(flush.saturating_sub(start.elapsed())).await;
            let is_first = driver.command(Command::Leave).await != Err(OpError::LeaveInProgress);
            let unsent = driver.flush(Duration::ZERO).await;
            if is_first {
                if unsent > 0 {
                    tracing::warn!(target: "uwasa", "Leaving with {unsent} broadcasts or messages that may not reach their members");
                }
                driver.ask(driver::Request::Stop).await;
            }
            unsent
        });
        self.lifetime.closed().await;
        leave.await.unwrap_or_default()
    }

    /// Stops the member without a leave. The others see a failure, unless it is back within seconds.
    /// An application still gets its queued events, and what it stores is written.
    pub async fn stop(&self) {
        self.driver.ask(driver::Request::Stop).await;
        self.lifetime.closed().await;
    }

    /// Waits until the member has stopped, and its ports and files are free. Calls then fail with [`Error::Stopped`].
    ///
    /// # Errors
    /// It has stopped by itself: [`Error::NameConflict`] or [`Error::Application`].
    pub async fn stopped(&self) -> Result<(), Error> {
        self.lifetime.closed().await;
        match (self.failure.get(), self.driver.ended().await) {
            (Some(reason), _) => Err(Error::Application(reason.clone())),
            (None, Ended::ByItself) => Err(Error::NameConflict),
            (None, Ended::Stopped) => Ok(()),
        }
    }

    fn limits(&self) -> Limits<'_> {
        Limits { name: self.name(), config: &self.driver.config, boot: self.boot.as_deref() }
    }
}

/// Sends a query. `emit` gets each response, and then `None`.
pub(crate) async fn query(
    driver: &Handle,
    params: QueryParams,
    emit: impl Fn(Option<Response>) + Send + 'static,
) -> Result<(), Error> {
    let records = driver.ask(|reply| driver::Request::Query { params, reply }).await;
    let mut records = records.ok_or(Error::Stopped)?.map_err(refusal)?;
    task::spawn(async move {
        while let Some(record) = records.recv().await {
            if let QueryRecord::Response { from, payload } = record {
                emit(Some(Response::new(&from, &payload)));
            }
        }
        emit(None);
    });
    Ok(())
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the checks of `Limits` precede the other errors"
)]
fn refusal(error: OpError) -> Error {
    match error {
        OpError::NotAlive | OpError::ShutDown => Error::Stopped,
        OpError::AlreadyAnswered | OpError::QueryOver => Error::QueryClosed,
        OpError::QueriesFull { limit } => Error::TooManyQueries(limit),
        OpError::TagsTooLarge { size, limit } => {
            Error::TooLarge { what: "encoded tags", size, limit }
        }
        other => Error::Invalid { field: "request", reason: other.to_string() },
    }
}
