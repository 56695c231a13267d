//! The timers, lifetimes and limits of views.

use std::cmp::Reverse;
use std::sync::Arc;

use uwasa_core::collections::Order as _;
use uwasa_core::time::{Instant, SECOND};

use super::key::ViewKey;
use super::{Context, Due, Effect, Exit, Recheck, TICK, VIEWS_MAX, View, Views};

/// How long after its last use any cached view is followed, and one of a known name that was read again.
const FOLLOWED_MIN: u64 = 30 * SECOND;
const FOLLOWED_MAX: u64 = 3_600 * SECOND;
/// Reads within this time count as one, as those of a resolver for A and AAAA records.
const ONE_READ: u64 = SECOND;
/// How long after its last use a view is kept for blocking queries, and for an outage.
const IDLE_MAX: u64 = 60 * SECOND;
const CACHED_MAX: u64 = 72 * 3_600 * SECOND;
/// The same for a name that does not exist and was read again.
const UNKNOWN_MAX: u64 = 300 * SECOND;
/// The earliest recheck after the last use.
const RECHECK_MIN: u64 = 120 * SECOND;
/// The pause before rows are asked for again that the servers do not serve.
const REFUSAL_PAUSE: u64 = 60 * SECOND;
/// The estimated memory of a view without its rows: its key, its follower, its fetch and an empty store.
const VIEW_BYTES: usize = 4 << 10;
/// Under memory pressure, the views that are kept for an outage may still take this fraction of the size for all views. So one
/// oversized read does not cost a host the DNS answers that it would need without servers.
const KEPT_DIVISOR: usize = 4;

impl View {
    fn is_known(&self) -> bool {
        self.rows.as_ref().is_some_and(|it| !it.is_unknown)
    }

    pub(super) fn is_idle(&self, now: Instant) -> bool {
        !self.has_readers() && now.nanos_since(self.used_at) >= FOLLOWED_MIN
    }

    pub(super) fn was_read_again(&self) -> bool {
        self.used_at.nanos_since(self.opened_at) >= ONE_READ
    }

    pub(super) fn unfollow(&mut self, key: &ViewKey, now: Instant) {
        if let Some(follower) = self.follower.take().filter(|_| key.selector.shape.is_named()) {
            self.recheck = Some(Recheck { token: follower.token, last: now });
        }
    }

    /// A recheck is due whenever the time since the last use has doubled.
    pub(super) fn next_recheck(&self) -> Instant {
        let is_kept = self.is_known() && self.fetch.is_none() && !self.has_readers();
        self.recheck.as_ref().filter(|_| is_kept).map_or(Instant::MAX, |it| {
            self.used_at.plus_nanos(RECHECK_MIN.max(2 * it.last.nanos_since(self.used_at)))
        })
    }

    /// When it loses its follower, or without one is closed.
    fn expiry(&self) -> Instant {
        self.used_at.plus_nanos(match (self.is_cached, self.is_known(), &self.follower) {
            (false, ..) => IDLE_MAX,
            (true, true, None) => CACHED_MAX,
            (true, false, None) if self.was_read_again() => UNKNOWN_MAX,
            (true, true, Some(_)) if self.was_read_again() => FOLLOWED_MAX,
            (true, ..) => FOLLOWED_MIN,
        })
    }
}

impl Views {
    /// A view that is being used.
    pub(super) fn open(&mut self, key: &Arc<ViewKey>, now: Instant) -> &mut View {
        let view = self.all.entry(Arc::clone(key)).or_insert_with(|| {
            self.bytes += VIEW_BYTES;
            Box::new(View::new(key.rules, now))
        });
        view.used_at = now;
        view
    }

    /// Removes a view. Its readers go to a server.
    pub(super) fn close(&mut self, key: &ViewKey, cx: &Context<'_>) {
        self.cancel_fetch(key, cx);
        self.take_readers(key, true, &|_| true)
            .into_iter()
            .for_each(|it| self.exit(it, Exit::Forward));
        self.replace_rows(key, None);
        if let Some((key, _)) = self.all.remove_entry(key) {
            self.bytes -= VIEW_BYTES;
            self.timers.clear(Due::View(key));
        }
    }

    /// Closes a view, and sends its blocking queries to a server for a while; with `is_for_all`, its cached reads too.
    pub(super) fn give_up(&mut self, key: &ViewKey, is_for_all: bool, cx: &Context<'_>) {
        self.refused.retain(|_, until| cx.now < *until);
        for is_cached in [false, is_for_all] {
            if self.refused.len() >= VIEWS_MAX {
                self.refused.pop_first();
            }
            self.refused
                .insert((key.selector.clone(), is_cached), cx.now.plus_nanos(REFUSAL_PAUSE));
        }
        for reader in self.take_readers(key, true, &|it| is_for_all || it.policy.is_none()) {
            self.exit(reader, Exit::Forward);
        }
        if is_for_all {
            self.close(key, cx);
        }
    }

    /// Sets the timers that a view needs. A read sets none: the timer finds the later expiry.
    pub(super) fn schedule(&mut self, key: &Arc<ViewKey>, now: Instant) {
        let Some(view) = self.all.get(key) else { return };
        let (expiry, next) =
            (view.expiry(), view.fetch.as_ref().map_or(view.resumes, |it| it.expires));
        let due = if now < next { expiry.min(next) } else { expiry };
        let due = due.min(view.next_recheck());
        self.timers.advance(Due::View(Arc::clone(key)), due.max(now.plus_nanos(1)));
        if view.follower.is_some() {
            self.pings_until = self.pings_until.max(expiry);
            self.timers.advance(Due::Ping, now.plus_nanos(TICK));
        }
    }

    pub(in crate::agent) fn on_timeout(&mut self, cx: &mut Context<'_>) {
        while let Some(due) = self.timers.pop(cx.now) {
            match due {
                Due::Reader(id) => self.on_reader_timeout(id, cx),
                Due::View(key) => self.review(key, cx),
                Due::Ping => {
                    self.effects.push_back(Effect::Ping);
                    if cx.now < self.pings_until {
                        self.timers.set(Due::Ping, cx.now.plus_nanos(TICK));
                    }
                }
            }
        }
    }

    fn review(&mut self, key: Arc<ViewKey>, cx: &Context<'_>) {
        let Some(view) = self.all.get_mut(&key) else { return };
        if view.has_readers() {
            view.used_at = cx.now;
        }
        if view.expiry() <= cx.now {
            view.unfollow(&key, cx.now);
        }
        if view.expiry() <= cx.now {
            return self.close(&key, cx);
        }
        // Without a leader, another fetch of this datacenter would find nothing new.
        if let Some(fetch) = view.fetch.as_mut().filter(|it| it.expires <= cx.now)
            && key.selector.datacenter.is_empty()
            && cx.links.all_open().all(|(_, it)| it.leaderless.is_some())
        {
            fetch.expires = cx.now.plus_nanos(TICK);
        }
        self.unsettled.insert(key);
    }

    /// Closes views, those without readers and with the oldest use first. An eighth goes at once, so that the scan is rare.
    pub(super) fn enforce_limits(&mut self, cx: &Context<'_>) {
        let bytes_max = cx.settings.caches.views;
        if self.all.len() <= VIEWS_MAX && self.bytes <= bytes_max {
            return;
        }
        let is_huge =
            |view: &View| view.rows.as_ref().is_some_and(|it| it.bytes > bytes_max / 8 * 7);
        // Neither one huge view nor a flood of names that do not exist may displace the others.
        let rank =
            |view: &View| (!is_huge(view), view.has_readers(), view.is_known(), view.used_at);
        let mut keys: Vec<_> =
            self.all.iter().map(|(key, view)| (rank(view), Arc::clone(key))).collect();
        keys.order();
        for ((fits, has_readers, ..), key) in keys {
            if self.all.len() <= VIEWS_MAX / 8 * 7 && self.bytes <= bytes_max / 8 * 7 {
                return;
            }
            if has_readers || !fits {
                // Or each of its reads would fetch a snapshot.
                self.give_up(&key, true, cx);
            } else {
                self.close(&key, cx);
            }
        }
    }

    /// Closes the views without readers, apart from the most recently used of those that are kept for an outage.
    pub(in crate::agent) fn drop_unused(&mut self, cx: &Context<'_>) {
        let mut unused = Vec::new();
        for (key, view) in self.all.iter().filter(|(_, view)| !view.has_readers()) {
            let bytes = VIEW_BYTES + view.rows.as_ref().map_or(0, |rows| rows.bytes);
            let is_for_outage = view.is_cached && view.is_known();
            unused.push((Reverse(view.used_at), is_for_outage, bytes, Arc::clone(key)));
        }
        unused.order();
        let mut room = cx.settings.caches.views / KEPT_DIVISOR;
        for (_, is_for_outage, bytes, key) in unused {
            if is_for_outage && bytes <= room {
                room -= bytes;
            } else {
                self.close(&key, cx);
            }
        }
    }
}
