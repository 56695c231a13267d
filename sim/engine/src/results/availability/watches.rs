//! The outages of watchers: their queries fail, or do not deliver a committed change.
//!
//! A blocking query is silent both while it works and while its agent holds it for want of a leader. Its length tells the two
//! apart, and the times at which its host lost and regained the quorum tell where within it an outage began or ended.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Measure, Nanos, NodeIndex, Servers, Watched};

use super::outages::{Collector, Request, Symptom, Track};
use super::{SLOW, failure, held_max};
use crate::fact::{Moment, ServerFact, Version, Watch};

#[derive(Debug)]
pub(super) struct Watches {
    /// A query that blocks for longer has reached a server.
    held_max: Nanos,
    /// The committed versions of each target with their times, by ascending index.
    changes: BTreeMap<Watched, Vec<(Version, Nanos)>>,
    /// For each host, whether it reaches a quorum, and since when that is so.
    quorum: Vec<(bool, Nanos)>,
    /// By host and client.
    tracks: BTreeMap<(NodeIndex, u32), Track>,
    /// The watchers whose query has failed while they lacked a change, and since when they lack it.
    behind: BTreeMap<(NodeIndex, u32), Nanos>,
}

impl Watches {
    pub(super) fn new(plan: &Servers, hosts: usize) -> Self {
        Self {
            held_max: held_max(plan),
            changes: BTreeMap::new(),
            quorum: vec![(false, 0); hosts],
            tracks: BTreeMap::new(),
            behind: BTreeMap::new(),
        }
    }

    /// Follows the ground truth.
    pub(super) fn observe(&mut self, Moment { at, node }: Moment, fact: &ServerFact) {
        if let ServerFact::ReachesQuorum(reaches) = fact {
            self.quorum[node as usize] = (*reaches, at);
        } else if let ServerFact::Changed { target, version } = fact {
            let changes = self.changes.entry(*target).or_default();
            // A new cluster starts its indexes again.
            changes.truncate(changes.partition_point(|(it, _)| it.index < version.index));
            if changes.last().map_or(0, |(it, _)| it.content) != version.content {
                changes.push((*version, at));
            }
        }
    }

    /// The oldest change that the watcher lacks: its index, and when it was committed.
    fn awaited(&self, watch: &Watch) -> Option<(u64, Nanos)> {
        let changes = self.changes.get(&watch.target)?;
        let (version, at) =
            changes.get(changes.partition_point(|(it, _)| it.index <= watch.index))?;
        Some((version.index, *at))
    }

    /// Judges the end of a query on a host whose clients have run `since` then.
    pub(super) fn judge(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        since: Nanos,
        collector: &mut Collector,
    ) {
        let ServerFact::WatchEnded { watch, result, version } = fact else { return };
        let (began, error) = (watch.began.max(since), failure(result));
        // The first query does not block.
        let awaited = if watch.index == 0 { Some((0, began)) } else { self.awaited(watch) };
        let due = awaited.map(|(_, committed)| committed.max(began));
        let is_delivered = awaited.zip(*version).is_some_and(|((index, _), it)| it.index >= index);
        let new = || Track::new(Measure::WatchesUnavailable, None, node, watch.client);
        let track = self.tracks.entry((node, watch.client)).or_insert_with(new);
        // Updates count, not queries: a watcher repeats a failed query many times a second, and a good one lasts minutes.
        match due {
            Some(due) if is_delivered => {
                let behind = self.behind.remove(&(node, watch.client));
                let (took, has_failed) = (Some(at - behind.unwrap_or(due)), behind.is_some());
                let request = Request { began: behind.unwrap_or(began), took, has_failed };
                collector.count(track, Measure::WatchLatency, request);
            }
            Some(due) if error.is_some() => {
                _ = self.behind.entry((node, watch.client)).or_insert(due)
            }
            _ => {}
        }

        let (reaches, changed) = self.quorum[node as usize];
        let lag = due.filter(|due| at - due >= SLOW || (track.is_open() && *due == began));
        let failed =
            error.map(|_| if reaches { at.min(began + watch.wait) } else { changed.max(began) });
        let trouble = lag.into_iter().chain(failed).min();
        let held_until = began.saturating_add(self.held_max);
        let has_worked = trouble.unwrap_or(at) > held_until
            || (trouble.is_none() && (version.is_some() || reaches));
        if has_worked {
            let regained = Some(changed).filter(|it| reaches && (began..held_until).contains(it));
            collector.recover(track, regained.unwrap_or(began));
        }
        if trouble.is_some() || track.is_open() {
            track.suffer(trouble.unwrap_or(began), at, Symptom { instance: None, error });
        }
        if is_delivered {
            collector.recover(track, at);
        }
    }

    /// The clients on `host` stop.
    pub(super) fn interrupt(&mut self, host: NodeIndex, collector: &mut Collector) {
        for (key, track) in self.tracks.range_mut((host, 0)..=(host, u32::MAX)) {
            count_undelivered(track, self.behind.remove(key), collector);
            collector.interrupt(track);
        }
    }

    pub(super) fn finish(self, collector: &mut Collector) {
        for (key, mut track) in self.tracks {
            count_undelivered(&mut track, self.behind.get(&key).copied(), collector);
            collector.abandon(track);
        }
    }
}

fn count_undelivered(track: &mut Track, behind: Option<Nanos>, collector: &mut Collector) {
    if let Some(began) = behind {
        collector.count(
            track,
            Measure::WatchLatency,
            Request { began, took: None, has_failed: true },
        );
    }
}
