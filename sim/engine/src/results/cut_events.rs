//! The events that were sent while a link was cut, and how long each took to the nodes to which it had a path.

use uwasa_sim_base::reached;
use uwasa_sim_scenario::{Nanos, NodeIndex};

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
