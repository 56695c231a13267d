//! `watch`: shows a view once, or runs a command at every change of it.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::api::ApiError;
use super::call::{Call, CommandResult};
use super::error::{ArgumentError, CliError, Context as _, QUERYING, UsageError};
use super::text::write;
use super::{handler, warn};
use crate::fetched::Fetched;
use crate::process::Input;
use crate::process::signals::Shutdown;
use crate::watch::{Change, QueryError, Update, Watch, Watcher};

/// Time in which a running handler may finish by itself after a signal, so that a quick one is not cut off halfway.
const FINISH_TIMEOUT: Duration = Duration::from_millis(500);

/// The flags as the keys of a watch definition.
fn parameters(call: &Call) -> Result<Map<String, Value>, CliError> {
    let mut definition = Map::new();
    for name in ["type", "key", "prefix", "service", "state", "name", "filter"] {
        if !call.text(name).is_empty() {
            definition.insert(name.to_owned(), json!(call.text(name)));
        }
    }
    if !call.list("tag").is_empty() {
        definition.insert("tag".to_owned(), json!(call.list("tag")));
    }
    let passing = match call.text("passingonly") {
        "" => return Ok(definition),
        "1" | "t" | "T" | "true" | "TRUE" | "True" => true,
        "0" | "f" | "F" | "false" | "FALSE" | "False" => false,
        text => return Err(ArgumentError::PassingOnly(text.to_owned()).into()),
    };
    definition.insert("passingonly".to_owned(), json!(passing));
    Ok(definition)
}

async fn query(call: &Call, target: &str) -> Result<Fetched, QueryError> {
    call.api.target(target).await.map_err(|error| QueryError::Request(error.into()))
}

/// Waits for a view that differs from the last one.
async fn next(call: &Call, watcher: &mut Watcher<'_>) -> Change {
    loop {
        let response = query(call, &watcher.target()).await;
        match watcher.update(response) {
            Update::Change(change) => return change,
            Update::Nothing => {}
            Update::Failure { error, pause } => {
                warn(&format!("Error querying Consul agent, retrying in {pause:?}: {error}"));
                tokio::time::sleep(pause).await;
            }
        }
    }
}

/// Fails at once if the agent cannot be reached, does not know the token, or cannot watch the datacenter of `-datacenter`.
fn check_agent(call: &Call, watch: &Watch) -> Result<(), CliError> {
    let (agent, datacenter) =
        (call.api.get::<Value>("/v1/agent/self", &[]), call.text("datacenter"));
    // Without `-datacenter` nothing in the answer is needed, so the token need not have `agent:read`.
    let lacks_right = matches!(&agent, Err(ApiError::Status(it)) if it.status == 403 && !String::from_utf8_lossy(&it.body).contains("ACL not found"));
    if lacks_right && datacenter.is_empty() {
        return Ok(());
    }
    let agent = agent.context(QUERYING)?;
    if let Some(own) = agent["Config"]["Datacenter"].as_str().filter(|_| !datacenter.is_empty()) {
        watch.check_datacenter(datacenter, own)?;
    }
    Ok(())
}

pub(super) fn run(call: &Call) -> CommandResult {
    if call.text("type").is_empty() {
        return Err(UsageError::NoWatchType.into());
    }
    let watch = Watch::new(parameters(call)?)?;
    check_agent(call, &watch)?;
    call.api.runtime.block_on(async {
        let mut watcher = Watcher::new(&watch);
        if call.args.is_empty() {
            let response = query(call, &watcher.target()).await;
            let view = response
                .and_then(|response| watcher.read(response))
                .map_err(CliError::WatchQuery)?;
            write(&watch.show(&view.body, true).map_err(CliError::WatchView)?);
            return Ok(0);
        }
        let mut shutdown = Shutdown::listen()?;
        loop {
            let change = tokio::select! {
                biased;
                _ = shutdown.next() => return Ok(0),
                change = next(call, &mut watcher) => change,
            };
            let (index, input) = (change.index.to_string(), Input::Bytes(change.json.into()));
            let job = handler::start(call, &call.args, ("CONSUL_INDEX", &index), input)
                .map_err(CliError::HandlerStart)?;
            let mut interrupted = false;
            let stop = async {
                let signal = shutdown.next().await;
                interrupted = true;
                tokio::time::sleep(FINISH_TIMEOUT).await;
                signal
            };
            match handler::supervise(job, stop).await {
                _ if interrupted => return Ok(0),
                result => result.map_err(CliError::Handler)?,
            }
        }
    })
}
