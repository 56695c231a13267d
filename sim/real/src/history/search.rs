//! Searches for an order of the chains of one key.
//!
//! A chain can precede another if its last call began before the other's first answer. Without refusals, any chain that can precede
//! all remaining ones may come next, so the search never backtracks. A refusal adds a deadline by which the next chain must have
//! begun, and then the choice matters. The search backtracks and remembers its dead ends, as in Lowe 2017, "Testing for
//! linearizability".

use std::collections::{BTreeMap, BTreeSet};

use uwasa_sim_scenario::Nanos;

use super::chains::{Bound, Chain, Chains};
use super::{Rejection, Violation};

/// What a dead end costs beyond the chains that it lists. One step is about eight bytes.
const STEPS_PER_DEAD_END: u64 = 16;

/// Spends `steps` on backtracking.
pub(super) fn order(chains: &Chains<'_>, steps: &mut u64) -> Result<(), Rejection> {
    check_precedence(chains).map_err(Rejection::Violation)?;
    Search::new(chains).run(steps)
}

/// Checks that an order exists if refusals set no deadlines. This needs no search, so it is decided even if the search gives up.
fn check_precedence(chains: &Chains<'_>) -> Result<(), Violation> {
    let mut remaining = Remaining::new(&chains.all);
    let earliest = remaining.most_urgent().next().and_then(|it| chains.all[it].first_answer);
    if let Some((answer, start)) = earliest.zip(chains.all[0].last_start)
        && answer.at < start.at
    {
        return Err(chains.too_late(answer.call, start.call));
    }
    loop {
        let Some(next) = remaining.candidates().next() else { break };
        remaining.remove(next);
    }
    // If chains are left, each of the two most urgent ones must precede the other.
    let bounds = |index: usize| chains.all[index].first_answer.zip(chains.all[index].last_start);
    let [(a, d), (c, b)] =
        match Vec::from_iter(remaining.most_urgent().take(2).filter_map(bounds))[..] {
            [one, other] => [one, other].map(|(answer, start)| (answer.call, start.call)),
            _ => return Ok(()),
        };
    let text = format!(
        "{a} ended before {b} began, and {c} ended before {d} began, so no order of the writes explains them"
    );
    Err(chains.violation([a, b, c, d], text))
}

/// The chains that have no place in the order yet.
struct Remaining<'a> {
    chains: &'a [Chain<'a>],
    by_first_answer: BTreeSet<(Nanos, usize)>,
    by_last_start: BTreeSet<(Nanos, usize)>,
}

impl<'a> Remaining<'a> {
    /// All chains but the first, whose place is fixed.
    fn new(chains: &'a [Chain<'a>]) -> Self {
        let mut this =
            Self { chains, by_first_answer: BTreeSet::new(), by_last_start: BTreeSet::new() };
        (1..chains.len()).for_each(|index| this.insert(index));
        this
    }

    fn first_answer(&self, index: usize) -> Nanos {
        self.chains[index].first_answer.map_or(Nanos::MAX, |it| it.at)
    }

    fn last_start(&self, index: usize) -> Nanos {
        self.chains[index].last_start.map_or(0, |it| it.at)
    }

    fn insert(&mut self, index: usize) {
        self.by_first_answer.insert((self.first_answer(index), index));
        self.by_last_start.insert((self.last_start(index), index));
    }

    fn remove(&mut self, index: usize) {
        self.by_first_answer.remove(&(self.first_answer(index), index));
        self.by_last_start.remove(&(self.last_start(index), index));
    }

    /// The chains in the order of their first answers.
    fn most_urgent(&self) -> impl Iterator<Item = usize> {
        self.by_first_answer.iter().map(|it| it.1)
    }

    /// The time by which one of the chains must have begun.
    fn horizon(&self) -> Nanos {
        self.by_first_answer.first().map_or(Nanos::MAX, |it| it.0)
    }

    /// The chains that can precede all others.
    fn candidates(&self) -> impl Iterator<Item = usize> {
        let mut urgent = self.most_urgent();
        let (first, limit) =
            (urgent.next(), urgent.next().map_or(Nanos::MAX, |it| self.first_answer(it)));
        let others = self.by_last_start.range(..=(self.horizon(), usize::MAX)).map(|it| it.1);
        let others = others.filter(move |it| Some(*it) != first);
        first.filter(|it| self.last_start(*it) <= limit).into_iter().chain(others)
    }
}

/// All that decides how an order can be completed, apart from the number of optional puts that it has used.
///
/// It holds the most urgent chain, the candidates, and the deadline for the next chain. The first two identify the remaining chains,
/// because every chain that has its place began its last call before the most urgent chain's first answer.
type Position = (Option<usize>, Vec<usize>, Option<Nanos>);

#[derive(Clone, Copy)]
enum Choice {
    Chain(usize),
    /// The earliest unused optional put. A later one could do nothing that this one cannot.
    OptionalPut,
}

struct Frame {
    position: Position,
    /// The choice that has led here; `None`: this is the first frame.
    entered_by: Option<Choice>,
    /// The untried choices, the most promising last.
    choices: Vec<Choice>,
}

struct Search<'a> {
    chains: &'a Chains<'a>,
    remaining: Remaining<'a>,
    optional_used: usize,
    /// For each position from which no order exists, the fewest optional puts that had been used there.
    dead_ends: BTreeMap<Position, usize>,
    /// The latest refusal that no remaining write could explain.
    obstacle: Option<Bound<'a>>,
}

impl<'a> Search<'a> {
    fn new(chains: &'a Chains<'a>) -> Self {
        Self {
            chains,
            remaining: Remaining::new(&chains.all),
            optional_used: 0,
            dead_ends: BTreeMap::new(),
            obstacle: None,
        }
    }

    fn run(mut self, steps: &mut u64) -> Result<(), Rejection> {
        let mut stack = vec![self.frame(None)];
        while let Some(frame) = stack.last_mut() {
            if let (None, _, None) = frame.position {
                return Ok(());
            }
            if let Some(choice) = frame.choices.pop() {
                match choice {
                    Choice::Chain(index) => self.remaining.remove(index),
                    Choice::OptionalPut => self.optional_used += 1,
                }
                stack.push(self.frame(Some(choice)));
            } else if let Some(Frame { position, entered_by, .. }) = stack.pop() {
                let cost = STEPS_PER_DEAD_END + position.1.len() as u64;
                *steps = steps.checked_sub(cost).ok_or(Rejection::Undecided)?;
                let fewest = self.dead_ends.entry(position).or_insert(usize::MAX);
                *fewest = self.optional_used.min(*fewest);
                match entered_by {
                    Some(Choice::Chain(index)) => self.remaining.insert(index),
                    Some(Choice::OptionalPut) => self.optional_used -= 1,
                    None => {}
                }
            }
        }
        let refusal =
            self.obstacle.expect("the precedence was checked, so only a refusal ends an order");
        Err(Rejection::Violation(self.unexplained(refusal)))
    }

    /// Lists the choices that can follow this one.
    fn frame(&mut self, entered_by: Option<Choice>) -> Frame {
        let all = &self.chains.all;
        let refusal = match entered_by {
            None => all[0].refusal,
            Some(Choice::Chain(index)) => all[index].refusal,
            Some(Choice::OptionalPut) => None,
        };
        let deadline = refusal.map(|it| it.at);
        let position = (
            self.remaining.most_urgent().next(),
            Vec::from_iter(self.remaining.candidates()),
            deadline,
        );
        if self.dead_ends.get(&position).is_some_and(|fewest| *fewest <= self.optional_used) {
            return Frame { position, entered_by, choices: Vec::new() };
        }
        let is_in_time = |began: Nanos| deadline.is_none_or(|it| began <= it);
        let mut next = position.1.clone();
        next.retain(|it| all[*it].put.is_some_and(|put| is_in_time(put.began)));
        // A chain that needs a successor goes first, while there are others that can follow it.
        next.sort_by_key(|it| (all[*it].refusal.is_none(), self.remaining.first_answer(*it)));
        let optional = self.chains.optional.get(self.optional_used);
        let optional = optional.filter(|it| {
            deadline.is_some() && is_in_time(**it) && **it <= self.remaining.horizon()
        });
        let choices =
            next.into_iter().map(Choice::Chain).chain(optional.map(|_| Choice::OptionalPut));
        let choices = Vec::from_iter(choices.rev());
        if choices.is_empty() {
            self.obstacle = self.obstacle.into_iter().chain(refusal).max_by_key(|it| it.at);
        }
        Frame { position, entered_by, choices }
    }

    /// Shows the refusal beside the next put, which came too late to explain it.
    fn unexplained(&self, Bound { at, call }: Bound<'a>) -> Violation {
        let later = self.chains.all.iter().filter_map(|it| it.put).filter(|it| it.began > at);
        let text = format!(
            "{call} implies that the key had changed, but no write can have changed it by then"
        );
        self.chains.violation([call].into_iter().chain(later.min_by_key(|it| it.began)), text)
    }
}
