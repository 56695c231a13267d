//! Follows a history from event to event, and keeps every state that explains it so far.
//!
//! A *candidate* is a state together with the open calls that have already taken effect. Between two events, open calls
//! take effect in any order, and sessions expire if they may. When a call returns, only the candidates survive that
//! include it. If none does, the history is not linearizable.

use std::rc::Rc;

use uwasa_core::collections::Order as _;
use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Map;
use uwasa_sim_engine::fact::api::{Data, Id, Reply, Request, Row};
use uwasa_sim_scenario::Nanos;

use super::history::{Call, History, Spans};
use super::model::{self, Context, Delay, Delays, Outcome};
use super::timeline::{Period, Timeline};

/// The search gives up beyond so many candidates in one period, or so many states in all.
const CANDIDATES_MAX: usize = 4_000;
const STATES_MAX: usize = 200_000;
pub(super) const GIVEN_UP: &str = "too many possible states";
const REPLACED: &str = "a new or recovered cluster";
const VIOLATED: &str = "an earlier violation";
/// A single server restarts its clock with each attempt to write to a full disk. It has recovered within this time.
const RECOVERY: Nanos = SECOND;

/// In the order in which those of one instant happen, so that calls that only touch count as concurrent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Begin(usize),
    Reset(usize),
    Election,
    Return(usize),
    /// A write with an unknown outcome can no longer take effect.
    Close(usize),
}

#[derive(Clone, Copy)]
struct Candidate {
    state: usize,
    /// A bit for each slot of `open`.
    done: u64,
    delays: Delays,
}

#[derive(Clone, Copy)]
struct Open {
    call: usize,
    floor: u64,
}

/// A call that no candidate explains.
pub(super) struct DeadEnd {
    pub(super) call: usize,
    /// What the candidates answer.
    pub(super) allowed: Vec<Reply>,
    /// The state of one of them.
    pub(super) state: Rc<[Row]>,
}

/// The calls of one namespace.
#[derive(Clone, Copy)]
pub(super) struct Input<'a> {
    pub(super) history: &'a History,
    pub(super) calls: &'a [&'a Call],
    /// For each write with an unknown outcome, until when it can take effect.
    pub(super) closes: &'a [Option<Nanos>],
    pub(super) end: Nanos,
    /// Whether TTLs and lock delays count. Without them, a dead end can be traced to their timing.
    pub(super) is_timed: bool,
}

/// How the candidates of one period follow from each other, and from those of the period before.
#[derive(Default)]
struct Links {
    /// From, to, and what changes.
    steps: Vec<(usize, usize, u8)>,
    /// `None`: they do not follow from them.
    carried: Option<Vec<(usize, usize)>>,
}

#[derive(Default)]
struct Search {
    timeline: Timeline,
    links: Vec<Links>,
    known: Map<Rc<[Row]>, usize>,
    candidates: Vec<Candidate>,
    positions: Map<(usize, u64), usize>,
    current: Links,
    gap: Option<&'static str>,
    open: Vec<Option<Open>>,
    floor: u64,
    /// When the latest acknowledged renewal of each session began, or its creation.
    renewed: Map<u32, Nanos>,
    elected_at: Nanos,
    restored_at: Nanos,
    dead_end: Option<DeadEnd>,
}

pub(super) fn search(input: Input<'_>) -> (Timeline, Option<DeadEnd>) {
    let history = input.history;
    let mut events: Vec<_> = history.elections.iter().map(|at| (*at, Event::Election)).collect();
    events.extend(
        history.resets.iter().enumerate().map(|(number, it)| (it.at, Event::Reset(number))),
    );
    for (number, call) in input.calls.iter().enumerate() {
        let end = match input.closes[number] {
            Some(at) => (at, Event::Close(number)),
            None if history.is_linearizable(call) && call.blocking.is_none() => {
                (call.ended, Event::Return(number))
            }
            None => continue,
        };
        events.extend([(call.began, Event::Begin(number)), end]);
    }
    events.order();
    let mut search = Search::default();
    let state = search.intern(Vec::new());
    search.add(Candidate { state, done: 0, delays: Delays::default() });
    for (at, event) in events {
        search.pass(at, input);
        search.handle(at, event, input);
    }
    search.pass(input.end, input);
    search.prune();
    (search.timeline, search.dead_end)
}

impl Search {
    fn intern(&mut self, rows: Vec<Row>) -> usize {
        let states = &mut self.timeline.states;
        *self.known.entry(rows.into()).or_insert_with_key(|rows| {
            states.push(Rc::clone(rows));
            states.len() - 1
        })
    }

    /// Returns its position, and whether it adds a possibility.
    fn add(&mut self, new: Candidate) -> (usize, bool) {
        let position =
            *self.positions.entry((new.state, new.done)).or_insert(self.candidates.len());
        let Some(old) = self.candidates.get_mut(position) else {
            self.candidates.push(new);
            return (position, true);
        };
        // Otherwise each time at which a session can have ended would be a candidate of its own.
        let delays = std::array::from_fn(|key| old.delays[key].or(new.delays[key]));
        (position, std::mem::replace(&mut old.delays, delays) != delays)
    }

    /// Nothing is known from here until the next restore.
    fn stop(&mut self, reason: &'static str) {
        self.candidates.clear();
        self.positions.clear();
        (self.gap, self.current) = (Some(reason), Links::default());
    }

    /// Adds all that can happen until `to`, and ends the period.
    fn pass(&mut self, to: Nanos, input: Input<'_>) {
        let mut unvisited: Vec<usize> = (0..self.candidates.len()).collect();
        while let Some(position) = unvisited.pop() {
            let candidate = self.candidates[position];
            for (bit, Outcome { rows, delays, changes, .. }) in
                self.successors(candidate, to, input)
            {
                let is_same = *rows == *self.timeline.states[candidate.state];
                let state = if is_same { candidate.state } else { self.intern(rows) };
                let (next, is_new) =
                    self.add(Candidate { state, done: candidate.done | bit, delays });
                self.current.steps.push((position, next, changes));
                unvisited.extend(is_new.then_some(next));
            }
            if self.candidates.len() > CANDIDATES_MAX || self.known.len() > STATES_MAX {
                self.stop(GIVEN_UP);
                break;
            }
        }
        let from = self.timeline.periods.last().map_or(0, |last| last.to);
        let states = self.candidates.iter().map(|it| it.state).collect();
        self.timeline.periods.push(Period { from, to, states, changes: 0, gap: self.gap });
        self.links.push(std::mem::take(&mut self.current));
    }

    /// What can happen next, each with the bit of its call.
    fn successors(&self, candidate: Candidate, to: Nanos, input: Input<'_>) -> Vec<(u64, Outcome)> {
        let (rows, mut all) = (&*self.timeline.states[candidate.state], Vec::new());
        for (slot, open) in self.open.iter().enumerate() {
            let Some(open) = open.filter(|_| candidate.done & (1 << slot) == 0) else { continue };
            let is_possible = |it: &Outcome| match input.closes[open.call] {
                Some(_) => it.changes != 0 || it.rows != rows,
                None => input.calls[open.call].reply() == Some(&it.reply),
            };
            let outcomes = self.outcomes(candidate, open, to, input).into_iter();
            all.extend(outcomes.filter(is_possible).map(|it| (1 << slot, it)));
        }
        for row in rows {
            if let Some(from) = self.expiry(row, to, input).filter(|from| *from <= to) {
                let context = Context { from, to, floor: 0, seen: &[], is_delayed: &|_| None };
                let outcomes =
                    model::outcomes(rows, candidate.delays, &Request::Remove(row.id), &context);
                all.extend(outcomes.into_iter().map(|it| (0, it)));
            }
        }
        all
    }

    fn outcomes(
        &self,
        candidate: Candidate,
        open: Open,
        to: Nanos,
        input: Input<'_>,
    ) -> Vec<Outcome> {
        let (call, history) = (input.calls[open.call], input.history);
        let is_delayed = |Delay { holds_until, began_by, length }| {
            input.is_timed.then_some(())?;
            if to < holds_until {
                return (!history.wrong_clocks.touches(holds_until.saturating_sub(length), to))
                    .then_some(true);
            }
            // A delay runs only while there is a leader.
            let since = call.began.checked_sub(length).filter(|since| began_by <= *since)?;
            history.is_punctual(since.saturating_sub(RECOVERY), to).then_some(false)
        };
        let seen =
            call.reply().filter(|_| input.closes[open.call].is_none()).map_or(&[][..], Reply::rows);
        let context =
            Context { from: call.began, to, floor: open.floor, seen, is_delayed: &is_delayed };
        model::outcomes(
            &self.timeline.states[candidate.state],
            candidate.delays,
            &call.request,
            &context,
        )
    }

    /// From when on a session may expire.
    fn expiry(&self, row: &Row, to: Nanos, input: Input<'_>) -> Option<Nanos> {
        let (Id::Session(number), Data::Session(session)) = (row.id, row.data) else { return None };
        let life = Some(2 * session.ttl).filter(|life| *life > 0)?;
        let since = self.renewed.get(&number).map_or(0, |at| self.elected_at.max(*at));
        if !input.is_timed || input.history.wrong_clocks.touches(since, to) {
            return Some(since);
        }
        // If it was overdue at a restore, its end may already have been in the log.
        Some(
            if since + life <= self.restored_at { since } else { since.max(self.restored_at) }
                + life,
        )
    }

    fn handle(&mut self, at: Nanos, event: Event, input: Input<'_>) {
        match event {
            Event::Begin(call) => {
                if let Request::CreateSession(number, _) = input.calls[call].request {
                    self.renewed.insert(number, at);
                }
                let open = Some(Open { call, floor: self.floor });
                match self.open.iter().position(Option::is_none) {
                    Some(slot) => self.open[slot] = open,
                    None => self.open.push(open),
                }
                self.carry(0, 0);
            }
            Event::Election => {
                self.elected_at = at;
                self.carry(0, 0);
            }
            Event::Reset(number) => self.reset(at, &input.history.resets[number].sources),
            Event::Return(call) | Event::Close(call) => self.end_call(call, input),
        }
        if self.open.len() > u64::BITS as usize {
            self.stop(GIVEN_UP);
        }
    }

    fn end_call(&mut self, number: usize, input: Input<'_>) {
        let take = |(slot, it): (u32, &mut Option<Open>)| {
            Some((slot, it.take_if(|it| it.call == number)?))
        };
        let Some((slot, open)) = (0..).zip(&mut self.open).find_map(take) else { return };
        let (call, bit) = (input.calls[number], 1_u64.checked_shl(slot).unwrap_or(0));
        if input.closes[number].is_some() {
            return self.carry(0, bit);
        }
        let rows = call.reply().map_or(&[][..], Reply::rows);
        self.floor = rows.iter().map(Row::least_index).fold(self.floor.max(call.index), u64::max);
        if let (Request::Renew(session), [_]) = (&call.request, rows) {
            self.renewed.entry(*session).and_modify(|at| *at = call.began.max(*at));
        }
        if self.gap.is_some() || self.candidates.iter().any(|it| it.done & bit != 0) {
            return self.carry(bit, bit);
        }
        let outcomes =
            self.candidates.iter().flat_map(|it| self.outcomes(*it, open, call.ended, input));
        let allowed = outcomes.map(|it| it.reply).collect();
        let state = Rc::clone(&self.timeline.states[self.candidates[0].state]);
        self.dead_end.get_or_insert(DeadEnd { call: number, allowed, state });
        self.stop(VIOLATED);
    }

    /// Begins the next period with the candidates that have done the `required` calls, and frees the `ended` ones.
    fn carry(&mut self, required: u64, ended: u64) {
        self.positions.clear();
        let mut carried = Vec::new();
        for (position, it) in std::mem::take(&mut self.candidates).into_iter().enumerate() {
            if it.done & required == required {
                carried.push((position, self.add(Candidate { done: it.done & !ended, ..it }).0));
            }
        }
        self.current.carried = Some(carried);
    }

    fn reset(&mut self, at: Nanos, sources: &Spans) {
        self.stop(REPLACED);
        (self.floor, self.restored_at) = (0, at);
        self.open.iter_mut().flatten().for_each(|open| open.floor = 0);
        let periods = || sources.0.iter().flat_map(|(from, to)| self.timeline.between(*from, *to));
        let states: Vec<usize> = periods().flat_map(|it| &it.states).copied().collect();
        self.gap = periods().find_map(|it| it.gap).or(states.is_empty().then_some(REPLACED));
        if self.gap.is_none() {
            for state in states {
                self.add(Candidate { state, done: 0, delays: Delays::default() });
            }
        }
    }

    /// Drops the candidates that a later response has refuted.
    fn prune(&mut self) {
        let mut survivors: Option<Vec<usize>> = None;
        for (period, links) in self.timeline.periods.iter_mut().zip(&self.links).rev() {
            let mut lives = vec![survivors.is_none(); period.states.len()];
            survivors.iter().flatten().for_each(|position| lives[*position] = true);
            let mut has_grown = true;
            while std::mem::take(&mut has_grown) {
                for &(from, to, changes) in links.steps.iter().rev() {
                    if lives[to] {
                        has_grown |= !std::mem::replace(&mut lives[from], true);
                        period.changes |= changes;
                    }
                }
            }
            survivors = links
                .carried
                .as_ref()
                .map(|all| all.iter().filter(|it| lives[it.1]).map(|it| it.0).collect());
            let mut lives = lives.into_iter();
            period.states.retain(|_| lives.next() == Some(true));
            period.states.order();
            period.states.dedup();
        }
    }
}
