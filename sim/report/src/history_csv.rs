//! The history of one seed as a flat CSV file: one line for each thing that happened, in order of time.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::csv;
use uwasa_sim_engine::results::history::document::{Document, view};
use uwasa_sim_engine::results::metrics::servers::{
    Act, Change, End, Event, ServerHistory, State, Status,
};

use super::why::{Why, word};

/// The name of the file in the directory of a report.
pub const FILE: &str = "history.csv";
const HEAD: &str =
    "seed,datacenter,time_s,until_s,kind,node,subject,peer,state,value,id,cause_id,text\n";

/// The history of one datacenter.
#[derive(Clone, Copy)]
pub struct Recorded<'a> {
    /// Empty if the scenario has only one.
    pub datacenter: &'a str,
    pub document: &'a Document,
    pub servers: Option<&'a ServerHistory>,
}

/// One line of the file. Times are in microseconds.
#[derive(Default)]
struct Entry<'a> {
    at: u64,
    until: Option<u64>,
    kind: &'a str,
    node: &'a str,
    subject: &'a str,
    peer: &'a str,
    state: &'a str,
    value: Option<u64>,
    /// The number of its row in the document, and that of the row which caused it.
    id: Option<u64>,
    cause: Option<u64>,
    text: String,
}

impl<'a> Entry<'a> {
    fn new(at: u64, kind: &'a str, node: &'a str, text: String) -> Self {
        Self { at, kind, node, text, ..Self::default() }
    }

    fn line(&self, of: Recorded<'_>) -> String {
        let time = |micros: u64| format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000);
        let (at, until) = (time(self.at), self.until.map(time).unwrap_or_default());
        let names = [self.kind, self.node, self.subject, self.peer, self.state].map(csv::text);
        let numbers = [self.value, self.id, self.cause];
        let numbers = numbers.map(|it| it.map(|it| it.to_string()).unwrap_or_default());
        format!(
            "{},{},{at},{until},{},{},{}\n",
            of.document.seed,
            csv::text(of.datacenter),
            names.join(","),
            numbers.join(","),
            csv::text(&self.text)
        )
    }
}

/// The text of the file.
pub fn text(all: &[Recorded<'_>]) -> String {
    let mut lines = Vec::new();
    for of in all {
        let entries = of
            .around()
            .chain(of.gossip())
            .chain(of.servers.into_iter().flat_map(|it| of.of_servers(it)));
        lines.extend(entries.map(|it| (it.at, it.line(*of))));
    }
    lines.order_by_key(|(at, _)| *at);
    [HEAD].into_iter().chain(lines.iter().map(|(_, line)| line.as_str())).collect()
}

impl<'a> Recorded<'a> {
    /// What the limit of the history has left out, as sentences.
    pub fn omissions(self) -> impl Iterator<Item = &'a str> {
        let of_servers = self.servers.map(|it| it.omitted.as_str());
        of_servers.into_iter().chain([&*self.document.omitted]).filter(|it| !it.is_empty())
    }

    fn name(self, host: u32) -> &'a str {
        self.document.names.get(host as usize).map_or("", String::as_str)
    }

    /// What was left out, what the scenario did, and the pauses and health scores of the hosts.
    fn around(self) -> impl Iterator<Item = Entry<'a>> {
        let Document { happenings, pauses, health, .. } = self.document;
        let omitted = self.omissions().map(|it| Entry::new(0, "omitted", "", it.into()));
        let actions = happenings.iter().map(|(at, it)| Entry::new(*at, "scenario", "", it.clone()));
        let pauses = pauses.iter().map(move |&(host, from, until)| Entry {
            until: Some(until),
            ..Entry::new(from, "pause", self.name(host), format!("{} is paused", self.name(host)))
        });
        let health = health.iter().map(move |&(host, at, score)| {
            let text = format!("{} has the health score {score}", self.name(host));
            Entry { value: Some(score.into()), ..Entry::new(at, "health", self.name(host), text) }
        });
        omitted.chain(actions).chain(pauses).chain(health)
    }

    /// The rows of the document, each after the steps of the probe that it ends.
    fn gossip(self) -> Vec<Entry<'a>> {
        let Document { rows, details, texts, .. } = self.document;
        let (why, mut at, mut entries) = (Why::new(self.document), 0, Vec::new());
        let maybe = |number: u32| number.checked_sub(1).map_or("", |it| self.name(it));
        for (id, step) in (0_u32..).zip(&rows.at) {
            let row = id as usize;
            at += step;
            let (node, subject) = (self.name(rows.node[row]), maybe(rows.subject[row]));
            for &(at, text) in details.get(&id).into_iter().flatten() {
                let text = texts[text as usize].clone();
                entries.push(Entry { subject, ..Entry::new(at, "probe_step", node, text) });
            }
            let (kind, topic) = self.kind(row);
            entries.push(Entry {
                subject: topic.unwrap_or(subject),
                peer: maybe(rows.teller[row]),
                state: if kind == "view" { word(rows.view[row]) } else { "" },
                id: Some(id.into()),
                cause: (rows.cause[row] > 0).then(|| (id - rows.cause[row]).into()),
                ..Entry::new(at, kind, node, why.sentence(id))
            });
        }
        entries
    }

    /// The kind of a row, with the name of its event or query. The document has neither, apart from the row's sentence.
    fn kind(self, row: usize) -> (&'a str, Option<&'a str>) {
        let Document { rows, forms, texts, .. } = self.document;
        let (form, text) = (&forms[usize::from(rows.form[row])], &texts[rows.text[row] as usize]);
        let topic = match form.as_str() {
            "{node} {text}" => text.strip_prefix("sends "),
            form => form.starts_with("{node} receives").then_some(text.as_str()),
        };
        match (rows.view[row], topic.and_then(|it| it.split_once(' '))) {
            (_, Some((kind, name))) => (kind, Some(name)),
            (view::RESET, _) => ("process", None),
            (view::SAME, _) if form.contains("probe of") => ("probe_failed", None),
            (view::SAME, _) => ("gossip", None),
            _ => ("view", None),
        }
    }

    fn of_servers(self, servers: &'a ServerHistory) -> impl Iterator<Item = Entry<'a>> {
        let roles = servers.roles.iter().map(move |it| {
            let state = match it.state {
                State::Down => "down",
                State::Paused => "paused",
                State::Follower => "follower",
                State::Candidate => "candidate",
                State::Leader => "leader",
            };
            let node = self.name(it.server);
            let entry = Entry::new(it.from, "role", node, format!("{node} is {state}"));
            Entry { until: Some(it.until), state, value: (it.term > 0).then_some(it.term), ..entry }
        });
        let elections = servers.elections.iter().map(move |it| {
            let (node, state) = (self.name(it.server), if it.trial { "pre-vote" } else { "vote" });
            let text = format!("{node} asks for {state}s in term {}", it.term);
            let entry = Entry::new(it.at, "election", node, text);
            Entry { until: Some(it.until), state, value: Some(it.term), ..entry }
        });
        let outages =
            servers.impact.outages.iter().filter(|it| !it.is_negligible()).map(move |it| {
                let text =
                    format!("{} in zone {}", it.measure.label(), servers.impact.zone_name(it.zone));
                Entry {
                    until: (!it.unresolved).then_some(it.until),
                    subject: &it.service,
                    state: it.measure.key(),
                    value: Some(it.clients.into()),
                    ..Entry::new(it.from, "outage", self.name(it.host), text)
                }
            });
        let events = servers.events.iter().map(move |it| self.change(servers, it));
        events.chain(roles).chain(elections).chain(outages).chain(self.operations(servers))
    }

    fn operations(self, servers: &'a ServerHistory) -> impl Iterator<Item = Entry<'a>> {
        servers.operations.iter().map(move |it| {
            let kind = match it.act {
                Act::Put => "put",
                Act::Swap => "cas",
                Act::Read => "read",
                Act::ReadStale => "stale_read",
                Act::Lock => "lock_held",
            };
            let state = match it.end {
                End::Done => "done",
                End::Refused => "refused",
                End::Silent => "no_response",
            };
            let node = self.name(servers.clients[it.client as usize]);
            let subject = &servers.keys[it.key as usize];
            let mut text = format!("client {} on {node}: {kind} {subject}, {state}", it.client + 1);
            text.extend((it.place > 0).then(|| format!(", log index {}", it.place)));
            let (until, value) = (Some(it.ended), (it.value > 0).then_some(it.value));
            Entry { until, subject, state, value, ..Entry::new(it.began, kind, node, text) }
        })
    }

    fn change(self, servers: &'a ServerHistory, event: &Event) -> Entry<'a> {
        let node = self.name(event.host);
        let of = |all: &'a [String], at: u32| all.get(at as usize).map_or("", String::as_str);
        let health = |kind, subject, status: Option<Status>, what: &str| {
            let state = status.map_or("absent", Status::word);
            (kind, subject, state, format!("{what} {subject} on {node} is {state}"))
        };
        let service = |at: &u32| of(&servers.services, *at);
        let (kind, subject, state, text) = match &event.change {
            Change::Host(words) => ("host", "", "", format!("{node} {words}")),
            Change::ReachesQuorum(reaches) => {
                let (state, can) = if *reaches { ("reached", "can") } else { ("lost", "cannot") };
                ("quorum", "", state, format!("{node} {can} reach a quorum of servers"))
            }
            Change::Instance(at, it) => health("instance", service(at), Some(*it), "in truth,"),
            Change::Checked(at, it) => health("check", service(at), Some(*it), "at its agent,"),
            Change::Listed(at, it) => health("catalog", service(at), *it, "in the catalog,"),
            Change::SerfHealth(it) => health("catalog", "serfHealth", *it, "in the catalog,"),
            Change::Lock { key, client, holds } => {
                let (key, state) =
                    (of(&servers.keys, *key), if *holds { "begins" } else { "ends" });
                let text = format!("client {} on {node} {state} its work under {key}", client + 1);
                ("lock", key, state, text)
            }
            Change::Voters(voters) => {
                let names = Vec::from_iter(voters.iter().map(|it| self.name(*it))).join(", ");
                ("voters", "", "", format!("the voters are {names}"))
            }
            Change::Cluster(text) => ("cluster", "", "", text.clone()),
        };
        Entry { subject, state, ..Entry::new(event.at, kind, node, text) }
    }
}
