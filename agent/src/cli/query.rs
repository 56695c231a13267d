//! `query`: asks the nodes of a cluster and shows their answers.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::{ArgMatches, Command};
use serde::Serialize;
use uwasa_core::text::shown;

use super::call::Call;
use super::either::Search;
use super::message::name_and_payload;
use super::missing::{Heard, Missing, audience};
use super::names::strangers;
use super::output::encode;
use super::rpc::{self, Outcome, Stop};
use crate::go::quote::quote;
use crate::go::{flags, json};
use crate::rpc::client::{Client, Query, QueryRecord};

/// Its flags.
pub(super) fn command() -> Command {
    rpc::command("query")
        .arg(flags::text("format").default_value("text"))
        .arg(flags::list("node"))
        .arg(flags::list("tag"))
        .arg(flags::duration("timeout").default_value("0"))
        .arg(flags::switch("no-ack"))
        .arg(flags::switch("missing"))
        .arg(flags::integer("relay-factor").default_value("0"))
}

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    let last = call.last_bytes();
    rpc::run(call, command(), async |matches: &ArgMatches| query(matches, last).await)
}

/// `last`: the last word, which is the payload if there is one.
async fn query(matches: &ArgMatches, last: &[u8]) -> Outcome {
    let mut interrupts = rpc::interrupts()?;
    tokio::select! {
        outcome = ask(matches, last) => outcome,
        _ = interrupts.recv() => Err(Stop::Silent),
    }
}

async fn ask(matches: &ArgMatches, last: &[u8]) -> Outcome {
    let tags = Search::Part.by_key(&rpc::pairs(matches, "tag")?);
    let nodes = rpc::list(matches, "node");
    let (name, payload) = name_and_payload(matches, last, "A query name must be specified.")?;
    let integer = |flag| matches.get_one::<i64>(flag).copied().unwrap_or_default();
    let Ok(relay_factor) = u8::try_from(integer("relay-factor")) else {
        return Err(Stop::Failed("Relay factor must be between 0 and 255".to_owned()));
    };
    let ack = !rpc::is_set(matches, "no-ack");
    let mut client = rpc::connect(matches).await?;
    let format = rpc::text(matches, "format");
    if !matches!(format, "text" | "json") {
        return Err(Stop::Failed(format!("Invalid format: {format}")));
    }
    let query = Query {
        name,
        payload,
        nodes: &nodes,
        tags: Some(&tags),
        ack,
        relay_factor,
        timeout: integer("timeout"),
    };
    let expected = if rpc::is_set(matches, "missing") {
        Some(audience(&mut client, &nodes, &tags).await?)
    } else {
        None
    };
    client.query(&query).await.map_err(rpc::failed("Error sending query"))?;
    let heard = if format == "json" {
        let (mut answers, heard) = collect(&mut client).await;
        answers.missing = expected.map(|it| heard.missing(it, ack));
        rpc::say(encode(format, &answers, String::new)?)?;
        heard
    } else {
        rpc::say(format_args!("Query '{name}' dispatched"))?;
        let heard = show(&mut client, ack).await?;
        expected.map_or(Ok(()), |it| heard.missing(it, ack).show())?;
        heard
    };
    let silent: Vec<&str> =
        nodes.iter().filter(|node| !heard.contains(node)).map(String::as_str).collect();
    if !silent.is_empty() {
        strangers(&mut client, &silent).await.iter().for_each(rpc::remark);
    }
    Ok(())
}

/// Prints what comes, as it comes, and the totals; returns who was heard.
async fn show(client: &mut Client, ack: bool) -> Result<Heard, Stop> {
    let (mut acks, mut responses) = (0_u64, 0_u64);
    let mut heard = Heard::default();
    loop {
        match client.query_record().await {
            QueryRecord::Ack(from) => {
                acks += 1;
                rpc::say(format_args!("Ack from '{}'", shown(&from, "")))?;
                heard.acks.insert(from);
            }
            QueryRecord::Response(from, payload) => {
                responses += 1;
                let payload = payload.strip_suffix(b"\n").unwrap_or(&payload);
                let head = format!("Response from '{}': ", shown(&from, ""));
                let line = [head.as_bytes(), payload].concat();
                rpc::say_bytes(&line)?;
                heard.responses.insert(from);
            }
            QueryRecord::Other => {}
            QueryRecord::Done => break,
        }
    }
    if ack {
        rpc::say(format_args!("Total Acks: {acks}"))?;
    }
    rpc::say(format_args!("Total Responses: {responses}"))?;
    Ok(heard)
}

/// Everything that came, for JSON.
#[derive(Serialize, Default)]
#[serde(rename_all = "PascalCase")]
struct Answers {
    /// In the order in which they came; `None` if none did.
    acks: Option<Vec<String>>,
    responses: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<Missing>,
}

async fn collect(client: &mut Client) -> (Answers, Heard) {
    let (mut answers, mut heard) = (Answers::default(), Heard::default());
    loop {
        match client.query_record().await {
            QueryRecord::Ack(from) => {
                heard.acks.insert(from.clone());
                answers.acks.get_or_insert_default().push(from);
            }
            QueryRecord::Response(from, payload) => {
                let answer = json::lossy(&payload);
                let sender = quote(&from);
                heard.responses.insert(from.clone());
                // The form has room for one.
                if let Some(former) = answers.responses.insert(from, answer) {
                    let former = quote(&former);
                    rpc::remark(format_args!("{sender} answered more than once. Before: {former}"));
                }
            }
            QueryRecord::Other => {}
            QueryRecord::Done => return (answers, heard),
        }
    }
}
