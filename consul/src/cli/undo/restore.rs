//! `kv restore`: a preview of the writes that bring earlier keys back, and with `-apply` those writes.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde_json::Value;
use uwasa_agent::go::base64;
use uwasa_consul_core::acl::ANONYMOUS_SECRET;
use uwasa_consul_core::storage::history::{Action, Batch, Listed, Plan, Skip, Step};

use super::source::Source;
use super::{UndoError, WriteError, printable};
use crate::cli::api::{parse, path, successful};
use crate::cli::call::{Call, CommandResult};
use crate::cli::error::{CliError, Context as _, QUERYING};
use crate::cli::import::key_problem;
use crate::cli::{say, warn};
use crate::watch::Pair;

const KEYS: &str = "/v1/kv/";

pub(in crate::cli) fn restore(call: &Call) -> CommandResult {
    let prefix = super::prefix(call.only(UndoError::NoPrefix)?);
    // The agent would redirect such a listing to another prefix, whose keys the plan would then delete.
    if let Some(problem) = key_problem(prefix).filter(|_| !prefix.is_empty()) {
        return Err(UndoError::Prefix { prefix: printable(prefix.as_bytes()), problem }.into());
    }
    let source = Source::read(call, prefix)?;
    check_not_anonymous(call)?;
    let present = list(call, prefix)?;
    let plan =
        Plan::new(&source.rows, &present, call.is("missing"), |key| key_problem(key).is_none());
    if let Some(scope) = &source.scope {
        scope.check(&plan, prefix)?;
    }
    let digest = plan.digest(&target(call)?);
    let Some(previewed) = call.number("apply") else {
        preview(&plan, source.fixed_point, digest);
        warn_of_wide_prefix(&plan, prefix);
        return Ok(0);
    };
    if u64::try_from(previewed) != Ok(digest) {
        return Err(UndoError::NotPreviewed(previewed).into());
    }
    plan.0.iter().filter(|step| is_skipped(step)).for_each(|step| say(&row(step)));
    write_all(call, &plan)?;
    let [created, changed, deleted] = counts(&plan);
    let name = if prefix.is_empty() { "all keys".to_owned() } else { printable(prefix.as_bytes()) };
    say(&format!("Restored {name}: {created} created, {changed} changed, {deleted} deleted."));
    Ok(0)
}

/// The addresses of the servers and the name of their datacenter. They are the same for every token, whichever agent is asked.
fn target(call: &Call) -> Result<BTreeSet<String>, CliError> {
    let mut target: BTreeSet<String> = call.api.get("/v1/status/peers", &[]).context(QUERYING)?;
    // The agent's own datacenter comes first.
    let all: Vec<String> = call.api.get("/v1/catalog/datacenters", &[]).context(QUERYING)?;
    target.extend(call.api.datacenter().or(all.first().map(String::as_str)).map(str::to_lowercase));
    Ok(target)
}

/// Refuses an anonymous caller, who is not told that ACLs have filtered a listing. That preview would show hidden keys as
/// missing.
fn check_not_anonymous(call: &Call) -> Result<(), CliError> {
    if !["", ANONYMOUS_SECRET].contains(&call.api.token()) {
        return Ok(());
    }
    // ACLs may be disabled, or the agent may have a default token.
    let sent = call.api.send("GET", "/v1/acl/token/self", &[], Bytes::new());
    let response = call.api.runtime.block_on(sent).context(QUERYING)?;
    match response.status {
        401 => Ok(()),
        403 => Err(UndoError::Anonymous.into()),
        _ => successful(response).map(drop).context(QUERYING),
    }
}

/// The present keys under the prefix.
fn list(call: &Call, prefix: &str) -> Result<Vec<Listed>, CliError> {
    let path = path(KEYS, prefix);
    let sent = call.api.send("GET", &path, &[("recurse", "")], Bytes::new());
    let response = call.api.runtime.block_on(sent).context(QUERYING)?;
    if response.is_filtered {
        return Err(UndoError::Filtered.into());
    }
    let pairs: Vec<Pair> = if response.status == 404 {
        Vec::new()
    } else {
        successful(response).and_then(|it| parse(KEYS, &it)).context(QUERYING)?
    };
    let listed = |pair: Pair| Listed {
        key: pair.key,
        // The agent always sends valid base64.
        value: base64::decode(&pair.value.unwrap_or_default()).unwrap_or_default().into(),
        flags: pair.flags,
        is_locked: !pair.session.is_empty(),
        modify_index: pair.modify_index,
    };
    // A proxy may rewrite the path too, and a key outside the prefix must never enter the plan.
    Ok(pairs.into_iter().filter(|pair| pair.key.starts_with(prefix)).map(listed).collect())
}

fn is_skipped(step: &Step) -> bool {
    matches!(step.action, Action::Skip(_))
}

fn counts(plan: &Plan) -> [usize; 3] {
    [Action::Create, Action::Change, Action::Delete].map(|action| plan.count(action))
}

fn row(step: &Step) -> String {
    let (verb, reason) = match step.action {
        Action::Create => ("create", ""),
        Action::Change => ("change", ""),
        Action::Delete => ("delete", ""),
        Action::Skip(Skip::Locked) => ("skip", " (locked)"),
        Action::Skip(Skip::Semaphore) => ("skip", " (part of a semaphore)"),
        Action::Skip(Skip::NotUtf8) => ("skip", " (the name is not UTF-8)"),
        Action::Skip(Skip::NoRequest) => {
            ("skip", " (too large for a transaction, and the name is not valid in a URL)")
        }
    };
    format!("{verb:<8}{}{reason}", printable(&step.key))
}

fn preview(plan: &Plan, fixed_point: Option<u64>, digest: u64) {
    plan.0.iter().for_each(|step| say(&row(step)));
    let requests = match plan.batches().len() {
        0 => return say("There is nothing to restore."),
        1 => "1 transaction: atomic".to_owned(),
        several => format!("{several} transactions: not atomic"),
    };
    let [create, change, delete] = counts(plan);
    say(&format!("{create} to create, {change} to change, {delete} to delete, in {requests}."));
    let before = fixed_point.map(|it| format!("-before={it} ")).unwrap_or_default();
    say(&format!("Nothing was written. To write, repeat with {before}-apply={digest}."));
}

/// Points out writes outside the folder that the operator probably means, which are easy to miss in a long preview.
fn warn_of_wide_prefix(plan: &Plan, prefix: &str) {
    let is_outside = |step: &&Step| {
        let rest = step.key.strip_prefix(prefix.as_bytes()).unwrap_or_default();
        !is_skipped(step) && rest.first().is_some_and(|next| *next != b'/')
    };
    let Some(step) = plan.0.iter().find(is_outside) else { return };
    if prefix.is_empty() {
        warn("The prefix is empty, so this covers every key in the datacenter.");
    } else if !prefix.ends_with('/') {
        let (prefix, key) = (printable(prefix.as_bytes()), printable(&step.key));
        warn(&format!(
            "The prefix {prefix} also covers keys such as {key}. To restore only the folder, name {prefix}/ instead."
        ));
    }
}

fn write_all(call: &Call, plan: &Plan) -> Result<(), UndoError> {
    let (mut done, total) = (0, counts(plan).iter().sum());
    for batch in plan.batches() {
        let written = match batch {
            Batch::Alone(step) => write_alone(call, step).map(|()| 1),
            Batch::Transaction(body, count) => write_transaction(call, body).map(|()| count),
        };
        done += written.map_err(|cause| UndoError::Write { cause, done, total })?;
    }
    Ok(())
}

fn write_alone(call: &Call, step: &Step) -> Result<(), WriteError> {
    let (index, flags) = (step.index.to_string(), step.flags.to_string());
    let (path, params) =
        (path(KEYS, &String::from_utf8_lossy(&step.key)), [("cas", &*index), ("flags", &*flags)]);
    let response =
        call.api.request_blocking("PUT", &path, &params, step.value.clone()).map_err(Box::new)?;
    if response.body.trim_ascii() == b"true" {
        Ok(())
    } else {
        Err(WriteError::Conflict(printable(&step.key)))
    }
}

fn write_transaction(call: &Call, body: String) -> Result<(), WriteError> {
    let sent = call.api.runtime.block_on(call.api.send("PUT", "/v1/txn", &[], body.into()));
    let response = sent.map_err(Box::new)?;
    if response.status == 409 {
        let report: Value = parse("/v1/txn", &response).map_err(Box::new)?;
        let first = report["Errors"][0]["What"].as_str().unwrap_or_default();
        return Err(WriteError::RolledBack(printable(first.as_bytes())));
    }
    Ok(successful(response).map(drop).map_err(Box::new)?)
}
