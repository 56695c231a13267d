//! How many requests the clients of a scenario ask for in a second. A client that waits for its answers may send fewer.

use uwasa_core::time::SECOND;

use super::load::Load;
use super::{LookupKind, Lookups, RemoteVerb, Servers, Verb, Watched};
use crate::{Nanos, NodeIndex};

/// Each per second.
#[derive(Clone, Copy, Default)]
pub(crate) struct Demand {
    pub(crate) writes: u64,
    pub(crate) reads: u64,
    pub(crate) written_bytes: u64,
}

impl Servers {
    /// The highest value that each rate has during the run.
    pub(crate) fn peak_demand(&self) -> Demand {
        let groups = self.demands();
        let mut peak = Demand::default();
        for (now, ..) in &groups {
            let active = groups.iter().filter(|(at, until, _)| (at..until).contains(&now));
            let sum = |of: fn(&Demand) -> u64| {
                active.clone().map(|it| of(&it.2)).fold(0, u64::saturating_add)
            };
            peak.writes = peak.writes.max(sum(|it| it.writes));
            peak.reads = peak.reads.max(sum(|it| it.reads));
            peak.written_bytes = peak.written_bytes.max(sum(|it| it.written_bytes));
        }
        peak
    }

    /// For each group of clients: when it begins and ends, and what it asks for.
    fn demands(&self) -> Vec<(Nanos, Nanos, Demand)> {
        let paced = |on: &[NodeIndex], every: Nanos| on.len() as u64 * SECOND / every.max(1);
        let rate = |load: Load, on, every| load.rate().unwrap_or_else(|| paced(on, every));
        let reads = |reads| Demand { reads, ..Demand::default() };
        let writes = |writes: u64, bytes: u64| Demand {
            writes,
            reads: 0,
            written_bytes: writes.saturating_mul(bytes),
        };
        let mut all = Vec::new();
        for (group, it) in self.clients.iter().enumerate() {
            let load = self.loads.of_clients(group);
            let rate = rate(load, &it.on, it.every);
            let demand = match it.verb {
                Verb::Read { .. } => reads(rate),
                Verb::Put | Verb::Swap => writes(rate, load.padding as u64),
                Verb::Lock { hold, .. } => writes(paced(&it.on, it.every.saturating_add(hold)), 0),
            };
            all.push((it.at, it.until, demand));
            // Each write answers the watches of its key.
            for watch in self.lookups.iter().filter(|_| demand.writes > 0) {
                let watched = it.keys.iter().filter(|key| self.is_watched(**key, watch)).count();
                let answers = demand.writes.saturating_mul((watch.on.len() * watched) as u64);
                let answers = answers / (it.keys.len() * watch.targets.len()).max(1) as u64;
                all.push((it.at.max(watch.at), it.until.min(watch.until), reads(answers)));
            }
        }
        for (group, it) in self.lookups.iter().enumerate() {
            if !matches!(it.kind, LookupKind::Watch { .. }) {
                all.push((
                    it.at,
                    it.until,
                    reads(rate(self.loads.of_lookups(group), &it.on, it.every)),
                ));
            }
        }
        for it in &self.remote {
            let rate = paced(&it.on, it.every);
            all.push((
                it.at,
                it.until,
                if it.verb == RemoteVerb::Put { writes(rate, 0) } else { reads(rate) },
            ));
        }
        // About half of the requests of these clients are writes.
        let api = self.api.iter().map(|it| (it.at, it.until, paced(&it.on, it.every)));
        let tokens = self.tokens.iter().map(|it| (it.at, it.until, paced(&it.on, it.every)));
        all.extend(api.chain(tokens).map(|(at, until, rate)| {
            (at, until, Demand { reads: rate / 2, ..writes(rate / 2, 0) })
        }));
        all
    }

    fn is_watched(&self, key: u32, watch: &Lookups) -> bool {
        watch.targets.iter().any(|target| match *target {
            Watched::Key(watched) => watched == key,
            Watched::Prefix(prefix) => {
                self.keys[key as usize].starts_with(&self.keys[prefix as usize])
            }
            Watched::Service(_) => false,
        })
    }
}
