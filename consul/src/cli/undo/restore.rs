//! `kv restore`: a preview of the writes that bring earlier keys back, and with `-apply` those writes.

use bytes::Bytes;
use serde_json::Value;
use uwasa_agent::go::base64;
use uwasa_catalog::acl::ANONYMOUS_SECRET;
use uwasa_catalog::storage::history::{Action, Batch, Listed, Plan, Skip, Step};

use super::source::{Source, age};
use super::{UndoError, WriteError, printable};
use crate::cli::api::{ApiError, Params, parse, path, successful};
use crate::cli::call::{Call, CommandResult};
use crate::cli::error::{CliError, Context as _, QUERYING};
use crate::cli::import::key_problem;
use crate::cli::{say, warn};
use crate::fetched::Fetched;
use crate::watch::Pair;

const KEYS: &str = "/v1/kv/";

pub(in crate::cli) fn restore(call: &Call) -> CommandResult {
    let prefix = super::prefix(call.only(UndoError::NoPrefix)?);
    let previewed =
        call.number("apply").map(|it| u64::try_from(it).map_err(|_| UndoError::Apply(it)));
    let previewed = previewed.transpose()?;
    if previewed.is_some() && age(call.text("before")).is_some() {
        return Err(UndoError::MovingPoint(call.text("before").to_owned()).into());
    }
    let source = Source::read(call, prefix)?;
    check_not_anonymous(call)?;
    let (present, index) = list(call, prefix)?;
    let plan =
        Plan::new(&source.rows, &present, call.is("missing"), |key| key_problem(key).is_none());
    let Some(previewed) = previewed else {
        preview(&plan, source.fixed_point, index);
        warn_of_wide_prefix(&plan, prefix);
        return Ok(0);
    };
    if index > previewed {
        check_unchanged(call, &plan, previewed)?;
    }
    plan.0.iter().filter(|step| is_skipped(step)).for_each(|step| say(&row(step)));
    write_all(call, &plan)?;
    let [created, changed, deleted] = counts(&plan);
    let name = if prefix.is_empty() { "all keys".to_owned() } else { printable(prefix.as_bytes()) };
    say(&format!("Restored {name}: {created} created, {changed} changed, {deleted} deleted."));
    Ok(0)
}

/// Reads a key or a prefix. Status 404 is no error.
fn get(call: &Call, key: &str, params: Params<'_>) -> Result<Fetched, ApiError> {
    let response =
        call.api.runtime.block_on(call.api.send("GET", &path(KEYS, key), params, Bytes::new()))?;
    if response.status == 404 { Ok(response) } else { successful(response) }
}

/// Refuses an anonymous caller, who is not told that ACLs have filtered a listing. That preview would show hidden keys as
/// missing, and its `-apply`, repeated with a token, would change and delete keys that it never listed.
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

/// The present keys under the prefix, and the index of the last write or delete there.
fn list(call: &Call, prefix: &str) -> Result<(Vec<Listed>, u64), CliError> {
    let response = get(call, prefix, &[("recurse", "")]).context(QUERYING)?;
    if response.is_filtered {
        return Err(UndoError::Filtered.into());
    }
    let pairs: Vec<Pair> = if response.status == 404 {
        Vec::new()
    } else {
        parse(KEYS, &response).context(QUERYING)?
    };
    let listed = |pair: Pair| Listed {
        key: pair.key,
        // The agent always sends valid base64.
        value: base64::decode(&pair.value.unwrap_or_default()).unwrap_or_default().into(),
        flags: pair.flags,
        is_locked: !pair.session.is_empty(),
        modify_index: pair.modify_index,
    };
    // Without an index, the keys of the plan are checked.
    Ok((pairs.into_iter().map(listed).collect(), response.index.unwrap_or(u64::MAX)))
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
        Action::Skip(Skip::NotUtf8) => ("skip", " (the name is not UTF-8)"),
        Action::Skip(Skip::NoRequest) => {
            ("skip", " (too large for a transaction, and the name is not valid in a URL)")
        }
    };
    format!("{verb:<8}{}{reason}", printable(&step.key))
}

fn preview(plan: &Plan, fixed_point: Option<u64>, index: u64) {
    plan.0.iter().for_each(|step| say(&row(step)));
    let requests = match plan.batches().len() {
        0 => return say("There is nothing to restore."),
        1 => "1 transaction: atomic".to_owned(),
        several => format!("{several} transactions: not atomic"),
    };
    let [create, change, delete] = counts(plan);
    say(&format!("{create} to create, {change} to change, {delete} to delete, in {requests}."));
    let before = fixed_point.map(|it| format!("-before={it} ")).unwrap_or_default();
    say(&format!("Nothing was written. To write, repeat with {before}-apply={index}."));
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

/// Refuses a plan that the preview may not have shown. That includes a key which somebody has deleted on purpose since.
fn check_unchanged(call: &Call, plan: &Plan, previewed: u64) -> Result<(), CliError> {
    let outdated = |key| UndoError::Outdated { key: printable(key), index: previewed }.into();
    if let Some(step) = plan.0.iter().find(|step| !is_skipped(step) && step.index > previewed) {
        return Err(outdated(&step.key));
    }
    let created = plan.0.iter().filter(|step| step.action == Action::Create);
    // Only a transaction can write a name that no URL carries, and the index of its deletion cannot be read.
    let absent = created.filter_map(|step| str::from_utf8(&step.key).ok());
    let absent = Vec::from_iter(absent.filter(|key| key_problem(key).is_none()));
    let deleted = deleted_after(call, &absent, previewed).context(QUERYING)?;
    deleted.map_or(Ok(()), |key| Err(outdated(key.as_bytes())))
}

/// The first of these sorted, absent keys that was deleted after an index. A listing has no index for an absent key, but a
/// read has. The index of a common prefix clears many keys at once, so the search halves the list.
fn deleted_after<'a>(
    call: &Call,
    keys: &[&'a str],
    index: u64,
) -> Result<Option<&'a str>, ApiError> {
    let is_older =
        |name, params| get(call, name, params).map(|it| it.index.is_some_and(|it| it <= index));
    let (first, last) = match keys {
        [] => return Ok(None),
        [key] => return Ok((!is_older(key, &[])?).then_some(key)),
        [first, .., last] => (first, last),
    };
    let common: String = first
        .chars()
        .zip(last.chars())
        .take_while(|(one, other)| one == other)
        .map(|it| it.0)
        .collect();
    if key_problem(&common).is_none() && is_older(&common, &[("keys", ""), ("separator", "/")])? {
        return Ok(None);
    }
    let (lower, upper) = keys.split_at(keys.len() / 2);
    deleted_after(call, lower, index)?
        .map_or_else(|| deleted_after(call, upper, index), |key| Ok(Some(key)))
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
