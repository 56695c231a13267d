//! Moves the messages of one link between its connection and the agent.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tracing::instrument::WithSubscriber as _;
use uwasa_consul_core::agent::{Input, LinkId, Response};
use uwasa_consul_core::egress::Caller;
use uwasa_consul_core::rpc::{Hello, Message, RpcRequest, RpcResponse, Screen, Screened};

use super::writer::{Outgoing, Writer};
use super::{Driver, direct, raft};
use crate::egress::{Paced, Recipient, RenderPool};
use crate::rpc::frame;
use crate::stream::Stream;

/// Raft messages are dropped while so many messages wait; Raft retransmits them. Calls and responses are never dropped,
/// but nothing more is read from a client.
const QUEUED_MAX: usize = 16_384;
const BACKLOG_PAUSE: Duration = Duration::from_millis(10);

/// Serves the calls that are streams of bytes and not the agent's business. The flag marks a forwarded call.
pub(crate) type Intercept<'a> = &'a (
        dyn Fn(&RpcRequest, bool) -> Option<Pin<Box<dyn Future<Output = RpcResponse> + Send>>>
            + Sync
    );

/// What waits to be written to a link.
pub(super) struct Queue(mpsc::Sender<Outgoing>, Recipient);

fn is_full(queue: &mpsc::Sender<Outgoing>) -> bool {
    queue.max_capacity() - queue.capacity() >= QUEUED_MAX
}

impl Queue {
    pub(super) fn new(pool: &Arc<RenderPool>, link: LinkId) -> (Self, mpsc::Receiver<Outgoing>) {
        // In effect unbounded; only a bounded channel tells its length.
        let (sender, receiver) = mpsc::channel(tokio::sync::Semaphore::MAX_PERMITS);
        (Self(sender, Recipient::new(pool, Caller::Link(link))), receiver)
    }

    /// A reply that is passed on from another server takes memory from now on.
    pub(super) fn reply(&self, number: u64, response: Response) {
        self.push(if response.is_rendered() {
            Outgoing::Message(Message::Reply(number, self.1.keep(response.render())))
        } else {
            Outgoing::Reply(number, response)
        });
    }

    pub(super) fn push(&self, outgoing: Outgoing) {
        let is_raft = matches!(outgoing, Outgoing::Message(Message::Raft(_)));
        if !is_raft || !is_full(&self.0) {
            // The link may have ended.
            let _ = self.0.try_send(outgoing);
        }
    }
}

/// Tells the agent that a link has ended, however its task ends.
pub(super) struct Registration<'a>(pub(super) &'a Driver, pub(super) LinkId);

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.0.step(|state, now| {
            // Unless the agent has closed it.
            if state.links.remove(&self.1).is_some() {
                state.agent.handle(Input::Closed(self.1), now);
            }
        });
    }
}

impl Driver {
    /// Runs a link that another agent has dialled, until it ends. `limit` is the size of its longest frame.
    pub(crate) async fn accept(
        &self,
        stream: Box<dyn Stream>,
        (sent, peer): (Hello, Hello),
        limit: usize,
        intercept: Intercept<'_>,
    ) -> io::Result<()> {
        let (link, outgoing) = self.step(|state, now| {
            let link = state.agent.accept(&sent, peer, now);
            let (queue, outgoing) = Queue::new(self.pool(), link);
            state.links.insert(link, queue);
            (link, outgoing)
        });
        let _registration = Registration(self, link);
        self.run_link(link, stream, outgoing, None, limit, intercept).await
    }

    /// With `is_full`, the peer is asked to hold back large replies while the budget is full.
    pub(super) async fn run_link(
        &self,
        link: LinkId,
        stream: Box<dyn Stream>,
        outgoing: mpsc::Receiver<Outgoing>,
        is_full: Option<watch::Receiver<bool>>,
        limit: usize,
        intercept: Intercept<'_>,
    ) -> io::Result<()> {
        let known = self.lock().links.get(&link).map(|queue| queue.1.clone());
        // A link that the agent has closed already still sends what was queued.
        let recipient = known.unwrap_or_else(|| Recipient::new(self.pool(), Caller::Link(link)));
        let (reader, writer) = tokio::io::split(Paced::new(stream, recipient.clone()));
        let write = Box::pin(Writer::new(recipient, is_full).run(writer, outgoing));
        direct::run(self.read(link, reader, limit, intercept), write).await
    }

    async fn read(
        &self,
        link: LinkId,
        reader: impl AsyncRead + Unpin,
        limit: usize,
        intercept: Intercept<'_>,
    ) -> io::Result<()> {
        let (mut reader, mut messages, mut streams) =
            (BufReader::new(reader), Vec::new(), JoinSet::new());
        let limits = (limit, self.pool().headroom);
        let screen = self.lock().agent.screen(link);
        // Weak, because the agent closes a link by dropping its queue.
        let queue = screen.and_then(|_| Some(self.lock().links.get(&link)?.0.downgrade()));
        loop {
            while queue.as_ref().and_then(mpsc::WeakSender::upgrade).is_some_and(|it| is_full(&it))
            {
                tokio::time::sleep(BACKLOG_PAUSE).await;
            }
            if !frame::is_whole(reader.fill_buf().await?) {
                self.handle(Input::Receiving(link));
            }
            // The frames that have arrived together share one turn of the agent.
            let mut bytes = 0;
            loop {
                let frame =
                    frame::next(&mut reader, limits, || self.handle(Input::Receiving(link)))
                        .await?;
                bytes += frame.1.len();
                match self.decode(link, screen, frame).await? {
                    Some(Message::Call(number, request, is_forwarded)) => {
                        if let Some(response) = intercept(&request, is_forwarded) {
                            while streams.try_join_next().is_some() {}
                            let driver = self.clone();
                            let reply = async move { driver.reply(link, number, response.await) };
                            streams.spawn(reply.with_current_subscriber());
                        } else {
                            messages.push(Message::Call(number, request, is_forwarded));
                        }
                    }
                    Some(Message::Pause(is_paused)) => self.push(link, Outgoing::Paused(is_paused)),
                    Some(Message::Cancel(number)) => {
                        self.push(link, Outgoing::Cancelled(number));
                        messages.push(Message::Cancel(number));
                    }
                    message => messages.extend(message),
                }
                if !frame::is_whole(reader.buffer()) {
                    break;
                }
            }
            self.deliver(link, messages.drain(..), bytes).await;
            self.pool().headroom.note_received(bytes);
        }
    }

    /// Passes messages to the agent, whose frames have so many bytes together.
    async fn deliver(&self, link: LinkId, messages: impl Iterator<Item = Message>, bytes: usize) {
        let queue = || {
            self.with(|agent, now| {
                messages.for_each(|message| agent.handle(Input::Message(link, message), now));
            });
        };
        if bytes <= raft::SMALL_BYTES {
            self.pass_small(queue).finish_after_response().await;
        } else {
            queue();
        }
    }

    /// `None`: the frame is skipped, or has been refused.
    async fn decode(
        &self,
        link: LinkId,
        screen: Option<Screen>,
        (kind, payload): (u8, Bytes),
    ) -> io::Result<Option<Message>> {
        let screened = Screen::refuse_without_memory(kind, &payload, self.pool().headroom)
            .or_else(|| screen.map(|it| it.judge(kind, &payload)));
        let refusal = match screened.unwrap_or(Screened::Decode) {
            Screened::Decode => None,
            Screened::Skip => return Ok(None),
            Screened::Refuse(number, response) => Some((number, *response)),
            Screened::Authorize(number, call) => {
                let caller = Box::pin(self.identify_for_cluster(&call.token)).await;
                let verdict = caller.and_then(|caller| Ok(call.authorize(&caller)?));
                verdict.err().map(|error| (number, RpcResponse::Done(Err(error.to_string()))))
            }
        };
        if let Some((number, response)) = refusal {
            self.reply(link, number, response);
            return Ok(None);
        }
        Message::decode(kind, payload).map_err(io::Error::other)
    }

    fn reply(&self, link: LinkId, number: u64, response: RpcResponse) {
        self.push(link, Outgoing::Message(Message::Reply(number, response)));
    }

    fn push(&self, link: LinkId, outgoing: Outgoing) {
        if let Some(queue) = self.lock().links.get(&link) {
            queue.push(outgoing);
        }
    }
}
