//! A number of hosts as a scenario writes it: a count such as `5`, or a share such as `"10%"` or `0.1`.

use super::document::Value;
use super::units::{PPM, parse_share};

/// How many hosts, without saying which.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Amount {
    Count(u64),
    /// In millionths.
    Share(u32),
}

impl Amount {
    /// `None` if the value is no number at all. The error is the rule and the fix in words.
    pub(super) fn of_value(value: &Value) -> Option<Result<Self, String>> {
        match value {
            Value::Integer(count) => Self::parse(&count.to_string()),
            Value::Float(share) => Some(parse_share(*share).map(Self::Share)),
            Value::String(text) => Self::parse(text),
            Value::Bool(_) | Value::Other(_) | Value::Array(_) | Value::Table(_) => None,
        }
    }

    /// Reads `5` or `10%`; `None` if the text is neither.
    pub(super) fn parse(text: &str) -> Option<Result<Self, String>> {
        let text = text.trim();
        let Some(percent) = text.strip_suffix('%') else {
            let count = u64::try_from(text.parse::<i64>().ok()?).map(Self::Count);
            return Some(count.map_err(|_| format!("{text} is negative: write a count from 1 up")));
        };
        let share = parse_share(percent.trim().parse::<f64>().ok()? / 100.0).map(Self::Share);
        Some(share.map_err(|_| format!("\"{text}\" is out of range: a share is at most \"100%\"")))
    }

    /// The number that it stands for among `hosts`. A share is rounded, but never down to no host.
    pub(super) fn among(self, hosts: usize) -> Result<usize, String> {
        let (all, ppm) = (hosts as u64, u64::from(PPM));
        let count = match self {
            Self::Count(0) | Self::Share(0) => {
                return Err("stands for no host: write more than 0, or leave the block out".into());
            }
            Self::Count(count) => count,
            Self::Share(share) => ((all * u64::from(share) + ppm / 2) / ppm).max(1),
        };
        usize::try_from(count).ok().filter(|count| *count <= hosts).ok_or_else(|| match hosts {
            0 => "finds no host that runs at that time: choose another time, or other hosts".into(),
            _ => format!(
                "asks for {count} hosts, and can choose from only {hosts}: write a smaller count, or a share such as \"10%\""
            ),
        })
    }
}
