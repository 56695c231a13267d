//! The wall clock, and the timestamp formats of the API.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tz::UtcDateTime;

/// The wall clock: the time since 1970.
pub(crate) fn wall() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// `[date, time]` of a moment in UTC.
fn parts(at: SystemTime) -> [String; 2] {
    let seconds =
        at.duration_since(UNIX_EPOCH).map_or(0, |time| i64::try_from(time.as_secs()).unwrap_or(0));
    let Ok(time) = UtcDateTime::from_timespec(seconds, 0) else {
        return ["1970-01-01", "00:00:00"].map(str::to_owned);
    };
    [
        format!("{:04}-{:02}-{:02}", time.year(), time.month(), time.month_day()),
        format!("{:02}:{:02}:{:02}", time.hour(), time.minute(), time.second()),
    ]
}

/// `2026-01-01T00:00:00Z`.
pub(crate) fn rfc3339(at: SystemTime) -> String {
    let [date, time] = parts(at);
    format!("{date}T{time}Z")
}

/// `2026-01-01 00:00:00 +0000 UTC`.
pub(crate) fn go(at: SystemTime) -> String {
    let [date, time] = parts(at);
    format!("{date} {time} +0000 UTC")
}
