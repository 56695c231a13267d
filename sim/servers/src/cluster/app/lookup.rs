//! Clients that look up services by DNS or HTTP, and clients that follow a key or a service with blocking queries.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Deserialize;
use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::http::target::encode;
use uwasa_core::collections::Order as _;
use uwasa_sim_engine::fact::{CallResult, Health, Lookup, ServerFact, Version, ViewFact, Watch};
use uwasa_sim_scenario::{LookupKind, Lookups, Nanos, NodeIndex, ReadMode, Watched};

use super::super::ledger::{key_content, prefix_content, service_content};
use super::super::service::{host_at, worst};
use super::{Answer, Io, Outcome, Program, Slot, Timer, dns, mode_parameter};

/// The program of client number `turn` of a group, which is at position `group` in the plan's `lookups`.
pub(super) fn program(group: usize, it: &Lookups, turn: usize) -> Box<dyn Program> {
    match it.kind {
        LookupKind::Watch { wait } => {
            let target = it.targets[turn % it.targets.len()];
            Box::new(Watcher { group, target, wait, index: 0, watch: None })
        }
        LookupKind::Dns | LookupKind::Health => {
            Box::new(Resolver { group, asked: None, cache: BTreeMap::new() })
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    node: Node,
    checks: Vec<Check>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    node: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Check {
    status: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Row {
    modify_index: u64,
}

fn health_path(service: u32, io: &Io<'_>) -> String {
    format!(
        "/v1/health/service/{}",
        encode(io.plan.services[service as usize].name.as_bytes(), false)
    )
}

/// The instances in a response of `/v1/health/service`.
fn instances(answer: &Answer, io: &Io<'_>) -> Result<Vec<(NodeIndex, Health)>, CallResult> {
    let entries = serde_json::from_slice(answer.body.as_deref().unwrap_or_default());
    let entries: Vec<Entry> = entries.map_err(|error| CallResult::Error(error.to_string()))?;
    let instance = |entry: &Entry| {
        let health = worst(entry.checks.iter().map(|check| check.status.as_str()));
        Some((io.ledger.host_named(&entry.node.node)?, health))
    };
    Ok(entries.iter().filter_map(instance).collect())
}

struct Resolver {
    group: usize,
    /// The service of the lookup in flight, and when that began.
    asked: Option<(u32, Nanos)>,
    /// DNS answers by service, with their expiry.
    cache: BTreeMap<u32, (Nanos, Vec<NodeIndex>)>,
}

impl Resolver {
    fn finish(&mut self, found: Result<Vec<NodeIndex>, CallResult>, cached: bool, io: &mut Io<'_>) {
        let Some((service, began)) = self.asked.take() else { return };
        let (result, mut instances) =
            found.map_or_else(|error| (error, Vec::new()), |it| (CallResult::Ok, it));
        instances.order();
        let (client, group) = (io.client, &io.plan.lookups[self.group]);
        io.emit(ServerFact::Lookup(Lookup::new(
            client, service, group.kind, began, result, instances, cached,
        )));
        io.pause(group.every);
    }

    fn read_dns(&mut self, answer: &Answer, now: Nanos) -> Result<Vec<NodeIndex>, CallResult> {
        let found = answer.body.as_deref().and_then(dns::addresses);
        let (addresses, ttl) = found.ok_or_else(|| CallResult::Error("SERVFAIL".into()))?;
        let hosts: Vec<_> = addresses.into_iter().map(host_at).collect();
        if let Some((service, _)) = self.asked.filter(|_| ttl > 0) {
            self.cache.insert(service, (now.saturating_add(ttl), hosts.clone()));
        }
        Ok(hosts)
    }
}

impl Program for Resolver {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        let group = &io.plan.lookups[self.group];
        let target = group.targets[io.rng.index(group.targets.len())];
        let (Watched::Service(service), true) = (target, io.now < group.until) else { return };
        self.asked = Some((service, io.now));
        // A rate counts the queries that reach the agent.
        if io.plan.loads.of_lookups(self.group).open_loop.is_some() {
            self.cache.clear();
        }
        if group.kind == LookupKind::Health {
            let cached = if io.plan.cached.contains(&self.group) { "&cached" } else { "" };
            let target = format!(
                "{}?passing{}{cached}",
                health_path(service, io),
                mode_parameter(group.mode)
            );
            io.http(Slot::Main, "GET", &target, Bytes::new(), group.timeout);
        } else if let Some((_, hosts)) =
            self.cache.get(&service).filter(|(until, _)| io.now < *until)
        {
            self.finish(Ok(hosts.clone()), true, io);
        } else {
            let labels = [&io.plan.services[service as usize].name, "service"];
            let query = dns::query(&labels, io.context, io.plan);
            io.send(Slot::Main, Ok(query), group.timeout);
        }
    }

    fn observe(&mut self, _: Slot, outcome: Outcome, io: &mut Io<'_>) {
        let found = outcome.and_then(|answer| {
            answer.cache.into_iter().for_each(|it| io.emit(ServerFact::View(ViewFact::Cached(it))));
            if io.plan.lookups[self.group].kind == LookupKind::Dns {
                return self.read_dns(&answer, io.now);
            }
            Ok(instances(&answer, io)?.into_iter().map(|(host, _)| host).collect())
        });
        self.finish(found, false, io);
    }

    fn interrupt(&mut self, _: bool, io: &mut Io<'_>) {
        self.cache.clear();
        self.finish(Err(CallResult::Interrupted), false, io);
    }
}

struct Watcher {
    group: usize,
    target: Watched,
    wait: Nanos,
    /// The index of the last response.
    index: u64,
    /// The query in flight.
    watch: Option<Watch>,
}

impl Watcher {
    fn shares(&self, io: &Io<'_>) -> bool {
        io.plan.views.sharing.contains(&self.group)
    }

    fn finish(&mut self, watch: Watch, version: Result<Version, CallResult>, io: &mut Io<'_>) {
        let (result, version) =
            version.map_or_else(|error| (error, None), |it| (CallResult::Ok, Some(it)));
        self.index = version.map_or(self.index, |version| version.index);
        io.emit(ServerFact::WatchEnded { watch, result, version });
        io.pause(io.plan.lookups[self.group].every);
    }
}

impl Program for Watcher {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        let (group, Self { target, wait, index, .. }) = (&io.plan.lookups[self.group], &*self);
        // Without an index, the first query would go to a server, which renders its answer.
        let (target, wait, index) = (*target, *wait, (*index).max(self.shares(io).into()));
        if io.now >= group.until {
            return;
        }
        let stale = group.mode == ReadMode::Stale;
        let watch = Watch::new(io.client, target, index, wait, stale, io.now);
        self.watch = Some(watch);
        io.emit(ServerFact::WatchBegan(watch));
        let path = match target {
            Watched::Key(key) => format!("{}?raw&", io.kv(key)),
            Watched::Prefix(key) => format!("{}?recurse&", io.kv(key)),
            Watched::Service(service) => format!("{}?", health_path(service, io)),
        };
        let target = format!("{path}index={index}&wait={wait}ns{}", mode_parameter(group.mode));
        // A server adds up to a sixteenth to the wait.
        io.http(
            Slot::Main,
            "GET",
            &target,
            Bytes::new(),
            (wait + wait / 16).saturating_add(group.timeout),
        );
    }

    fn observe(&mut self, _: Slot, outcome: Outcome, io: &mut Io<'_>) {
        let Some(watch) = self.watch.take() else { return };
        let version = outcome.and_then(|answer| {
            let content = match self.target {
                Watched::Key(_) => key_content(answer.body.as_deref()),
                Watched::Prefix(_) => {
                    let rows = serde_json::from_slice(answer.body.as_deref().unwrap_or(b"[]"));
                    let rows: Vec<Row> =
                        rows.map_err(|error| CallResult::Error(error.to_string()))?;
                    prefix_content(rows.iter().map(|row| row.modify_index))
                }
                Watched::Service(service) => {
                    let all = instances(&answer, io)?;
                    let passing =
                        all.iter().filter(|(_, health)| *health == Health::Passing).count();
                    io.emit(ServerFact::WatcherSaw { client: io.client, service, passing });
                    let content = service_content(all);
                    io.ledger
                        .decoded
                        .insert(service, (Version::new(answer.index, content), passing));
                    content
                }
            };
            Ok(Version::new(answer.index, content))
        });
        self.finish(watch, version, io);
    }

    fn receive(&mut self, slot: Slot, result: Result<Response, ClusterError>, io: &mut Io<'_>) {
        if let (Watched::Service(service), Ok(response), true) =
            (self.target, &result, self.shares(io))
            && let Some(&(version, passing)) = io.ledger.decoded.get(&service)
            && response.view_index() == Some(version.index)
            && let Some(watch) = self.watch.take()
        {
            io.emit(ServerFact::WatcherSaw { client: io.client, service, passing });
            return self.finish(watch, Ok(version), io);
        }
        self.observe(slot, super::outcome(result), io);
    }

    fn interrupt(&mut self, _: bool, io: &mut Io<'_>) {
        self.observe(Slot::Main, Err(CallResult::Interrupted), io);
        self.index = 0;
    }
}
