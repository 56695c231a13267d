//! Reads the history on a server's disk as `consul kv history` does, and reports what it offers. Nothing here affects the run.

use std::ops::ControlFlow;
use std::time::Duration;

use uwasa_consul_core::mutant::Planted;
use uwasa_consul_core::storage::StorageError;
use uwasa_consul_core::storage::history::{Event, HistoryError, Retention, read};
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::guard::{HistoryFact, StateFact};
use uwasa_sim_scenario::{NodeIndex, Servers};

use super::Facts;
use super::host::Host;
use super::ledger::Ledger;
use super::observe::digest;

pub(super) fn retention(plan: &Servers) -> Option<Retention> {
    plan.history.map(|(time, bytes)| Retention { time: Duration::from_nanos(time), bytes })
}

pub(super) fn report(host: NodeIndex, fact: HistoryFact, plan: &Servers, facts: &mut Facts) {
    if plan.history.is_some() {
        facts.emit(host, ServerFact::State(StateFact::History(fact)));
    }
}

pub(super) fn inspect(
    host: NodeIndex,
    it: &Host,
    plan: &Servers,
    ledger: &Ledger,
    facts: &mut Facts,
) {
    // A stray belongs to another cluster, whose states nobody reports.
    if plan.history.is_none() || !it.is_server || facts.strays.contains(&host) {
        return;
    }
    let mut found = Vec::new();
    let result = read(&it.disk.files, Planted::new(plan.planted), &mut |event| {
        let state = match event {
            Event::Start(state) => state,
            Event::Gap(state) => {
                found.push(HistoryFact::Gap { until: state.index() });
                state
            }
            Event::Damage(error) => {
                found.push(HistoryFact::Unreadable(error.to_string()));
                return ControlFlow::Continue(());
            }
            Event::Entry(entry) if entry.is_committed => entry.state,
            Event::Entry(_) | Event::Progress(_) => return ControlFlow::Continue(()),
        };
        // Servers report their own states only at these indexes.
        if ledger.is_sampled(state.index()) {
            found.push(HistoryFact::Offers { index: state.index(), hash: digest(state) });
        }
        ControlFlow::Continue(())
    });
    match result {
        Ok(()) | Err(HistoryError::Storage(StorageError::Empty(_))) => {}
        Err(error) => found.push(HistoryFact::Unreadable(error.to_string())),
    }
    found.into_iter().for_each(|fact| report(host, fact, plan, facts));
}
