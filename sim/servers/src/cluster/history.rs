//! Reads the history on a server's disk as `consul kv history` does, and reports what it offers. Nothing here affects the run.

use std::ops::ControlFlow;
use std::time::Duration;

use uwasa_catalog::mutant::Planted;
use uwasa_catalog::storage::StorageError;
use uwasa_catalog::storage::history::{Event, HistoryError, Retention, read};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::guard::{HistoryFact, StateFact};
use uwasa_sim_scenario::{NodeIndex, Servers};

use super::Cluster;
use super::observe::digest;

pub(super) fn retention(plan: &Servers) -> Option<Retention> {
    plan.history.map(|(time, bytes)| Retention { time: Duration::from_nanos(time), bytes })
}

impl Cluster {
    pub(super) fn report_history(&mut self, host: NodeIndex, fact: HistoryFact) {
        if self.plan.history.is_some() {
            self.facts.emit(host, ServerFact::State(StateFact::History(fact)));
        }
    }

    pub(super) fn read_history(&mut self, host: NodeIndex) {
        let it = &self.hosts[host as usize];
        // A stray belongs to another cluster, whose states nobody reports.
        if self.plan.history.is_none() || !it.is_server || self.facts.strays.contains(&host) {
            return;
        }
        let mut facts = Vec::new();
        let result = read(&it.disk.files, Planted::new(self.plan.planted), &mut |event| {
            let state = match event {
                Event::Start(state) => state,
                Event::Gap(state) => {
                    facts.push(HistoryFact::Gap { until: state.index() });
                    state
                }
                Event::Entry(entry) if entry.is_committed => entry.state,
                Event::Entry(_) | Event::Progress(_) => return ControlFlow::Continue(()),
            };
            // Servers report their own states only at these indexes.
            if self.ledger.is_sampled(state.index()) {
                facts.push(HistoryFact::Offers { index: state.index(), hash: digest(state) });
            }
            ControlFlow::Continue(())
        });
        match result {
            Ok(()) | Err(HistoryError::Storage(StorageError::Empty(_))) => {}
            Err(error) => facts.push(HistoryFact::Unreadable(error.to_string())),
        }
        facts.into_iter().for_each(|fact| self.report_history(host, fact));
    }
}
