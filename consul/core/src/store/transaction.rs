//! Transactions: operations that are applied atomically.

use bytes::Bytes;

use super::{ApplyError, CheckRow, NodeRow, Row, ServiceRow, Store, When};
use crate::acl::{Authorizer, Denied};
use crate::entry::{CheckWrite, KeyChange, KeyTest, Node, RowVerb, Service, ServiceWrite, TxnOp};

/// A row that a transaction's operation read or wrote.
#[derive(Clone, PartialEq, Debug)]
pub enum Found {
    /// A KV entry, and whether the result includes its value.
    Key(Bytes, Row, bool),
    /// A node.
    Node(NodeRow),
    /// A service instance.
    Service(ServiceRow),
    /// A check, with its service if it has one.
    Check(CheckRow, Option<Service>),
}

/// The rows, and whether ACLs have hidden some.
type Outcome = Result<(Vec<Found>, bool), Rollback>;

/// Why a transaction has changed nothing, with the position of each operation at fault.
pub(crate) enum Rollback {
    Denied(Vec<(usize, Denied)>),
    Failed(Vec<(usize, ApplyError)>),
}

impl Rollback {
    /// The errors for the transaction's report, which lists both kinds alike.
    pub(crate) fn report(self) -> Vec<(usize, ApplyError)> {
        match self {
            Self::Denied(all) => all.into_iter().map(|(at, why)| (at, why.into())).collect(),
            Self::Failed(all) => all,
        }
    }
}

impl Row {
    /// What `get-or-empty` reports of a key that does not exist.
    const ABSENT: Self = Self {
        value: Bytes::new(),
        flags: 0,
        session: None,
        lock_index: 0,
        create_index: 0,
        modify_index: 0,
    };
}

impl Store {
    /// Runs a transaction without changing the store.
    pub(crate) fn read_as(&self, steps: &[TxnOp<'_>], caller: &Authorizer) -> Outcome {
        let when = When { index: self.modify_index(), at: self.at };
        self.clone().transaction(when, steps, caller)
    }

    pub(super) fn transaction(
        &mut self,
        when: When,
        steps: &[TxnOp<'_>],
        caller: &Authorizer,
    ) -> Outcome {
        let run = |store: &mut Self| {
            let (mut rows, mut is_filtered) = (Vec::new(), false);
            let (mut failed, mut denied) = (Vec::new(), Vec::new());
            for (place, &step) in steps.iter().enumerate() {
                match store.judge_step(step, caller) {
                    Ok(true) => match (store.step(when, step), step) {
                        (Ok(mut found), _) => {
                            // At once: the limit of a transaction's result leaves no room for hidden rows.
                            let all = found.len();
                            found.retain(|row| Self::shows(row, caller));
                            is_filtered |= found.len() < all;
                            rows.extend(found);
                        }
                        (Err(_), TxnOp::Test { key, or_empty: true, .. }) if !key.is_empty() => {
                            rows.push(Found::Key(key.clone(), Row::ABSENT, false));
                        }
                        (Err(error), _) => failed.push((place, error)),
                    },
                    Ok(false) => is_filtered = true,
                    Err(why) => denied.push((place, why)),
                }
            }
            match (denied.is_empty(), failed.is_empty()) {
                (true, true) => Ok((rows, is_filtered)),
                (true, false) => Err(Rollback::Failed(failed)),
                (false, _) => Err(Rollback::Denied(denied)),
            }
        };
        // A rollback needs a copy of every node that is written, which is most of the time of replaying a bulk load.
        let is_set = |step: &TxnOp<'_>| matches!(step, TxnOp::Key { key, change: KeyChange::Set { .. } } if !key.is_empty());
        let cannot_fail = caller.is_open() && steps.iter().all(is_set);
        if cannot_fail { run(self) } else { self.atomically(run) }
    }

    /// Applies one operation on the catalog to a copy of the state, to see what the next one will find.
    pub(crate) fn rehearse(&mut self, step: TxnOp<'_>) {
        if !matches!(step, TxnOp::Key { .. } | TxnOp::Test { .. }) {
            // An operation that fails changes nothing, and is reported when the transaction runs.
            _ = self.step(When { index: self.modify_index() + 1, at: self.at }, step);
        }
    }

    fn step(&mut self, when: When, step: TxnOp<'_>) -> Result<Vec<Found>, ApplyError> {
        match step {
            TxnOp::Key { key, change } => self.key_step(when, key, change),
            TxnOp::Test { key, test, .. } => self.test(key, test),
            TxnOp::Node { verb, node } => self
                .node_step(when, verb, node)
                .map(|row| row.map(Found::Node).into_iter().collect()),
            TxnOp::Service { verb, node, row } => {
                let row = self.service_step(when, verb, node, row);
                row.map(|row| row.map(Found::Service).into_iter().collect())
            }
            TxnOp::Check { verb, node, row } => {
                let row = self.check_step(when, verb, node, row);
                let found = |row: CheckRow| {
                    let about = self.services.get(&row.node, &row.check.service_id);
                    Found::Check(row.clone(), about.map(|row| row.service.clone()))
                };
                row.map(|row| row.map(found).into_iter().collect())
            }
            TxnOp::UnknownVerb(why) | TxnOp::InvalidWrite(why) => {
                Err(ApplyError::Other(why.to_owned()))
            }
        }
    }

    /// Applies a KV write. An unmet condition, which returns `false` outside a transaction, is an error here.
    fn key_step(
        &mut self,
        when: When,
        key: &Bytes,
        change: &KeyChange,
    ) -> Result<Vec<Found>, ApplyError> {
        if key.is_empty() && *change != KeyChange::DeleteAll {
            return Err(ApplyError::NoKey);
        }
        if !self.change_key(when, key, change)? {
            return Err(ApplyError::of(key, change));
        }
        let row = self.keys.get(key).filter(|_| *change != KeyChange::DeleteAll);
        Ok(row.map(|row| Found::Key(key.clone(), row.clone(), false)).into_iter().collect())
    }

    fn test(&self, key: &Bytes, test: &KeyTest) -> Result<Vec<Found>, ApplyError> {
        if let KeyTest::ReadAll = test {
            let row = |(key, row): (&Bytes, &Row)| Found::Key(key.clone(), row.clone(), true);
            return Ok(self.keys.all(key).map(row).collect());
        }
        if key.is_empty() {
            return Err(ApplyError::NoKey);
        }
        let found = self.keys.get(key);
        if let KeyTest::Absent = test {
            return found.map_or(Ok(Vec::new()), |_| Err(ApplyError::Exists(key.clone())));
        }
        let row = found.ok_or_else(|| ApplyError::absent(key, test))?;
        match test {
            KeyTest::Index(index) if *index != row.modify_index => {
                Err(ApplyError::OtherIndex(key.clone(), row.modify_index, *index))
            }
            KeyTest::HeldBy(session) if session.parse().ok() != row.session => {
                Err(ApplyError::OtherSession(key.clone(), row.session, session.clone()))
            }
            KeyTest::Read
            | KeyTest::ReadAll
            | KeyTest::Absent
            | KeyTest::Index(_)
            | KeyTest::HeldBy(_) => {
                Ok(vec![Found::Key(key.clone(), row.clone(), *test == KeyTest::Read)])
            }
        }
    }

    fn node_step(
        &mut self,
        when: When,
        verb: RowVerb,
        node: &Node,
    ) -> Result<Option<NodeRow>, ApplyError> {
        let found = self.nodes.get(&node.name);
        let goes_on = meets(verb, found.map(|row| row.modify_index), ("node", &node.name))?;
        match goes_on {
            Step::Write => self.register(when, &node.into())?,
            Step::Delete => drop(self.remove_node(when, &node.name)),
            Step::Read => {}
        }
        Ok(self.nodes.get(&node.name).cloned())
    }

    fn service_step(
        &mut self,
        when: When,
        verb: RowVerb,
        node: &str,
        row @ ServiceWrite { service, .. }: ServiceWrite<'_>,
    ) -> Result<Option<ServiceRow>, ApplyError> {
        let found = self.services.get(node, &service.id);
        match meets(verb, found.map(|row| row.modify_index), ("service", &service.id))? {
            Step::Write if self.nodes.get(node).is_none() => {
                return Err(ApplyError::NoRow("node", node.to_owned()));
            }
            Step::Write => self.put_service(when.index, node, row)?,
            Step::Delete => self.remove_service(when, node, &service.id),
            Step::Read => {}
        }
        Ok(self.services.get(node, &service.id).cloned())
    }

    fn check_step(
        &mut self,
        when: When,
        verb: RowVerb,
        node: &str,
        row @ CheckWrite { check, .. }: CheckWrite<'_>,
    ) -> Result<Option<CheckRow>, ApplyError> {
        let found = self.checks.get(node, &check.id);
        match meets(verb, found.map(|row| row.modify_index), ("check", &check.id))? {
            Step::Write if self.nodes.get(node).is_none() => {
                return Err(ApplyError::NoRow("node", node.to_owned()));
            }
            Step::Write => self.put_checks(when, node, &[row])?,
            Step::Delete => self.remove_check(when, node, &check.id),
            Step::Read => {}
        }
        Ok(self.checks.get(node, &check.id).cloned())
    }
}

/// What to do with a row.
enum Step {
    Write,
    Delete,
    Read,
}

/// Checks a verb's condition against the row's modify index (`None` if it is absent), and returns the action.
fn meets(
    verb: RowVerb,
    index: Option<u64>,
    (kind, name): (&'static str, &str),
) -> Result<Step, ApplyError> {
    let stale = |what| ApplyError::StaleRow(what, kind, name.to_owned());
    match verb {
        RowVerb::Set => Ok(Step::Write),
        RowVerb::SetIf(wanted) if index.unwrap_or(0) == wanted => Ok(Step::Write),
        RowVerb::SetIf(_) => Err(stale("set")),
        RowVerb::Get if index.is_some() => Ok(Step::Read),
        RowVerb::Get => Err(ApplyError::NoRow(kind, name.to_owned())),
        RowVerb::Delete => Ok(Step::Delete),
        RowVerb::DeleteIf(wanted) if index.is_none_or(|index| index == wanted) => Ok(Step::Delete),
        RowVerb::DeleteIf(_) => Err(stale("delete")),
    }
}
