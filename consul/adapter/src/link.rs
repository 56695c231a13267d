//! Runs the calls of one link side by side, and makes up for the messages that Consul's servers do not send.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::instrument::WithSubscriber as _;
use uwasa_consul_core::api::{Operation, Request};
use uwasa_consul_core::rpc::{Message, RpcRequest, RpcResponse};

use crate::caller::Adapter;
use crate::error::Error;
use crate::json;
use crate::serve::serve;

/// How often the server is asked for its leader, and how often while it seems to have none.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the server knows a leader. This is the first call of a link.
///
/// # Errors
/// The server cannot be used.
pub async fn has_leader(adapter: &Adapter) -> Result<bool, Error> {
    Ok(!json::is_unset(&adapter.caller("", "").call("Status.Leader", Vec::new()).await?.whole()?))
}

enum Finished {
    Call(u64, RpcResponse),
    Check { has_leader: bool },
}

struct Link<'a> {
    adapter: Arc<Adapter>,
    deliver: &'a (dyn Fn(Message) + Sync),
    tasks: JoinSet<Finished>,
    /// The blocking queries in flight, and those of them that the agent has cancelled.
    blocking: BTreeSet<u64>,
    abandoned: BTreeSet<u64>,
    heard: Instant,
    /// What the agent was told last.
    has_leader: Option<bool>,
    /// `None` while a check is in flight. A ping waits for that.
    next_check: Option<Instant>,
    ping: Option<u64>,
}

/// Serves the agent's messages until they end.
pub async fn run(
    adapter: Arc<Adapter>,
    has_leader: bool,
    mut messages: BoxStream<'_, Message>,
    deliver: &(dyn Fn(Message) + Sync),
) {
    let (tasks, blocking, abandoned) = Default::default();
    let heard = Instant::now();
    let mut link = Link {
        adapter,
        deliver,
        tasks,
        blocking,
        abandoned,
        heard,
        has_leader: None,
        next_check: None,
        ping: None,
    };
    link.on_finished(Finished::Check { has_leader });
    let mut timer = std::pin::pin!(sleep_until(heard));
    loop {
        if let Some(due) = link.next_check.filter(|due| *due != timer.deadline()) {
            timer.as_mut().reset(due);
        }
        tokio::select! {
            message = messages.next() => match message {
                Some(message) => link.on_message(message),
                None => return,
            },
            Some(finished) = link.tasks.join_next() => match finished {
                Ok(finished) => link.on_finished(finished),
                // Its caller would wait forever.
                Err(_) => return,
            },
            () = &mut timer, if link.next_check.is_some() => link.check(),
        }
    }
}

impl Link<'_> {
    fn on_message(&mut self, message: Message) {
        match message {
            // The agent probes after every slow call, which would double the calls of a watcher.
            Message::Call(0, ..)
                if self.tasks.len() == self.blocking.len()
                    && self.heard.elapsed() < RECHECK_INTERVAL =>
            {
                (self.deliver)(Message::Reply(0, RpcResponse::Nodes(Bytes::new())));
            }
            Message::Call(number, request, _) => {
                if matches!(request.bare(), RpcRequest::Api(Request { operation: Operation::Read(read), .. }) if read.index > 0)
                {
                    self.blocking.insert(number);
                }
                let adapter = Arc::clone(&self.adapter);
                self.tasks.spawn(
                    async move { Finished::Call(number, serve(&adapter, &request).await) }
                        .with_current_subscriber(),
                );
            }
            Message::Cancel(number) if self.blocking.contains(&number) => {
                self.abandoned.insert(number);
                self.adapter.abandoned.store(self.abandoned.len(), Ordering::Relaxed);
            }
            Message::Ping(time) if self.next_check.is_none() => self.ping = Some(time),
            Message::Ping(time) => (self.deliver)(Message::Pong(time)),
            _ => {}
        }
    }

    fn check(&mut self) {
        let adapter = Arc::clone(&self.adapter);
        self.next_check = None;
        self.tasks.spawn(async move {
            Finished::Check { has_leader: has_leader(&adapter).await.unwrap_or(false) }
        });
    }

    fn on_finished(&mut self, finished: Finished) {
        self.heard = Instant::now();
        match finished {
            Finished::Call(number, response) => {
                if self.blocking.remove(&number) && self.abandoned.remove(&number) {
                    return self.adapter.abandoned.store(self.abandoned.len(), Ordering::Relaxed);
                }
                if matches!(response, RpcResponse::NotLeader) {
                    self.next_check =
                        self.next_check.map(|due| due.min(self.heard + RECHECK_INTERVAL));
                }
                (self.deliver)(Message::Reply(number, response));
            }
            Finished::Check { has_leader } => {
                self.next_check =
                    Some(self.heard + if has_leader { CHECK_INTERVAL } else { RECHECK_INTERVAL });
                if self.has_leader.replace(has_leader) != Some(has_leader) {
                    (self.deliver)(Message::Leaderless(!has_leader));
                }
                self.ping.take().map(Message::Pong).into_iter().for_each(self.deliver);
            }
        }
    }
}
