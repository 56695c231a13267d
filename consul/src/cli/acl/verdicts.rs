//! `acl explain` and `acl report`.

use serde_json::Value;

use super::show::{Printer, plain};
use super::{AclError, Kind};
use crate::cli::call::{Call, CommandResult};
use crate::cli::error::{Context as _, QUERYING};
use crate::cli::say;

/// The exit status of `explain` for a right that is denied.
const DENIED: u8 = 2;

pub(in crate::cli) fn explain(call: &Call) -> CommandResult {
    let printer = Printer::new(call, false)?;
    let (right, name) = match call.args.as_slice() {
        [right] => (right, ""),
        [right, name] => (right, name.as_str()),
        _ => return Err(AclError::Right.into()),
    };
    let (resource, access) = right.split_once(':').ok_or(AclError::Right)?;
    let accessor = Kind::Token.given_id(call)?;
    let mut params = vec![("resource", resource), ("access", access), ("name", name)];
    params.extend(accessor.as_deref().map(|id| ("accessor", id)));
    let found: Value = call.api.get("/v1/acl/explain", &params).context(QUERYING)?;
    let is_allowed = found["Allowed"] == true;
    let reason = match (&found["Rule"], resource) {
        (Value::Null, "acl") => {
            "no rule applies, and the default policy never gives acl".to_owned()
        }
        (Value::Null, _) => {
            format!("no rule applies, and the default policy is {}", plain(&found["DefaultPolicy"]))
        }
        (rule, _) => format!("{}, from {}", plain(rule), plain(&found["Origin"])),
    };
    let verdict = if is_allowed { "Allowed" } else { "Denied" };
    say(&if printer.is_json {
        format!("{found:#}")
    } else {
        format!("{verdict} for token {}: {reason}", plain(&found["AccessorID"]))
    });
    Ok(if is_allowed { 0 } else { DENIED })
}

pub(in crate::cli) fn report(call: &Call) -> CommandResult {
    let printer = Printer::new(call, false)?;
    let found: Value = call.api.get("/v1/acl/report", &[]).context(QUERYING)?;
    if printer.is_json {
        say(&format!("{found:#}"));
        return Ok(0);
    }
    let rows = |field: &str| found[field].as_array().map_or(&[][..], Vec::as_slice);
    let (node, count) = (plain(&found["Node"]), rows("WouldDeny").len());
    say(&format!(
        "Rights that {node} has given only by its default policy, since its start: {count}"
    ));
    for row in rows("WouldDeny") {
        let [accessor, resource, access, uses, names] =
            ["AccessorID", "Resource", "Access", "Count", "Names"].map(|field| plain(&row[field]));
        say(format!(
            "   {accessor:<36}  {:<14}  {uses:>8} times  {names}",
            format!("{resource}:{access}")
        )
        .trim_end());
    }
    say(&format!(
        "Registrations of {node} that ACLs keep out of the catalog: {}",
        rows("Blocked").len()
    ));
    for row in rows("Blocked") {
        say(&format!("   {}: {}", plain(&row["Item"]), plain(&row["Error"])));
    }
    Ok(0)
}
