//! The latest changes of the catalog, for the web UI. They are no part of the replicated state: snapshots leave them out.

use std::sync::Arc;

use imbl::Vector;
use serde::Serialize;

use super::Store;
use crate::acl::{Authorizer, Resource};
use crate::entry::{Check, PASSING};

/// How many are kept.
pub(crate) const RECENT_MAX: usize = 100;
/// Longer names are cut, which bounds the memory of the list.
const NAME_CHARS_MAX: usize = 256;

/// What has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ChangeKind {
    NodeRegistered,
    NodeDeregistered,
    InstanceRegistered,
    InstanceDeregistered,
    /// A check has another status, or was added or removed with one other than passing.
    Check,
}

/// One change. Fields that do not apply are empty.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct RecentChange {
    pub(crate) index: u64,
    /// The cluster time.
    #[serde(skip)]
    pub(crate) at: u64,
    kind: ChangeKind,
    node: String,
    service: String,
    check: String,
    #[serde(rename = "CheckID")]
    check_id: String,
    from: String,
    to: String,
}

impl RecentChange {
    /// Whether the caller may read its node and service.
    pub(crate) fn is_visible(&self, caller: &Authorizer) -> bool {
        let shows = |resource: Resource, name: &str| match name.chars().count() {
            0 => true,
            // The rest of the name may be what a rule denies.
            NAME_CHARS_MAX => caller.sees_all(resource, b""),
            _ => caller.allows(resource.read(name)),
        };
        shows(Resource::Node, &self.node) && shows(Resource::Service, &self.service)
    }
}

pub(super) type Recent = Vector<Arc<RecentChange>>;

fn cut(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}

impl Store {
    /// The changes after this modify index that are still kept, the latest first.
    pub(crate) fn changes_after(&self, index: u64) -> impl Iterator<Item = &Arc<RecentChange>> {
        self.recent.iter().take_while(move |change| change.index > index)
    }

    fn recent_change(&self, kind: ChangeKind, node: &str, service: &str) -> RecentChange {
        let (index, at) = (self.modify_index(), self.at);
        let node = cut(self.nodes.get(node).map_or(node, |row| &row.node.name));
        let [check, check_id, from, to] = [const { String::new() }; 4];
        RecentChange { index, at, kind, node, service: cut(service), check, check_id, from, to }
    }

    fn push_recent(&mut self, change: RecentChange) {
        self.recent.push_front(Arc::new(change));
        if self.recent.len() > RECENT_MAX {
            self.recent.pop_back();
        }
    }

    pub(super) fn note(&mut self, kind: ChangeKind, node: &str, service: &str) {
        self.push_recent(self.recent_change(kind, node, service));
    }

    /// A status is empty while the check does not exist.
    pub(super) fn note_check(&mut self, node: &str, check: &Check, (from, to): (&str, &str)) {
        if from == to || [from, to].iter().all(|status| ["", PASSING].contains(status)) {
            return;
        }
        let service =
            self.services.of_check(node, &check.service_id).map_or("", |row| &row.service.name);
        let change = self.recent_change(ChangeKind::Check, node, service);
        let [check, check_id, from, to] = [&check.name, &check.id, from, to].map(cut);
        self.push_recent(RecentChange { check, check_id, from, to, ..change });
    }
}
