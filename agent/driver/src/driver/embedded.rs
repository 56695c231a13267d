//! What only an embedded member asks of its driver.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::event::Event;
use uwasa_core::internal;
use uwasa_core::io::{Control, Input, Message, StreamId, StreamInput};
use uwasa_core::pool::Pool;
use uwasa_core::wire::tags;

use super::requests::{Call, Pending};
use super::streams::StreamEvent;
use super::{Driver, Flow, Handle, Request};

const FLUSH_POLL: Duration = Duration::from_millis(20);

/// Gets all events and application messages, on the driver's task. It must not block. It is dropped with the driver.
pub trait Listener: Send {
    fn on_event(&mut self, event: &Event, pool: &Pool);
    fn on_message(&mut self, message: Message);
    /// The node has found that it has lost at least this many user events. The other events of that merge have come first.
    fn on_events_lost(&mut self, count: u64);
    /// Whether the senders of messages must wait.
    fn is_busy(&self) -> bool {
        false
    }
    /// The cost of the unread messages for which senders must wait.
    fn backlog(&self) -> u64 {
        if self.is_busy() { internal::RECEIVER_ROOM } else { 0 }
    }
}

impl Driver {
    pub(super) fn tell_backlog(&mut self) {
        if let Some(listener) = &self.listener {
            internal::set_application_backlog(&mut self.out, listener.backlog());
        }
    }

    pub(super) fn hand_over_messages(&mut self) {
        let mut has_any = false;
        while let Some((listener, message)) = self.listener.as_mut().zip(self.out.take_message()) {
            listener.on_message(message);
            has_any = true;
        }
        if has_any {
            self.tell_backlog();
        }
    }

    /// Reads, changes and sets the own tags in one step, so that no other change is lost.
    pub(super) fn change_tag(
        &mut self,
        name: &str,
        value: Option<&str>,
        reply: oneshot::Sender<Result<(), OpError>>,
    ) -> Flow {
        let own = self.node.member(self.node.id(), &self.pool);
        let mut all = own.map(|it| tags::decode(&it.profile.meta)).unwrap_or_default();
        all.set(name, value);
        let (done, mut result) = oneshot::channel();
        let (_, flow) = self.command(Command::SetTags(all), Pending::Command(done));
        // A refusal comes at once, but a success only after the last retransmission.
        _ = reply.send(result.try_recv().map_or(Ok(()), |it| it.map(drop)));
        flow
    }

    pub(super) fn deliver_own_messages(&mut self) -> Flow {
        if !self.node.messages().has_own() {
            return Flow::On;
        }
        self.feed(Input::Control(Control::DeliverOwnMessages))
    }

    /// Writes and reads a connection for application messages once.
    pub(super) fn serve_link(&mut self, id: StreamId, buffer: &mut [u8]) -> Flow {
        let Some(link) = self.streams.links.open.get_mut(&id) else { return Flow::On };
        // A receipt may have arrived before the reset that makes a write fail.
        let (is_drained, bytes) = match (link.flush(), link.read(buffer)) {
            (flushed, Ok(Some(bytes))) if !bytes.is_empty() => {
                (flushed.unwrap_or(false), Some(bytes))
            }
            (Ok(is_drained), Ok(bytes)) => (is_drained, bytes),
            (Err(error), _) | (_, Err(error)) => {
                return self.on_stream_event(StreamEvent::Failed { id, error }, &mut []);
            }
        };
        let mut flow = Flow::On;
        if is_drained && self.node.messages().awaits_drain(id) {
            flow = self.feed(Input::Control(Control::Drained(id)));
        }
        match bytes.filter(|_| flow == Flow::On) {
            Some([]) => {
                let flow = self.feed(Input::Stream { id, event: StreamInput::Finished });
                // A node that has shut down no longer resets the connection, whose end would then be read again and again.
                self.streams.links.open.remove(&id);
                flow
            }
            Some(bytes) => self.feed(Input::Stream { id, event: StreamInput::Data(bytes) }),
            None => flow,
        }
    }
}

impl Handle {
    /// Queues a command, and does not wait for its result. False once the driver has ended.
    pub async fn submit(&self, command: Command) -> bool {
        let request = Request::Command { command, reply: oneshot::channel().0 };
        self.requests.send(Call::Request(request)).await.is_ok()
    }

    /// Queues a command. The receiver gets its result, unless the driver ends first.
    pub async fn begin(&self, command: Command) -> oneshot::Receiver<Result<Reply, OpError>> {
        let (reply, result) = oneshot::channel();
        _ = self.requests.send(Call::Request(Request::Command { command, reply })).await;
        result
    }

    /// Sets or removes one tag, and keeps the others. It returns when the change is in effect on this node.
    pub async fn change_tag(&self, name: String, value: Option<String>) -> Result<(), OpError> {
        let result = self.call(|reply| Call::ChangeTag { name, value, reply }).await;
        result.unwrap_or(Err(OpError::ShutDown))
    }

    /// Queues an application message. False once the driver has ended.
    pub async fn send_message(&self, to: String, payload: impl Into<Bytes>) -> bool {
        self.requests.send(Call::Message { to, payload: payload.into() }).await.is_ok()
    }

    /// Waits until the own events and messages that are queued now are sent, or for `within`. Returns how many are not.
    pub async fn flush(&self, within: Duration) -> usize {
        let (start, mut begins, mut unsent) = (tokio::time::Instant::now(), true, 0);
        while let Some((left, can_send)) = self.call(|reply| Call::Flush { begins, reply }).await {
            (begins, unsent) = (false, left);
            if !can_send || start.elapsed() >= within {
                break;
            }
            tokio::time::sleep(FLUSH_POLL).await;
        }
        unsent
    }
}
