//! Turns the good and bad results of single clients into the outages of their zones.

use std::collections::BTreeSet;

use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::{Measure, Nanos, NodeIndex};

use crate::results::metrics::impact::{Outage, Zone};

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
    error: String,
    /// The latest requests had no result at all, so `until` is the end of the known outage.
    unknown: bool,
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
}

impl Track {
    pub(super) const fn new(
        measure: Measure,
        service: Option<u32>,
        host: NodeIndex,
        client: u32,
    ) -> Self {
        Self { owner: Owner { measure, service, host, client }, proven: None, open: None }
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
            Box::new(Span { from, until, instances: None, error, unknown: false })
        });
        (span.until, span.unknown) = (until, false);
        if let Some(instance) = symptom.instance {
            span.instances.get_or_insert([instance; 2])[1] = instance;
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
}

impl Collector {
    pub(super) fn new(zones: Vec<Zone>, zone_of: Vec<u16>, first_fault: Option<Nanos>) -> Self {
        Self { zones, zone_of, first_fault: first_fault.unwrap_or(Nanos::MAX), spans: Vec::new() }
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
    pub(super) fn count(&mut self, track: &Track, measure: Measure, request: Request) {
        if request.began >= self.end_of_startup(track) {
            let requests = self.zone_of(track.owner.host).requests.entry(measure).or_default();
            requests.add(request.took.map(|it| it / 1_000), request.has_failed);
        }
    }

    /// The client has a good result at `at`.
    pub(super) fn recover(&mut self, track: &mut Track, at: Nanos) {
        if let Some(span) = track.open.as_mut().filter(|span| !span.unknown) {
            span.until = at;
        }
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

    /// The run is over. A startup that never ended counts in full.
    pub(super) fn abandon(&mut self, track: Track) {
        self.spans.extend(track.open.map(|span| (track.owner, *span, true)));
    }

    /// Merges the spans that overlap within a zone. `services`: their names.
    pub(super) fn finish(self, services: &[String]) -> (Vec<Zone>, Vec<Outage>) {
        let Self { mut zones, zone_of, mut spans, .. } = self;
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
        outages.order_by_key(|outage| outage.from);
        (zones, outages)
    }
}

/// Covers both, and describes the client that suffered longer.
fn merged(earlier: Outage, later: Outage) -> Outage {
    let (from, until) = (earlier.from, earlier.until.max(later.until));
    let unresolved = earlier.unresolved || later.unresolved;
    let worse = if later.longest > earlier.longest { later } else { earlier };
    Outage { from, until, unresolved, ..worse }
}
