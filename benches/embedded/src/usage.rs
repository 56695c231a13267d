//! What the kernel has counted for this process and its network namespace.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::cluster::COUNT;
use crate::process::{cpu_time, number};

/// Per member and second.
#[derive(Serialize, Deserialize)]
pub struct Rates {
    pub bytes: f64,
    pub packets: f64,
    pub cpu_micros: f64,
}

pub struct Counters {
    at: Instant,
    bytes: f64,
    packets: f64,
    cpu: Duration,
}

impl Counters {
    pub fn read() -> Result<Self> {
        Ok(Self {
            at: Instant::now(),
            bytes: number("/proc/self/net/dev", "lo:", 0)?,
            packets: number("/proc/self/net/dev", "lo:", 1)?,
            cpu: cpu_time()?,
        })
    }

    pub fn rates_until_now(&self) -> Result<Rates> {
        let now = Self::read()?;
        let member_seconds = (now.at - self.at).as_secs_f64() * COUNT as f64;
        Ok(Rates {
            bytes: (now.bytes - self.bytes) / member_seconds,
            packets: (now.packets - self.packets) / member_seconds,
            cpu_micros: (now.cpu - self.cpu).as_secs_f64() * 1e6 / member_seconds,
        })
    }
}
