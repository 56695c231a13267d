//! The answer to `consul health`: the services, the instances of one service, and their outages.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};
use uwasa_core::collections::Order as _;
use uwasa_core::time::SECOND;

use super::Health;
use super::past::{Beginning, Change, Key, Onset, Past, Record, key_of};
use crate::acl::{Authorizer, Resource};
use crate::entry::folded;
use crate::store::{Observation, Store};

/// The changes of this time are counted.
const HOUR: u64 = 3_600 * SECOND;
/// A new instance is critical until its checks have run. That is no outage, unless it takes this long.
const STARTUP_MAX: u64 = 60 * SECOND;
/// An outage names at most so many causes.
const CAUSES_MAX: usize = 3;

/// What a caller asks about. Its field names are the wire format.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Question {
    /// One service, or with an empty name all of them.
    pub service: String,
    /// The outages of the last so many nanoseconds are listed.
    pub since: Option<u64>,
    /// An instance with a warning counts as out of discovery.
    pub only_passing: bool,
    /// Any server may answer.
    pub is_stale: bool,
}

/// The answer. Its times have the format of RFC 3339.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Report<Outages = Vec<Outage>> {
    /// The server that has answered.
    pub server: String,
    /// The time of the answer.
    pub now: String,
    /// The server knows no earlier change.
    pub known_since: String,
    /// What has happened at that time.
    pub known_since_reason: String,
    /// A backup has just been restored at this time, and what it has changed is not yet among the outages.
    pub restored_at: Option<String>,
    /// The services that were asked for, the worst first.
    pub services: Vec<Service>,
    /// The instances, the worst first, if one service was asked for.
    pub instances: Vec<Instance>,
    /// The outages, the oldest first, if they were asked for.
    pub outages: Outages,
}

/// A service in a [`Report`].
#[derive(Default, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Service {
    /// Its name.
    pub name: String,
    /// How many instances it has.
    pub instances: u64,
    /// How many of them DNS offers.
    pub healthy: u64,
    /// How often its instances have changed in the last hour.
    pub changes: u64,
    /// The time of the last change, if one is known.
    pub last_change: Option<String>,
    /// Up to this time, changes of an instance with very many have been dropped.
    pub incomplete_until: Option<String>,
}

/// An instance in a [`Report`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Instance {
    /// The name of its node.
    pub node: String,
    /// Its id.
    #[serde(rename = "ServiceID")]
    pub id: String,
    /// Its present health.
    pub status: Health,
    /// The reason for that; empty if it is passing.
    pub why: String,
    /// How often it has changed in the last hour.
    pub changes: u64,
    /// The time of the last change, if one is known.
    pub last_change: Option<String>,
}

/// A time in which DNS did not offer an instance.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Outage {
    /// The name of the service.
    pub service: String,
    /// The name of the node.
    pub node: String,
    /// The id of the instance.
    #[serde(rename = "ServiceID")]
    pub id: String,
    /// `None`: it began before what the server knows.
    pub start: Option<String>,
    /// `None`: it has not ended.
    pub end: Option<String>,
    /// How long it is known to have lasted.
    pub seconds: f64,
    /// Its causes, in their order.
    pub why: String,
}

/// A service while it is being counted.
#[derive(Default)]
struct Tally<'a> {
    name: &'a str,
    instances: u64,
    healthy: u64,
    changes: u64,
    last_change: Option<u64>,
    incomplete_until: Option<u64>,
}

/// The outages of a report. Each is described only while it is written, because all descriptions together take many times the
/// memory of the changes behind them.
pub(crate) struct OutageList<'a> {
    reporter: Reporter<'a>,
    /// The oldest first.
    recorded: Vec<RecordedOutage<'a>>,
}

struct RecordedOutage<'a> {
    key: &'a Key,
    record: &'a Record,
    /// The positions of its changes in the record.
    changes: Range<usize>,
}

impl Serialize for OutageList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let reporter = &self.reporter;
        let describe = |RecordedOutage { key, record, changes }: &RecordedOutage<'_>| {
            let causes = Vec::from_iter(record.changes.range(changes.clone()));
            let end = record.changes.get(changes.end).map(|change| change.at);
            reporter.outage(record.names(key), &key[2], &causes, end)
        };
        let lacks_records = reporter.question.since.is_some()
            && matches!(reporter.past.beginning, Beginning::Memory | Beginning::Behind);
        let forgotten = lacks_records.then(|| reporter.forgotten_outages()).into_iter().flatten();
        serializer.collect_seq(forgotten.chain(self.recorded.iter().map(describe)))
    }
}

#[derive(Clone, Copy)]
struct Reporter<'a> {
    past: &'a Past,
    store: &'a Store,
    question: &'a Question,
    caller: &'a Authorizer,
    now: u64,
    timestamp: fn(Duration) -> String,
}

impl Past {
    /// Answers a caller at a time since 1970, for the server of this name.
    pub(crate) fn report<'a>(
        &'a self,
        store: &'a Store,
        (question, caller): (&'a Question, &'a Authorizer),
        server: &str,
        (now, timestamp): (u64, fn(Duration) -> String),
    ) -> Report<OutageList<'a>> {
        let reporter = Reporter { past: self, store, question, caller, now, timestamp };
        Report {
            server: server.to_owned(),
            now: reporter.time(now),
            known_since: reporter.time(self.known_since),
            known_since_reason: match self.beginning {
                Beginning::Start => format!("the start of {server}"),
                Beginning::Snapshot => format!("when {server} caught up from a snapshot"),
                Beginning::Memory => format!("because {server} has no memory for older changes"),
                Beginning::Behind => {
                    format!("because {server} has not caught up with a leader yet")
                }
            },
            restored_at: self.restored_at.map(|at| reporter.time(at)),
            services: reporter.services(),
            instances: if question.service.is_empty() { Vec::new() } else { reporter.instances() },
            outages: OutageList {
                reporter,
                recorded: question
                    .since
                    .map(|it| reporter.recorded_outages(it))
                    .unwrap_or_default(),
            },
        }
    }
}

impl<'a> Reporter<'a> {
    fn time(&self, at: u64) -> String {
        (self.timestamp)(Duration::from_nanos(at))
    }

    fn may_read(&self, service: &str, node: &str) -> bool {
        self.caller.allows(Resource::Service.read(service))
            && self.caller.allows(Resource::Node.read(node))
    }

    /// The records that were asked for and that the caller may read.
    fn records(&self) -> impl Iterator<Item = (&'a Key, &'a Record)> {
        let first = key_of(&self.question.service, "", "");
        let service = first[0].clone();
        let from_first = self.past.records.range::<_, Key>(first..);
        from_first
            .map(|(key, record)| (&**key, &**record))
            .take_while(move |(key, _)| service.is_empty() || key[0] == service)
            .filter(|(key, record)| {
                let [service, node] = record.names(key);
                self.may_read(service, node)
            })
    }

    /// Whether a deregistered instance is still listed.
    fn is_recent(&self, record: &Record) -> bool {
        self.now.saturating_sub(record.last_at()) <= self.question.since.unwrap_or(0).max(HOUR)
    }

    fn changes_in_last_hour(&self, record: &Record) -> u64 {
        record.changes_since(self.now.saturating_sub(HOUR)).count() as u64
    }

    fn services(&self) -> Vec<Service> {
        let (store, wanted) = (self.store, folded(&self.question.service));
        let mut tallies: BTreeMap<String, Tally<'_>> = BTreeMap::new();
        let mut count = |name: &'a str, health: Health| {
            let tally = tallies.entry(folded(name)).or_insert(Tally { name, ..Tally::default() });
            tally.instances += 1;
            tally.healthy += u64::from(health.is_offered(self.question.only_passing));
        };
        if wanted.is_empty() {
            // Instances come node by node, so the right to each node is judged once.
            let mut node = ("", false);
            for (row, health) in store.health_of_instances() {
                if node.0 != row.node {
                    let may_read = |name| self.caller.allows(Resource::Node.read(name));
                    let found = store.nodes().get(&row.node);
                    node = (&row.node, found.is_some_and(|it| may_read(&it.node.name)));
                }
                if node.1 && self.caller.allows(Resource::Service.read(&row.service.name)) {
                    count(&row.service.name, health);
                }
            }
        } else {
            self.present().for_each(|(name, seen)| count(name, seen.condition.health));
        }
        for (key, record) in self.records() {
            if self.is_recent(record) && !tallies.contains_key(&*key[0]) {
                let [name, _] = record.names(key);
                tallies.insert(key[0].to_string(), Tally { name, ..Tally::default() });
            }
            let Some(tally) = tallies.get_mut(&*key[0]) else { continue };
            tally.changes += self.changes_in_last_hour(record);
            tally.last_change = tally.last_change.max(last_change(record));
            let first = record.changes.front().filter(|_| record.is_trimmed);
            tally.incomplete_until = tally.incomplete_until.max(first.map(|it| it.at));
        }
        let mut tallies = Vec::from_iter(tallies.into_values());
        // A service that was deregistered comes after those with failing instances, because it may have been retired on purpose.
        let share = |it: &Tally<'_>| {
            (it.healthy << 32).checked_div(it.instances).unwrap_or(u32::MAX.into())
        };
        tallies.order_by_key(|it| (share(it), Reverse(it.changes)));
        let service = |it: Tally<'_>| Service {
            name: it.name.to_owned(),
            instances: it.instances,
            healthy: it.healthy,
            changes: it.changes,
            last_change: it.last_change.map(|at| self.time(at)),
            incomplete_until: it.incomplete_until.map(|at| self.time(at)),
        };
        tallies.into_iter().map(service).collect()
    }

    /// The instances of the service that was asked for, each with the spelling of that name.
    fn present(&self) -> impl Iterator<Item = (&'a str, Observation)> {
        let store = self.store;
        let rows = store.services().named(&self.question.service);
        rows.flat_map(move |row| {
            store.observe(&row.node, [row].into_iter()).map(|seen| (&*row.service.name, seen))
        })
        .filter(|(_, seen)| self.may_read(&seen.service, &seen.node))
    }

    fn instances(&self) -> Vec<Instance> {
        let instance = |node: &str,
                        id: &str,
                        (status, why): (Health, &str),
                        record: Option<&Record>| Instance {
            node: node.to_owned(),
            id: id.to_owned(),
            status,
            why: why.to_owned(),
            changes: record.map_or(0, |it| self.changes_in_last_hour(it)),
            last_change: record.and_then(last_change).map(|at| self.time(at)),
        };
        let mut all = Vec::new();
        for (_, Observation { service, node, id, condition, .. }) in self.present() {
            let record = self.past.records.get(&key_of(&service, &node, &id));
            all.push(instance(
                &node,
                &id,
                (condition.health, &condition.why),
                record.map(|it| &**it),
            ));
        }
        all.order_by_key(|it| Reverse(it.status));
        for (key, record) in self.records().filter(|(_, record)| self.is_recent(record)) {
            let [service, node] = record.names(key);
            if let Some(gone) = self.store.observe_removed(node, &key[2], service) {
                let condition = (Health::Deregistered, &*gone.condition.why);
                all.push(instance(node, &key[2], condition, Some(record)));
            }
        }
        all
    }

    fn recorded_outages(&self, span: u64) -> Vec<RecordedOutage<'a>> {
        let is_out = |it: &Change| !it.condition.health.is_offered(self.question.only_passing);
        let since = self.now.saturating_sub(span);
        let mut all = Vec::new();
        for (key, record) in self.records() {
            let changes = &record.changes;
            let mut after = 0;
            while let Some(start) = (after..changes.len()).find(|at| is_out(&changes[*at])) {
                after = start + changes.range(start..).take_while(|it| is_out(it)).count();
                let (first, last) = (&changes[start], &changes[after - 1]);
                let end = changes.get(after).map(|it| it.at);
                let is_startup = first.onset == Onset::Registration
                    && end.is_some_and(|end| end - first.at < STARTUP_MAX);
                // An instance that was retired must not appear in every later report.
                let lasts_until =
                    if last.condition.health == Health::Deregistered { last.at } else { self.now };
                if !is_startup && end.unwrap_or(lasts_until) >= since {
                    all.push(RecordedOutage { key, record, changes: start..after });
                }
            }
        }
        all.order_by_key(|it| it.record.changes[it.changes.start].at);
        all
    }

    /// The outages that still last, although the server has no record of them.
    fn forgotten_outages(&self) -> impl Iterator<Item = Outage> {
        let (store, wanted) = (self.store, folded(&self.question.service));
        let out = store.health_of_instances().filter(move |(row, health)| {
            !health.is_offered(self.question.only_passing)
                && (wanted.is_empty() || wanted == folded(&row.service.name))
                && !self.past.records.contains_key(&key_of(
                    &row.service.name,
                    &row.node,
                    &row.service.id,
                ))
        });
        let out = out.flat_map(move |(row, _)| store.observe(&row.node, [row].into_iter()));
        out.filter(|it| self.may_read(&it.service, &it.node)).map(|it| {
            let change = Change {
                at: self.past.known_since,
                onset: Onset::Earlier,
                condition: it.condition,
            };
            self.outage([&it.service, &it.node], &it.id, &[&change], None)
        })
    }

    fn outage(
        &self,
        [service, node]: [&str; 2],
        id: &str,
        causes: &[&Change],
        end: Option<u64>,
    ) -> Outage {
        let mut whys: Vec<&str> = causes.iter().map(|it| &*it.condition.why).collect();
        if whys.len() > CAUSES_MAX {
            whys.splice(CAUSES_MAX - 1..whys.len() - 1, ["…"]);
        }
        let first = causes[0];
        let length = Duration::from_nanos(end.unwrap_or(self.now).saturating_sub(first.at));
        Outage {
            service: service.to_owned(),
            node: node.to_owned(),
            id: id.to_owned(),
            start: (first.onset != Onset::Earlier).then(|| self.time(first.at)),
            end: end.map(|at| self.time(at)),
            seconds: (length.as_secs_f64() * 1_000.0).round() / 1_000.0,
            why: whys.join("; then "),
        }
    }
}

fn last_change(record: &Record) -> Option<u64> {
    record.changes_since(0).next().map(|it| it.at)
}
