//! The state that a real or simulated member keeps for its application.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use uwasa_core::command::{Command, QueryParams};
use uwasa_core::config::Config;
use uwasa_core::rng::Rng;
use uwasa_core::tags::Tags;

use crate::budget::Budget;
use crate::limits::Limits;
use crate::member::Member;

/// The members as the node sees them now, and the time of day.
pub trait View {
    /// Sorted by name.
    fn members(&self) -> Vec<Member>;
    fn member(&self, name: &str) -> Option<Member>;
    /// Whether a member has this name, or a sender that is not listed yet.
    fn can_address(&self, name: &str) -> bool;
    fn wall_clock(&self) -> SystemTime;
}

#[derive(Debug)]
pub enum Effect {
    /// The effects that follow wait until these bytes are durable.
    Store(Vec<u8>),
    Command(Command),
    /// Its completion is reported with [`Runtime::on_broadcast_sent`].
    Broadcast(Command),
    /// One tag is set or removed. `all` are the resulting tags, unless a `Node` changes others meanwhile.
    Tag {
        name: String,
        value: Option<String>,
        all: Tags,
    },
    Query(u64, QueryParams),
    Message {
        to: String,
        payload: Bytes,
    },
}

/// A refused query ends only after this time. An application that then asks again would otherwise spin.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Timer {
    Application(u64),
    RefusedQuery(u64),
}

#[derive(Debug)]
pub struct Runtime {
    pub(crate) name: String,
    config: Arc<Config>,
    pub(crate) rng: Rng,
    /// `None`: there is no state file.
    pub(crate) stored: Option<Vec<u8>>,
    pub(crate) is_dirty: bool,
    pub(crate) effects: Vec<Effect>,
    /// The tags after the effects that have not been applied yet, if those change any.
    pub(crate) pending_tags: Option<Tags>,
    pub(crate) queries: u64,
    /// Those that wait for gossip.
    pub(crate) broadcasts: usize,
    pub budget: Budget,
    /// The tag that tells restarts.
    pub boot: Option<Arc<str>>,
    timers: BTreeMap<Timer, Duration>,
    by_deadline: BTreeSet<(Duration, Timer)>,
}

impl Runtime {
    #[must_use]
    pub fn new(name: &str, config: Arc<Config>, rng: Rng, stored: Option<Vec<u8>>) -> Self {
        let (is_dirty, effects, queries, timers, by_deadline) = Default::default();
        Self {
            name: name.into(),
            config,
            rng,
            stored,
            is_dirty,
            effects,
            pending_tags: None,
            queries,
            broadcasts: 0,
            budget: Budget::default(),
            boot: None,
            timers,
            by_deadline,
        }
    }

    pub(crate) fn limits(&self) -> Limits<'_> {
        Limits { name: &self.name, config: &self.config, boot: self.boot.as_deref() }
    }

    pub(crate) fn set_timer(&mut self, id: Timer, at: Option<Duration>) {
        if let Some(before) = self.timers.remove(&id) {
            self.by_deadline.remove(&(before, id));
        }
        self.timers.extend(at.map(|at| (id, at)));
        self.by_deadline.extend(at.map(|at| (at, id)));
    }

    /// The view shows the result of all effects that were taken.
    pub fn on_effects_applied(&mut self) {
        self.pending_tags = None;
    }

    pub fn on_broadcast_sent(&mut self) {
        self.broadcasts -= 1;
    }

    pub fn on_refused_query(&mut self, id: u64, now: Duration) {
        self.set_timer(Timer::RefusedQuery(id), Some(now + REFUSAL_DELAY));
    }

    /// When the next timer fires, since the start.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.by_deadline.first().map(|(at, _)| *at)
    }

    pub fn take_due_timer(&mut self, now: Duration) -> Option<Timer> {
        let &(_, id) = self.by_deadline.first().filter(|(at, _)| *at <= now)?;
        self.set_timer(id, None);
        Some(id)
    }

    /// The effects of the last callback, in order.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        if std::mem::take(&mut self.is_dirty) {
            self.effects.insert(0, Effect::Store(self.stored.clone().unwrap_or_default()));
        }
        std::mem::take(&mut self.effects)
    }
}
