//! The parameters and response headers of reads: consistency modes and blocking queries.

use std::time::Duration;

use uwasa_core::duration;

use super::{Ask, Outcome, Response};
use crate::api::{Consistency, Error, Operation, Query, Read, Reply, WAIT_MAX, Wait};

/// The default wait of a blocking query.
const WAIT: Wait = WAIT_MAX / 2;

/// Whether a read is of the catalog, of health or of prepared queries. As in Consul, only those are cached, and report their
/// effective consistency.
pub(crate) fn is_discovery(read: &Read) -> bool {
    !matches!(
        read.query,
        Query::Key(_)
            | Query::Value(_)
            | Query::Tree(_)
            | Query::Keys { .. }
            | Query::Transaction(_)
            | Query::Coordinates { .. }
            | Query::Session(_)
            | Query::NodeSessions(_)
            | Query::Sessions
            | Query::Acl(_)
    )
}

/// The response to a read.
pub(crate) fn respond(read: &Read, reply: Reply) -> Response {
    if read.as_pem {
        return super::ca::as_pem(reply);
    }
    if !is_discovery(read) || reply.read.is_none() || matches!(reply.result, Err(Error::Failed(_)))
    {
        return reply.into();
    }
    Response::from(reply).with("X-Consul-Effective-Consistency", read.consistency.as_str())
}

impl Ask<'_> {
    /// `?max_stale`; a duration that is not positive sets no limit.
    fn max_stale(&self) -> Result<Option<Duration>, Response> {
        let Some(text) = self.params.get("max_stale").filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        let limit = duration::parse(text)
            .map_err(|_| Response::text(400, format!("Invalid max_stale value \"{text}\"")))?;
        Ok((limit > 0).then(|| Duration::from_nanos(limit.unsigned_abs())))
    }

    fn consistency(&self) -> Result<Consistency, Response> {
        let stale = self.max_stale()?.is_some() || self.params.has("stale");
        let consistent = self.params.has("consistent");
        for (other, name) in [(stale, "stale"), (self.params.has("cached"), "cached")] {
            if other && consistent {
                let text =
                    format!("Cannot specify ?{name} with ?consistent, conflicting semantics.");
                return Err(Response::text(400, text));
            }
        }
        Ok(match (stale, consistent) {
            (true, _) => Consistency::Stale,
            (_, true) => Consistency::Consistent,
            _ => Consistency::Leader,
        })
    }

    /// `?wait`. Client libraries send `0s` where their user has set none, so only a positive one counts.
    fn wait(&self) -> Result<Option<Wait>, Response> {
        let text = self.params.get("wait").filter(|text| !text.is_empty());
        let wait = text.map(duration::parse).transpose();
        Ok(wait.map_err(|_| Response::text(400, "Invalid wait time"))?.filter(|wait| *wait > 0))
    }

    /// Parses `?index` and `?wait`.
    pub(super) fn blocking(&self) -> Result<(u64, Wait), Response> {
        let wait = self.wait()?.unwrap_or(WAIT).min(WAIT_MAX);
        let index = match self.params.get("index") {
            None | Some("") => 0,
            Some(text) => text.parse().map_err(|_| Response::text(400, "Invalid index"))?,
        };
        Ok((index, wait))
    }

    /// A read with the request's consistency mode and blocking parameters.
    pub(super) fn read(&self, query: Query) -> Outcome {
        let (index, wait) = self.blocking()?;
        let (consistency, max_stale) = (self.consistency()?, self.max_stale()?);
        let cached = self.params.has("cached");
        let has_default_wait = index > 0 && self.wait()?.is_none();
        self.request(Operation::Read(Read {
            query,
            index,
            wait,
            consistency,
            max_stale,
            cached,
            has_default_wait,
            is_repeated: false,
            as_pem: false,
        }))
    }
}
