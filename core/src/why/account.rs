//! The evidence of a flight recording, put together from its conclusions. It needs no node.

use std::collections::{BTreeMap, VecDeque};

use super::case::MEMORY;
use super::conclusions::{Conclusions, Dated};
use super::episode::WallTime;
use super::evidence::{Entry, Evidence, What};
use super::observer::Observer;
use super::timeline::Timeline;
use super::{Explanation, Observation, View};
use crate::base::time::Instant;
use crate::pool::{NodeId, Pool};
use crate::trace::Accusation;

/// All that a recorded agent has observed, across its restarts. The ids and the clock are the account's own, because a node
/// reuses the ids of reaped members, and each process starts its clock at zero.
#[derive(Debug)]
pub struct Account {
    evidence: Evidence,
    observer: Observer,
    names: Pool,
    /// The account's id for each id that the frames may use at present.
    ids: BTreeMap<NodeId, NodeId>,
    timeline: Timeline,
    start: Option<Instant>,
    /// The only member, besides the observer, whose evidence is kept.
    subject: Option<NodeId>,
}

impl Account {
    /// An empty account of all members.
    #[inline]
    #[must_use]
    pub fn of_all() -> Self {
        Self {
            evidence: Evidence::unbounded(),
            observer: Observer::new(NodeId(0)),
            names: Pool::new(1),
            ids: BTreeMap::new(),
            timeline: Timeline::default(),
            start: None,
            subject: None,
        }
    }

    /// An empty account that keeps only what explains the member `name`.
    #[inline]
    #[must_use]
    pub fn of_member(name: &str) -> Self {
        let mut account = Self::of_all();
        account.subject = Some(account.names.intern(name));
        account
    }

    /// The recorded node.
    #[inline]
    #[must_use]
    pub fn observer(&self) -> NodeId {
        self.observer.id
    }

    /// The name behind an id of this account.
    #[inline]
    #[must_use]
    pub fn name(&self, id: NodeId) -> &str {
        self.names.name(id)
    }

    /// The time of the oldest frame.
    #[inline]
    #[must_use]
    pub fn start(&self) -> Instant {
        self.start.unwrap_or_default()
    }

    /// The time of the newest frame.
    #[inline]
    #[must_use]
    pub fn end(&self) -> Instant {
        self.observer.now
    }

    /// The Unix time in nanoseconds at which the latest process has started.
    #[inline]
    pub(crate) fn wall_of_restart(&self) -> u64 {
        self.wall(self.timeline.run_start)
    }

    /// The Unix time in nanoseconds that the agent's wall clock showed at a time of this account.
    #[inline]
    #[must_use]
    pub fn wall(&self, at: Instant) -> u64 {
        self.timeline.wall(at)
    }

    /// As [`Evidence::explain_at`], at the end of the recording. `at` is a Unix time in nanoseconds.
    #[inline]
    #[must_use]
    pub fn explain(
        &self,
        name: &str,
        at: Option<u64>,
        clock: &dyn Fn(Instant) -> String,
    ) -> Option<Explanation> {
        let subject = self.names.find(name).filter(|it| self.observer.members.contains_key(it))?;
        let wall = |at| self.wall(at);
        let at = at.map(|at| WallTime { at, wall: &wall });
        Some(self.evidence.explain_for(&self.observer, &self.names, subject, at, clock))
    }

    /// All evidence, oldest first.
    #[inline]
    #[must_use]
    pub fn observations(&self, clock: &dyn Fn(Instant) -> String) -> Vec<Observation> {
        self.evidence.observations(&self.observer, &self.names, clock)
    }

    /// Adds the next frame of format 3. Returns `None` if it does not name its observer.
    #[inline]
    pub(crate) fn add(&mut self, frame: Dated, is_roster: bool) -> Option<()> {
        let Dated { run, origin_unix_nanos, conclusions: mut frame } = frame;
        let observer = frame.members.iter().find(|it| it.id == frame.observer)?;
        if self.start.is_some() && *observer.name != *self.name(self.observer.id) {
            // A cloned disk brings the observations of another host.
            *self = self.subject.map_or_else(Self::of_all, |it| Self::of_member(self.name(it)));
        }
        if self.timeline.advance(run, origin_unix_nanos, self.end()) {
            self.restart();
        }
        let first = frame.entries.iter().map(|(_, entry)| entry.at).fold(frame.now, Instant::min);
        self.start.get_or_insert(self.timeline.place(first));
        self.ids.clear();
        for member in &mut frame.members {
            // The incidents of a reaped member still need its address, to which undecryptable datagrams are attributed.
            let known = self.names.find(&member.name).and_then(|id| self.observer.member(id).0);
            member.addr = member.addr.or(known);
        }
        self.take_in(&mut frame)?;
        let Self { evidence, timeline, .. } = self;
        if let Some(outages) = frame.outages {
            evidence.link.outages.pop_back_if(|it| it.until == Instant::MAX);
            for mut outage in outages {
                (outage.from, outage.until) =
                    (timeline.place(outage.from), timeline.place(outage.until));
                evidence.link.outages.push_back(outage);
            }
        }
        let senders = frame.undecryptable.into_iter().flatten();
        evidence.undecryptable.extend(senders.map(|it| (it.0, it.1, timeline.place(it.2))));
        if is_roster {
            self.note_views(What::Seen, Vec::from_iter(self.ids.values().copied()));
        }
        Some(())
    }

    /// Adds the next frame of format 2. Returns `None` if it does not name its observer.
    #[inline]
    pub(crate) fn add_of_format_2(
        &mut self,
        mut frame: Conclusions,
        is_checkpoint: bool,
        origin_unix_nanos: u64,
    ) -> Option<()> {
        self.timeline.advance(0, origin_unix_nanos, self.end());
        let start = *self.start.get_or_insert(frame.now);
        if is_checkpoint {
            self.ids.clear();
            self.observer.forget_members();
        }
        self.take_in(&mut frame)?;
        // The node also remembers trouble from before the oldest frame, whose observations are overwritten.
        if let Some(outages) = frame.outages {
            self.evidence.link.outages = outages;
            self.evidence.link.outages.retain(|it| it.until >= start);
        }
        if let Some(undecryptable) = frame.undecryptable {
            self.evidence.undecryptable = undecryptable;
            self.evidence.undecryptable.retain(|it| it.2 >= start);
        }
        if is_checkpoint {
            let present = self.observer.members.iter().filter(|(_, (addr, _))| addr.is_some());
            self.note_views(What::Held, present.map(|(id, _)| *id).collect());
        }
        Some(())
    }

    /// Takes in the members, the entries and the observer's state, which both formats store alike.
    #[inline]
    fn take_in(&mut self, frame: &mut Conclusions) -> Option<()> {
        let Self { evidence, observer, names, ids, timeline, subject, .. } = self;
        for member in &frame.members {
            let id = names.intern(&member.name);
            ids.insert(member.id, id);
            observer.set(id, member.addr, member.view);
        }
        let own = |id: NodeId| ids.get(&id).copied();
        observer.id = own(frame.observer)?;
        (observer.now, observer.probe_interval) = (timeline.place(frame.now), frame.probe_interval);
        observer.is_link_lossy = frame.is_link_lossy;
        observer.silent = frame.silent.drain(..).filter_map(own).collect();
        let is_kept = |id: &NodeId| subject.is_none_or(|it| it == *id) || *id == observer.id;
        for (id, mut entry) in frame.entries.drain(..) {
            let Some(id) = own(id).filter(is_kept) else { continue };
            entry.what.map_accuser(&own);
            entry.sender = entry.sender.and_then(own);
            (entry.at, entry.last) = (timeline.place(entry.at), timeline.place(entry.last));
            if let What::Timer { deadline, .. } = &mut entry.what {
                *deadline = timeline.place(*deadline);
            }
            if !evidence.members.get(&id).is_some_and(|earlier| refutes_own_leave(&entry, earlier))
            {
                evidence.push(id, entry);
            }
        }
        Some(())
    }

    /// Ends the incidents and the outage that were open when the previous process ended.
    #[inline]
    fn restart(&mut self) {
        let (at, observer) = (self.timeline.run_start, &mut self.observer);
        for (id, entries) in &mut self.evidence.members {
            if entries.back().is_some_and(|entry| entry.view.is_against()) {
                let view = if *id == observer.id { View::Alive } else { View::Unknown };
                entries.push_back(Entry::new(at, What::Restarted, view));
                observer.set(*id, observer.member(*id).0, view);
            }
        }
        // The new process may never learn of a member that the previous one saw alive, as after a power cut.
        let others = observer.members.iter_mut().filter(|(id, _)| **id != observer.id);
        others.for_each(|(_, (_, view))| *view = View::Unknown);
        if let Some(outage) = self.evidence.link.outages.back_mut() {
            outage.until = outage.until.min(at);
        }
    }

    /// Notes the view of each of these members, unless its evidence leads to that view.
    #[inline]
    fn note_views(&mut self, what: What, members: Vec<NodeId>) {
        for id in members.into_iter().filter(|id| *id != self.observer.id) {
            let view = self.observer.member(id).1;
            let last = self.evidence.members.get(&id).and_then(|entries| entries.back());
            let is_news = match self.subject {
                None => last.is_none_or(|entry| entry.view != view),
                // That a member without any trouble is alive explains nothing.
                Some(subject) => id == subject && last.map_or(View::Alive, |it| it.view) != view,
            };
            if is_news {
                self.evidence.push(id, Entry::new(self.observer.now, what, view));
            }
        }
    }
}

/// Whether a process only tells the cluster that it is back after its predecessor's graceful leave. Nobody has accused it then.
#[inline]
fn refutes_own_leave(entry: &Entry, earlier: &VecDeque<Entry>) -> bool {
    if !matches!(entry.what, What::Refuted { accusation: Accusation::Dead, .. }) {
        return false;
    }
    let mut older = earlier.iter().rev();
    let restart = older.find(|it| it.what == What::Restarted);
    restart.is_some_and(|it| entry.at <= it.at.plus_nanos(MEMORY))
        && older.next().is_some_and(|it| matches!(it.view, View::Leaving | View::Left))
}
