//! `event`: sends a user event.

use std::process::ExitCode;

use clap::{ArgMatches, Command};

use super::call::Call;
use super::message::name_and_payload;
use super::rpc::{self, Outcome};
use crate::go::flags;

/// Its flags.
pub(super) fn command() -> Command {
    rpc::command("event").arg(flags::switch("coalesce").default_value("true"))
}

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    let last = call.last_bytes();
    rpc::run(call, command(), async |matches: &ArgMatches| event(matches, last).await)
}

/// `last`: the last word, which is the payload if there is one.
async fn event(matches: &ArgMatches, last: &[u8]) -> Outcome {
    let (name, payload) = name_and_payload(matches, last, "An event name must be specified.")?;
    let coalesce = rpc::is_set(matches, "coalesce");
    let mut client = rpc::connect(matches).await?;
    let sent = client.event(name, payload, coalesce).await;
    sent.map_err(rpc::failed("Error sending event"))?;
    rpc::say(format_args!("Event '{name}' dispatched! Coalescing enabled: {coalesce}"))?;
    Ok(())
}
