//! Groups the calls on one key into chains, and checks the order within each chain.
//!
//! A chain begins with a put, or with the absence of the key. It continues with the reads of that value, the compare-and-set that
//! replaced it, the reads of the new value, and so on. No value is written twice, so no other write can come between the calls of a
//! chain. This extends the clusters of Gibbons and Korach 1997, "Testing shared memories", to compare-and-set.

use std::collections::BTreeMap;

use uwasa_sim_scenario::Nanos;

use super::{ABSENT, Action, Call, Outcome, Violation, value_text};

/// A call that bounds a chain in time.
#[derive(Clone, Copy)]
pub(super) struct Bound<'a> {
    pub(super) at: Nanos,
    pub(super) call: &'a Call,
}

#[derive(Default)]
pub(super) struct Chain<'a> {
    /// `None`: this is the first chain, which begins with the absence of the key.
    pub(super) put: Option<&'a Call>,
    /// The chain has begun by this answer.
    pub(super) first_answer: Option<Bound<'a>>,
    /// The chain lasts at least until this start.
    pub(super) last_start: Option<Bound<'a>>,
    /// The earliest refusal of a compare-and-set from the chain's last value. The next chain must have begun by then.
    pub(super) refusal: Option<Bound<'a>>,
}

pub(super) struct Chains<'a> {
    /// The chain that begins with the absence of the key comes first.
    pub(super) all: Vec<Chain<'a>>,
    /// The starts of the puts that may have happened at any later time or never, in ascending order. Such a put matters only because
    /// it can explain a refusal.
    pub(super) optional: Vec<Nanos>,
    values: BTreeMap<u64, Value<'a>>,
}

/// The calls that concern one value.
#[derive(Default)]
struct Value<'a> {
    write: Option<&'a Call>,
    /// The first call that has observed the value. It proves that a write with an unknown outcome has happened.
    witness: Option<&'a Call>,
    reads: Vec<&'a Call>,
    /// The compare-and-sets from this value.
    swaps: Vec<&'a Call>,
}

pub(super) fn of<'a>(calls: &[&'a Call]) -> Result<Chains<'a>, Violation> {
    let mut chains = Chains { all: Vec::new(), optional: Vec::new(), values: values(calls)? };
    chains.all.push(chains.follow(None)?);
    let is_put =
        |it: &&&Call| matches!(it.action, Action::Put(_)) && it.outcome != Outcome::Refused;
    for &put in calls.iter().filter(is_put) {
        let chain = chains.follow(Some(put))?;
        if chain.first_answer.is_none() && chain.last_start.is_some_and(|it| it.at == put.began) {
            chains.optional.push(put.began);
        } else {
            chains.all.push(chain);
        }
    }
    chains.optional.sort_unstable();
    Ok(chains)
}

/// Sorts the calls by value, and checks that every observed value was written.
fn values<'a>(calls: &[&'a Call]) -> Result<BTreeMap<u64, Value<'a>>, Violation> {
    let mut values = BTreeMap::from([(ABSENT, Value::default())]);
    for (&call, value) in calls.iter().filter_map(|it| Some((it, it.written()?))) {
        values.entry(value).or_default().write = Some(call);
    }
    for (&call, observed) in calls.iter().filter_map(|it| Some((it, it.observed()?))) {
        let Some(value) = values.get_mut(&observed) else {
            return Err(Violation::new(
                [call],
                format!("{call} found something that no client has written to this key"),
            ));
        };
        if let Some(write) = value.write {
            if write.outcome == Outcome::Refused {
                let text = format!("{write} must have no effect, but {call} found its value");
                return Err(Violation::new([write, call], text));
            }
            if call.answered().is_some_and(|it| it < write.began) {
                return Err(Violation::new(
                    [write, call],
                    format!("{call} ended before {write} began"),
                ));
            }
        }
        value.witness.get_or_insert(call);
        match call.action {
            Action::Read(_) => value.reads.push(call),
            Action::Swap { .. } => value.swaps.push(call),
            Action::StaleRead(_) | Action::Put(_) => {}
        }
    }
    Ok(values)
}

impl<'a> Chains<'a> {
    /// Builds the chain that begins with `put`.
    fn follow(&self, put: Option<&'a Call>) -> Result<Chain<'a>, Violation> {
        let mut chain = Chain { put, ..Chain::default() };
        self.append(&mut chain, put.as_slice())?;
        let mut current = put.and_then(Call::written).unwrap_or(ABSENT);
        loop {
            let value = &self.values[&current];
            self.append(&mut chain, &value.reads)?;
            let refused = value.swaps.iter().filter(|it| it.outcome == Outcome::Refused);
            let refusal = refused.filter_map(|it| Bound::answer(it)).min_by_key(|it| it.at);
            let next = self.successor(current)?;
            self.append(&mut chain, next.as_slice())?;
            // The value had been read before the refused call began, so the refusal says only that it was replaced by the answer.
            refusal.into_iter().try_for_each(|it| self.bound_by(&mut chain, it))?;
            if let Some(written) = next.and_then(Call::written) {
                current = written;
                continue;
            }
            // A compare-and-set with an unknown outcome may have replaced the value, and then no other chain has to.
            let unknown = value.swaps.iter().filter(|it| it.outcome == Outcome::Unknown);
            let replaced_from = unknown.map(|it| it.began).min();
            chain.refusal = refusal.filter(|it| replaced_from.is_none_or(|from| from > it.at));
            return Ok(chain);
        }
    }

    /// The compare-and-set that is known to have replaced this value.
    fn successor(&self, value: u64) -> Result<Option<&'a Call>, Violation> {
        let has_happened = |it: &&Call| it.outcome == Outcome::Done || self.witness(it).is_some();
        let mut swaps = self.values[&value].swaps.iter().copied().filter(has_happened);
        match (swaps.next(), swaps.next()) {
            (Some(one), Some(other)) => {
                let text = format!(
                    "{one} and {other} both took effect, although only one can have found {}",
                    value_text(value)
                );
                Err(self.violation([one, other], text))
            }
            (only, _) => Ok(only),
        }
    }

    fn witness(&self, write: &Call) -> Option<&'a Call> {
        self.values.get(&write.written()?)?.witness
    }

    /// Adds calls that follow all earlier calls of the chain, and have any order among themselves.
    fn append(&self, chain: &mut Chain<'a>, calls: &[&'a Call]) -> Result<(), Violation> {
        calls
            .iter()
            .filter_map(|it| Bound::answer(it))
            .try_for_each(|it| self.bound_by(chain, it))?;
        let starts = calls.iter().map(|call| Bound { at: call.began, call });
        chain.last_start = starts.chain(chain.last_start).max_by_key(|it| it.at);
        Ok(())
    }

    /// All calls that the chain has so far must take effect by this answer.
    fn bound_by(&self, chain: &mut Chain<'a>, answer: Bound<'a>) -> Result<(), Violation> {
        if let Some(start) = chain.last_start.filter(|it| answer.at < it.at) {
            return Err(self.too_late(answer.call, start.call));
        }
        chain.first_answer = chain.first_answer.into_iter().chain([answer]).min_by_key(|it| it.at);
        Ok(())
    }

    /// `late` must take effect before `early`, but began after it.
    pub(super) fn too_late(&self, early: &'a Call, late: &'a Call) -> Violation {
        let text = format!(
            "{late} began after {early} had ended, although their values require the opposite order"
        );
        self.violation([early, late], text)
    }

    /// A violation with these calls and their context: the writes of the values that they have observed, and the proof that a write
    /// with an unknown outcome has happened.
    pub(super) fn violation(
        &self,
        calls: impl IntoIterator<Item = &'a Call>,
        text: String,
    ) -> Violation {
        let with_context = |call: &'a Call| {
            let source = call.observed().and_then(|it| self.values[&it].write);
            [Some(call), source, self.witness(call).filter(|_| call.outcome == Outcome::Unknown)]
        };
        Violation::new(calls.into_iter().flat_map(with_context).flatten(), text)
    }
}

impl<'a> Bound<'a> {
    fn answer(call: &'a Call) -> Option<Self> {
        Some(Self { at: call.answered()?, call })
    }
}
