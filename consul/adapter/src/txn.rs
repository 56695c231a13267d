//! Transactions.

use rmpv::Value;
use uwasa_consul_core::api::{Format, Reply, Step, txn_report};
use uwasa_consul_core::entry::{KeyTest, Operation, RowVerb};
use uwasa_consul_core::store::restore::consul::object::{Object, map};
use uwasa_consul_core::store::restore::consul::rows::key;
use uwasa_consul_core::store::restore::consul::values::Fields;
use uwasa_consul_core::store::{ApplyError, Found, Store};

use crate::caller::Caller;
use crate::error::Error;
use crate::rows::{Rows, owner};
use crate::write;

pub(crate) async fn run(
    caller: Caller<'_>,
    steps: &[Step],
    reads: bool,
    format: Format<'_>,
) -> Result<Reply, Error> {
    let (mut operations, mut errors) = (Vec::new(), Vec::new());
    for (at, step) in steps.iter().enumerate() {
        match operation(caller, step) {
            Ok(operation) => operations.push(operation),
            Err(error) => errors.push((at, ApplyError::Other(error.to_string()))),
        }
    }
    if !errors.is_empty() {
        return Ok(txn_report(steps, &Store::default(), &Err(errors), reads, format).into());
    }
    let answer = caller
        .call(if reads { "Txn.Read" } else { "Txn.Apply" }, vec![("Ops", operations.into())])
        .await?;
    let (mut rows, mut found) = (Rows::default(), Vec::new());
    answer.each("Results", &mut |it| found.extend(result(&mut rows, it)))?;
    answer.each("Errors", &mut |it| {
        errors.push((
            usize::try_from(it.natural("OpIndex")).unwrap_or(0),
            ApplyError::Other(it.text("What")),
        ));
    })?;
    let outcome = if errors.is_empty() { Ok(found) } else { Err(errors) };
    let mut reply = Reply::from(txn_report(steps, &rows.0.store(1), &outcome, reads, format));
    reply.read = reads.then(|| (answer.index(), answer.meta()));
    Ok(reply)
}

fn operation(caller: Caller<'_>, step: &Step) -> Result<Value, Error> {
    let on_key = |(verb, entry): (&str, Fields)| {
        map([("KV", map([("Verb", verb.into()), ("DirEnt", map(entry))]))])
    };
    Ok(match &step.operation {
        Operation::Key { key, change } => on_key(write::key_change(key, change)),
        Operation::Test { key, test } => {
            let (verb, condition) = match test {
                KeyTest::Read => (if step.or_empty { "get-or-empty" } else { "get" }, None),
                KeyTest::ReadAll => ("get-tree", None),
                KeyTest::Index(index) => ("check-index", Some(("ModifyIndex", (*index).into()))),
                KeyTest::HeldBy(_) => ("check-session", Some(("Session", (*step.session).into()))),
                KeyTest::Absent => ("check-not-exists", None),
            };
            on_key((verb, condition.into_iter().chain([("Key", key[..].into())]).collect()))
        }
        Operation::Node { verb, node } => {
            let mut row = write::node(node, "Meta");
            row.push(("Datacenter", caller.datacenter.into()));
            on_row("Node", *verb, row, None)
        }
        Operation::Service { verb, node, service } => on_row(
            "Service",
            *verb,
            write::service(caller, service, Some(&step.listeners))?,
            Some(node),
        ),
        Operation::Check { verb, node, check } => {
            on_row("Check", *verb, write::check(caller, node, check, Some(&step.definition))?, None)
        }
        Operation::Wrong(why) | Operation::Refused(why) => {
            return Err(uwasa_consul_core::api::Error::Invalid(why.clone()).into());
        }
    })
}

fn on_row(kind: &str, verb: RowVerb, mut row: Fields, node: Option<&str>) -> Value {
    let (verb, index) = match verb {
        RowVerb::Set => ("set", 0),
        RowVerb::SetIf(index) => ("cas", index),
        RowVerb::Get => ("get", 0),
        RowVerb::Delete => ("delete", 0),
        RowVerb::DeleteIf(index) => ("delete-cas", index),
    };
    row.push(("ModifyIndex", index.into()));
    let fields = [("Verb", verb.into()), (kind, map(row))];
    map([(kind, map(fields.into_iter().chain(node.map(|it| ("Node", it.into())))))])
}

fn result(rows: &mut Rows, found: Object<'_>) -> Option<Found> {
    if let Some((key, row)) = found.object("KV").map(|it| key(it, 0)) {
        Some(Found::Key(key, row, true))
    } else if let Some(node) = found.object("Node") {
        rows.node(node);
        rows.0.nodes.pop().map(Found::Node)
    } else if let Some(service) = found.object("Service") {
        // A result names no node, and ids are unique only within one.
        rows.service(rows.0.services.len().to_string(), service);
        rows.0.services.last().cloned().map(Found::Service)
    } else {
        let check = found.object("Check")?;
        rows.check(check);
        Some(Found::Check(rows.0.checks.last()?.clone(), owner(check)))
    }
}
