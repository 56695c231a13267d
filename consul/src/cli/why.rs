//! `why`: the evidence behind an agent's view of a member.

use uwasa_core::why::Explanation;

use super::api::path;
use super::call::{Call, CommandResult};
use super::error::{ArgumentError, Context as _, UsageError};
use super::say;

pub(super) fn run(call: &Call) -> CommandResult {
    let (node, format) = (call.only(UsageError::WhyNode)?, call.text("format"));
    if !matches!(format, "text" | "json") {
        return Err(ArgumentError::WhyFormat(format.to_owned()).into());
    }
    let at = call.text("at");
    let mut query = Vec::from_iter(call.is("wan").then_some(("wan", "1")));
    query.extend((!at.is_empty()).then_some(("at", at)));
    let explanation: Explanation =
        call.api.get(&path("/v1/agent/why/", node), &query).context("Error querying agent")?;
    if !at.is_empty() && explanation.is_of_older_agent() {
        return Err(ArgumentError::WhyAt.into());
    }
    say(&match format {
        "json" => format!("{:#}", serde_json::json!(explanation)),
        _ => explanation.text().trim_end().to_owned(),
    });
    Ok(0)
}
