//! `keys`: counts and changes the keys of a cluster.

use std::process::ExitCode;

use clap::{ArgMatches, Command};
use uwasa_core::text::shown;

use super::call::Call;
use super::rpc::{self, Outcome, Stop};
use crate::go::{columns, flags};
use crate::hint::Hint;
use crate::keyring_file::is_key;
use crate::rpc::client::{KeyReport, KeyRequest};

/// How to see the rest of a list that did not fit into one answer.
const CUT: &str = "Members with a higher \"query_response_size_limit\" in their configuration list more keys: 12,288 bytes \
                   are enough for 256 of them.";

/// Its flags.
pub(super) fn command() -> Command {
    rpc::command("keys")
        .arg(flags::list("install"))
        .arg(flags::list("use"))
        .arg(flags::list("remove"))
        .arg(flags::switch("list"))
        .arg(flags::switch("missing"))
}

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    rpc::run(call, command(), keys)
}

async fn keys(matches: &ArgMatches) -> Outcome {
    let request = request(matches)?;
    let (start, success, failure) = texts(request);
    let mut client = rpc::connect(matches).await?;
    rpc::say(format_args!("==> {start}..."))?;
    let report = match client.keys(request).await {
        Ok(report) => report,
        Err(error) => KeyReport { error: error.to_string(), ..KeyReport::default() },
    };
    if !report.error.is_empty() {
        if !report.messages.is_empty() {
            rpc::say(failures(&report))?;
        }
        if rpc::is_set(matches, "missing") && report.nodes > 0 {
            match client.unanswered().await {
                Ok(silent) => silent.keys().try_for_each(|name| {
                    rpc::say(format_args!("No response from '{}'", shown(name, "")))
                })?,
                Err(error) => {
                    rpc::remark(format_args!("The agent does not tell who is missing: {error}"))
                }
            }
        }
        rpc::say("")?;
        let error = format!("{failure}: {}", report.error);
        let is_valid = match request {
            KeyRequest::List => true,
            KeyRequest::Install(key) | KeyRequest::Use(key) | KeyRequest::Remove(key) => {
                is_key(key)
            }
        };
        return Err(if is_valid { Stop::Failed(error) } else { Stop::Hinted(error, Hint::Key) });
    }
    rpc::say(format_args!("==> {success}"))?;
    // What a member notes although it did as asked: that its list is cut, for instance.
    for (node, note) in &report.messages {
        rpc::remark(format_args!("{node}: {note}"));
    }
    if request == KeyRequest::List {
        if !report.messages.is_empty() {
            rpc::remark(CUT);
        }
        rpc::say("")?;
        rpc::say(table(&report))?;
    }
    Ok(())
}

/// The one action that the flags ask for.
fn request(matches: &ArgMatches) -> Result<KeyRequest<'_>, Stop> {
    let key = |flag| {
        let given = matches.get_many::<String>(flag).unwrap_or_default();
        let mut keys = given.map(String::as_str).filter(|key| !key.is_empty());
        let first = keys.next();
        if keys.any(|key| Some(key) != first) {
            return Err(Stop::Failed(format!(
                "-{flag} takes one key at a time: run the command once for each key"
            )));
        }
        Ok(first)
    };
    let actions = [
        rpc::is_set(matches, "list").then_some(KeyRequest::List),
        key("install")?.map(KeyRequest::Install),
        key("use")?.map(KeyRequest::Use),
        key("remove")?.map(KeyRequest::Remove),
    ];
    let mut actions = actions.into_iter().flatten();
    match (actions.next(), actions.next()) {
        (None, _) => Err(Stop::Help),
        (Some(action), None) => Ok(action),
        (Some(_), Some(_)) => {
            Err(Stop::Failed("Only one of -install, -use, -remove, or -list allowed".to_owned()))
        }
    }
}

/// What is said at the start, after a success and before an error.
fn texts(request: KeyRequest<'_>) -> (&'static str, &'static str, &'static str) {
    match request {
        KeyRequest::List => (
            "Asking all members for installed keys",
            "Keys gathered, listing cluster keys...",
            "Failed to gather member keys",
        ),
        KeyRequest::Install(_) => {
            ("Installing key on all members", "Successfully installed key!", "Error installing key")
        }
        KeyRequest::Use(_) => (
            "Changing primary key on all members",
            "Successfully changed primary key!",
            "Error changing primary key",
        ),
        KeyRequest::Remove(_) => {
            ("Removing key on all members", "Successfully removed key!", "Error removing key")
        }
    }
}

fn failures(report: &KeyReport) -> String {
    let lines = report.messages.iter().map(|(node, message)| format!("failed: |{node}|{message}"));
    columns::format(&lines.collect::<Vec<_>>())
}

fn table(report: &KeyReport) -> String {
    let nodes = report.nodes;
    let lines = report.keys.iter().map(|(key, have)| format!("{key}|[{have}/{nodes}]"));
    columns::format(&lines.collect::<Vec<_>>())
}
