//! `/v1/uwasa/health/`: the report of `consul health`.

use super::{Ask, Outcome, Parsed, Response};
use crate::api::{Body, Operation, Reply};
use crate::health::Question;

pub(super) fn handle(ask: &mut Ask<'_>) -> Outcome {
    let since = ask.params.get("since").map(|text| {
        let nanos = uwasa_core::duration::parse(text).ok().and_then(|it| u64::try_from(it).ok());
        nanos.filter(|it| *it > 0).ok_or_else(|| {
            Response::text(400, format!("Invalid since {text:?}: give a duration such as 12h"))
        })
    });
    let question = Question {
        service: ask.name(),
        since: since.transpose()?,
        only_passing: ask.params.get("passing").is_some_and(|it| super::boolean(it) != Some(false)),
        is_stale: ask.params.has("stale"),
    };
    let mut parsed = ask.request(Operation::Changes)?;
    if let Parsed::Servers(request) = &mut parsed {
        request.health = Some(Box::new(question));
    }
    Ok(parsed)
}

/// A server of an earlier release skips the question, and answers with its list of recent changes.
pub(super) fn respond(reply: Reply) -> Response {
    if matches!(&reply.result, Ok(Body::Json(json)) if json.starts_with(b"[")) {
        return Response::text(
            501,
            "The servers are too old to report the health of services: upgrade them",
        );
    }
    reply.into()
}
