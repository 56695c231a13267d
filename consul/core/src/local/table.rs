//! The checks of this node, with the indexes that keep every operation logarithmic in their number.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::time::Instant;

use super::definition::CheckKind;
use super::state::{LocalCheck, nanos};
use crate::entry::{Check, PASSING, WARNING, folded};

/// The timers of a check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Timer {
    /// The check runs, or its TTL expires.
    Due,
    /// Its new output is sent to the servers.
    Output,
    /// Its service has been critical for too long.
    Reap,
}

/// What an alias check follows. An empty node is this one; an empty service is the node itself.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(super) struct Target {
    pub(super) node: String,
    pub(super) service: String,
}

/// Critical sorts before warning.
pub(super) fn severity(check: &Check) -> Option<u8> {
    (check.status != PASSING).then(|| u8::from(check.status == WARNING))
}

/// Checks by id. Node checks are indexed under the empty service id.
#[derive(Debug)]
pub(super) struct CheckTable {
    /// The folded name of this node.
    node: String,
    rows: BTreeMap<String, LocalCheck>,
    /// Service and check.
    by_service: BTreeSet<(String, String)>,
    /// Service, severity and check, of those that do not pass and are no aliases.
    failing: BTreeSet<(String, u8, String)>,
    aliases: BTreeSet<(Target, String)>,
    timers: BTreeSet<(Instant, Timer, String)>,
    /// Services for which local aliases may have a different result now.
    dirty: BTreeSet<String>,
}

fn toggle<T: Ord>(set: &mut BTreeSet<T>, key: T, present: bool) {
    if present {
        set.insert(key);
    } else {
        set.remove(&key);
    }
}

impl CheckTable {
    pub(super) fn new(node: &str) -> Self {
        Self {
            node: folded(node),
            rows: BTreeMap::new(),
            by_service: BTreeSet::new(),
            failing: BTreeSet::new(),
            aliases: BTreeSet::new(),
            timers: BTreeSet::new(),
            dirty: BTreeSet::new(),
        }
    }

    pub(super) fn get(&self, id: &str) -> Option<&LocalCheck> {
        self.rows.get(id)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &LocalCheck> {
        self.rows.values()
    }

    /// The checks of a service by id.
    pub(super) fn of_service(&self, service: &str) -> impl Iterator<Item = &LocalCheck> {
        let from = self.by_service.range((service.to_owned(), String::new())..);
        from.take_while(move |(of, _)| of == service).filter_map(|(_, id)| self.rows.get(id))
    }

    /// The worst check of a service, ignoring aliases; `None` if all pass.
    pub(super) fn worst_of(&self, service: &str) -> Option<&Check> {
        let (of, _, id) = self.failing.range((service.to_owned(), 0, String::new())..).next()?;
        self.rows.get(id).filter(|_| of == service).map(|own| &own.check)
    }

    /// What a check follows, if it is an alias.
    pub(super) fn target(&self, own: &LocalCheck) -> Option<Target> {
        let CheckKind::Alias { node, service } = &own.spec.definition.way else { return None };
        let node = if folded(node) == self.node { String::new() } else { node.clone() };
        Some(Target { node, service: service.clone() })
    }

    /// Aliases whose result depends on the checks of a service of this node. All depend on those of the node.
    pub(super) fn local_aliases(&self, service: &str) -> impl Iterator<Item = &String> {
        let first = Target { node: String::new(), service: service.to_owned() };
        let depends = move |(target, _): &&(Target, String)| {
            target.node.is_empty() && (service.is_empty() || target.service == service)
        };
        self.aliases.range((first, String::new())..).take_while(depends).map(|(_, id)| id)
    }

    pub(super) fn aliases(&self) -> impl Iterator<Item = &(Target, String)> {
        self.aliases.iter()
    }

    /// Aliases of other nodes, sorted by node.
    pub(super) fn remote_aliases(&self) -> impl Iterator<Item = &(Target, String)> {
        let first = Target { node: "\0".to_owned(), service: String::new() };
        self.aliases.range((first, String::new())..)
    }

    pub(super) fn next_timer(&self) -> Option<&(Instant, Timer, String)> {
        self.timers.first()
    }

    /// Marks the aliases of this service for re-evaluation.
    pub(super) fn mark_dirty(&mut self, service: &str) {
        self.dirty.insert(service.to_owned());
    }

    pub(super) fn take_dirty(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.dirty)
    }

    /// Adds a check, or replaces the one with the same id.
    pub(super) fn insert(&mut self, own: LocalCheck) {
        self.remove(&own.check.id);
        let service = own.check.service_id.clone();
        self.watching(&service, |table| table.put(own));
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<LocalCheck> {
        let service = self.rows.get(id)?.check.service_id.clone();
        self.watching(&service, |table| table.take(id))
    }

    /// Changes the state of a check. Its id and service must stay.
    pub(super) fn update<T>(
        &mut self,
        id: &str,
        change: impl FnOnce(&mut LocalCheck) -> T,
    ) -> Option<T> {
        let service = self.rows.get(id)?.check.service_id.clone();
        self.watching(&service, |table| {
            let mut own = table.take(id)?;
            let result = change(&mut own);
            table.put(own);
            Some(result)
        })
    }

    /// Notes whether a change has altered what aliases of a service show.
    fn watching<T>(&mut self, service: &str, change: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.worst_of(service).cloned();
        let result = change(self);
        if before.as_ref() != self.worst_of(service) {
            self.mark_dirty(service);
        }
        result
    }

    fn put(&mut self, own: LocalCheck) {
        self.index(&own, true);
        self.rows.insert(own.check.id.clone(), own);
    }

    fn take(&mut self, id: &str) -> Option<LocalCheck> {
        let own = self.rows.remove(id)?;
        self.index(&own, false);
        Some(own)
    }

    fn index(&mut self, own: &LocalCheck, present: bool) {
        let (id, service) = (&own.check.id, &own.check.service_id);
        toggle(&mut self.by_service, (service.clone(), id.clone()), present);
        let target = self.target(own);
        let is_waiting = target.is_none() && own.running.is_none() && own.due != Instant::MAX;
        if let Some(target) = target {
            toggle(&mut self.aliases, (target, id.clone()), present);
        } else if let Some(severity) = severity(&own.check) {
            toggle(&mut self.failing, (service.clone(), severity, id.clone()), present);
        }
        let limit = nanos(own.spec.definition.deregister_after);
        let critical_since = own.critical_since.filter(|_| limit > 0 && !service.is_empty());
        let timers = [
            (is_waiting.then_some(own.due), Timer::Due),
            (own.output_due, Timer::Output),
            (critical_since.map(|since| since.plus_nanos(limit)), Timer::Reap),
        ];
        for (at, timer) in timers {
            if let Some(at) = at {
                toggle(&mut self.timers, (at, timer, id.clone()), present);
            }
        }
    }
}
