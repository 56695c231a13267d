//! The state in which the cluster ended, over a set of runs. Every answer states it, whatever was expected.

use serde::Serialize;
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};
use uwasa_sim_scenario::figures::{
    ENDED_CONVERGED, ENDED_SPLIT, ENDED_WITH_LEADER, EVENTS_TRAVELLING, FORMED_AT, Metric, Name,
    Unit, WITHOUT_LEADER,
};

use crate::figures::brief;

/// Most outages that a sentence names.
const OUTAGES_NAMED: usize = 2;

/// The numbers count seeds. With several pools, a seed has the state of its worst one.
#[derive(Clone, Default, Serialize)]
pub struct Ending {
    pub seeds: usize,
    pub converged: usize,
    pub split: usize,
    pub without_leader: usize,
    /// The seeds with any outage that had not ended, be it of the leader or of some clients.
    pub outage: usize,
    /// In some seed, an event was still travelling.
    #[serde(skip)]
    pub has_travelling_events: bool,
    /// The seeds whose state is unknown, because the rows of sweeps up to 0.2.0 have only the outages of clients.
    #[serde(skip)]
    unknown: usize,
    /// The longest of each such outage.
    #[serde(skip)]
    unended: Vec<(Name, f64)>,
    /// For each seed, the time without a leader, and that of a cold start.
    #[serde(skip)]
    times: [Vec<Option<f64>>; 2],
}

impl FromIterator<Vec<(Name, Sample)>> for Ending {
    fn from_iter<T: IntoIterator<Item = Vec<(Name, Sample)>>>(runs: T) -> Self {
        let mut all = Self::default();
        for run in runs {
            all.add(&run);
        }
        all
    }
}

impl Ending {
    /// Adds the samples that [`named`](crate::figures::named) gives.
    pub fn add(&mut self, run: &[(Name, Sample)]) {
        let of = |metric: &'static Metric| {
            run.iter().filter(move |it| it.0.metric == metric).map(|it| it.1)
        };
        let has = |metric, value| of(metric).any(|it| it == Sample::Is(value));
        self.seeds += 1;
        self.has_travelling_events |= of(EVENTS_TRAVELLING).any(|it| it.value() > Some(0.0));
        self.converged += usize::from(has(ENDED_CONVERGED, 1.0) && !has(ENDED_CONVERGED, 0.0));
        self.split += usize::from(has(ENDED_SPLIT, 1.0));
        self.without_leader += usize::from(has(ENDED_WITH_LEADER, 0.0));
        self.unknown += usize::from(of(ENDED_CONVERGED).next().is_none());
        for (times, metric) in self.times.iter_mut().zip([WITHOUT_LEADER, FORMED_AT]) {
            let worst = Sample::worst(&mut of(metric), false);
            times.extend((worst != Sample::Absent).then(|| worst.value()));
        }
        self.outage += usize::from(run.iter().any(|it| matches!(it.1, Sample::AtLeast(_))));
        for (name, sample) in run {
            let Sample::AtLeast(time) = *sample else { continue };
            match self.unended.iter_mut().find(|it| it.0 == *name) {
                Some((_, longest)) => *longest = longest.max(time),
                None => self.unended.push((name.clone(), time)),
            }
        }
    }

    /// Whether the runs say how they ended.
    pub const fn is_known(&self) -> bool {
        self.unknown < self.seeds
    }

    /// The seeds that ended neither converged nor split.
    const fn unsettled(&self) -> usize {
        self.seeds - self.unknown - self.converged - self.split
    }

    pub const fn has_converged(&self) -> bool {
        self.split + self.unsettled() == 0
    }

    /// The worst state of any seed in a word or two; `None`: all have converged, and no outage lasts.
    pub fn trouble(&self) -> Option<&'static str> {
        let all = [
            (self.without_leader, "no leader"),
            (self.outage, "outage"),
            (self.split, "split"),
            (self.unsettled(), "not converged"),
        ];
        all.into_iter().find(|it| it.0 > 0).map(|it| it.1)
    }

    /// Orders sets of runs from the best to the worst.
    pub fn severity(&self) -> (bool, bool, f64) {
        (
            self.outage > 0,
            !self.has_converged(),
            self.times[0].iter().flatten().copied().fold(0.0, f64::max),
        )
    }

    /// ` in 3 of 10 seeds`. Empty if that is all of them.
    fn share(&self, some: usize) -> String {
        if some == self.seeds {
            String::new()
        } else {
            format!(" in {some} of {} seeds", self.seeds)
        }
    }

    /// `converged, with a leader`, or `converged in 7 of 10 seeds, still split in 3 of 10 seeds`.
    pub fn state(&self) -> String {
        let mut all = vec![
            (self.converged, "converged"),
            (self.split, "still split"),
            (self.unsettled(), "not converged"),
        ];
        all.push(if self.without_leader > 0 {
            (self.without_leader, "without a leader")
        } else {
            (self.times[0].len(), "with a leader")
        });
        all.retain(|it| it.0 > 0);
        Vec::from_iter(all.into_iter().map(|(some, words)| words.to_owned() + &self.share(some)))
            .join(", ")
    }

    /// The state, how long there was no leader, and when a cold cluster had formed.
    pub fn in_words(&self) -> String {
        let mut text = self.state();
        let [leaderless, formed] =
            self.times.each_ref().map(|it| Quantiles::of(it.iter().copied()));
        let range = |it: &Quantiles| match [it.median, it.max].map(|it| brief(it, Unit::Seconds)) {
            [median, worst] if median == worst => median,
            [median, worst] => format!("{median} (median; worst {worst})"),
        };
        match leaderless.max {
            None => {}
            Some(0.0) => text += " that was never lost",
            Some(_) if self.without_leader == self.seeds => {
                text += &format!("; none for ≥ {}", range(&leaderless))
            }
            Some(_) => text += &format!("; none for a total of {}", range(&leaderless)),
        }
        match formed.median {
            Some(_) => text + "; formed after " + &range(&formed),
            None if formed.seeds > 0 => text + "; never formed" + &self.share(formed.never),
            None => text,
        }
    }

    /// The sentences that name the outages which have not ended; `None`: there is none.
    pub fn outages(&self) -> Option<String> {
        self.unended.first()?;
        let mut text = format!("An outage has not ended{}.", self.share(self.outage));
        for (name, time) in self.unended.iter().take(OUTAGES_NAMED) {
            text += &format!(" {}: ≥ {}.", name.title(), brief(Some(*time), Unit::Duration));
        }
        let more = self.unended.len().saturating_sub(OUTAGES_NAMED);
        Some(if more == 0 { text } else { format!("{text} And {more} more.") })
    }
}
