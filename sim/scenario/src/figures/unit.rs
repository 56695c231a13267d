//! The units of figures.

use serde::{Deserialize, Serialize};

use crate::{Measure, Scale};

/// The rows of a sweep store these names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    /// A whole number.
    Count,
    /// The mean of a count.
    Mean,
    Percent,
    /// The time until something happens.
    Seconds,
    /// The time that something lasts, in seconds.
    Duration,
    /// The time that a request takes, in seconds.
    Latency,
    /// From 0 to 1.
    Share,
    PerSecond,
    BytesPerSecond,
}

impl Unit {
    pub const fn of(measure: Measure) -> Self {
        match measure.scale() {
            Scale::Outage => Self::Duration,
            Scale::Latency => Self::Latency,
            Scale::Count => Self::Count,
            Scale::Share => Self::Share,
        }
    }

    /// What follows a number.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Count | Self::Mean | Self::Share => "",
            Self::Percent => " %",
            Self::Seconds | Self::Duration | Self::Latency => " s",
            Self::PerSecond => "/s",
            Self::BytesPerSecond => " B/s",
        }
    }

    pub fn symbol(self) -> &'static str {
        self.suffix().trim_start()
    }

    pub const fn decimals(self) -> usize {
        match self {
            Self::Count | Self::BytesPerSecond => 0,
            Self::Percent => 1,
            Self::Latency | Self::Share => 4,
            Self::Mean | Self::Seconds | Self::Duration | Self::PerSecond => 2,
        }
    }
}
