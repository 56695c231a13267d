//! Judges the calls of one namespace.
//!
//! A write with an unknown outcome may take effect at any later time, and each one that stays open multiplies the states.
//! So the first attempt closes it as soon as a later request has succeeded. Only a violation reopens such writes, and it
//! is reported only if it remains with all of them open.

use uwasa_sim_scenario::Nanos;

use super::history::{Call, History};
use super::rules::{Rules, Ruling, listed};
use super::search::{DeadEnd, GIVEN_UP, Input, search};
use super::{Aspect, Findings, Settings};

/// How many of the latest open writes are tried alone.
const TRIED_ALONE: usize = 8;
/// How many earlier writes a violation lists.
const WRITES_SHOWN: usize = 3;

enum Problem {
    DeadEnd(DeadEnd),
    Rule(Aspect, String),
}

struct Attempt {
    closes: Vec<Option<Nanos>>,
    /// The first one, with the position of its call.
    problem: Option<(usize, Problem)>,
    /// For how long the search has given up.
    given_up: Nanos,
    exercised: Vec<Aspect>,
    excused: Vec<(Aspect, &'static str, Nanos)>,
}

pub(super) struct Judge<'a> {
    pub(super) history: &'a History,
    pub(super) calls: &'a [&'a Call],
    pub(super) settings: &'a Settings,
    pub(super) end: Nanos,
}

impl Judge<'_> {
    pub(super) fn report(&self, findings: &mut Findings) {
        let close = |(number, call): (usize, &&Call)| {
            let follows = |it: &&&Call| it.began > call.ended && self.history.is_linearizable(it);
            let at = || self.calls[number..].iter().find(follows).map_or(self.end, |it| it.ended);
            self.history.is_open_write(call).then(at)
        };
        let mut attempt = self.attempt(self.calls.iter().enumerate().map(close).collect());
        while let Some(better) = self.reopen(&attempt) {
            attempt = better;
        }
        attempt.exercised.iter().for_each(|aspect| findings[*aspect as usize].exercise());
        for (aspect, reason, time) in attempt.excused {
            findings[aspect as usize].excuse(reason, time / self.settings.namespaces as u64);
        }
        let Some((number, problem)) = attempt.problem else { return };
        let (aspect, text) = match problem {
            Problem::Rule(aspect, text) => (aspect, text),
            Problem::DeadEnd(dead_end) => self.explain(dead_end, &attempt.closes),
        };
        findings[aspect as usize].violate(self.calls[number].ended, || text);
    }

    const fn input<'a>(&'a self, closes: &'a [Option<Nanos>], is_timed: bool) -> Input<'a> {
        Input { history: self.history, calls: self.calls, closes, end: self.end, is_timed }
    }

    fn attempt(&self, closes: Vec<Option<Nanos>>) -> Attempt {
        let is_timed = self.settings.aspects.contains(&Aspect::Sessions);
        let (timeline, dead_end) = search(self.input(&closes, is_timed));
        let problem = dead_end.map(|it| (it.call, Problem::DeadEnd(it)));
        let mut attempt =
            Attempt { closes, problem, given_up: 0, exercised: Vec::new(), excused: Vec::new() };
        let mut known = self.end;
        for (reason, time) in
            timeline.periods.iter().filter_map(|it| Some((it.gap?, it.to - it.from)))
        {
            attempt.excused.extend(self.settings.aspects.iter().map(|it| (*it, reason, time)));
            attempt.given_up += if reason == GIVEN_UP { time } else { 0 };
            known -= time;
        }
        let leases = self.history.wrong_leases.total().min(known);
        attempt.excused.push((Aspect::Model, "a clock fault (only default reads)", leases));
        let rules = Rules {
            history: self.history,
            calls: self.calls,
            timeline: &timeline,
            settings: self.settings,
        };
        for &aspect in &self.settings.aspects {
            let (mut judged, mut reasons) = (0, Vec::new());
            for (number, call) in self.calls.iter().enumerate() {
                match rules.judge(aspect, call) {
                    Ruling::None => continue,
                    Ruling::Held => {}
                    Ruling::Excused(reason) => reasons.push(reason),
                    Ruling::Violated(text) => {
                        attempt.problem.take_if(|(first, _)| number < *first);
                        attempt.problem.get_or_insert((number, Problem::Rule(aspect, text)));
                        break;
                    }
                }
                attempt.exercised.push(aspect);
                judged += 1;
            }
            // Each call stands for an equal share of the run.
            attempt
                .excused
                .extend(reasons.into_iter().map(|reason| (aspect, reason, known / judged)));
        }
        attempt
    }

    /// An attempt with more open writes that gets past the problem of this one.
    fn reopen(&self, attempt: &Attempt) -> Option<Attempt> {
        let (first, problem) = attempt.problem.as_ref()?;
        let at = self.calls[*first].ended;
        let closed_before = |at| -> Vec<usize> {
            (0..self.calls.len())
                .rev()
                .filter(|it| attempt.closes[*it].is_some_and(|close| close < at))
                .collect()
        };
        let with_open = |writes: &[usize], until| {
            writes.first()?;
            let mut closes = attempt.closes.clone();
            writes.iter().for_each(|write| closes[*write] = Some(until));
            Some(self.attempt(closes))
                .filter(|it| it.problem.as_ref().is_none_or(|it| it.0 > *first))
        };
        let closed = closed_before(at);
        let few = closed
            .chunks(1)
            .take(TRIED_ALONE)
            .chain([2, 3, 5].into_iter().filter_map(|it| closed.get(..it)));
        few.filter_map(|writes| with_open(writes, at))
            .find(|it| it.given_up <= attempt.given_up)
            .or_else(|| {
                // A rule also relies on later responses, which have refuted states.
                let until = if matches!(problem, Problem::DeadEnd(_)) { at } else { self.end };
                with_open(&closed_before(until), until)
            })
    }

    fn explain(
        &self,
        DeadEnd { call, allowed, state }: DeadEnd,
        closes: &[Option<Nanos>],
    ) -> (Aspect, String) {
        let (timeline, untimed) = search(self.input(closes, false));
        let at = self.calls[call].ended;
        let (aspect, cause) =
            if untimed.is_none_or(|it| it.call > call) && timeline.is_known(at, at) {
                (
                    Aspect::Sessions,
                    "a session has ended early, or a lock delay has had the wrong length: ",
                )
            } else {
                (Aspect::Model, "")
            };
        let writes = self.calls[..call].iter().rev().filter(|it| it.request.writes());
        let writes: Vec<String> = writes.take(WRITES_SHOWN).map(ToString::to_string).collect();
        let text = format!(
            "{cause}{}, but the model allows {}. A possible state is {state:?}. The writes before, latest first: {}",
            self.calls[call],
            listed(allowed),
            if writes.is_empty() { "none".to_owned() } else { writes.join("; ") }
        );
        (aspect, text)
    }
}
