//! Sessions: reads, the reply to a renewal, and the limits of a TTL.

use uuid::Uuid;
use uwasa_core::duration;

use super::shape::SessionShape;
use super::{Body, Error, Format, Reply, RequestContext};
use crate::store::{SessionRow, Store};

/// The longest TTL: a day, in nanoseconds.
const TTL_MAX: i64 = 24 * 3_600 * 1_000_000_000;

pub(crate) fn check_ttl(ttl: &str, context: &RequestContext) -> Result<(), Error> {
    if ttl.is_empty() {
        return Ok(());
    }
    let time = duration::parse(ttl)
        .map_err(|error| Error::Invalid(format!("Session TTL '{ttl}' invalid: {error}")))?;
    let least = context.session_ttl_min;
    if time != 0 && !(least..=TTL_MAX).contains(&time) {
        let [least, most] = [least, TTL_MAX].map(duration::format);
        let text = format!("Invalid Session TTL '{time}', must be between [{least}={most}]");
        return Err(Error::Invalid(text));
    }
    Ok(())
}

pub(super) fn list<'a>(
    rows: impl IntoIterator<Item = &'a SessionRow>,
    format: Format<'_>,
) -> Result<Body, Error> {
    format.large_json(&rows.into_iter().map(SessionShape::new).collect::<Vec<_>>())
}

pub(crate) fn session_not_found(id: &str) -> Error {
    Error::NotFound(format!("Session id '{id}' not found"))
}

/// The reply to a renewal.
#[must_use]
pub fn renewed(store: &Store, id: Uuid, format: Format<'_>) -> Reply {
    let row = store.sessions().get(id).ok_or_else(|| session_not_found(&id.to_string()));
    row.and_then(|row| list([row], format)).into()
}
