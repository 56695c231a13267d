//! `event`: sends a user event.

use serde::Deserialize;
use serde_json::Value;
use uwasa_agent::go::regexp;
use uwasa_core::text::shown;

use super::api::{parse, path};
use super::call::{Call, CommandResult};
use super::error::{ArgumentError, CliError, Context as _, QUERYING, UsageError};
use super::say;

/// The filters of events and remote commands, checked before anything is sent.
///
/// # Errors
/// A filter is invalid.
pub(super) fn filters(call: &Call) -> Result<Vec<(&'static str, &str)>, CliError> {
    if !call.text("tag").is_empty() && call.text("service").is_empty() {
        return Err(ArgumentError::TagWithoutService.into());
    }
    let mut filters = Vec::new();
    for name in ["node", "service", "tag"] {
        let expression = call.text(name);
        regexp::compile(expression)
            .map_err(|reason| ArgumentError::Filter { flag: name, reason })?;
        if !expression.is_empty() {
            filters.push((name, expression));
        }
    }
    Ok(filters)
}

#[derive(Deserialize)]
pub(super) struct FiredEvent {
    #[serde(rename = "ID")]
    pub(super) id: String,
}

pub(super) fn run(call: &Call) -> CommandResult {
    let name = call.text("name");
    if name.is_empty() {
        return Err(UsageError::NoEventName.into());
    }
    let filters = filters(call)?;
    let payload = match call.args.as_slice() {
        [] => "",
        [payload] => payload,
        _ => return Err(UsageError::SeveralPayloads.into()),
    };
    let _: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
    let fire = path("/v1/event/fire/", name);
    let sent = call.api.request_blocking("PUT", &fire, &filters, payload.to_owned());
    let sent: FiredEvent =
        sent.and_then(|response| parse(&fire, &response)).context("Error firing event")?;
    say(&format!("Event ID: {}", shown(&sent.id, "")));
    Ok(0)
}
