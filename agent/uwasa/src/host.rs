//! The task of an [`Application`]: inputs in, effects out. Gossip does not wait for it, nor for its disk.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};
use uwasa_app::runtime::{Effect, Runtime};
use uwasa_app::{Application, Context, Error, Event};
use uwasa_core::command::{Command, OpError, Reply};
use uwasa_driver::driver::{Handle, Request};

use crate::events::{Events, Hub};
use crate::{node, state};

/// The most inputs whose stores share one write.
const BATCH_MAX: usize = 256;
/// After callbacks have taken this long, gossip gets its turn on the thread.
const SLICE: Duration = Duration::from_millis(1);

/// It is sent after the effects.
type Answer = Box<dyn FnOnce() + Send>;
pub(crate) type Call<A> = Box<dyn FnOnce(&mut A, &mut Context<'_>) -> Answer + Send>;

enum Input<A> {
    Event(Event),
    Call(Call<A>),
    Timer,
    /// A leave waits for the events that are queued now.
    Drain(oneshot::Sender<()>),
    Stopped,
}

pub(crate) struct Inbox<A> {
    pub(crate) events: Events,
    pub(crate) calls: mpsc::Receiver<Call<A>>,
    pub(crate) drains: mpsc::Receiver<oneshot::Sender<()>>,
}

pub(crate) struct Host {
    runtime: Runtime,
    hub: Arc<Hub>,
    driver: Handle,
    started: Instant,
    /// Empty if there is none. The runtime then stores nothing.
    state_file: PathBuf,
    /// The node bounds the open queries and their responses.
    responses: (mpsc::UnboundedSender<Event>, mpsc::UnboundedReceiver<Event>),
    /// The broadcasts that wait for gossip, oldest first.
    broadcasts: VecDeque<oneshot::Receiver<Result<Reply, OpError>>>,
    /// What the callbacks since the last write have asked for.
    store: Option<Vec<u8>>,
    effects: Vec<Effect>,
    answers: Vec<Answer>,
}

impl Host {
    pub(crate) fn new(
        runtime: Runtime,
        hub: Arc<Hub>,
        driver: Handle,
        state_file: PathBuf,
    ) -> Self {
        let (started, responses, (broadcasts, store, effects, answers)) =
            (Instant::now(), mpsc::unbounded_channel(), Default::default());
        Self {
            runtime,
            hub,
            driver,
            started,
            state_file,
            responses,
            broadcasts,
            store,
            effects,
            answers,
        }
    }

    pub(crate) async fn run<A: Application>(
        mut self,
        mut app: A,
        mut inbox: Inbox<A>,
    ) -> Result<(), Error> {
        app.on_start(&mut self.context());
        self.collect_effects();
        self.apply_effects().await?;
        // Who waits, and for how many more events.
        let (mut drains, mut queued) = (Vec::new(), 0_usize);
        let (mut batch, mut yielded) = (0, Clock::now());
        loop {
            tokio::task::consume_budget().await;
            if yielded.elapsed() >= SLICE {
                tokio::task::yield_now().await;
                yielded = Clock::now();
            }
            // Inputs that have arrived during one write share the next.
            let is_dirty = self.store.is_some();
            let input = tokio::select! {
                biased;
                input = self.next(&mut inbox, &mut queued) => Some(input),
                () = async {}, if is_dirty => None,
            };
            batch += if input.is_some() { 1 } else { BATCH_MAX };
            let has_stopped = matches!(input, Some(Input::Stopped));
            let handled = catch_unwind(AssertUnwindSafe(|| match input {
                Some(Input::Event(event)) => app.on_event(&event, &mut self.context()),
                Some(Input::Call(call)) => {
                    let answer = call(&mut app, &mut self.context());
                    self.answers.push(answer);
                }
                Some(Input::Timer) => {
                    if let Some(timer) = self.runtime.take_due_timer(self.started.elapsed()) {
                        timer.fire(&mut app, &mut self.context());
                    }
                }
                Some(Input::Drain(done)) => {
                    drains.push(done);
                    queued = inbox.events.queued();
                }
                Some(Input::Stopped) | None => {}
            }));
            if has_stopped || handled.is_err() {
                // The callbacks before a panic keep their effects.
                self.apply_effects().await?;
                return handled.map_err(|panic| resume_unwind(panic));
            }
            self.collect_effects();
            if self.store.is_none() || batch >= BATCH_MAX {
                self.apply_effects().await?;
                batch = 0;
                drains.retain(|_| queued > 0);
            }
        }
    }

    /// Once the member has stopped, only its queued events follow. Safe to cancel.
    async fn next<A>(&mut self, inbox: &mut Inbox<A>, queued: &mut usize) -> Input<A> {
        let runs = !self.driver.has_ended();
        let wait = self.runtime.deadline().map(|at| at.saturating_sub(self.started.elapsed()));
        // A sleep is never ready at once, so a stream of events could starve it.
        let timer = async {
            if let Some(wait) = wait.filter(|it| !it.is_zero()) {
                sleep(wait).await
            }
        };
        tokio::select! {
            event = inbox.events.next() => {
                *queued = queued.saturating_sub(1);
                event.map_or(Input::Stopped, Input::Event)
            }
            Some(event) = self.responses.1.recv() => Input::Event(event),
            Some(call) = inbox.calls.recv(), if runs => Input::Call(call),
            Some(done) = inbox.drains.recv() => Input::Drain(done),
            () = timer, if runs && wait.is_some() => Input::Timer,
        }
    }

    fn context(&mut self) -> Context<'_> {
        while self
            .broadcasts
            .front_mut()
            .is_some_and(|it| it.try_recv() != Err(TryRecvError::Empty))
        {
            self.broadcasts.pop_front();
            self.runtime.on_broadcast_sent();
        }
        Context::new(&mut self.runtime, &*self.hub, self.started.elapsed())
    }

    fn collect_effects(&mut self) {
        for effect in self.runtime.take_effects() {
            if let Effect::Store(bytes) = effect {
                self.store = Some(bytes);
            } else {
                self.effects.push(effect);
            }
        }
    }

    async fn apply_effects(&mut self) -> Result<(), Error> {
        for effect in self
            .store
            .take()
            .map(Effect::Store)
            .into_iter()
            .chain(std::mem::take(&mut self.effects))
        {
            match effect {
                Effect::Store(bytes) => state::write(self.state_file.clone(), bytes).await?,
                Effect::Command(command @ Command::SetTags(_)) => {
                    self.driver.submit(command).await;
                    // By its answer, the driver has published the tags, from which the next change starts.
                    self.driver.ask(Request::Local).await;
                }
                Effect::Command(command) => _ = self.driver.submit(command).await,
                Effect::Tag { name, value, .. } => {
                    let result = self.driver.change_tag(name.clone(), value).await;
                    if let Err(error @ OpError::TagsTooLarge { .. }) = result {
                        tracing::warn!(target: "uwasa", "The tag {name:?} was not set, because another task has changed the tags meanwhile: {error}");
                    }
                }
                Effect::Broadcast(command) => {
                    self.broadcasts.push_back(self.driver.begin(command).await)
                }
                Effect::Message { to, payload } => _ = self.driver.send_message(to, payload).await,
                Effect::Query(id, params) => {
                    let responses = self.responses.0.clone();
                    let emit = move |it: Option<_>| {
                        _ = responses
                            .send(it.map_or(Event::QueryEnded(id), |it| Event::Response(id, it)))
                    };
                    if let Err(error) = node::query(&self.driver, params, emit).await {
                        tracing::warn!(target: "uwasa", "A query was not sent: {error}");
                        self.runtime.on_refused_query(id, self.started.elapsed());
                    }
                }
            }
        }
        self.runtime.on_effects_applied();
        self.answers.drain(..).for_each(|answer| answer());
        Ok(())
    }
}
