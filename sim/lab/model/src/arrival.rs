//! Which earlier events and queries a process takes: docs/protocol.md, "Newcomers" and "Missed events".

use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::collections::Order as _;
use uwasa_core::config::Config;
use uwasa_core::event::UserEvent;
use uwasa_core::internal::{Admission, Known, Losses, Membership, Offer, Receipt, admit};
use uwasa_core::msg::serf::{EventMark, QUERY_FLAG_RESENT, QueryMessage, UserEventMessage};
use uwasa_core::pool::NodeId;
use uwasa_core::time::{Moment, duration_nanos};
use uwasa_core::trace::MemberStatus::Left;
use uwasa_core::wire::serf::State;

use super::events::Events;
use super::process::Process;
use super::snapshot::Saved;
use super::step::Step;
use super::{Stop, Verdict};

pub(super) struct Arrival {
    membership: Membership,
    pub(super) known: Known,
    pub(super) losses: Losses,
    /// Under Serf's rules, a join would have skipped the events below this Lamport time.
    pub(super) added_below: u64,
    withheld: Vec<UserEvent>,
    /// The withheld events that the node's state leaves out.
    skipped: Vec<UserEvent>,
    newest_withheld: u64,
    knows_queries: bool,
    /// The query clock of the first peer whose state it has merged.
    first_query: Option<u64>,
    /// The event clock of a new node while the state that it reads may be its own.
    own_clock: Option<u64>,
}

/// What the members of a peer's state say about its events.
#[derive(Clone, Copy)]
pub(super) struct OldEvents {
    serf_skips: bool,
    shared_since: Option<Moment>,
    /// The node has resumed, and its first peer belongs to the snapshot's cluster.
    is_back: bool,
}

impl Arrival {
    pub(super) const fn is_new(&self) -> bool {
        self.first_query.is_none()
    }

    pub(super) const fn started(&self) -> Moment {
        self.membership.started
    }

    pub(super) fn has_skipped(&self, (ltime, name, payload): &(u64, Box<str>, Bytes)) -> bool {
        self.skipped.iter().any(|it| (it.ltime, &it.name, &it.payload) == (*ltime, name, payload))
    }

    /// The number of events that the node newly knows to be lost at the end of a merge.
    fn count_losses(
        &mut self,
        state: &State<'_>,
        old: OldEvents,
        events: &Events,
        now: Moment,
        step: &Step<'_>,
    ) -> u64 {
        if !step.rules.catch_up_events {
            return 0;
        }
        self.losses.skip_below(events.floor);
        if self.is_new() && !old.is_back {
            let clock = if self.membership.is_resumed { state.clocks.event } else { events.clock };
            self.losses.skip_below(clock);
        }
        let window = events.oldest(step.config)..events.clock;
        self.losses.end_merge(state.marks(), &window, &self.membership, now)
    }

    /// The state of a peer was merged. Returns up to which Lamport time the node has skipped or withheld events.
    fn on_merged(&mut self, state: &State<'_>, floor: u64, now: Moment) -> u64 {
        if self.is_new() {
            self.first_query = Some(state.clocks.query);
            (self.membership.entered, self.known.others) = (Some(now), now);
        }
        let below = floor.max(self.membership.history_below).max(self.membership.joined_below);
        below.saturating_sub(1).max(self.newest_withheld)
    }

    /// `started`: unless the process starts as a member, or with a replay.
    pub(super) fn new(
        saved: &Saved,
        (is_warm, started): (bool, Option<Moment>),
        [host, name]: [&str; 2],
        config: &Config,
    ) -> Self {
        let catches_up = config.rules_of(host).catch_up_events;
        let has_own_snapshot = config.snapshot && saved.lists_with_others(name);
        let membership = Membership {
            is_resumed: catches_up && config.snapshot && saved.is_claimed_by(name),
            started: started.filter(|_| catches_up && !has_own_snapshot).unwrap_or_default(),
            ..Membership::default()
        };
        Self {
            membership,
            known: Known::default(),
            losses: Losses::default(),
            added_below: 0,
            withheld: Vec::new(),
            skipped: Vec::new(),
            newest_withheld: 0,
            knows_queries: config.snapshot && saved.has_members(),
            own_clock: None,
            first_query: is_warm.then_some(0),
        }
    }
}

impl Process {
    pub(super) fn is_old_query(&self, query: &QueryMessage<'_>, step: &Step<'_>) -> bool {
        let intervals =
            self.arrival.first_query.map_or(8, |first| if query.ltime < first { 32 } else { 0 });
        let is_resent = query.flags & QUERY_FLAG_RESENT != 0;
        let window = intervals * duration_nanos(step.config.gossip_interval);
        step.rules.skip_old_queries
            && !self.arrival.knows_queries
            && (step.now - self.started_at < window || is_resent && intervals > 0)
    }

    /// A member is alive that was unknown or gone.
    pub(super) fn note_peer(&mut self, id: NodeId, step: &Step<'_>) {
        if id == self.me {
            return;
        }
        let now = self.moment();
        let is_unknown = self.table.row(id).status.is_none() && !self.is_absent(id);
        if self.is_absent(id) {
            self.arrival.losses.on_return();
        }
        if self.arrival.is_new() {
            self.events.seen.values_mut().flatten().for_each(|sent| *sent = now.min(*sent));
        } else if step.rules.catch_up_events && is_unknown {
            self.arrival.known.add(id, now);
        }
    }

    /// To be called before the merge of a state.
    pub(super) fn old_events(
        &self,
        state: &State<'_>,
        is_join: bool,
        step: &Step<'_>,
    ) -> Verdict<OldEvents> {
        let (is_new, is_resumed) = (self.arrival.is_new(), self.arrival.membership.is_resumed);
        let serf_skips = (is_join || self.events.is_newcomer()) && self.commands.has_join(true);
        let mut old = OldEvents { serf_skips, shared_since: None, is_back: false };
        if !step.rules.catch_up_events
            || is_new && !is_resumed
            || !(is_join || is_new || serf_skips)
        {
            return Ok(old);
        }
        let is_absent = |name: &str| step.pool.find(name).is_some_and(|id| self.is_absent(id));
        let is_own = |name: &&str| {
            self.record(name, step).is_some_and(|it| it.1 != Left)
                || is_absent(name)
                || is_resumed && self.restart.addr_of(name).is_some()
        };
        let listed = state.status_ltimes().flatten().map(|it| it.0);
        let listed = listed.filter(|name| state.left_members().flatten().all(|it| it != *name));
        let common = Vec::from_iter(listed.clone().filter(is_own));
        if is_resumed && common.is_empty() && listed.clone().any(|it| self.restart.may_remember(it))
        {
            return Err(Stop::Undecided("a join with only erased members of the snapshot"));
        }
        old.is_back = is_new && !common.is_empty();
        let known = &self.arrival.known;
        old.shared_since = known.shared_since(common.into_iter(), state, step.pool, self.moment());
        Ok(old)
    }

    /// Returns the event if it is new and is to run. It is dated `assumed` if it has no age. `receipt` applies if it is buffered.
    pub(super) fn take_offer(
        &mut self,
        message: &UserEventMessage<'_>,
        offer: Offer,
        assumed: Option<Moment>,
        receipt: Receipt,
        step: &Step<'_>,
    ) -> Verdict<Option<UserEvent>> {
        let admission = admit(&self.arrival.membership, offer, self.moment());
        let mut event = None;
        if admission != Admission::Refuse {
            event = self.events.accept(message, offer.sent.or(assumed), step)?;
        }
        let payload = message.payload.unwrap_or_default();
        let key = (message.ltime, message.name.into(), Bytes::copy_from_slice(payload));
        let is_duplicate =
            admission == Admission::Run && event.is_none() && self.events.seen.contains_key(&key);
        if step.rules.catch_up_events && message.ltime < self.events.clock && !is_duplicate {
            let mark = EventMark::of(message.ltime, message.name, payload);
            let receipt = if event.is_some() { receipt } else { Receipt::Refused };
            self.arrival.losses.on_offer(mark, offer.sent, admission, receipt);
        }
        if let Some(event) = event.take_if(|_| admission != Admission::Run) {
            self.arrival.skipped.extend((admission == Admission::Skip).then(|| event.clone()));
            self.pipeline.note_arrival(&event);
            self.arrival.newest_withheld = event.ltime.max(self.arrival.newest_withheld);
            self.arrival.withheld.push(UserEvent { coalesce: false, ..event });
        }
        Ok(event)
    }

    /// A join with replay runs the withheld events that the buffer still has.
    pub(super) fn replay_withheld(&mut self, step: &mut Step<'_>) -> Verdict {
        let mut withheld = std::mem::take(&mut self.arrival.withheld);
        self.arrival.skipped.clear();
        withheld.retain(|it| it.ltime >= self.events.oldest(step.config));
        withheld.order_by_key(|it| it.ltime);
        let added_below = std::mem::replace(&mut self.arrival.added_below, u64::MAX);
        withheld.into_iter().try_for_each(|event| self.tell_event(event, true, step))?;
        let is_resumed = self.arrival.membership.is_resumed;
        self.arrival.membership = Membership { is_resumed, ..Membership::default() };
        self.arrival.added_below = added_below;
        Ok(())
    }

    /// A message has arrived on a stream. `dialed` is its address, unless the node has accepted it.
    pub(super) fn note_sender(&mut self, dialed: Option<SocketAddr>, step: &Step<'_>) {
        let own = self.own().addr();
        let may_be_own = self.arrival.is_new()
            && step.rules.catch_up_events
            && dialed.map_or(self.streams.is_open_to(own), |it| it == own)
            && self.has_peers();
        self.arrival.own_clock = may_be_own.then_some(self.events.clock);
    }

    /// Merges the events of a state, after its members and clocks.
    pub(super) fn merge_events(
        &mut self,
        state: &State<'_>,
        old: OldEvents,
        step: &mut Step<'_>,
    ) -> Verdict {
        let (clock, is_new) = (state.clocks.event, self.arrival.is_new());
        let is_peer = self.has_peers() && self.arrival.own_clock.is_none_or(|it| it < clock);
        let is_in_cluster_state = is_peer && state.status_ltimes().count() > 1;
        let member = &mut self.arrival.membership;
        if old.serf_skips {
            self.arrival.added_below = clock.max(self.arrival.added_below);
            match old.shared_since {
                None => self.events.ignore_before(clock),
                Some(_) if member.is_resumed => {}
                Some(since) => {
                    member.joined_below = clock.max(member.joined_below);
                    member.joined_since = since.max(member.joined_since);
                }
            }
        }
        if is_new && is_in_cluster_state && !member.is_resumed && member.started > Moment::LONG_AGO
        {
            member.history_below = clock;
        }
        if is_in_cluster_state && member.history_below > 0 && !old.serf_skips {
            self.release_events(true, step)?;
        }
        let mut news = Vec::new();
        for (ltime, name, payload, age) in state.events().flatten() {
            let message = UserEventMessage { ltime, name, payload, coalesce: false, age };
            let offer = Offer { ltime, sent: self.sent_at(age, step), is_in_cluster_state };
            news.extend(self.take_offer(&message, offer, None, Receipt::PushPull, step)?);
        }
        if is_peer {
            let now = self.moment();
            let lost = self.arrival.count_losses(state, old, &self.events, now, step);
            let found = step.outputs.lost_events;
            ensure!(
                !self.driver.listens || found == lost,
                "reports {found} lost events instead of {lost}"
            );
            let skipped = self.arrival.on_merged(state, self.events.floor, now);
            if step.rules.catch_up_events {
                self.pipeline
                    .record_skipped(skipped, is_new && !self.arrival.membership.is_resumed);
            }
        }
        if step.rules.ordered_events {
            news.order_by_key(|it| it.ltime);
        }
        news.into_iter().try_for_each(|event| self.tell_event(event, true, step))
    }
}
