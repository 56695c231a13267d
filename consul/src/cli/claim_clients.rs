//! `operator claim-clients`: releases the clients that wait between two clusters. The server may run Uwasa or HashiCorp's Consul.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, Read as _};
use std::thread::sleep;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use uwasa_consul_core::agent::Claim;
use uwasa_consul_core::http::Event;

use super::api::{self, ApiError};
use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};
use super::{say, warn};
use crate::console::one_line;

const CLAIM: &str = "/v1/operator/claim-clients";
const CLAIMING: &str = "Error claiming the clients";
/// The status of a live member in `/v1/agent/members`.
const ALIVE: u64 = 1;
/// How often the command looks whether the claimed clients have connected, a second apart.
const POLLS: u32 = 3;
/// The longest answer to the question that is read.
const ANSWER_BYTES_MAX: u64 = 64;

#[derive(Debug, thiserror::Error)]
pub(super) enum ClaimError {
    #[error("No client was claimed. To claim them, answer yes, or add -yes")]
    Unconfirmed,
    #[error(
        "This agent runs Uwasa {0}, which cannot claim clients: upgrade it, or run the command on a server that is upgraded"
    )]
    Outdated(String),
    #[error(
        "A server claims clients only for its own cluster: leave out -datacenter, and run the command on a server in {0:?}"
    )]
    Datacenter(String),
}

/// The clients that a claim may capture.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Preview {
    unconnected: Vec<String>,
    missing_servers: Vec<String>,
}

pub(super) fn run(call: &Call) -> CommandResult {
    call.no_args()?;
    if let Some(datacenter) = call.api.datacenter() {
        return Err(ClaimError::Datacenter(datacenter.to_owned()).into());
    }
    let preview = match call.api.get::<Preview>(CLAIM, &[]) {
        Err(ApiError::Status(error)) if error.status == 404 => return claim_for_consul(call),
        preview => preview.context(CLAIMING)?,
    };
    if !preview.missing_servers.is_empty() {
        let names = one_line(&preview.missing_servers.join(", ")).into_owned();
        warn(&format!(
            "These servers have not named their clients, which may be listed below: {names}"
        ));
    }
    // The claim is sent even if every client seems connected, because the link of one that has rebooted may linger.
    if preview.unconnected.is_empty() {
        say("Every client agent that is alive in gossip is connected to this cluster.");
    } else {
        let heading = "These client agents are alive in gossip, but not connected to this cluster:";
        confirm(call, heading, &preview.unconnected)?;
    }
    call.api.request_blocking("PUT", CLAIM, &[], Bytes::new()).context(CLAIMING)?;
    report(call, preview.unconnected)
}

fn list(heading: &str, names: &[String]) {
    say(heading);
    names.iter().for_each(|name| say(&format!("  {}", one_line(name))));
}

fn confirm(call: &Call, heading: &str, names: &[String]) -> Result<(), ClaimError> {
    list(heading, names);
    if call.is("yes") {
        return Ok(());
    }
    say("Those that wait will use this cluster, and refuse the other one from then on.");
    say("That includes the clients of an unrelated cluster whose servers are down.");
    say("Claim them? (yes/no)");
    let mut answer = String::new();
    let is_read = io::stdin().lock().take(ANSWER_BYTES_MAX).read_line(&mut answer).is_ok();
    let is_yes = ["y", "yes"].iter().any(|it| answer.trim().eq_ignore_ascii_case(it));
    if is_read && is_yes { Ok(()) } else { Err(ClaimError::Unconfirmed) }
}

/// Says which of the clients that were not connected are connected now.
fn report(call: &Call, mut remaining: Vec<String>) -> CommandResult {
    let count = remaining.len();
    for poll in 0..POLLS {
        if remaining.is_empty() {
            break;
        } else if poll > 0 {
            sleep(Claim::INTERVAL);
        }
        let context = "The claim was sent, but its result cannot be read";
        let now: Preview = call.api.get(CLAIM, &[]).context(context)?;
        let unconnected = BTreeSet::from_iter(now.unconnected);
        remaining.retain(|name| unconnected.contains(name));
    }
    if count == 0 {
        say("The claim was sent.");
    } else {
        say(&format!("The claim was sent. Connected now: {} of {count}.", count - remaining.len()));
    }
    if !remaining.is_empty() {
        list("These agents are still not connected:", &remaining);
        say(
            "An agent that works with another cluster ignores a claim. To recall it, stop the servers of that cluster, and \
             repeat the command.",
        );
    }
    Ok(0)
}

/// Consul has no such endpoint, so the command fires the events itself.
fn claim_for_consul(call: &Call) -> CommandResult {
    // Earlier releases of Uwasa lack the endpoint too, and must not claim the clients for Consul.
    let version: Value = call.api.get("/v1/agent/version", &[]).unwrap_or_default();
    if let Some(release) = version["Uwasa"].as_str() {
        return Err(ClaimError::Outdated(one_line(release).into_owned()).into());
    }
    let heading = "Consul's servers do not tell which clients are connected. These client agents are alive in gossip:";
    confirm(call, heading, &live_clients(call)?)?;
    let payload = Bytes::from(Claim::new(crate::rng::id(), None).encode());
    let fire = api::path("/v1/event/fire/", Event::CLAIM);
    for number in 0..Claim::EVENTS {
        if number > 0 {
            sleep(Claim::INTERVAL);
        }
        call.api.request_blocking("PUT", &fire, &[], payload.clone()).context(CLAIMING)?;
    }
    say("The claim was sent. Each client that follows it says so in its log.");
    Ok(0)
}

fn live_clients(call: &Call) -> Result<Vec<String>, CliError> {
    let members: Vec<Value> = call.api.get("/v1/agent/members", &[]).context(QUERYING)?;
    let clients = members.iter().filter(|it| it["Status"] == ALIVE && it["Tags"]["role"] == "node");
    let names = clients.filter_map(|it| Some(it["Name"].as_str()?.to_owned()));
    Ok(Vec::from_iter(BTreeSet::from_iter(names)))
}
