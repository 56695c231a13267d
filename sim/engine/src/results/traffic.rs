//! The bytes that a datacenter with servers sends, by protocol and by server.

use uwasa_core::time::SECOND;
use uwasa_sim_scenario::{Nanos, Scenario, TrafficBound};

use super::metric_table::SERVER_PEAK;
use super::metrics::Verdict;
use crate::observer::{Protocol, Sent};

#[derive(Clone, Debug)]
pub struct Traffic {
    by_protocol: [u64; 3],
    /// What its servers send to other datacenters; `None`: there are none.
    pub(super) wan: Option<u64>,
    /// For each host that can run a server, its bytes in each second.
    servers: Vec<Vec<u64>>,
}

impl Traffic {
    /// `None`: the pool only gossips.
    pub(crate) fn of(pool: &Scenario) -> Option<Self> {
        let servers = if pool.is_wan { pool.nodes.len() } else { pool.servers()?.hosts() as usize };
        Some(Self { by_protocol: [0; 3], wan: None, servers: vec![Vec::new(); servers] })
    }

    pub(crate) fn add(&mut self, now: Nanos, Sent { host, protocol, bytes, .. }: Sent) {
        self.by_protocol[protocol as usize] += bytes as u64;
        if let Some(series) = self.servers.get_mut(host as usize)
            && let Ok(second) = usize::try_from(now / SECOND)
        {
            add_at(series, second, bytes as u64);
        }
    }

    /// Charges the traffic of the WAN pool to the datacenters, whose servers are its nodes in this order.
    pub fn charge_to<'a>(self, datacenters: impl Iterator<Item = &'a mut Self>) {
        let mut nodes = self.servers.into_iter();
        for datacenter in datacenters {
            for (series, wan) in datacenter.servers.iter_mut().zip(&mut nodes) {
                *datacenter.wan.get_or_insert(0) += wan.iter().sum::<u64>();
                wan.into_iter()
                    .enumerate()
                    .for_each(|(second, bytes)| add_at(series, second, bytes));
            }
        }
    }

    pub(super) const fn bytes(&self, protocol: Protocol) -> u64 {
        self.by_protocol[protocol as usize]
    }

    /// The most that one server sent in the whole run.
    pub(super) fn busiest_server(&self) -> Option<u64> {
        self.servers.iter().map(|series| series.iter().sum()).max()
    }

    pub(crate) fn judge(&self, bound: &TrafficBound) -> Verdict {
        let seconds = self.servers.iter().flat_map(|series| series.iter().copied().zip(0_u64..));
        let (peak, second) =
            seconds.filter(|(_, second)| second * SECOND >= bound.after).max().unwrap_or_default();
        Verdict {
            held: peak <= bound.at_most,
            measured: format!("a peak of {peak} B/s at {second} s"),
            at: None,
        }
    }

    /// For each second, the most that one server sent in it.
    pub fn peaks(&self) -> Vec<u64> {
        let seconds = self.servers.iter().map(Vec::len).max().unwrap_or(0);
        let peak = |second| self.servers.iter().filter_map(|it| it.get(second).copied()).max();
        (0..seconds).map(|second| peak(second).unwrap_or(0)).collect()
    }

    /// The most that one server sent in one second.
    pub(super) fn server_peak(&self) -> u64 {
        self.servers.iter().flatten().copied().max().unwrap_or(0)
    }
}

/// Whether an expectation bounds what a server sends in one second.
pub fn is_bounded(pool: &Scenario) -> bool {
    pool.servers().is_some_and(|it| !it.traffic_bounds.is_empty())
        || pool.expects.iter().filter_map(|it| it.figure()).any(|it| it.name.metric == SERVER_PEAK)
}

fn add_at(series: &mut Vec<u64>, second: usize, bytes: u64) {
    if series.len() <= second {
        series.resize(second + 1, 0);
    }
    series[second] += bytes;
}
