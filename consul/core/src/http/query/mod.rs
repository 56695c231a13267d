//! `/v1/query`: prepared queries.

mod definition;
#[cfg(test)]
mod tests;

use uuid::Uuid;

use super::{Ask, Outcome, Response};
use crate::api::{Execution, Mutation, Query};
use crate::filter::schema;

pub(super) fn all(ask: &mut Ask<'_>) -> Outcome {
    if ask.method == "GET" {
        return ask.read(Query::AllPrepared);
    }
    let (query, options) = definition::read(ask, None)?;
    ask.write(Mutation::CreateQuery(query, options))
}

pub(super) fn one(ask: &mut Ask<'_>) -> Outcome {
    let name = ask.name();
    if let Some(name) = name.strip_suffix("/execute") {
        return execute(ask, name);
    }
    if let Some(name) = name.strip_suffix("/explain") {
        return ask.read(Query::Explain(name.to_owned()));
    }
    let id: Uuid = name.parse().map_err(|_| {
        Response::text(
            400,
            format!("\"{name}\" is no id of a prepared query: an id has 36 characters"),
        )
    })?;
    match ask.method {
        "GET" => ask.read(Query::Prepared(id)),
        "PUT" => {
            let (query, options) = definition::read(ask, Some(id))?;
            ask.write(Mutation::UpdateQuery(query, options))
        }
        _ => ask.write(Mutation::DeleteQuery(id)),
    }
}

fn execute(ask: &mut Ask<'_>, name: &str) -> Outcome {
    let bad = |why: String| Response::text(400, why);
    let limit = match ask.params.get("limit").unwrap_or_default() {
        "" => 0,
        text => {
            text.parse().map_err(|_| bad(format!("Bad limit \"{text}\": a number is needed")))?
        }
    };
    let is_false = |text: &str| ["0", "f", "false"].contains(&text.to_ascii_lowercase().as_str());
    if ask.params.get("connect").is_some_and(|text| !is_false(text)) {
        return Err(bad("?connect is not supported: there is no service mesh".to_owned()));
    }
    let ip = ask.params.get("source-ip").map(|text| {
        text.parse().map_err(|_| bad(format!("Bad source-ip \"{text}\": an IP address is needed")))
    });
    let source_ip = ip.transpose()?.or(ask.source_ip);
    let mut selection = *ask.selection(&schema::HEALTH)?;
    selection.near = ask.given("near");
    let execution = Execution {
        name: name.to_owned(),
        limit: (limit > 0).then_some(limit),
        selection,
        agent: ask.own_node().unwrap_or_default(),
        source_ip,
        seed: (ask.id)(),
        failover: None,
    };
    ask.read(Query::Execute(Box::new(execution)))
}
