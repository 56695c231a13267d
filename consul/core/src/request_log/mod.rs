//! What the agent's log says about the requests of its HTTP API: the changes that callers have made, the requests that were
//! refused, and at the level `debug` every request. The driver supplies the sender and the time.
//!
//! No line has a request's body or an arbitrary parameter in it, because either may hold a secret or a value.

mod changes;
mod refusals;
#[cfg(test)]
mod tests;

use std::time::Duration;

use uwasa_core::text::shown;

use crate::acl::HIDDEN;
use crate::action::{Sender, excerpt};
use crate::http::target::{self, Params};
use crate::http::{TokenKind, route_of};
pub use changes::{Intent, Registrations};
pub use refusals::{Refusal, Refusals};

/// Bytes of a path that a line shows.
const PATH_BYTES_MAX: usize = 256;
/// The parameters that a line shows. They say what kind of request it is, and none takes free text.
const PARAMETERS: [&str; 13] = [
    "cached",
    "cas",
    "consistent",
    "dc",
    "enable",
    "index",
    "keys",
    "passing",
    "prune",
    "raw",
    "recurse",
    "stale",
    "wait",
];

/// The decoded path of a request, without the part that may be a secret.
fn path_of(target: &str) -> String {
    let path = target::decode(target.split_once('?').map_or(target, |(path, _)| path));
    let path = String::from_utf8_lossy(&target::clean(&path)).into_owned();
    // Nobody knows what the rest of an unknown path means, so only its first two segments count as safe.
    let two_segments = || path.match_indices('/').nth(2).map_or(path.len(), |(at, _)| at + 1);
    let (route, rest) = path.split_at(route_of(&path).map_or_else(two_segments, str::len));
    let is_safe = match route {
        // Any caller that knows the id of a prepared query can run it with the query's token.
        "/v1/query/" => rest.get(..36).is_none_or(|id| uuid::Uuid::try_parse(id).is_err()),
        "/v1/agent/token/" => TokenKind::named(rest).is_some(),
        // Legacy paths end in a secret, and callers often put one in the place of an accessor.
        _ if route.starts_with("/v1/acl/") => rest == "self" || route.ends_with("/name/"),
        _ => route_of(route).is_some(),
    };
    let rest = if is_safe || rest.is_empty() { rest } else { HIDDEN };
    excerpt(&[route, rest].concat(), PATH_BYTES_MAX)
}

/// The method, the path and the [`PARAMETERS`] of a request.
fn request_line(method: &str, target: &str) -> String {
    let params = Params::parse(target.split_once('?').map_or("", |(_, query)| query));
    let mut line = format!("{} {}", excerpt(method, 16), path_of(target));
    let known = PARAMETERS.iter().filter_map(|name| Some((name, params.get(name)?)));
    for (at, (name, value)) in known.enumerate() {
        line.extend([if at == 0 { "?" } else { "&" }, name]);
        if !value.is_empty() {
            line.extend(["=", &excerpt(value, 32)]);
        }
    }
    line
}

/// The line that every request gets at the level `debug`.
pub struct Visit {
    request: String,
    /// The status and the time taken; `None` for a blocking query that begins, because its caller may leave before the answer.
    answer: Option<(u16, Duration)>,
}

impl Visit {
    #[must_use]
    pub fn new(method: &str, target: &str, answer: Option<(u16, Duration)>) -> Self {
        Self { request: request_line(method, target), answer }
    }

    pub fn log(&self, sender: &Sender) {
        let action = if self.answer.is_some() { "request answered" } else { "request waits" };
        tracing::debug!(
            target: "agent",
            action,
            object = &*shown(&self.request, ""),
            status = self.answer.map(|(status, _)| status),
            ms = self.answer.map(|(_, time)| time.as_micros() as f64 / 1e3),
            from = &*sender.place(),
            accessor = sender.accessor.as_deref(),
            "{action}: {:?}",
            self.request
        );
    }
}
