//! The way of a request through a view: it is answered, or waits for a fetch or for a change.

use std::sync::Arc;

use uwasa_core::time::{Instant, SECOND};

use super::key::{Selector, ViewKey};
use super::policy::CachePolicy;
use super::rows::Rows;
use super::{Context, Due, Exit, Follower, Views};
use crate::acl::{RulesId, Secret};
use crate::agent::io::RequestId;
use crate::agent::requests::task::Task;
use crate::api::{self, Operation, Read};
use crate::rpc::RpcRequest;

/// How long a reader waits for a fetch if its policy accepts the view in an outage.
const SERVER_TIMEOUT: u64 = SECOND;

/// A request that a view answers.
pub(in crate::agent) struct Reader {
    pub(in crate::agent) id: RequestId,
    pub(super) request: Arc<RpcRequest>,
    pub(super) token: Secret,
    pub(super) selector: Selector,
    pub(in crate::agent) policy: Option<CachePolicy>,
    began: Instant,
    /// Until when its fetch looks for a leader.
    pub(super) until: Instant,
    /// The first fetch that may answer it; 0 while it waits for a change.
    pub(super) round: u64,
    /// The index at which its result was still the one that it knows; 0 if it does not block.
    pub(super) known: u64,
    /// The end of its wait, and whether that has passed.
    deadline: Option<Instant>,
    pub(in crate::agent) has_blocked: bool,
    /// A timer ends its wait for a fetch at the deadline.
    pub(super) is_timed: bool,
    /// The servers have failed it.
    pub(super) falls_back: bool,
    /// It has found a view without rows.
    pub(super) is_miss: bool,
    /// It has passed this agent's rate limit.
    pub(in crate::agent) is_charged: bool,
    /// It has waited in a view for a change.
    pub(in crate::agent) has_waited: bool,
    /// The fetch with which it has met the rate limit of the servers.
    pub(super) counted_in: Option<u64>,
}

impl Reader {
    /// `None`: no view can answer the task.
    pub(in crate::agent) fn of(
        task: &Task,
        policy: Option<CachePolicy>,
        is_local: bool,
    ) -> Option<Box<Self>> {
        Some(Box::new(Self {
            selector: Selector::of(task, policy.is_some(), is_local)?,
            id: task.id,
            request: Arc::clone(&task.request),
            token: task.secret(),
            policy,
            began: task.began,
            until: task.until,
            round: 0,
            known: task.read().map_or(0, |read| read.index),
            deadline: None,
            has_blocked: false,
            is_timed: false,
            falls_back: false,
            is_miss: false,
            is_charged: false,
            has_waited: false,
            counted_in: None,
        }))
    }

    pub(super) fn read(&self) -> Option<&Read> {
        if let RpcRequest::Api(api::Request { operation: Operation::Read(read), .. }) =
            &*self.request
        {
            Some(read)
        } else {
            None
        }
    }

    /// Whether the fetch that it waits for may block. The rows may have changed since it began to wait.
    pub(super) fn may_block_on(&self, rows: &Rows) -> bool {
        self.is_timed && self.policy.is_none() && !self.is_answered_by(rows)
    }

    /// Whether it would end with these rows.
    pub(super) fn is_answered_by(&self, rows: &Rows) -> bool {
        self.has_blocked || self.known == 0 || rows.is_newer_than(self.known)
    }
}

impl Views {
    /// Whether a reader is better off with a view than with a server.
    pub(in crate::agent) fn serves(&self, reader: &Reader, cx: &Context<'_>) -> bool {
        let is_refused = !self.refused.is_empty()
            && self
                .refused
                .get(&(reader.selector.clone(), reader.policy.is_some()))
                .is_some_and(|until| cx.now < *until);
        // A single read is not worth a snapshot.
        !is_refused
            && (reader.policy.is_some()
                || reader.known > 0
                || self.rows(&self.key_of(reader, cx)).is_some())
    }

    /// A token that is new here starts in a view that has nobody's rules, so its first fetch only finds them out.
    fn key_of(&self, reader: &Reader, cx: &Context<'_>) -> Arc<ViewKey> {
        let known = || self.rules.get(&reader.token.digest()).copied().unwrap_or(RulesId::max());
        let key = ViewKey {
            selector: reader.selector.clone(),
            rules: if cx.has_acls { known() } else { RulesId::nil() },
        };
        self.all.get_key_value(&key).map_or_else(|| Arc::new(key), |(key, _)| Arc::clone(key))
    }

    /// Takes a reader. It leaves with an [`Exit`], unless [`Self::take_reader`] cancels it.
    pub(in crate::agent) fn read(&mut self, mut reader: Box<Reader>, cx: &mut Context<'_>) {
        let key = self.key_of(&reader, cx);
        let Some(policy) = reader.policy else { return self.await_fetch(reader, &key, cx) };
        let view = self.all.get(&key);
        let (age, is_followed) =
            (view.and_then(|it| it.age(cx)), view.is_some_and(|it| it.is_followed()));
        reader.is_miss |= age.is_none();
        if age.is_some_and(|age| {
            is_followed && policy.accepts(age) || reader.falls_back && age < policy.max_stale
        }) {
            self.answer_or_block(reader, &key, false, cx);
        } else {
            self.await_fetch(reader, &key, cx);
        }
    }

    /// Makes a reader with a policy the follower of its view.
    fn follow(&mut self, reader: &Reader, key: &Arc<ViewKey>, now: Instant) {
        if reader.policy.is_some() {
            let view = self.open(key, now);
            let has_fetched = view.is_followed();
            view.recheck = None;
            (view.is_cached, view.follower) =
                (true, Some(Follower { token: reader.token.clone(), has_fetched }));
            self.unsettled.extend((!has_fetched).then(|| Arc::clone(key)));
        }
    }

    /// Whether the view may answer a reader if the servers fail.
    pub(super) fn has_fallback(&self, reader: &Reader, key: &ViewKey, cx: &Context<'_>) -> bool {
        reader.policy.is_some_and(|policy| {
            self.all.get(key).and_then(|it| it.age(cx)).is_some_and(|age| age < policy.max_stale)
        })
    }

    pub(super) fn await_fetch(
        &mut self,
        mut reader: Box<Reader>,
        key: &Arc<ViewKey>,
        cx: &mut Context<'_>,
    ) {
        let has_fallback = self.has_fallback(&reader, key, cx);
        // A server leaves this to the datacenter that it asks.
        if !reader.is_charged && cx.settings.server.is_none() {
            let is_shared = self.all.get(key).is_some_and(|it| it.is_charged);
            match if is_shared { None } else { cx.load.charge_fetch(cx.now) } {
                Some(_) if has_fallback => return self.answer_or_block(reader, key, false, cx),
                Some(text) => return self.exit(reader, Exit::Busy(text)),
                None => (reader.is_charged, self.open(key, cx.now).is_charged) = (true, true),
            }
        }
        self.follow(&reader, key, cx.now);
        let may_block = self.rows(key).is_some_and(|it| !reader.is_answered_by(it));
        let mut timeout = if may_block { self.deadline_of(&mut reader, cx) } else { Instant::MAX };
        if has_fallback {
            timeout = timeout.min(cx.now.plus_nanos(SERVER_TIMEOUT));
        }
        (reader.round, reader.is_timed) = (self.round + 1, may_block);
        reader.has_waited |= may_block;
        self.open(key, cx.now).pending.insert(reader.id);
        self.wait(reader, key, timeout, cx);
    }

    /// `is_confirmed`: the rows are from a fetch that was sent for this reader.
    pub(super) fn answer_or_block(
        &mut self,
        mut reader: Box<Reader>,
        key: &Arc<ViewKey>,
        is_confirmed: bool,
        cx: &mut Context<'_>,
    ) {
        self.follow(&reader, key, cx.now);
        if self.rows(key).is_some_and(|it| reader.is_answered_by(it)) {
            return self.answer(reader, key, is_confirmed, cx);
        }
        let timeout = self.deadline_of(&mut reader, cx);
        (reader.round, reader.falls_back) = (0, false);
        (reader.is_charged, reader.has_waited, reader.counted_in) = (true, true, Some(0));
        self.open(key, cx.now).blocked.insert(reader.id);
        self.wait(reader, key, timeout, cx);
    }

    fn wait(
        &mut self,
        reader: Box<Reader>,
        key: &Arc<ViewKey>,
        timeout: Instant,
        cx: &Context<'_>,
    ) {
        self.unsettled.insert(Arc::clone(key));
        self.timers.set(Due::Reader(reader.id), timeout.max(cx.now.plus_nanos(1)));
        self.readers.insert(reader.id, (Arc::clone(key), reader));
    }

    /// Jitter keeps blocking queries with equal timeouts from returning together.
    fn deadline_of(&self, reader: &mut Reader, cx: &mut Context<'_>) -> Instant {
        let wait = reader.read().map_or(0, |read| read.wait_within(self.waits.unwrap_or(cx.waits)));
        *reader
            .deadline
            .get_or_insert_with(|| reader.began.plus_nanos(wait + cx.rng.below(wait / 16 + 1)))
    }

    pub(super) fn reader(&self, id: RequestId) -> Option<&Reader> {
        self.readers.get(&id).map(|(_, reader)| &**reader)
    }

    /// Ends the wait of a reader.
    pub(in crate::agent) fn take_reader(&mut self, id: RequestId) -> Option<Box<Reader>> {
        let (key, reader) = self.readers.remove(&id)?;
        self.timers.clear(Due::Reader(id));
        if let Some(view) = self.all.get_mut(&key) {
            view.pending.remove(&id);
            view.blocked.remove(&id);
            self.unsettled.insert(key);
        }
        Some(reader)
    }

    /// Ends the wait of the readers of a view that meet a condition.
    #[expect(clippy::vec_box, reason = "a reader stays in its box")]
    pub(super) fn take_readers(
        &mut self,
        key: &ViewKey,
        with_blocked: bool,
        is_wanted: &dyn Fn(&Reader) -> bool,
    ) -> Vec<Box<Reader>> {
        let Some(view) = self.all.get(key) else { return Vec::new() };
        let readers =
            view.readers().take(if with_blocked { usize::MAX } else { view.pending.len() });
        let ids: Vec<_> = readers.filter(|id| self.reader(*id).is_some_and(is_wanted)).collect();
        ids.into_iter().filter_map(|id| self.take_reader(id)).collect()
    }

    /// Its wait has passed, or the servers are too slow for a reader that can do without them.
    pub(super) fn on_reader_timeout(&mut self, id: RequestId, cx: &Context<'_>) {
        let Some(mut reader) = self.take_reader(id) else { return };
        if !reader.has_blocked && reader.deadline.is_some_and(|at| at <= cx.now) {
            (reader.has_blocked, reader.until) = (true, cx.now.plus_nanos(cx.hold));
        } else {
            reader.falls_back = true;
        }
        self.exit(reader, Exit::Again);
    }
}
