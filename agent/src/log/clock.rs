//! Local time as log lines, syslog records and dumps show it. The zone is read once per process, from `TZ` or
//! `/etc/localtime`, as Go does. `tz-rs` reads it, because `chrono` knows no abbreviations of zones and ignores `TZ` on Windows.

use std::fmt::Write as _;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, FixedOffset};
use tz::{LocalTimeType, TimeZone};
use uwasa_platform_runtime::zone::offset_at;

/// The zone belongs to the process, not to an agent.
static ZONE: OnceLock<TimeZone> = OnceLock::new();

/// `TZ` may name a file or a rule; an empty or unreadable one is UTC.
fn read_zone() -> TimeZone {
    let zone = match std::env::var("TZ") {
        Ok(name) if name.is_empty() => Ok(TimeZone::utc()),
        Ok(name) => TimeZone::from_posix_tz(&name),
        Err(_) => TimeZone::local(),
    };
    zone.unwrap_or_else(|_| TimeZone::utc())
}

/// How many seconds the zone of this process is ahead of UTC at a Unix time.
#[must_use]
pub fn utc_offset_at(seconds: i64) -> i64 {
    Wall { seconds, nanos: 0 }.local().offset_seconds()
}

/// A moment on the wall clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Wall {
    /// Whole seconds since 1970.
    pub(crate) seconds: i64,
    /// Nanoseconds beyond them.
    pub(crate) nanos: u32,
}

impl Wall {
    /// The present moment.
    pub(crate) fn now() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        Self {
            seconds: i64::try_from(since.as_secs()).unwrap_or(i64::MAX),
            nanos: since.subsec_nanos(),
        }
    }

    /// This moment in the zone of the process.
    pub(crate) fn local(self) -> Local {
        match offset_at(self.seconds).and_then(|offset| TimeZone::fixed(offset).ok()) {
            Some(zone) => self.within(&zone),
            None => self.within(ZONE.get_or_init(read_zone)),
        }
    }

    fn within(self, zone: &TimeZone) -> Local {
        let kind = zone.find_local_time_type(self.seconds).copied();
        let kind = kind.unwrap_or_else(|_| LocalTimeType::utc());
        // A time beyond the calendar is shown as the start of 1970.
        let utc = DateTime::from_timestamp(self.seconds, self.nanos).unwrap_or_default();
        let offset = FixedOffset::east_opt(kind.ut_offset());
        Local { time: offset.map_or_else(|| utc.fixed_offset(), |it| utc.with_timezone(&it)), kind }
    }
}

/// A date and time of day in a zone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Local {
    time: DateTime<FixedOffset>,
    /// Has the abbreviation of the zone.
    kind: LocalTimeType,
}

impl Local {
    /// How far the zone is ahead of UTC.
    pub(crate) fn offset_seconds(self) -> i64 {
        self.kind.ut_offset().into()
    }

    /// Appends `2026/11/22 08:08:39`.
    pub(crate) fn log(self, out: &mut String) {
        self.append("%Y/%m/%d %T", out);
    }

    /// Appends `Nov  2 08:08:39`.
    pub(crate) fn syslog(self, out: &mut String) {
        self.append("%b %e %T", out);
    }

    /// Appends `2026-11-22T08:08:39.000123+01:00`.
    pub(crate) fn rfc3339(self, out: &mut String) {
        self.append("%FT%T%.6f%:z", out);
    }

    /// Appends `2026-11-22T08:08:39.123+01:00`.
    pub(crate) fn rfc3339_millis(self, out: &mut String) {
        self.append("%FT%T%.3f%:z", out);
    }

    /// Appends `2026-11-22 08:08:39.1 +0100 CET`, as Go prints a time: the fraction has no trailing zeros.
    pub(crate) fn go(self, out: &mut String) {
        let time = self.time.format("%F %T%.9f").to_string();
        let time = time.trim_end_matches('0').trim_end_matches('.');
        let (offset, zone) = (self.time.format("%z"), self.kind.time_zone_designation());
        let _ = write!(out, "{time} {offset} {zone}");
    }

    fn append(self, pattern: &str, out: &mut String) {
        let _ = self.time.format(pattern).write_to(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

    fn text(zone: &str, seconds: i64, nanos: u32, write: fn(Local, &mut String)) -> String {
        let mut out = String::new();
        write(Wall { seconds, nanos }.within(&TimeZone::from_posix_tz(zone).unwrap()), &mut out);
        out
    }

    #[test]
    fn forms() {
        // 2026-11-02 07:08:09 UTC.
        let at = 1_793_603_289;
        assert_eq!(text(BERLIN, at, 0, Local::log), "2026/11/02 08:08:09");
        assert_eq!(text(BERLIN, at, 0, Local::syslog), "Nov  2 08:08:09");
        assert_eq!(text(BERLIN, at, 123_456, Local::rfc3339), "2026-11-02T08:08:09.000123+01:00");
        let millis = text(BERLIN, at, 120_999_999, Local::rfc3339_millis);
        assert_eq!(millis, "2026-11-02T08:08:09.120+01:00");
        assert_eq!(text(BERLIN, at + 1, 0, Local::go), "2026-11-02 08:08:10 +0100 CET");
        assert_eq!(text(BERLIN, at, 0, Local::go), "2026-11-02 08:08:09 +0100 CET");
        assert_eq!(text(BERLIN, at, 500, Local::go), "2026-11-02 08:08:09.0000005 +0100 CET");
        assert_eq!(text("XXX3:30", at, 0, Local::go), "2026-11-02 03:38:09 -0330 XXX");
    }

    #[test]
    fn the_offset_follows_daylight_saving() {
        // 2026-10-25 00:59:59 UTC is the last second of summer time.
        assert_eq!(text(BERLIN, 1_792_889_999, 0, Local::log), "2026/10/25 02:59:59");
        assert_eq!(text(BERLIN, 1_792_890_000, 0, Local::log), "2026/10/25 02:00:00");
    }

    #[test]
    fn times_beyond_the_calendar_do_not_fail() {
        assert_eq!(text("UTC0", i64::MAX, 0, Local::log), "1970/01/01 00:00:00");
    }
}
