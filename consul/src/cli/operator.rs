//! `operator raft` and `operator autopilot`: the servers.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use uwasa_agent::go::columns;

use super::call::{Call, Outcome};
use super::{say, warn};
use crate::server;

const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";

pub(super) fn peers(call: &Call) -> Outcome {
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
    let found: Servers = call.api.get("/v1/operator/raft/configuration", &[]).map_err(|error| {
        format!("Error getting peers: Failed to retrieve raft configuration: {error}")
    })?;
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

pub(super) fn inspect(call: &Call) -> Outcome {
    if call.words.is_empty() {
        return Err("Missing DATA_DIR argument: the data folder of a server".into());
    }
    let mut found = Vec::new();
    for dir in &call.words {
        match server::last_entry(Path::new(dir)) {
            Ok(place) => found.push((place.term, place.index, dir)),
            Err(error) => warn(&format!("Error inspecting {dir}: {error}")),
        }
    }
    found.sort_by_key(|(term, index, _)| std::cmp::Reverse((*term, *index)));
    let Some((_, _, newest)) = found.first() else { return Ok(1) };
    say(&format!("{:<8}{:<14}Folder", "Term", "Index"));
    found.iter().for_each(|(term, index, dir)| say(&format!("{term:<7} {index:<13} {dir}")));
    say(&format!(
        "\nThe newest data has the highest term, then the highest index: here that of {newest}.\n\
         If most servers are lost for good and no other has newer data: stop all servers, make the empty file\n\
         {}, and start that one. Then start the others with empty data folders.",
        Path::new(newest).join(server::RECOVER).display()
    ));
    Ok(u8::from(found.len() < call.words.len()))
}

pub(super) fn remove(call: &Call) -> Outcome {
    let (id, address) = (call.text("id"), call.text("address"));
    let (param, shown) = match (id.is_empty(), address.is_empty()) {
        (true, true) => {
            return Err(
                "Error removing peer: an address or id is required for the peer to remove".into()
            );
        }
        (false, false) => {
            return Err("Error removing peer: cannot give both an address and id".into());
        }
        (false, true) => (("id", id), format!("id \"{id}\"")),
        (true, false) => (("address", address), format!("address \"{address}\"")),
    };
    let removed = call.api.done("DELETE", "/v1/operator/raft/peer", &[param], Bytes::new());
    removed.map_err(|error| format!("Error removing peer: {error}"))?;
    say(&format!("Removed peer with {shown}"));
    Ok(0)
}

pub(super) fn transfer(call: &Call) -> Outcome {
    let id = call.text("id");
    let params = if id.is_empty() { Vec::new() } else { vec![("id", id)] };
    call.api
        .done("POST", "/v1/operator/raft/transfer-leader", &params, Bytes::new())
        .map_err(|error| format!("Error transferring leadership: {error}"))?;
    say("Another server leads");
    Ok(0)
}

/// Settings by their names in JSON, flags and text.
const SETTINGS: [(&str, &str); 5] = [
    ("CleanupDeadServers", "cleanup-dead-servers"),
    ("LastContactThreshold", "last-contact-threshold"),
    ("MaxTrailingLogs", "max-trailing-logs"),
    ("MinQuorum", "min-quorum"),
    ("ServerStabilizationTime", "server-stabilization-time"),
];

pub(super) fn settings(call: &Call) -> Outcome {
    let found: BTreeMap<String, Value> = call
        .api
        .get(AUTOPILOT, &[])
        .map_err(|error| format!("Error querying Autopilot configuration: {error}"))?;
    for (name, _) in SETTINGS {
        let value = found
            .get(name)
            .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        say(&format!("{name} = {}", value.unwrap_or_default()));
    }
    Ok(0)
}

pub(super) fn set(call: &Call) -> Outcome {
    let mut found: Map<String, Value> = call
        .api
        .get(AUTOPILOT, &[])
        .map_err(|error| format!("Error querying Autopilot configuration: {error}"))?;
    for (name, flag) in SETTINGS {
        let text = call.text(flag);
        if !text.is_empty() {
            // Numbers and switches are themselves in JSON, times are texts.
            let value = serde_json::from_str(text).unwrap_or_else(|_| json!(text));
            found.insert(name.to_owned(), value);
        }
    }
    let body = Value::Object(found).to_string();
    call.api
        .done("PUT", AUTOPILOT, &[], body)
        .map_err(|error| format!("Error setting Autopilot configuration: {error}"))?;
    say("Configuration updated!");
    Ok(0)
}
