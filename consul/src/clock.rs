//! The wall clock, and the timestamp formats of the API.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::DateTime;

/// The wall clock: the time since 1970.
pub(crate) fn wall() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Formats the whole seconds of a moment in UTC. A moment before 1970 or beyond the calendar is shown as the start of 1970.
fn format(at: SystemTime, pattern: &str) -> String {
    let seconds = at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let time = i64::try_from(seconds).ok().and_then(|it| DateTime::from_timestamp(it, 0));
    time.unwrap_or_default().format(pattern).to_string()
}

/// `2026-01-01T00:00:00Z`.
pub(crate) fn rfc3339(at: SystemTime) -> String {
    format(at, "%FT%TZ")
}

/// `2026-01-01 00:00:00 +0000 UTC`.
pub(crate) fn go(at: SystemTime) -> String {
    format(at, "%F %T +0000 UTC")
}

/// `Thu, 01 Jan 2026 00:00:00 GMT`.
pub(crate) fn http(at: SystemTime) -> String {
    format(at, "%a, %d %b %Y %T GMT")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_have_whole_seconds() {
        let at = UNIX_EPOCH + Duration::from_millis(1_793_603_289_900);
        assert_eq!(rfc3339(at), "2026-11-02T07:08:09Z");
        assert_eq!(go(at), "2026-11-02 07:08:09 +0000 UTC");
        assert_eq!(http(at), "Mon, 02 Nov 2026 07:08:09 GMT");
    }
}
