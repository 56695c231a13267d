//! What became of each event, and how long those that were sent during a cut took to the nodes to which they had a path.

use uwasa_sim_base::{count, reached, seconds};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use super::analytic::{push_pull_period, transmit_limit};
use super::metrics::{EventSpread, SeedResult};

pub struct CutEvent<'a> {
    pub event: &'a EventSpread,
    /// `None`: it is no member.
    pub sender: Option<NodeIndex>,
    /// Until all nodes had it that its sender could reach; `None`: never.
    pub time: Option<Nanos>,
    /// When all links were back; `None`: never.
    pub repair: Option<Nanos>,
}

/// Those of one run, in order of sending.
pub fn cut_events(result: &SeedResult) -> Vec<CutEvent<'_>> {
    let membership = &result.membership;
    let Some(cuts) = &membership.splits else { return Vec::new() };
    let mut all = Vec::new();
    let events = result.events.iter().zip(&membership.senders);
    for ((event, &sender), near) in events.zip(&membership.reachable) {
        if cuts.is_cut_at(event.sent_at) {
            let (delays, audience) = near
                .as_ref()
                .map_or((&event.delays, event.audience), |it| (&it.delays, it.audience));
            let (time, repair) =
                (reached(delays, audience, 1_000), cuts.repair_after(event.sent_at));
            all.push(CutEvent { event, sender, time, repair });
        }
    }
    all
}

/// Where an event stood at the end of the run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// All live nodes had it.
    Arrived,
    /// Only a cut kept it from the nodes that lacked it.
    HeldBack,
    /// A live node had it, and the run ended too soon after its last progress to say that the others would not get it.
    Travelling,
    Lost,
}

/// One for each event of a run, in order of sending.
pub fn fates(pool: &Scenario, run: &SeedResult) -> Vec<Fate> {
    let (config, it) = (&pool.config, &run.membership);
    // Gossip stops at its limit of transmissions. The probe interval allows for the latency, which is below it in a working cluster.
    let rounds = f64::from(transmit_limit(config.retransmit_mult, pool.members_len()));
    let gossip =
        rounds * config.gossip_interval.as_secs_f64() + config.probe_interval.as_secs_f64();
    let push_pull =
        push_pull_period(config.push_pull_interval.as_secs_f64(), count(pool.members().len()));
    let repairs = it.splits.iter().flat_map(|it| it.cuts.iter().skip(1).step_by(2));
    let repair = repairs.copied().filter(|at| *at < pool.duration).max();
    let fate = |(index, event): (usize, &EventSpread)| {
        let received = event.coalescing.as_ref().and_then(|it| it.received.as_ref());
        let is_cut_off = it.held_back.get(index) == Some(&true);
        // A node that gossip has missed gets the event with its next push/pull, if it is in touch with the others.
        let patience = if run.scalars.exact_since.is_some() { gossip + push_pull } else { gossip };
        let is_recent = |at: &Nanos| {
            !is_cut_off
                && seconds(pool.duration.saturating_sub(repair.unwrap_or(0).max(*at))) < patience
        };
        // An event that did not cross while the network was whole is not held back, whichever cut comes later.
        if is_cut_off && repair.is_none_or(|at| at < event.sent_at) {
            Fate::HeldBack
        } else if reached(received.unwrap_or(&event.delays), event.audience, 1_000).is_some() {
            Fate::Arrived
        } else if it.last_progress.get(index).and_then(Option::as_ref).is_some_and(is_recent) {
            Fate::Travelling
        } else {
            Fate::Lost
        }
    };
    run.events.iter().enumerate().map(fate).collect()
}
