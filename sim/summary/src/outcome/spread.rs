//! How events spread and departures were noticed, each over the seeds in which it happened.

use std::collections::BTreeMap;

use uwasa_sim_base::{reached, seconds};
use uwasa_sim_engine::results::metrics::{Departure, EventSpread, SeedResult};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_scenario::Nanos;

use super::{DepartureFigures, EventFigures};

/// What tells two items of a run apart: the second leave of a node is not its first, nor its crash.
type Key<'a> = (&'a str, &'a str);

/// Each item of any run, with the same one of every run that has it. What happens differs from seed to seed where
/// nodes stop themselves, so places in the list do not tell who is who.
fn columns<'a, T>(
    results: &'a [SeedResult],
    items: fn(&SeedResult) -> &[T],
    key: fn(&T) -> Key<'_>,
) -> Vec<(&'a T, Vec<&'a T>)> {
    let (mut places, mut columns) = (BTreeMap::new(), Vec::<(&T, Vec<&T>)>::new());
    for result in results {
        let mut before: BTreeMap<Key<'a>, usize> = BTreeMap::new();
        for item in items(result) {
            let nth = before.entry(key(item)).or_default();
            let place = *places.entry((key(item), *nth)).or_insert(columns.len());
            columns.extend((place == columns.len()).then(|| (item, Vec::new())));
            columns[place].1.push(item);
            *nth += 1;
        }
    }
    columns
}

pub(super) fn events(results: &[SeedResult]) -> Vec<EventFigures> {
    let columns =
        columns::<EventSpread>(results, |run| run.events.as_slice(), |it| (it.name.as_str(), ""));
    let figures = |(index, (event, column)): (usize, (&EventSpread, Vec<&EventSpread>))| {
        let until = |permille: u32| {
            let time = |it: &&EventSpread| reached(&it.delays, it.audience, permille).map(seconds);
            Quantiles::of(column.iter().map(time))
        };
        let received = Quantiles::of(column.iter().filter_map(|it| {
            Some(
                reached(it.coalescing.as_ref()?.received.as_ref()?, it.audience, 1_000)
                    .map(seconds),
            )
        }));
        EventFigures {
            coalesced: column.iter().any(|it| it.coalescing.is_some()),
            received_t100: Some(received).filter(|it| it.seeds > 0),
            name: event.name.clone(),
            index,
            t50: until(500),
            t95: until(950),
            t99: until(990),
            t100: until(1_000),
            packets_per_node: Quantiles::of(column.iter().map(|it| Some(it.packets_per_node))),
        }
    };
    columns.into_iter().enumerate().map(figures).collect()
}

pub(super) fn departures(results: &[SeedResult]) -> Vec<DepartureFigures> {
    let columns = columns::<Departure>(
        results,
        |run| run.departures.as_slice(),
        |it| (it.node.as_str(), it.kind),
    );
    let figures = |(index, (departure, column)): (usize, (&Departure, Vec<&Departure>))| {
        let over_seeds = |pick: &dyn Fn(&Departure) -> Option<Nanos>| {
            Quantiles::of(column.iter().map(|it| pick(it).map(seconds)))
        };
        DepartureFigures {
            node: departure.node.clone(),
            kind: departure.kind,
            index,
            first_suspicion: over_seeds(&|it| it.first_suspicion),
            first: over_seeds(&|it| it.delays.first().copied()),
            t50: over_seeds(&|it| reached(&it.delays, it.observers, 500)),
            t100: over_seeds(&|it| reached(&it.delays, it.observers, 1_000)),
        }
    };
    columns.into_iter().enumerate().map(figures).collect()
}

#[cfg(test)]
mod tests {
    use uwasa_sim_engine::run::{Options, run};
    use uwasa_sim_scenario::Spec;

    use super::*;

    /// The second departure of one seed was taken for the second of the other, whoever it was.
    #[test]
    fn figures_of_a_node_are_of_that_node_in_every_seed() {
        let text = "title = \"t\"\nnodes = 6\nduration = \"40s\"\n\
                    [[fault]]\nat = \"1s\"\ncrash = [\"host2\"]\n\
                    [[work]]\nat = \"20s\"\nleave = [\"host3\"]\n";
        let spec = Spec::of(text);
        let mut results: Vec<_> =
            (1..=2).map(|seed| run(&spec, seed, &Options::default()).into_root()).collect();
        results[1].departures.remove(0);
        let figures = departures(&results);
        let seeds = |index: usize| (figures[index].node.as_str(), figures[index].t100.seeds);
        assert_eq!([seeds(0), seeds(1)], [("host2", 1), ("host3", 2)]);
        assert!(figures[0].t100.median > Some(1.0) && figures[1].t100.max < Some(2.0));
        results.reverse();
        assert_eq!(departures(&results).len(), 2, "also what the first seed lacks");
    }
}
