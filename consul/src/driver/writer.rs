//! Writes the messages of one link. They keep their order, except that replies which are slow to render or large fall behind.
//! So nothing overtakes an `Invalidate`, and a small message waits for at most the one large reply that has begun.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{AbortHandle, BoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, watch};
use uwasa_consul_core::agent::Response;
use uwasa_consul_core::egress::{BEHIND_MAX, Backlog};
use uwasa_consul_core::rpc::{Message, RpcResponse};

use super::direct;
use crate::egress::Recipient;
use crate::rpc::frame;

/// Queued messages are coalesced into writes of about this size.
const BATCH_BYTES: usize = 256 << 10;
/// The capacity that a connection's write buffer keeps between writes.
const IDLE_BYTES: usize = 16 << 10;
/// The most further messages that are encoded outside the link's task.
const FEW: usize = 3;

pub(super) enum Outgoing {
    Message(Message),
    Reply(u64, Response),
    /// The peer has cancelled this call.
    Cancelled(u64),
    /// The peer has sent [`Message::Pause`].
    Paused(bool),
}

pub(super) struct Writer {
    recipient: Recipient,
    /// Whether this agent's budget is full, if the peer is to be told.
    is_full: Option<watch::Receiver<bool>>,
    batch: Vec<u8>,
    rendering: FuturesUnordered<BoxFuture<'static, (u64, Option<RpcResponse>)>>,
    cancellers: BTreeMap<u64, AbortHandle>,
    large: Backlog<RpcResponse>,
}

impl Writer {
    pub(super) fn new(recipient: Recipient, mut is_full: Option<watch::Receiver<bool>>) -> Self {
        is_full.iter_mut().filter(|it| *it.borrow()).for_each(watch::Receiver::mark_changed);
        let (batch, rendering, cancellers, large) = Default::default();
        Self { recipient, is_full, batch, rendering, cancellers, large }
    }

    /// Writes what is queued until the queue closes.
    pub(super) async fn run(
        mut self,
        mut stream: impl AsyncWrite + Unpin,
        mut outgoing: mpsc::Receiver<Outgoing>,
    ) -> io::Result<()> {
        while self.wait(&mut outgoing).await.is_some() {
            direct::take_turn().await;
            direct::leave_unless(outgoing.len() <= FEW).await;
            self.fill_batch(&mut outgoing);
            let large = self.large.pop();
            direct::leave_unless(large.is_none() && self.batch.len() <= IDLE_BYTES).await;
            let parts: Option<[Bytes; 3]> = large.map(|(number, it)| it.into_frame(number));
            let batch = &self.batch;
            let write = async {
                stream.write_all(batch).await?;
                for part in parts.into_iter().flatten() {
                    stream.write_all(&part).await?;
                }
                stream.flush().await
            };
            tokio::select! {
                biased;
                written = write => written?,
                () = closed(&outgoing) => break,
            }
            self.batch.clear();
            self.batch.shrink_to(IDLE_BYTES);
        }
        Ok(())
    }

    /// Waits until there may be something to write. `None`: the queue has closed.
    async fn wait(&mut self, outgoing: &mut mpsc::Receiver<Outgoing>) -> Option<()> {
        let (is_full, review, recipient) =
            (self.is_full.as_mut(), self.large.deadline(), &self.recipient);
        let change = async {
            let is_full = is_full?;
            is_full.changed().await.ok()?;
            Some(*is_full.borrow_and_update())
        };
        let pause = async {
            if let Some(due) = review {
                tokio::time::sleep(Duration::from_nanos(due.nanos_since(recipient.now()))).await;
            }
        };
        tokio::select! {
            biased;
            Some(is_full) = change => Message::Pause(is_full).encode(&mut self.batch),
            () = async {}, if self.large.is_ready() && !outgoing.is_closed() => {}
            () = pause, if review.is_some() && !outgoing.is_closed() => self.review_pause(),
            Some(done) = self.rendering.next(), if !self.rendering.is_empty() => self.on_rendered(done),
            next = outgoing.recv(), if self.rendering.len() < BEHIND_MAX => self.take(next?),
        }
        Some(())
    }

    fn fill_batch(&mut self, outgoing: &mut mpsc::Receiver<Outgoing>) {
        while self.batch.len() < BATCH_BYTES
            && self.rendering.len() < BEHIND_MAX
            && let Ok(next) = outgoing.try_recv()
        {
            self.take(next);
        }
        while self.batch.len() < 2 * BATCH_BYTES
            && !self.rendering.is_empty()
            && let Some(Some(done)) = self.rendering.next().now_or_never()
        {
            self.on_rendered(done);
        }
    }

    fn take(&mut self, outgoing: Outgoing) {
        match outgoing {
            Outgoing::Message(Message::Reply(number, response)) => self.reply(number, response),
            Outgoing::Message(message) => message.encode(&mut self.batch),
            Outgoing::Reply(number, response) if response.is_quick() => {
                self.reply(number, self.recipient.keep(response.render()));
            }
            Outgoing::Reply(number, response) => {
                let (rendered, canceller) = abortable(self.recipient.render(response));
                self.cancellers.insert(number, canceller);
                self.rendering.push(Box::pin(async move { (number, rendered.await.ok()) }));
            }
            Outgoing::Cancelled(number) => match self.cancellers.remove(&number) {
                Some(canceller) => canceller.abort(),
                None => self.large.cancel(number),
            },
            Outgoing::Paused(is_paused) => self.large.set_paused(is_paused, self.recipient.now()),
        }
    }

    fn on_rendered(&mut self, (number, response): (u64, Option<RpcResponse>)) {
        self.cancellers.remove(&number);
        if let Some(response) = response {
            self.reply(number, response);
        }
    }

    fn reply(&mut self, number: u64, mut response: RpcResponse) {
        let is_delta = response.is_delta();
        if !response.is_large() {
            Message::Reply(number, response).encode(&mut self.batch);
        } else if self.large.push(number, response, is_delta).is_err() {
            self.reply(number, Recipient::shed());
        }
    }

    fn review_pause(&mut self) {
        for (number, _) in self.large.review(self.recipient.holds_up_others()) {
            self.reply(number, Recipient::shed());
        }
    }
}

/// Returns some time after the agent has closed a link whose peer takes no more data.
async fn closed(outgoing: &mpsc::Receiver<Outgoing>) {
    loop {
        tokio::time::sleep(frame::HANDSHAKE_TIMEOUT).await;
        if outgoing.is_closed() {
            return;
        }
    }
}
