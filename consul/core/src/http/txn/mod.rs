//! `/v1/txn`: atomic transactions.

mod request;

use serde_json::Value;

use super::{Ask, Outcome, Response};
use crate::api::{Mutation, Query, Step, check_operations, check_txn_bytes, check_values};

pub(super) fn handle(ask: &mut Ask<'_>) -> Outcome {
    let steps = read_steps(ask)?;
    if steps.iter().all(|step| step.operation.is_read()) {
        ask.read(Query::Transaction(steps))
    } else {
        ask.write(Mutation::Transaction(steps))
    }
}

fn read_steps(ask: &Ask<'_>) -> Result<Vec<Step>, Response> {
    check_txn_bytes(ask.body.len(), ask.context)?;
    let unparsed = |error: String| Response::text(400, format!("Failed to parse body: {error}"));
    let steps = match ask.value().map_err(unparsed)? {
        Value::Array(steps) => steps,
        Value::Null => Vec::new(),
        _ => return Err(unparsed("a list of operations is needed".to_owned())),
    };
    check_operations(steps.len())?;
    let datacenter = ask.foreign_dc().unwrap_or(&ask.context.datacenter);
    let steps: Vec<Step> = steps
        .into_iter()
        .filter_map(|step| request::read(step, datacenter).transpose())
        .collect::<Result<_, _>>()
        .map_err(unparsed)?;
    check_values(&steps, ask.context)?;
    Ok(steps)
}
