//! Questions about a member's incidents, with times in the agent's zone.

use std::time::Duration;

use chrono::{DateTime, NaiveDateTime, NaiveTime, TimeDelta};
use uwasa_core::why::Explanation;

use super::{AgentError, AgentHandle};
use crate::driver::{FlightError, FlightSettings, Question};
use crate::log::clock::{Wall, utc_offset_at};

impl AgentHandle {
    /// This agent's view of a member, the member's incidents, and the evidence for the one that is nearest to the time `at`. If
    /// that is empty, the latest one is explained. `None`: the agent has never heard of that name.
    ///
    /// # Errors
    /// `at` is no time.
    pub async fn why(&self, name: &str, at: &str) -> Result<Option<Explanation>, AgentError> {
        let time = unix_time(at.trim(), Wall::now().seconds, &utc_offset_at);
        if time.is_none() && !at.is_empty() {
            return Err(AgentError(format!(
                "{at:?} is not a time: give one like 03:15, \"2027-01-09 03:15:20\" or 2027-01-09T03:15:20+01:00"
            )));
        }
        let question = Question { name: name.to_owned(), at: time, reads_recording: true, show };
        Ok(self.driver.why(question).await)
    }

    /// Explains a member's latest incident from memory alone, and so never waits for the disk.
    pub async fn why_from_memory(&self, name: &str) -> Option<Explanation> {
        self.driver
            .why(Question { name: name.to_owned(), at: None, reads_recording: false, show })
            .await
    }

    /// Opens the recording and starts the flight recorder. Call it directly after [`AgentHandle::start`].
    ///
    /// # Errors
    /// The file cannot be used.
    pub fn start_recorder(&self, settings: &FlightSettings) -> Result<(), FlightError> {
        self.driver.record(settings.open(crate::release::commit())?);
        Ok(())
    }
}

/// A Unix time in the local zone.
fn show(time: Duration) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    let mut text = String::new();
    Wall { seconds, nanos: time.subsec_nanos() }.local().rfc3339_millis(&mut text);
    text
}

/// Reads a time as `why` or the log prints it, or a time of day, which means the last such time before `now`. `offset` gives the
/// local zone's offset at a Unix time. All three count seconds.
fn unix_time(text: &str, now: i64, offset: &dyn Fn(i64) -> i64) -> Option<Duration> {
    let of_local = |local: NaiveDateTime| {
        // The offset at the time itself, not that of today, because summer time may have begun or ended since.
        let guess = local.and_utc().timestamp();
        local.and_utc().checked_sub_signed(TimeDelta::seconds(offset(guess - offset(guess))))
    };
    let dated = || {
        let text = text.replace('/', "-").replace('T', " ");
        let patterns = ["%F %T%.f", "%F %R"].into_iter();
        of_local(patterns.filter_map(|it| NaiveDateTime::parse_from_str(&text, it).ok()).next()?)
    };
    let of_day = || {
        let today = DateTime::from_timestamp(now + offset(now), 0)?.date_naive();
        let time: NaiveTime = text.parse().ok()?;
        let times = [today, today.pred_opt()?].map(|day| of_local(day.and_time(time)));
        times.into_iter().flatten().find(|it| it.timestamp() <= now)
    };
    let zoned = DateTime::parse_from_rfc3339(text)
        .or_else(|_| DateTime::parse_from_str(text, "%FT%T%.f%z"));
    let time = zoned.ok().map(|it| it.to_utc()).or_else(dated).or_else(of_day)?;
    (time - DateTime::UNIX_EPOCH).to_std().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_a_zone_has_the_offset_of_its_own_day() {
        // Berlin's summer time has ended at 2026-10-25 01:00 UTC, and it is now 09:00 there.
        let change = 1_792_890_000;
        let offset = |at| if at < change { 7_200 } else { 3_600 };
        let minutes = |text| {
            let time = unix_time(text, change + 7 * 3_600, &offset)?;
            Some((time.as_secs().cast_signed() - change) / 60)
        };
        for (text, after_change) in [
            ("2026-10-25T03:00:00.250+01:00", 60),
            ("2026-10-25T03:00:00+0100", 60),
            ("2026-10-25T02:00:00Z", 60),
            ("2026/10/25 03:00:00", 60),
            ("2026-10-25 03:00", 60),
            ("2026-10-24T23:00:00.5", -240),
            ("03:00", 60),
            ("23:00:00", -240),
        ] {
            assert_eq!(minutes(text), Some(after_change), "{text}");
        }
        for text in ["", "yesterday", "25:00", "2026-10-25", "1969-12-31 12:00", "8.5s"] {
            assert_eq!(minutes(text), None, "{text}");
        }
    }
}
