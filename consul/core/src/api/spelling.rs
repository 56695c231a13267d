//! Gives the ids of services and checks in a request the spelling of the rows that they mean, before it is authorized and proposed.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::{Definitions, Mutation, Step};
use crate::entry::{Operation, Registration, folded};
use crate::store::Store;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Table {
    Services,
    Checks,
}

impl Table {
    fn spelling<'a>(self, store: &'a Store, node: &str, id: &str) -> Option<&'a String> {
        match self {
            Self::Services => store.service_spelling(node, id),
            Self::Checks => store.check_spelling(node, id),
        }
    }

    fn respell(self, store: &Store, node: &str, id: &mut String) {
        if let Some(stored) = self.spelling(store, node, id) {
            id.clone_from(stored);
        }
    }
}

pub(super) fn mutation<'a>(wanted: &'a Mutation, store: &Store) -> Cow<'a, Mutation> {
    let names_rows = match wanted {
        Mutation::Transaction(steps) => names_rows(steps),
        Mutation::Register(..)
        | Mutation::RegisterListeners(..)
        | Mutation::Deregister(_)
        | Mutation::CreateSession(_) => true,
        _ => false,
    };
    if !names_rows {
        return Cow::Borrowed(wanted);
    }
    let mut mutation = wanted.clone();
    match &mut mutation {
        Mutation::Transaction(steps) => respell_steps(steps, store),
        Mutation::Register(it, definitions) | Mutation::RegisterListeners(it, definitions, _) => {
            respell_registration(it, definitions, store);
        }
        Mutation::Deregister(it) => {
            it.service_id.iter_mut().for_each(|id| Table::Services.respell(store, &it.node, id));
            it.check_id.iter_mut().for_each(|id| Table::Checks.respell(store, &it.node, id));
        }
        Mutation::CreateSession(it) => {
            let lists = [&mut it.node_checks, &mut it.service_checks, &mut it.old_checks];
            lists.into_iter().flatten().for_each(|id| Table::Checks.respell(store, &it.node, id));
        }
        _ => {}
    }
    Cow::Owned(mutation)
}

pub(super) fn steps<'a>(wanted: &'a [Step], store: &Store) -> Cow<'a, [Step]> {
    let mut steps = Cow::Borrowed(wanted);
    if names_rows(wanted) {
        respell_steps(steps.to_mut(), store);
    }
    steps
}

fn names_rows(steps: &[Step]) -> bool {
    steps
        .iter()
        .any(|it| matches!(it.operation, Operation::Service { .. } | Operation::Check { .. }))
}

fn respell_registration(wanted: &mut Registration, definitions: &mut Definitions, store: &Store) {
    let Registration { node, service, checks, .. } = wanted;
    let (node, mut new_ids) = (folded(&node.name), BTreeMap::new());
    service.iter_mut().for_each(|it| Table::Services.respell(store, &node, &mut it.id));
    let own = service.as_ref().map(|it| (folded(&it.id), &it.id));
    let mut given = std::mem::take(definitions);
    for check in checks {
        let definition = given.remove(&(node.clone(), check.id.clone()));
        Table::Checks.respell(store, &node, &mut check.id);
        if store.checks().get(&node, &check.id).is_none() {
            let first = new_ids.entry(folded(&check.id)).or_insert_with(|| check.id.clone());
            check.id.clone_from(first);
        }
        definitions.extend(definition.map(|it| ((node.clone(), check.id.clone()), it)));
        if store.services().get(&node, &check.service_id).is_none() {
            match own.as_ref().filter(|(id, _)| *id == folded(&check.service_id)) {
                Some((_, id)) => check.service_id.clone_from(id),
                None => Table::Services.respell(store, &node, &mut check.service_id),
            }
        }
    }
}

/// Each operation finds the rows that those before it have left. They are rehearsed only if an id occurs in two spellings.
fn respell_steps(steps: &mut [Step], store: &Store) {
    let (mut draft, mut rehearsed) = (Cow::Borrowed(store), 0);
    let (mut seen, mut is_mixed) = (BTreeMap::new(), false);
    for at in 0..steps.len() {
        let (earlier, rest) = steps.split_at_mut(at);
        let (node, ids) = match &mut rest[0].operation {
            Operation::Service { node, service, .. } => {
                (node, vec![(Table::Services, &mut service.id)])
            }
            Operation::Check { node, check, .. } => (
                node,
                vec![(Table::Checks, &mut check.id), (Table::Services, &mut check.service_id)],
            ),
            _ => continue,
        };
        for (table, id) in ids {
            let first = seen.entry((table, folded(id))).or_insert_with(|| id.clone());
            is_mixed = is_mixed || first != id || table.spelling(store, node, id).is_some();
            if is_mixed {
                for step in &earlier[std::mem::replace(&mut rehearsed, at)..] {
                    draft.to_mut().rehearse((&step.operation).into());
                }
                table.respell(&draft, node, id);
            }
        }
    }
}
