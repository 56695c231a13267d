//! The trait that users implement, and what its callbacks can do.

use std::fmt;
use std::time::{Duration, SystemTime};

use uwasa_core::command::Command;
use uwasa_core::tags::Tags;

use crate::error::Error;
use crate::event::{Event, Query};
use crate::limits::{BROADCASTS_MAX, STATE_BYTES_MAX, check};
use crate::member::Member;
use crate::request::Request;
use crate::runtime::{Effect, Runtime, Timer, View};

/// A state machine that runs beside a member: a real one with `Builder::start_with`, or each of a simulation with the crate
/// `uwasa-test`.
///
/// Callbacks run one at a time. They must not block or do I/O, and take time and random numbers only from the [`Context`]. Use
/// `BTreeMap` where the order of iteration matters: that of `HashMap` differs between runs.
///
/// ```
/// use std::time::Duration;
/// use uwasa::{Application, Context, Event};
///
/// /// Greets a random member every second.
/// #[derive(Default)]
/// struct Greeter {
///     received: u64,
/// }
///
/// impl Application for Greeter {
///     fn on_start(&mut self, cx: &mut Context) {
///         cx.set_timer(0, Duration::from_secs(1));
///     }
///
///     fn on_timer(&mut self, timer: u64, cx: &mut Context) {
///         let members = cx.members();
///         let peer = &members[cx.random() as usize % members.len()];
///         cx.send(peer.name(), "hello").expect("a short message to a member");
///         cx.set_timer(timer, Duration::from_secs(1));
///     }
///
///     fn on_event(&mut self, event: &Event, _: &mut Context) {
///         if let Event::Message { .. } = event {
///             self.received += 1;
///         }
///     }
/// }
/// ```
#[expect(unused_variables, reason = "the names are documentation")]
pub trait Application: Send + 'static {
    /// The process has started. An [`Event::Joined`] follows for each member, including this one.
    ///
    /// The member has not joined yet: a broadcast or query from here may reach nobody else. Send on the `Joined` of a peer.
    fn on_start(&mut self, cx: &mut Context<'_>) {}

    /// A member has changed, or something has arrived.
    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {}

    /// A timer of [`Context::set_timer`] has fired.
    fn on_timer(&mut self, timer: u64, cx: &mut Context<'_>) {}
}

impl Timer {
    #[doc(hidden)]
    pub fn fire(self, app: &mut impl Application, cx: &mut Context<'_>) {
        match self {
            Self::Application(timer) => app.on_timer(timer, cx),
            Self::RefusedQuery(id) => app.on_event(&Event::QueryEnded(id), cx),
        }
    }
}

/// What an [`Application`] can read and do. Its actions take effect in order, after the callback has returned.
pub struct Context<'a> {
    runtime: &'a mut Runtime,
    view: &'a dyn View,
    now: Duration,
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("name", &self.name())
            .field("now", &self.now)
            .finish_non_exhaustive()
    }
}

impl<'a> Context<'a> {
    #[doc(hidden)]
    pub fn new(runtime: &'a mut Runtime, view: &'a dyn View, now: Duration) -> Self {
        Self { runtime, view, now }
    }

    /// The name of this member.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.runtime.name
    }

    /// The time since this process started, on its monotonic clock. It means nothing to another member, or after a restart.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.now
    }

    /// The time of day. It differs between members, and can step in both directions. In a simulation it starts at 2030-01-01, and
    /// the faults `clock` and `wall_clock` change it.
    #[must_use]
    pub fn wall_clock(&self) -> SystemTime {
        self.view.wall_clock()
    }

    /// All members, including this one and those that have failed or left, sorted by name. The list may already show changes
    /// whose events are still to come.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.view.members()
    }

    /// The member of this name, in any status.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<Member> {
        self.view.member(name)
    }

    /// A random number. In a simulation it follows from the seed.
    pub fn random(&mut self) -> u64 {
        self.runtime.rng.next_u64()
    }

    /// Calls [`Application::on_timer`] once, no sooner than `after`. This replaces a pending timer of the same number.
    pub fn set_timer(&mut self, timer: u64, after: Duration) {
        self.runtime.set_timer(Timer::Application(timer), self.now.checked_add(after));
    }

    /// Cancels a timer, if it is pending.
    pub fn cancel_timer(&mut self, timer: u64) {
        self.runtime.set_timer(Timer::Application(timer), None);
    }

    /// Replaces all tags of this member, until it stops.
    ///
    /// # Errors
    /// [`Error::TooLarge`] above 512 bytes.
    pub fn set_tags<K: AsRef<str>, V: AsRef<str>>(
        &mut self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), Error> {
        let mut tags = Tags::from_iter(tags);
        self.runtime.limits().tags(&mut tags)?;
        self.runtime.pending_tags = Some(tags.clone());
        self.runtime.effects.push(Effect::Command(Command::SetTags(tags)));
        Ok(())
    }

    /// Sets one tag of this member, until it stops, and keeps the others.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if all tags together would exceed 512 bytes.
    pub fn set_tag(&mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Result<(), Error> {
        self.change_tag(name.as_ref(), Some(value.as_ref()))
    }

    /// Removes one tag of this member, if it has that tag, and keeps the others.
    pub fn remove_tag(&mut self, name: impl AsRef<str>) {
        // Fewer tags are never too large.
        _ = self.change_tag(name.as_ref(), None);
    }

    fn change_tag(&mut self, name: &str, value: Option<&str>) -> Result<(), Error> {
        if self.runtime.limits().is_reserved_tag(name) {
            return Ok(());
        }
        let current = || self.member(self.name()).map(|own| own.tags().collect());
        let mut all = self.runtime.pending_tags.clone().or_else(current).unwrap_or_default();
        all.set(name, value);
        self.runtime.limits().tags(&mut all)?;
        self.runtime.pending_tags = Some(all.clone());
        let value = value.map(String::from);
        self.runtime.effects.push(Effect::Tag { name: name.into(), value, all });
        Ok(())
    }

    /// Sends an [`Event::User`] to all members, including this one. Equal events that two members send at once can count as one.
    /// Beyond a burst of 512, events wait for gossip, which carries a few dozen per second, and other actions overtake them.
    /// A member that misses more than the last 512 gets [`Event::BroadcastsLost`] in place of the older ones.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if name and payload exceed 472 bytes, or [`Error::Busy`] while 4,096 wait.
    pub fn broadcast(&mut self, name: &str, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        let command = self.runtime.limits().event(name, payload.as_ref())?;
        if self.runtime.broadcasts >= BROADCASTS_MAX {
            return Err(Error::Busy("4,096 broadcasts"));
        }
        self.runtime.broadcasts += 1;
        self.runtime.effects.push(Effect::Broadcast(command));
        Ok(())
    }

    /// Sends an [`Event::Message`] to one member. It arrives if both keep running and can reach each other, except that the network
    /// can lose one of up to 1,024 bytes, which may go in a datagram. It may be duplicated, delayed or overtaken, but never arrives
    /// in part. A message that is given up is logged. The sender of a message can be answered even before it is listed.
    ///
    /// # Errors
    /// [`Error::UnknownMember`], [`Error::TooLarge`] above 4 MiB, or [`Error::Busy`] if more than 16 MiB would wait for that
    /// member, or 64 MiB for all.
    pub fn send(&mut self, to: &str, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        let payload = payload.as_ref();
        let is_short = self.runtime.limits().message(to, self.view.can_address(to), payload)?;
        let payload = self.runtime.budget.charge(to, payload, is_short)?;
        self.runtime.effects.push(Effect::Message { to: to.into(), payload });
        Ok(())
    }

    /// Sends a query. Returns the number that each [`Event::Response`] and the [`Event::QueryEnded`] will have.
    ///
    /// # Errors
    /// [`Error::TooLarge`], or [`Error::Invalid`] for a name that begins with `_serf_`.
    pub fn query(&mut self, request: Request) -> Result<u64, Error> {
        let query = self.runtime.limits().query(request)?;
        self.runtime.queries += 1;
        self.runtime.effects.push(Effect::Query(self.runtime.queries, query));
        Ok(self.runtime.queries)
    }

    /// Responds to a query, in one datagram. A second or late response is dropped.
    ///
    /// # Errors
    /// [`Error::TooLarge`] above about 950 bytes.
    pub fn respond(&mut self, query: &Query, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        let command = self.runtime.limits().response(query, payload.as_ref())?;
        self.runtime.effects.push(Effect::Command(command));
        Ok(())
    }

    /// The bytes of the last [`store`](Self::store), also by an earlier process. They are empty at first.
    #[must_use]
    pub fn stored(&self) -> &[u8] {
        self.runtime.stored.as_deref().unwrap_or_default()
    }

    /// Replaces the durable bytes atomically. They are on disk before anything that this callback sends leaves the member. If the
    /// write fails, the member stops. The callbacks that have waited during one write share the next.
    ///
    /// # Errors
    /// [`Error::TooLarge`] above 4 MiB, or [`Error::Invalid`] if a real member has no `Builder::state_file`.
    pub fn store(&mut self, bytes: impl AsRef<[u8]>) -> Result<(), Error> {
        let bytes = bytes.as_ref();
        check("durable state", bytes.len(), STATE_BYTES_MAX)?;
        let Some(stored) = &mut self.runtime.stored else {
            let reason = "there is none: name one with Builder::state_file".into();
            return Err(Error::Invalid { field: "state file", reason });
        };
        self.runtime.is_dirty |= stored != bytes;
        bytes.clone_into(stored);
        Ok(())
    }
}
