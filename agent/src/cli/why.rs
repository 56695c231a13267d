//! `why`: the evidence behind an agent's view of a member.

use std::process::ExitCode;

use clap::{ArgMatches, Command};

use super::call::Call;
use super::output::encode;
use super::rpc::{self, Outcome, Stop};
use crate::go::flags;
use crate::go::quote::quote;

/// Its flags.
pub(super) fn command() -> Command {
    rpc::command("why")
        .arg(flags::text("format").default_value("text"))
        .arg(flags::text("at").default_value(""))
}

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    rpc::run(call, command(), why)
}

async fn why(matches: &ArgMatches) -> Outcome {
    let mut words = flags::words(matches);
    let (Some(node), None) = (words.next(), words.next()) else {
        return Err(Stop::Usage("One node name must be specified, after the options"));
    };
    let mut client = rpc::connect(matches).await?;
    let at = rpc::text(matches, "at");
    let explanation = client.why(node, at).await.map_err(|error| {
        if error.is_unsupported_command() {
            rpc::remark("That agent keeps no evidence: it is HashiCorp Serf, or an older version of this program");
        }
        rpc::failed("Error querying agent")(error)
    })?;
    let explanation = explanation.ok_or_else(|| {
        Stop::Failed(format!(
            "The agent has never heard of {}: the command \"members\" lists the names",
            quote(node)
        ))
    })?;
    if !at.is_empty() && explanation.is_of_older_agent() {
        return Err(Stop::Failed(
            "That agent is older than 0.3.0, and knows no -at: leave it out".into(),
        ));
    }
    rpc::say(encode(rpc::text(matches, "format"), &explanation, || explanation.text())?)?;
    Ok(())
}
