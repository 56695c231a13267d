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

    pub(super) fn note_default(&self, subject: Subject, right: Right<'_>) {
        let (findings, key) = (&mut self.lock().findings, (subject, right.resource, right.access));
        let known = findings.len();
        if known >= FINDINGS_MAX && !findings.contains_key(&key) {
            return;
        }
        let uses = findings.entry(key).or_default();
        if uses.count == 0 && known < LOGGED_MAX {
            tracing::info!(target: "agent", "default_policy = \"deny\" would refuse {right} to the {subject}: see acl report");
        }
        uses.count += 1;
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
