//! Turns the good and bad results of single clients into the outages of their zones.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::{Measure, Nanos, NodeIndex, Scale};

use crate::results::metrics::impact::{InstanceOutage, Outage, Zone};
use crate::results::metrics::{Latencies, Requests};

/// What is wrong with a result.
#[derive(Clone, Copy, Default)]
pub(super) struct Symptom<'a> {
    pub(super) instance: Option<NodeIndex>,
    pub(super) error: Option<&'a str>,
}

/// A request that has ended with an answer, an error or a timeout.
#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) began: Nanos,
    pub(super) took: Option<Nanos>,
    pub(super) has_failed: bool,
}

/// A period in which one client had only bad results.
#[derive(Debug)]
struct Span {
    from: Nanos,
    until: Nanos,
    /// The instances in the first and in the latest bad result.
    instances: Option<[NodeIndex; 2]>,
    /// The instances about which the latest answer was wrong, each with the time since when.
    wrong_since: BTreeMap<NodeIndex, Nanos>,
    /// The instances about which answers are right again, each with the start and the end of its wrong answers.
    corrected: Vec<(NodeIndex, Nanos, Nanos)>,
    error: String,
    /// The latest requests had no result at all, so `until` is the end of the known outage.
    unknown: bool,
    /// The client has had an error or a wrong answer, and has not merely waited.
    has_failed: bool,
}

impl Span {
    /// The period of each instance within the span, for the client on `client`.
    fn by_instance(&self, client: NodeIndex, unresolved: bool) -> Vec<InstanceOutage> {
        let corrected = self.corrected.iter().map(|it| (*it, false));
        let last = self.wrong_since.iter().map(|(it, at)| ((*it, *at, self.until), unresolved));
        corrected
            .chain(last)
            .filter(|((.., until), _)| *until >= self.from)
            .map(|((instance, from, until), unresolved)| InstanceOutage {
                instance,
                host: client,
                from: from.max(self.from) / 1_000,
                until: until / 1_000,
                unresolved,
            })
            .collect()
    }
}

/// Whose results a track follows.
#[derive(Clone, Copy, Debug)]
struct Owner {
    measure: Measure,
    service: Option<u32>,
    host: NodeIndex,
    client: u32,
}

/// One measure of one client.
#[derive(Debug)]
pub(super) struct Track {
    owner: Owner,
    /// The time of its first good result. Until then, the cluster may still bootstrap and register its services.
    proven: Option<Nanos>,
    open: Option<Box<Span>>,
    /// The longest that it has waited for a good result without an error.
    slowest: Nanos,
    /// The requests before its first good result, by the measure of their latency. They count if it never has one.
    startup: Option<Box<(Measure, Requests)>>,
}

impl Track {
    pub(super) const fn new(
        measure: Measure,
        service: Option<u32>,
        host: NodeIndex,
        client: u32,
    ) -> Self {
        Self {
            owner: Owner { measure, service, host, client },
            proven: None,
            open: None,
            slowest: 0,
            startup: None,
        }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) const fn is_proven(&self) -> bool {
        self.proven.is_some()
    }

    /// A bad result that covers this period.
    pub(super) fn suffer(&mut self, from: Nanos, until: Nanos, symptom: Symptom<'_>) {
        let span = self.open.get_or_insert_with(|| {
            let error = symptom.error.unwrap_or_default().to_owned();
            Box::new(Span {
                from,
                until,
                instances: None,
                wrong_since: BTreeMap::new(),
                corrected: Vec::new(),
                error,
                unknown: false,
                has_failed: false,
            })
        });
        (span.until, span.unknown) = (until, false);
        span.has_failed |= symptom.error.is_some() || symptom.instance.is_some();
        if let Some(instance) = symptom.instance {
            span.instances.get_or_insert([instance; 2])[1] = instance;
        }
    }

    /// An answer at `at` that is wrong about these instances, which ascend.
    pub(super) fn get_wrong_answer(&mut self, at: Nanos, instances: &[NodeIndex]) {
        let known_until = self.open.as_ref().filter(|it| it.unknown).map_or(at, |it| it.until);
        self.suffer(at, at, Symptom { instance: instances.first().copied(), error: None });
        let Some(span) = self.open.as_deref_mut() else { return };
        let corrected =
            span.wrong_since.extract_if(.., |it, _| instances.binary_search(it).is_err());
        span.corrected.extend(corrected.map(|(instance, from)| (instance, from, known_until)));
        for instance in instances {
            span.wrong_since.entry(*instance).or_insert(at);
        }
    }

    /// A request that began at `at` got no result. The span goes on only if the next result is bad too.
    pub(super) fn lose_sight(&mut self, at: Nanos) {
        if let Some(span) = self.open.as_mut().filter(|span| !span.unknown) {
            (span.until, span.unknown) = (span.until.max(at), true);
        }
    }
}

/// The finished requests and spans of all clients.
#[derive(Debug)]
pub(super) struct Collector {
    zones: Vec<Zone>,
    zone_of: Vec<u16>,
    pub(super) first_fault: Nanos,
    /// With each span, whether it is unresolved.
    spans: Vec<(Owner, Span, bool)>,
    /// The longest that an agent holds a request while it looks for a leader.
    held_max: Nanos,
    /// The zones and measures that have had a result.
    sampled: BTreeSet<(u16, Measure)>,
    pub(super) latencies: Latencies,
}

impl Collector {
    pub(super) fn new(
        zones: Vec<Zone>,
        zone_of: Vec<u16>,
        first_fault: Option<Nanos>,
        held_max: Nanos,
        duration: Nanos,
    ) -> Self {
        Self {
            zones,
            zone_of,
            first_fault: first_fault.unwrap_or(Nanos::MAX),
            spans: Vec::new(),
            held_max,
            sampled: BTreeSet::new(),
            latencies: Latencies::new(duration),
        }
    }

    pub(super) fn zone_of(&mut self, host: NodeIndex) -> &mut Zone {
        &mut self.zones[usize::from(self.zone_of[host as usize])]
    }

    fn end_of_startup(&self, track: &Track) -> Nanos {
        track.proven.map_or(self.first_fault, |at| at.min(self.first_fault))
    }

    /// Whether a request of an open loop began during the startup, which a later one has ended.
    pub(super) fn is_left_over(&self, track: &Track, began: Nanos) -> bool {
        track.is_proven() && began < self.end_of_startup(track)
    }

    /// Counts a request under the measure of its latency, unless it began during the client's startup.
    pub(super) fn count(&mut self, track: &mut Track, measure: Measure, request: Request) {
        let Request { began, took, has_failed } = request;
        let micros = took.map(|it| it / 1_000);
        if began >= self.end_of_startup(track) {
            self.zone_of(track.owner.host)
                .requests
                .entry(measure)
                .or_default()
                .add(micros, has_failed);
            took.into_iter().for_each(|took| self.latencies.add(measure, began, took, has_failed));
        } else if !track.is_proven() {
            let startup =
                track.startup.get_or_insert_with(|| Box::new((measure, Requests::default())));
            startup.1.add(micros, has_failed);
        }
    }

    /// The client has a good result at `at`.
    pub(super) fn recover(&mut self, track: &mut Track, at: Nanos) {
        if let Some(span) = track.open.as_mut().filter(|span| !span.unknown) {
            span.until = at;
            if track.proven.is_some() && !span.has_failed {
                track.slowest = track.slowest.max(at.saturating_sub(span.from));
            }
        }
        track.startup = None;
        self.interrupt(track);
        track.proven.get_or_insert(at);
    }

    /// The bad results end with the last one.
    pub(super) fn interrupt(&mut self, track: &mut Track) {
        let Some(mut span) = track.open.take() else { return };
        // Startup is no outage, but a fault that prolongs it is.
        span.from = span.from.max(self.end_of_startup(track));
        if span.from <= span.until {
            self.spans.push((track.owner, *span, false));
        }
    }

    /// The run is over. A startup that never ended counts in full, and so do its requests.
    ///
    /// A request that is merely under way counts with its wait so far, and is no outage without an end. It is under way until
    /// it has waited longer than an agent holds it, and more than twice as long as the client's slowest good one.
    pub(super) fn abandon(&mut self, track: Track) {
        let Track { owner, proven, open, slowest, startup } = track;
        if let Some((measure, requests)) = startup.map(|it| *it) {
            let counted = self.zone_of(owner.host).requests.entry(measure).or_default();
            *counted = Requests::merged([&*counted, &requests].into_iter());
        }
        if proven.is_some() {
            self.sampled.insert((self.zone_of[owner.host as usize], owner.measure));
        }
        let Some(span) = open else { return };
        let is_under_way = proven.is_some()
            && !span.has_failed
            && span.until.saturating_sub(span.from) <= self.held_max.max(slowest.saturating_mul(2));
        self.spans.push((owner, *span, !is_under_way));
    }

    /// Merges the spans that overlap within a zone. `services`: their names.
    pub(super) fn finish(self, services: &[String]) -> (Vec<Zone>, Vec<Outage>) {
        let Self { mut zones, zone_of, mut spans, mut sampled, .. } = self;
        sampled.extend(spans.iter().map(|(it, ..)| (zone_of[it.host as usize], it.measure)));
        (0..)
            .zip(&mut zones)
            .for_each(|(index, zone)| mark_unsampled(zone, &|it| sampled.contains(&(index, it))));
        let mut affected = BTreeSet::new();
        let group = |it: &Owner| (zone_of[it.host as usize], it.measure, it.service);
        spans.order_by_key(|(owner, span, _)| (group(owner), span.from));
        let mut outages: Vec<Outage> = Vec::new();
        let (mut current, mut clients) = (None, BTreeSet::new());
        for (owner, span, unresolved) in spans {
            let (from, until) = (span.from / 1_000, span.until / 1_000);
            let mut outage = Outage {
                zone: group(&owner).0,
                measure: owner.measure,
                service: owner.service.map(|it| services[it as usize].clone()).unwrap_or_default(),
                from,
                until,
                unresolved,
                clients: 0,
                longest: until - from,
                host: owner.host,
                instance: span.instances.map(|[first, _]| first),
                last_instance: span.instances.map(|[_, last]| last),
                instances: span.by_instance(owner.host, unresolved),
                error: span.error,
            };
            if !outage.is_negligible() && affected.insert(owner.client) {
                zones[usize::from(outage.zone)].affected += 1;
            }
            let same = current.replace(group(&owner)) == Some(group(&owner));
            match outages.pop_if(|last| same && last.until >= from) {
                Some(last) => outage = merged(last, outage),
                None => clients.clear(),
            }
            clients.insert(owner.client);
            outage.clients = u32::try_from(clients.len()).unwrap_or(u32::MAX);
            outages.push(outage);
        }
        for outage in &mut outages {
            keep_longest_of_each(&mut outage.instances);
        }
        outages.order_by_key(|outage| outage.from);
        (zones, outages)
    }
}

/// Notes the outages that no client of the zone had a result for. Without any result, no client can be called unaffected.
fn mark_unsampled(zone: &mut Zone, is_sampled: &dyn Fn(Measure) -> bool) {
    let has_results = zone.measures.iter().any(|it| is_sampled(*it));
    let lacks = |it: &Measure| {
        let is_of_clients = it.scale() == Scale::Outage && *it != Measure::LockHandover;
        is_of_clients && !is_sampled(*it) || *it == Measure::ClientsAffected && !has_results
    };
    zone.unsampled = zone.measures.iter().copied().filter(lacks).collect();
}

/// Covers both, and describes the client that suffered longer.
fn merged(mut earlier: Outage, mut later: Outage) -> Outage {
    let mut instances = std::mem::take(&mut earlier.instances);
    instances.append(&mut later.instances);
    let (from, until) = (earlier.from, earlier.until.max(later.until));
    let unresolved = earlier.unresolved || later.unresolved;
    let worse = if later.longest > earlier.longest { later } else { earlier };
    Outage { from, until, unresolved, instances, ..worse }
}

/// Of the clients that were wrong about one instance at the same time, keeps the one that was wrong for longest.
/// A single period is dropped, because the outage itself describes it.
fn keep_longest_of_each(periods: &mut Vec<InstanceOutage>) {
    periods.order_by_key(|it| (it.instance, it.from));
    periods.dedup_by(|next, kept| {
        let overlaps = next.instance == kept.instance && next.from <= kept.until;
        if overlaps && next.until - next.from > kept.until - kept.from {
            *kept = *next;
        }
        overlaps
    });
    periods.order_by_key(|it| it.from);
    if periods.len() == 1 {
        periods.clear();
    }
    periods.shrink_to_fit();
}
