//! The targets and conditions of `sim tune --want`, as the command line writes them.

use std::str::FromStr;

use uwasa_sim_scenario::{Nanos, parse_duration, parse_size};

use super::rate::Rate;

/// One target.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Want {
    /// Every live node knows of a crash within this time.
    Detect(Nanos),
    /// Every live node knows of a crash so many times as fast as with the profile `lan`.
    Faster(f64),
    FalseFailures(Rate),
    /// The mean of the bytes that a node sends in a second.
    Bytes(u64),
    /// A user event reaches this share of the nodes within this time.
    Event {
        share: f64,
        within: Nanos,
    },
}

impl FromStr for Want {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = "known targets are detect=5s, detect=2x, false-failures=1/node-week, bytes=20kB/s, t50=, t95=, t99=, t100=1s";
        let (key, value) = text.split_once('=').ok_or_else(|| format!("has no value: {known}"))?;
        let value = value.trim();
        let time = || match parse_duration(value) {
            Ok(0) => Err("must be longer than 0s".to_owned()),
            other => other,
        };
        let event = |share| time().map(|within| Self::Event { share, within });
        match key.trim() {
            "detect" => match value.strip_suffix('x').map(str::parse::<f64>) {
                None => time().map(Self::Detect),
                Some(Ok(times)) if (0.1..=100.0).contains(&times) => Ok(Self::Faster(times)),
                Some(_) => Err(format!(
                    "\"{value}\" is not a factor from 0.1x to 100x: write detect=2x for twice as fast as `lan`"
                )),
            },
            "false-failures" => value.parse().map(Self::FalseFailures),
            "bytes" => match parse_size(value)? {
                0 => {
                    Err("must be more than 0B/s: a node that sends nothing cannot detect failures"
                        .into())
                }
                bytes => Ok(Self::Bytes(bytes)),
            },
            "t50" => event(0.5),
            "t95" => event(0.95),
            "t99" => event(0.99),
            "t100" => event(1.0),
            other => Err(format!("\"{other}\" is not a target: {known}")),
        }
    }
}

impl Want {
    /// The time that the target allows, if it is about one. `default`: the seconds in which the profile `lan` detects a crash.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "minutes at most")]
    pub(super) fn deadline(&self, default: f64) -> Option<Nanos> {
        match *self {
            Self::Detect(within) | Self::Event { within, .. } => Some(within),
            Self::Faster(times) => Some((100.0 * default / times) as Nanos * 10_000_000),
            Self::FalseFailures(_) | Self::Bytes(_) => None,
        }
    }

    pub(super) const fn rate(&self) -> Option<Rate> {
        if let Self::FalseFailures(rate) = self { Some(*rate) } else { None }
    }
}

/// Nodes that stop for a moment, again and again: a share of all, for times from a log-normal distribution.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Pauses {
    /// Share of the nodes, 0 to 1.
    pub(super) share: f64,
    /// Median length.
    pub(super) on: Nanos,
    /// 99th percentile of the lengths.
    pub(super) p99: Nanos,
    /// Time between two pauses of a node.
    pub(super) off: Nanos,
}

impl FromStr for Pauses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut share, mut on, mut p99, mut off) = (None, None, None, None);
        for part in text.split(',') {
            let form = "write share=0.02,on=300ms,p99=2s,off=10s";
            let (key, value) =
                part.split_once('=').ok_or(format!("\"{part}\" has no value: {form}"))?;
            let time = || match parse_duration(value) {
                Ok(0) => Err(format!("{key} must be longer than 0s")),
                other => other.map(Some),
            };
            match key.trim() {
                "share" => share = Some(loss(value)?),
                "on" => on = time()?,
                "p99" => p99 = time()?,
                "off" => off = time()?,
                other => return Err(format!("\"{other}\" is unknown: {form}")),
            }
        }
        let missing = |key: &str| format!("has no {key}: write share=0.02,on=300ms,p99=2s,off=10s");
        let on = on.ok_or_else(|| missing("on"))?;
        let p99 = p99.unwrap_or(on);
        if p99 < on {
            return Err("p99 must not be shorter than on, the median".into());
        }
        let share = share.ok_or_else(|| missing("share"))?;
        Ok(Self { share, on, p99, off: off.ok_or_else(|| missing("off"))? })
    }
}

/// A share of lost datagrams or of nodes, 0 to below 1.
///
/// # Errors
/// The rule and the fix in words.
pub(crate) fn loss(text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(share) if (0.0..1.0).contains(&share) => Ok(share),
        _ => Err(format!("\"{text}\" is not a share below 1: write one such as 0.1 for 10 %")),
    }
}

/// One-way delay as median and 99th percentile: `500us,3ms`.
///
/// # Errors
/// The rule and the fix in words.
pub(crate) fn latency(text: &str) -> Result<(Nanos, Nanos), String> {
    let (median, p99) = text
        .split_once(',')
        .ok_or_else(|| format!("\"{text}\" needs median and 99th percentile: write 500us,3ms"))?;
    let (median, p99) = (parse_duration(median)?, parse_duration(p99)?);
    if median == 0 || p99 < median {
        return Err(format!(
            "\"{text}\": the median must be above 0s and not above the 99th percentile"
        ));
    }
    Ok((median, p99))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wishes_as_people_write_them() {
        assert_eq!("detect=5s".parse(), Ok(Want::Detect(5_000_000_000)));
        let rate = "false-failures=1/node-week".parse::<Want>().unwrap().rate().expect("a rate");
        assert!((rate.per_node_second() * 604_800.0 - 1.0).abs() < 1e-12);
        assert_eq!("bytes=20kB/s".parse(), Ok(Want::Bytes(20_000)));
        assert_eq!("t95=1s".parse(), Ok(Want::Event { share: 0.95, within: 1_000_000_000 }));
        assert_eq!(latency("500us,3ms"), Ok((500_000, 3_000_000)));
        let pauses: Pauses = "share=0.02,on=300ms,p99=2s,off=10s".parse().expect("pauses");
        assert_eq!((pauses.on, pauses.p99), (300_000_000, 2_000_000_000));
    }

    #[test]
    fn a_wish_may_be_measured_against_what_agents_have() {
        assert_eq!("detect=2x".parse(), Ok(Want::Faster(2.0)));
        for wrong in ["detect=x", "detect=0x", "detect=-1x", "detect=infx", "t95=2x"] {
            assert!(wrong.parse::<Want>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn wrong_wishes_say_what_to_write() {
        for (text, part) in [
            ("detect", "has no value"),
            ("detect=5", "no unit"),
            ("detect=0s", "longer than 0s"),
            ("speed=5s", "known targets"),
            ("false-failures=1/week", "1/node-week"),
            ("false-failures=0/node-week", "above 0"),
            ("false-failures=1/node-fortnight", "unknown period"),
            ("bytes=20", "not a size"),
        ] {
            let error = text.parse::<Want>().expect_err(text);
            assert!(error.contains(part), "{text}: {error}");
        }
        assert!(loss("10").is_err() && loss("-0.1").is_err() && loss("0.1").is_ok());
        assert!(latency("1ms").is_err() && latency("3ms,1ms").is_err());
        assert!("share=0.1,on=1s".parse::<Pauses>().expect_err("no off").contains("has no off"));
    }
}
