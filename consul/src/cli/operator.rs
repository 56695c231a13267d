//! `operator raft` and `operator autopilot`: the servers.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use uwasa_agent::go::columns;

use super::call::{Call, CommandResult};
use super::error::{ArgumentError, Context as _};
use super::{say, warn};
use crate::storage;

const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";

pub(super) fn peers(call: &Call) -> CommandResult {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Server {
        #[serde(rename = "ID")]
        id: String,
        node: String,
        address: String,
        leader: bool,
        protocol_version: String,
        voter: bool,
    }
    #[derive(Deserialize)]
    struct Servers {
        #[serde(rename = "Servers")]
        servers: Vec<Server>,
    }
    let found: Servers = call
        .api
        .get("/v1/operator/raft/configuration", &[])
        .context("Error getting peers: Failed to retrieve raft configuration")?;
    let mut lines = vec!["Node|ID|Address|State|Voter|RaftProtocol".to_owned()];
    lines.extend(found.servers.iter().map(|server| {
        let state = if server.leader { "leader" } else { "follower" };
        format!(
            "{}|{}|{}|{state}|{}|{}",
            server.node, server.id, server.address, server.voter, server.protocol_version
        )
    }));
    say(&columns::format(&lines));
    Ok(0)
}

pub(super) fn inspect(call: &Call) -> CommandResult {
    if call.args.is_empty() {
        return Err(ArgumentError::NoDataDir.into());
    }
    let mut found = Vec::new();
    for dir in &call.args {
        match storage::last_entry(Path::new(dir)) {
            Ok(last) => found.push((last.term, last.index, dir)),
            Err(error) => warn(&format!("Error inspecting {dir}: {error}")),
        }
    }
    found.sort_by_key(|(term, index, _)| std::cmp::Reverse((*term, *index)));
    let Some((_, _, newest)) = found.first() else { return Ok(1) };
    say(&format!("{:<8}{:<14}Directory", "Term", "Index"));
    found.iter().for_each(|(term, index, dir)| say(&format!("{term:<7} {index:<13} {dir}")));
    say(&format!(
        "\nThe newest data has the highest term, then the highest index: here it is in {newest}.\n\
         If the quorum is lost for good and no other server has newer data: stop all servers, create the empty file\n\
         {}, and start that server. Then start the others with empty data directories.",
        Path::new(newest).join(uwasa_catalog::storage::RECOVER).display()
    ));
    Ok(u8::from(found.len() < call.args.len()))
}

pub(super) fn remove(call: &Call) -> CommandResult {
    let (id, address) = (call.text("id"), call.text("address"));
    let (param, shown) = match (id.is_empty(), address.is_empty()) {
        (true, true) => return Err(ArgumentError::NoPeer.into()),
        (false, false) => return Err(ArgumentError::PeerAddressAndId.into()),
        (false, true) => (("id", id), format!("id \"{id}\"")),
        (true, false) => (("address", address), format!("address \"{address}\"")),
    };
    let removed =
        call.api.request_blocking("DELETE", "/v1/operator/raft/peer", &[param], Bytes::new());
    removed.context("Error removing peer")?;
    say(&format!("Removed peer with {shown}"));
    Ok(0)
}

pub(super) fn transfer(call: &Call) -> CommandResult {
    let id = call.text("id");
    let params = if id.is_empty() { Vec::new() } else { vec![("id", id)] };
    call.api
        .request_blocking("POST", "/v1/operator/raft/transfer-leader", &params, Bytes::new())
        .context("Error transferring leadership")?;
    say("Another server leads");
    Ok(0)
}

/// The JSON name and the flag of each autopilot setting.
const SETTINGS: [(&str, &str); 5] = [
    ("CleanupDeadServers", "cleanup-dead-servers"),
    ("LastContactThreshold", "last-contact-threshold"),
    ("MaxTrailingLogs", "max-trailing-logs"),
    ("MinQuorum", "min-quorum"),
    ("ServerStabilizationTime", "server-stabilization-time"),
];

pub(super) fn settings(call: &Call) -> CommandResult {
    let found: BTreeMap<String, Value> =
        call.api.get(AUTOPILOT, &[]).context("Error querying Autopilot configuration")?;
    for (name, _) in SETTINGS {
        let value = found
            .get(name)
            .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        say(&format!("{name} = {}", value.unwrap_or_default()));
    }
    Ok(0)
}

pub(super) fn set(call: &Call) -> CommandResult {
    let mut found: Map<String, Value> =
        call.api.get(AUTOPILOT, &[]).context("Error querying Autopilot configuration")?;
    for (name, flag) in SETTINGS {
        let text = call.text(flag);
        if !text.is_empty() {
            // Numbers and booleans parse as JSON; durations stay strings.
            let value = serde_json::from_str(text).unwrap_or_else(|_| json!(text));
            found.insert(name.to_owned(), value);
        }
    }
    let body = Value::Object(found).to_string();
    call.api
        .request_blocking("PUT", AUTOPILOT, &[], body)
        .context("Error setting Autopilot configuration")?;
    say("Configuration updated!");
    Ok(0)
}
