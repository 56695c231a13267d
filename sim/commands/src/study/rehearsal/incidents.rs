//! The fixed list of incidents, each as the text of a scenario and the figures that say what users would see.

use toml::Value;
use uwasa_core::text::shown;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_sim_base::counted;
use uwasa_sim_scenario::{Nanos, format_duration};

use super::cluster::{Cluster, Column, Newcomers};
use super::questions::{self as ask, Question};
use super::zones::{self, Zone};
use crate::study::scenario_text::{evenly, integer, pair, table};

/// When an incident begins. By then the writers have connections, and a real run has settled.
const BEGIN: Nanos = 5 * SECOND;
const MINUTE: Nanos = 60 * SECOND;
/// How long each host is down in a rolling restart.
const REBOOT: Nanos = 2 * SECOND;
/// The most clients that write during an incident.
const WRITERS: usize = 2;
/// The mean pause between the writes of one client. Writes take most of the CPU time of a small cluster.
const WRITE_PAUSE: Nanos = 500 * MILLISECOND;

pub(crate) struct Incident {
    /// What happens. `{}` stands for the zones.
    words: String,
    /// The zones that are alike; the first is the one that is played.
    pub(crate) zones: Vec<String>,
    /// The name of its files, without their ending.
    stem: String,
    duration: Nanos,
    /// How long the run lasts after the moment from which its times count.
    pub(super) watched: Nanos,
    newcomers: Option<Newcomers>,
    faults: Vec<Value>,
    work: Vec<Value>,
    /// The servers that are gone for good.
    pub(super) servers_lost: usize,
    /// The most important one comes first.
    pub(super) questions: Vec<&'static Question>,
}

impl Incident {
    /// An incident without a fault that is watched from [`BEGIN`] on.
    fn new(stem: &str, words: &str, watched: Nanos, question: &'static Question) -> Self {
        Self {
            words: words.into(),
            zones: Vec::new(),
            stem: stem.into(),
            duration: BEGIN + watched,
            watched,
            newcomers: None,
            faults: Vec::new(),
            work: Vec::new(),
            servers_lost: 0,
            questions: vec![question],
        }
    }

    /// Adds a fault that begins at [`BEGIN`].
    fn with<const N: usize>(mut self, keys: [(&str, Value); N]) -> Self {
        let mut fault = table(keys);
        fault.as_table_mut().map(|it| it.insert("at".into(), time(BEGIN)));
        self.faults.push(fault);
        self
    }

    /// The same about a group of zones.
    fn of(self, group: &[&Zone]) -> Self {
        let zones = group.iter().map(|it| shown(&it.name, "").into_owned()).collect();
        Self { zones, stem: format!("{}-{}", group[0].stem(), self.stem), ..self }
    }

    /// What happens, with these words for the zones.
    pub(crate) fn label_with(&self, zones: &str) -> String {
        self.words.replacen("{}", zones, 1)
    }

    /// What happens, with the names of all its zones.
    pub(crate) fn label(&self) -> String {
        self.label_with(&self.zone_names())
    }

    /// `a`, `a or b`, `a, b or c`.
    pub(super) fn zone_names(&self) -> String {
        match &self.zones[..] {
            [first @ .., last] if !first.is_empty() => format!("{} or {last}", first.join(", ")),
            few => few.concat(),
        }
    }

    /// Whether both are the same incident, perhaps in different zones.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.words == other.words
    }

    pub(crate) fn file_name(&self, column: Column) -> String {
        format!("{}{}.toml", self.stem, if column == Column::HashiCorp { "-hashicorp" } else { "" })
    }

    pub(crate) fn scenario(&self, cluster: &Cluster<'_>, column: Column, seeds: &[u64]) -> String {
        let label = self.label_with(self.zones.first().map_or("", String::as_str));
        let behaviour =
            if column == Column::HashiCorp { ", with HashiCorp's behaviour" } else { "" };
        let mut text = String::from(
            "# Written by `sim rehearse`, which replaces this file the next time. Edit a copy, and run it with `sim run`.\n\n",
        );
        text += &pair("title", format!("Rehearsal: {label}{behaviour}"));
        text += &pair("duration", time(self.duration));
        text += &format!("seeds = {}\n", uwasa_sim_scenario::seeds_value(seeds));
        for (key, blocks) in [("fault", &self.faults), ("work", &self.work)] {
            if !blocks.is_empty() {
                text += &pair(key, blocks.clone());
            }
        }
        text + "\n# The cluster. The values of tags and the gossip keys are stand-ins.\n"
            + &cluster.text(column, self.newcomers)
    }
}

/// The incidents that can happen to this cluster, in the order of the table.
pub(crate) fn all(cluster: &Cluster<'_>) -> Vec<Incident> {
    let groups = if cluster.zones.len() > 1 { zones::alike(&cluster.zones) } else { Vec::new() };
    let mut all =
        vec![quiet(cluster), event(cluster), crash(cluster), pause(cluster), join(cluster)];
    all.push(rolling_restart(cluster));
    all.extend(groups.iter().map(|it| zone_cut(cluster, it)));
    if cluster.servers() > 0 {
        all.push(leader_crash(cluster));
        all.extend(groups.iter().map(|it| zone_lost(cluster, it)));
    }
    all
}

/// Whether a file may be that of an incident which a rehearsal of another cluster has played.
pub(crate) fn is_incident_file(name: &str) -> bool {
    let stem = name.strip_suffix(".toml").unwrap_or_default();
    let stem = stem.strip_suffix("-hashicorp").unwrap_or(stem);
    let is_zone = stem
        .strip_prefix("zone-")
        .is_some_and(|it| it.starts_with(|first: char| first.is_ascii_digit()));
    stem == "leader-crash" || is_zone && (stem.ends_with("-cut") || stem.ends_with("-lost"))
}

fn time(nanos: Nanos) -> Value {
    format_duration(nanos).into()
}

fn quiet(cluster: &Cluster<'_>) -> Incident {
    let mut it = Incident::new("quiet", "a quiet minute", MINUTE, &ask::BYTES);
    it.questions.extend((cluster.zones.len() > 1).then_some(&ask::ZONE_BYTES));
    Incident { duration: MINUTE, ..it }
}

fn event(cluster: &Cluster<'_>) -> Incident {
    let it =
        Incident::new("event", "an event at 10 % loss", cluster.stretched(MINUTE), &ask::EVENT);
    let work = vec![table([("at", time(BEGIN + SECOND)), ("event", "deploy".into())])];
    Incident { work, duration: it.duration + SECOND, ..it }
        .with([("degrade", table([("loss", 0.1.into())]))])
}

fn crash(cluster: &Cluster<'_>) -> Incident {
    Incident::new("crash", "a host crashes", cluster.stretched(40 * SECOND), &ask::CRASH)
        .with([("crash", 1.into())])
}

fn pause(cluster: &Cluster<'_>) -> Incident {
    Incident::new("pause", "a host pauses for 5 s", cluster.stretched(MINUTE / 2), &ask::ACCUSED)
        .with([("for", time(5 * SECOND)), ("pause", 1.into())])
}

fn join(cluster: &Cluster<'_>) -> Incident {
    let count = ((cluster.hosts() + 5) / 10).max(1);
    let verb = if count == 1 { "joins" } else { "join at once" };
    let words = format!("{} {verb}", counted(count, "new host"));
    let it = Incident::new("join", &words, cluster.stretched(MINUTE), &ask::JOINED);
    Incident { newcomers: Some(Newcomers { count, at: BEGIN }), ..it }
}

/// The clients reboot in turn within a minute. Meanwhile the servers do, each after the cluster has had time to elect a leader.
fn rolling_restart(cluster: &Cluster<'_>) -> Incident {
    let (servers, hosts) = (cluster.servers(), cluster.hosts());
    let mut it = Incident::new(
        "rolling-restart",
        "a rolling restart",
        cluster.stretched(MINUTE / 2),
        &ask::FLAPS,
    );
    let client_step = MINUTE / (hosts - servers).max(1) as u64 / MILLISECOND * MILLISECOND;
    let server_step = REBOOT + 3 * cluster.consul_election().unwrap_or(0).max(SECOND);
    let mut lasts = 0;
    for (hosts, step) in
        [(0..servers, server_step), (servers..hosts, client_step.clamp(MILLISECOND, 5 * SECOND))]
    {
        if !hosts.is_empty() {
            lasts = lasts.max(step * (hosts.len() as u64 - 1) + REBOOT);
            it = it.with([
                ("for", time(REBOOT)),
                ("crash", cluster.select(hosts)),
                ("every", time(step)),
            ]);
        }
    }
    it.duration += lasts;
    if servers > 0 {
        it.questions.insert(0, &ask::WRITES_IN_RESTART);
        it.work.push(writers(cluster, None));
    }
    it
}

fn zone_cut(cluster: &Cluster<'_>, group: &[&Zone]) -> Incident {
    let zone = group[0];
    // Under Serf's rules the sides may stay apart until one of them tries to reconnect.
    let reconnect = duration_nanos(cluster.scenario.config.reconnect_interval);
    let watched = cluster.stretched(2 * MINUTE).max(reconnect.min(10 * MINUTE) * 4);
    let sides = cluster.name_for_fault(zone).unwrap_or_else(|| {
        vec![cluster.select(zone.hosts.clone()), cluster.select(outside(cluster, Some(zone)))]
            .into()
    });
    let mut it = Incident::new("cut", "zone {} cut off for 1 min", watched, &ask::MERGED)
        .with([("for", time(MINUTE)), ("partition", sides)]);
    it.duration += MINUTE;
    it.questions.push(&ask::OWN_SIDE);
    if cluster.servers() > 0 {
        // A full screen drops the later questions, and a cut that takes the quorum matters more than any merge.
        let takes_quorum = 2 * zone.servers >= cluster.servers();
        it.questions.insert(usize::from(!takes_quorum), &ask::WRITES_OUTSIDE);
        let mut writers = writers(cluster, Some(zone));
        // The cut ends after a minute, and a returning server may then cause one more election.
        let until = BEGIN + MINUTE + failover_time(cluster);
        writers
            .as_table_mut()
            .map(|keys| keys.insert("until".into(), time(until.min(it.duration))));
        it.work.push(writers);
    }
    it.of(group)
}

/// Long enough for several elections in either column.
fn failover_time(cluster: &Cluster<'_>) -> Nanos {
    (MINUTE / 2).max(6 * cluster.consul_election().unwrap_or(0))
}

fn leader_crash(cluster: &Cluster<'_>) -> Incident {
    let it =
        Incident::new("leader-crash", "the leader crashes", failover_time(cluster), &ask::WRITES);
    Incident { servers_lost: 1, work: vec![writers(cluster, None)], ..it }
        .with([("crash", "leader".into())])
}

fn zone_lost(cluster: &Cluster<'_>, group: &[&Zone]) -> Incident {
    let zone = group[0];
    let hosts = cluster.name_for_fault(zone).unwrap_or_else(|| cluster.select(zone.hosts.clone()));
    let it = Incident::new("lost", "zone {} lost for good", failover_time(cluster), &ask::WRITES);
    Incident { servers_lost: zone.servers, work: vec![writers(cluster, Some(zone))], ..it }
        .with([("crash", hosts)])
        .of(group)
}

fn outside(cluster: &Cluster<'_>, zone: Option<&Zone>) -> Vec<usize> {
    (0..cluster.hosts())
        .filter(|host| zone.is_none_or(|it| it.hosts.binary_search(host).is_err()))
        .collect()
}

/// Clients that keep writing a key from outside a zone. They run on servers only if there are too few other hosts.
fn writers(cluster: &Cluster<'_>, zone: Option<&Zone>) -> Value {
    let hosts = outside(cluster, zone);
    let servers = hosts.partition_point(|it| *it < cluster.servers());
    let hosts = &hosts[servers.min(hosts.len().saturating_sub(WRITERS))..];
    table([
        ("at", time(0)),
        ("put", "rehearsal".into()),
        ("from", cluster.select(evenly(hosts, WRITERS).copied())),
        ("clients", integer(hosts.len().min(WRITERS))),
        ("every", time(WRITE_PAUSE)),
    ])
}
