//! `join`: has an agent join a cluster.

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgMatches, Command};

use super::call::Call;
use super::rpc::{self, Outcome, Stop};
use crate::go::flags;
use crate::hint::Hint;
use crate::rpc::client::Client;
use crate::rpc::client::dial::dial;

/// How long the search for a hint may delay the error of a join.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Its flags.
pub(super) fn command() -> Command {
    rpc::command("join").arg(flags::switch("replay"))
}

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    rpc::run(call, command(), join)
}

async fn join(matches: &ArgMatches) -> Outcome {
    let addresses: Vec<String> = flags::words(matches).map(str::to_owned).collect();
    if addresses.is_empty() {
        return Err(Stop::Usage("At least one address to join must be specified."));
    }
    let mut client = rpc::connect(matches).await?;
    let joined = client.join(&addresses, rpc::is_set(matches, "replay")).await;
    let count = match joined.map_err(rpc::failed("Error joining the cluster")) {
        Ok(count) => count,
        Err(Stop::Failed(error)) => {
            let found = tokio::time::timeout(HINT_TIMEOUT, rpc_address(&addresses)).await;
            return Err(match found {
                Ok(Some(address)) => Stop::Hinted(error, Hint::JoinToRpc(address.to_owned())),
                Ok(None) | Err(_) => Stop::Failed(error),
            });
        }
        Err(stop) => return Err(stop),
    };
    rpc::say(format_args!("Successfully joined cluster by contacting {count} nodes."))?;
    Ok(())
}

/// An address that has the default port of RPC, or at which the RPC handshake succeeds. The default port is not tried,
/// because it usually listens only on the other host's loopback address.
async fn rpc_address(words: &[String]) -> Option<&str> {
    // A word may be NAME/ADDRESS.
    let addresses = || words.iter().filter_map(|word| word.rsplit('/').next());
    let port = |address: &str| address.rsplit_once(':')?.1.parse::<u16>().ok();
    if let Some(address) = addresses().find(|it| port(it) == Some(7373)) {
        return Some(address);
    }
    // A gossip port would log the handshake as an error.
    for address in addresses().filter(|it| port(it).is_some_and(|port| port != 7946)) {
        let Ok(wire) = dial(address).await else { continue };
        if Client::start(address, wire, "").await.is_ok() {
            return Some(address);
        }
    }
    None
}
