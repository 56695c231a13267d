//! The status and operator endpoints.

use uwasa_consul_core::api::{Body, Format, Operator};

use crate::caller::Caller;
use crate::error::Error;
use crate::json;

pub(crate) async fn run(
    caller: Caller<'_>,
    operator: &Operator,
    format: Format<'_>,
) -> Result<Body, Error> {
    let (method, caller) = match operator {
        Operator::Leader => ("Status.Leader", caller),
        Operator::Peers => ("Status.Peers", caller),
        Operator::Configuration { stale } => {
            ("Operator.RaftGetConfiguration", if *stale { caller.stale(None) } else { caller })
        }
        Operator::Autopilot => ("Operator.AutopilotGetConfiguration", caller),
        Operator::Health => ("Operator.ServerHealth", caller),
        Operator::RemoveById(id) => {
            return caller
                .call("Operator.RaftRemovePeerByID", vec![("ID", (**id).into())])
                .await
                .map(|_| Body::Empty);
        }
        Operator::RemoveByAddress(it) => {
            return caller
                .call("Operator.RaftRemovePeerByAddress", vec![("Address", (**it).into())])
                .await
                .map(|_| Body::Empty);
        }
        Operator::Transfer(_) => return Err(Error::unsupported("a leadership transfer")),
        _ => return Err(Error::unsupported("this report")),
    };
    let result = json::typed(&caller.call(method, Vec::new()).await?.whole()?);
    Ok(match format.json(&result) {
        Body::Json(report) if result["Healthy"] == false => Body::Unhealthy(report),
        _ if *operator == Operator::Peers => format.json(&json::list(result)),
        body => body,
    })
}
