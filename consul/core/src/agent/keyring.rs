//! The order of a keyring operation over all gossip pools: the WAN pool once, and the LAN pool of every datacenter.
//!
//! A datacenter that misses a change of the primary key, or the removal of a key, can no longer gossip with the others. So
//! these two first list the keys of all pools, and change nothing unless every pool answers and is ready.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::io::Datacenter;

/// What to do; a key is in base64.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum KeyOp {
    /// Counts the members that have each key.
    List,
    /// Adds a key.
    Install(String),
    /// Makes a key the primary one.
    Use(String),
    /// Removes a key.
    Remove(String),
}

/// A gossip pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Pool {
    /// The servers of all datacenters.
    Wan,
    /// The agents of the datacenter of this name.
    Lan(String),
}

impl fmt::Display for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wan => f.write_str("WAN"),
            Self::Lan(datacenter) => write!(f, "{datacenter} (LAN)"),
        }
    }
}

/// What the members of one pool have answered.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct PoolReport {
    /// The live members.
    pub nodes: u32,
    /// How many of them have each key.
    pub keys: BTreeMap<Box<str>, u32>,
    /// How many of them encrypt with each key.
    pub primary_keys: BTreeMap<Box<str>, u32>,
    /// Why the operation has failed in this pool.
    pub error: Option<String>,
    /// What members have said, by name.
    pub messages: BTreeMap<Box<str>, Box<str>>,
}

/// The report of each pool, or one line for each failure.
pub type KeyringResult = Result<Vec<(Pool, PoolReport)>, Vec<String>>;

/// What the driver of an operation does next.
#[derive(PartialEq, Eq, Debug)]
pub enum Next {
    /// Runs this in all of [`KeyringOperation::pools`], and passes the reports to [`KeyringOperation::on_reports`].
    Run(KeyOp),
    /// The operation has ended.
    Done(KeyringResult),
}

/// One keyring operation.
pub struct KeyringOperation {
    op: KeyOp,
    pools: Vec<Pool>,
    /// The datacenters that an operation in the WAN pool would miss.
    failed: Vec<String>,
    is_checking: bool,
}

impl KeyringOperation {
    /// An operation in these datacenters, and in the WAN pool if this agent is in it. Also returns its first step.
    #[must_use]
    pub fn begin(op: KeyOp, has_wan: bool, datacenters: &[Datacenter]) -> (Self, Next) {
        let lans = datacenters.iter().map(|datacenter| Pool::Lan(datacenter.name.clone()));
        let pools = has_wan.then_some(Pool::Wan).into_iter().chain(lans).collect();
        let failed =
            datacenters.iter().filter(|it| !it.gossips).map(|it| it.name.clone()).collect();
        let is_checking = datacenters.len() > 1 && matches!(op, KeyOp::Use(_) | KeyOp::Remove(_));
        let first = if is_checking { KeyOp::List } else { op.clone() };
        (Self { op, pools, failed, is_checking }, Next::Run(first))
    }

    /// The pools in which each step runs.
    #[must_use]
    pub fn pools(&self) -> &[Pool] {
        &self.pools
    }

    /// Takes the report of each pool, in their order.
    pub fn on_reports(&mut self, reports: Vec<PoolReport>) -> Next {
        let reports: Vec<_> = self.pools.iter().cloned().zip(reports).collect();
        let missed = |name| format!("WAN error: no server of {name} is alive in the WAN pool");
        let mut errors: Vec<String> = self.failed.iter().map(missed).collect();
        for (pool, report) in &reports {
            if let Some(error) = report.error.clone().or_else(|| self.objection(report)) {
                errors.push(format!("{pool} error: {error}"));
                let said = report.messages.iter().filter(|(_, text)| !text.is_empty());
                errors.extend(said.map(|(node, text)| format!("{node}: {text}")));
            }
        }
        match (std::mem::take(&mut self.is_checking), errors.is_empty()) {
            (true, true) => Next::Run(self.op.clone()),
            (false, true) => Next::Done(Ok(reports)),
            (was_checking, false) => {
                errors.extend(was_checking.then(|| "no key was changed in any pool".to_owned()));
                Next::Done(Err(errors))
            }
        }
    }

    /// Why a pool with these keys is not ready for the change.
    fn objection(&self, report: &PoolReport) -> Option<String> {
        let count = |keys: &BTreeMap<Box<str>, u32>, key: &str| keys.get(key).copied().unwrap_or(0);
        let nodes = report.nodes;
        match &self.op {
            _ if !self.is_checking => None,
            KeyOp::Use(key) => {
                let holders = count(&report.keys, key);
                (holders < nodes)
                    .then(|| format!("only {holders}/{nodes} nodes have the key: install it first"))
            }
            KeyOp::Remove(key) => {
                let users = count(&report.primary_keys, key);
                (users > 0).then(|| {
                    format!("it is the primary key of {users}/{nodes} nodes: use another one first")
                })
            }
            KeyOp::List | KeyOp::Install(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(op: KeyOp, gossips: bool) -> (KeyringOperation, Next) {
        let datacenter = |name: &str, gossips| Datacenter { name: name.to_owned(), gossips };
        KeyringOperation::begin(op, true, &[datacenter("dc1", true), datacenter("dc2", gossips)])
    }

    /// Two nodes that use the key `old`; `holders` of them have the key `new` too.
    fn report(holders: u32) -> PoolReport {
        let (keys, primary_keys) =
            ([("old".into(), 2), ("new".into(), holders)].into(), [("old".into(), 2)].into());
        PoolReport { nodes: 2, keys, primary_keys, ..PoolReport::default() }
    }

    fn errors(next: Next) -> String {
        let Next::Done(Err(errors)) = next else { panic!("{next:?}") };
        errors.join("; ")
    }

    #[test]
    fn a_key_is_used_only_when_every_pool_has_it() {
        let op = KeyOp::Use("new".to_owned());
        let (mut operation, first) = begin(op.clone(), true);
        assert_eq!(first, Next::Run(KeyOp::List));
        assert_eq!(operation.on_reports(vec![report(2); 3]), Next::Run(op.clone()));
        assert!(matches!(operation.on_reports(vec![PoolReport::default(); 3]), Next::Done(Ok(_))));
        assert_eq!(
            errors(begin(op, true).0.on_reports(vec![report(2), report(2), report(1)])),
            "dc2 (LAN) error: only 1/2 nodes have the key: install it first; no key was changed in any pool"
        );
    }

    #[test]
    fn a_key_is_not_removed_while_it_is_in_use_or_a_datacenter_is_missing() {
        let remove = |key: &str, gossips| begin(KeyOp::Remove(key.to_owned()), gossips).0;
        assert!(
            errors(remove("old", true).on_reports(vec![report(2); 3]))
                .contains("primary key of 2/2")
        );
        assert!(
            errors(remove("new", false).on_reports(vec![report(2); 3]))
                .contains("no server of dc2")
        );
        let silent = PoolReport { error: Some("silent".to_owned()), ..PoolReport::default() };
        let next = remove("new", true).on_reports(vec![report(2), report(2), silent]);
        assert_eq!(errors(next), "dc2 (LAN) error: silent; no key was changed in any pool");
    }

    #[test]
    fn a_key_is_installed_wherever_it_can_be() {
        let op = KeyOp::Install("new".to_owned());
        let (mut operation, first) = begin(op.clone(), false);
        assert_eq!(first, Next::Run(op));
        let next = operation.on_reports(vec![PoolReport::default(); 3]);
        assert_eq!(errors(next), "WAN error: no server of dc2 is alive in the WAN pool");
    }
}
