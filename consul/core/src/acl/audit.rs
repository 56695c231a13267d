//! What an agent has allowed only by the default policy, and so would refuse under `deny`. No decision depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;

use super::{Access, Resource, Right, Subject};

/// Most findings, and most names of each.
const FINDINGS_MAX: usize = 10_000;
const NAMES_MAX: usize = 20;
/// Most findings that are logged, and most warnings about DNS.
const LOGGED_MAX: usize = 100;

/// The record of one agent since its start.
#[derive(Default, Debug)]
pub struct Audit(Mutex<State>);

#[derive(Default, Debug)]
struct State {
    is_muted: bool,
    findings: BTreeMap<(Subject, Resource, Access), Uses>,
    dns: BTreeSet<(Subject, Resource, String)>,
}

#[derive(Default, Debug)]
struct Uses {
    count: u64,
    names: BTreeSet<String>,
}

/// A right that one token has used without a rule for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Finding {
    /// Empty for a token that could not be checked.
    #[serde(rename = "AccessorID")]
    accessor: String,
    resource: Resource,
    access: Access,
    /// How often, with each row of a list.
    count: u64,
    /// The first names that it was used on.
    names: Vec<String>,
}

impl Audit {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A record that logs nothing, for [`Self::repeat`].
    pub(crate) fn muted() -> Self {
        Self(Mutex::new(State { is_muted: true, ..State::default() }))
    }

    /// Notes the findings of a shared computation for one more caller.
    pub(crate) fn repeat(&self, subject: Subject, record: &Self) {
        for (&(_, resource, access), uses) in &record.lock().findings {
            let mut rights = uses.names.iter().map(|name| resource.right(access, name));
            self.note(subject, rights.next().unwrap_or(resource.right(access, "")), uses.count);
            rights.for_each(|right| self.note(subject, right, 0));
        }
    }

    pub(super) fn note_default(&self, subject: Subject, right: Right<'_>) {
        self.note(subject, right, 1);
    }

    fn note(&self, subject: Subject, right: Right<'_>, count: u64) {
        let State { findings, is_muted, .. } = &mut *self.lock();
        let key = (subject, right.resource, right.access);
        let known = findings.len();
        if known >= FINDINGS_MAX && !findings.contains_key(&key) {
            return;
        }
        let uses = findings.entry(key).or_default();
        if uses.count == 0 && known < LOGGED_MAX && !*is_muted {
            tracing::info!(target: "agent", "default_policy = \"deny\" would refuse {right} to the {subject}: see acl report");
        }
        uses.count += count;
        if uses.names.len() < NAMES_MAX && right.resource.has_names() {
            uses.names.insert(right.shown_name());
        }
    }

    pub(super) fn note_dns(&self, subject: Subject, right: Right<'_>) {
        let dns = &mut self.lock().dns;
        if dns.len() < LOGGED_MAX && dns.insert((subject, right.resource, right.shown_name())) {
            tracing::warn!(target: "agent", "DNS answers are filtered by ACLs: the {subject} lacks permission {right}; see acl.tokens.dns");
        }
    }

    /// All findings, by accessor.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        let finding =
            |(&(subject, resource, access), uses): (&(Subject, Resource, Access), &Uses)| Finding {
                accessor: if let Subject::Token(it) = subject {
                    it.to_string()
                } else {
                    String::new()
                },
                resource,
                access,
                count: uses.count,
                names: uses.names.iter().cloned().collect(),
            };
        self.lock().findings.iter().map(finding).collect()
    }
}
