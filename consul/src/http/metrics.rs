//! The metrics of HTTP requests, the computed gauges, and `/v1/agent/metrics` as JSON or in the Prometheus format.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use hyper::Method;
use metrics::Histogram;
use rustls::pki_types::UnixTime;
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard};
use uwasa_agent::metrics::{Exposition, Figure, Kind, runtime_gauges};
use uwasa_agent::task;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::api::{self, Operation};
use uwasa_consul_core::health::{Health, ServiceCounts, count_instances};
use uwasa_consul_core::http::{self, AgentRequest, Parsed, Response};

use super::Reply;
use crate::agent::RunningAgent;
use crate::clock;
use crate::telemetry::sampled::{self, Timer};
use crate::telemetry::{Name, Naming, Page, tally};

/// The aggregation interval, in seconds.
const INTERVAL: f64 = 10.0;

/// Records how long a request took, under its method and route.
pub(super) fn record_request(method: &Method, target: &str, reply: &Reply, time: Duration) {
    thread_local! {
        /// Registering a histogram takes longer than most requests.
        static KNOWN: RefCell<Vec<(Method, &'static str, Histogram)>> = RefCell::default();
    }
    let Some(route) = http::route_of(target) else { return };
    if let Reply::Whole(response) = reply {
        tally::count(route, response.status);
    }
    let milliseconds = time.as_secs_f64() * 1_000.0;
    KNOWN.with_borrow_mut(|known| {
        if let Some((.., histogram)) =
            known.iter().find(|(its, at, _)| its == method && *at == route)
        {
            histogram.record(milliseconds);
        } else if let Some(name) = http::metric_name(method.as_str(), target) {
            let histogram = metrics::histogram!(name);
            histogram.record(milliseconds);
            known.push((method.clone(), route, histogram));
        }
    });
}

/// Counts a request for the servers, and times the reads that have a metric of their own.
pub(super) fn count_rpc(request: &api::Request) -> Option<Timer> {
    static COUNTER: LazyLock<metrics::Counter> = LazyLock::new(|| metrics::counter!("client.rpc"));
    COUNTER.increment(1);
    let Operation::Read(read) = &request.operation else { return None };
    sampled::begin_read(read.metric()?)
}

/// Prometheus asks for its format in `Accept`.
pub(super) fn negotiate<'a>(
    mut parsed: Parsed,
    header: impl Fn(&str) -> Option<&'a str>,
) -> Parsed {
    if let Parsed::Agent { request: AgentRequest::Metrics { prometheus }, .. } = &mut parsed {
        *prometheus |= header("accept").is_some_and(|it| {
            it.contains("application/openmetrics-text") || it.contains("version=0.0.4")
        });
    }
    parsed
}

/// Sends the computed gauges to the sinks, if there are any, once in each interval.
pub(super) fn push_gauges(agent: &Arc<RunningAgent>) {
    let keys = &agent.config.telemetry;
    if keys.statsd.is_none() && keys.dogstatsd.is_none() && keys.statsite.is_none() {
        return;
    }
    let agent = Arc::clone(agent);
    task::spawn(async move {
        loop {
            let services =
                count_services(&agent, Authorizer::default()).await.map(|(counts, _)| counts);
            for (name, value) in current(&agent, services.as_ref()) {
                // Without host names, the zeros of a client would overwrite the figures of the servers.
                if agent.config.server
                    || !(name.starts_with("state.") || name == "session_ttl.active")
                {
                    metrics::gauge!(name).set(value as f64);
                }
            }
            tokio::time::sleep(Duration::from_secs_f64(INTERVAL)).await;
        }
    });
}

/// On a server that has state: its instances by health. A large catalog takes too long for a thread that serves requests.
///
/// Callers take turns, and each holds its turn until it has made its page. Otherwise each of many scrapes at once would hold a thread
/// and the counts of all services.
async fn count_services(
    agent: &RunningAgent,
    caller: Authorizer,
) -> Option<(ServiceCounts, MutexGuard<'static, ()>)> {
    static TURN: Mutex<()> = Mutex::const_new(());
    if !agent.driver.view().has_state() {
        return None;
    }
    let turn = TURN.lock().await;
    let view = agent.driver.view();
    let only_passing = agent.is_dns_only_passing();
    let count = move || (count_instances(&view.store, &caller, only_passing), turn);
    tokio::task::spawn_blocking(count).await.ok()
}

/// Gauges that are computed for each request.
fn current(
    agent: &RunningAgent,
    services: Option<&ServiceCounts>,
) -> Vec<(Cow<'static, str>, u64)> {
    let view = agent.driver.view();
    let store = &view.store;
    let instances = store.services().all().count() as u64;
    let mut gauges = vec![
        ("state.nodes", store.nodes().all().count() as u64),
        ("state.services", instances),
        ("state.kv_entries", store.keys().len() as u64),
        ("session_ttl.active", store.sessions().all().count() as u64),
    ];
    if agent.config.server {
        let raft = &view.raft;
        gauges.extend([
            ("state.service_instances", instances),
            ("state.bytes", store.bytes()),
            ("state.limit_bytes", view.state_limit),
            ("raft.term", raft.term),
            ("raft.last_index", raft.last_log.index),
            ("raft.commit_index", raft.commit_index),
            ("raft.applied_index", raft.applied_index),
            ("raft.last_snapshot_index", view.last_snapshot.index),
            ("raft.peers", view.status.servers.voters().count() as u64),
            ("raft.diverged_servers", view.diverged_servers() as u64),
            ("server.isLeader", view.status.leads.into()),
        ]);
        gauges.extend(agent.config.history().map(|_| ("history.seconds", view.history_seconds)));
        gauges.extend(agent.driver.with(|agent, now| agent.reporter(now).member_gauges()));
        let health = agent.driver.with(|agent, now| agent.cluster(now)).health();
        gauges.push(("autopilot.healthy", health.is_healthy.into()));
        gauges.push(("autopilot.failure_tolerance", health.failure_tolerance as u64));
    } else {
        let is_waiting = agent.driver.with(|agent, _| agent.waits_for_cluster());
        gauges.push(("client.waiting_for_cluster", is_waiting.into()));
    }
    gauges.extend(
        services.map(|it| ("services.without_healthy_instance", it.without_healthy_instance)),
    );
    gauges.extend(agent.driver.with(|agent, _| agent.gauges()));
    gauges.extend(agent.driver.pool().gauges());
    gauges.extend(agent.tls.settings().certificates.gauges(UnixTime::now()));
    if agent.config.requests_certificate() {
        let left = agent.tls.settings().issued_seconds_left(UnixTime::now());
        gauges.push(("agent.tls.auto_encrypt.expiry", left));
    }
    let findings =
        agent.config.server.then(|| agent.driver.with(|it, now| it.reporter(now).finding_gauges()));
    let findings = findings.into_iter().flatten().map(|(code, severity, count)| {
        (format!("doctor.findings.{}.{}", code.as_str(), severity.as_str()).into(), count)
    });
    gauges.into_iter().map(|(name, value)| (name.into(), value)).chain(findings).collect()
}

pub(super) async fn show(
    agent: &RunningAgent,
    caller: Authorizer,
    prometheus: bool,
    pretty: bool,
) -> Response {
    let (services, _turn) = count_services(agent, caller).await.unzip();
    agent.driver.publish_counters();
    if !prometheus {
        return Response::json(&last_interval(agent, services.as_ref()), pretty);
    }
    if agent.config.telemetry.prometheus_retention.is_zero() {
        return Response::text(
            415,
            "Prometheus is not enabled since its retention time is not positive",
        );
    }
    let mut page = Page::new(Naming::new(&agent.config));
    let (totals, rest) = agent.telemetry.totals();
    totals.iter().for_each(|total| page.add(total));
    for (name, labels, total) in agent.driver.with(|agent, _| agent.endpoint_counters()) {
        page.set_part(name, labels, total);
    }
    for (name, value) in current(agent, services.as_ref()) {
        page.set_gauge(&name, value as f64);
    }
    runtime_gauges().for_each(|(name, value)| page.set_gauge(name, value));
    let instances = services.as_ref().map(service_instances).unwrap_or_default();
    let mut response = Response::text(200, format!("{page}{instances}{rest}"));
    response.headers =
        vec![("Content-Type", "text/plain; version=0.0.4; charset=utf-8".to_owned())];
    response
}

/// The family `service.instances`. Only the page for Prometheus has it, because callers choose the values of its labels.
fn service_instances(services: &ServiceCounts) -> String {
    const NAME: &str = "consul_service_instances";
    let mut page = Exposition::default();
    if !services.readable.is_empty() {
        page.family(NAME, Kind::Gauge, None);
    }
    let statuses = [Health::Passing, Health::Warning, Health::Critical]
        .map(|health| Exposition::label("status", health.as_str()));
    for (service, counts) in &services.readable {
        let service = Exposition::label("service", service);
        for (status, count) in statuses.iter().zip(counts) {
            page.value(NAME, &format!("{service},{status}"), count);
        }
    }
    page.finish()
}

fn last_interval(agent: &RunningAgent, services: Option<&ServiceCounts>) -> Value {
    let naming = Naming::new(&agent.config);
    let names = |recorded: &str| {
        naming
            .of(recorded)
            .into_iter()
            .map(|Name { text, labels }| (format!("consul.{text}"), Value::from_iter(labels)))
    };
    let counts = current(agent, services).into_iter().map(|(name, count)| (name, json!(count)));
    let sizes: Vec<_> =
        counts.chain(runtime_gauges().map(|(name, value)| (name.into(), json!(value)))).collect();
    let (start, figures) = agent.telemetry.last();
    let of = |kind: Kind| figures.iter().filter(move |figure| figure.kind == kind);
    let gauge = |name: &str, value: Value| {
        names(name)
            .map(move |(name, labels)| json!({"Name": name, "Value": value, "Labels": labels}))
    };
    let aggregate = |figure: &Figure| {
        let Figure { count, sum, min, max, mean, deviation, .. } = *figure;
        names(&figure.name).map(move |(name, labels)| {
            json!({
                "Name": name, "Count": count, "Rate": sum / INTERVAL, "Sum": sum, "Min": min, "Max": max,
                "Mean": mean, "Stddev": deviation, "Labels": labels,
            })
        })
    };
    let measured = of(Kind::Gauge)
        .filter(|figure| sizes.iter().all(|(name, _)| **name != *figure.name))
        .flat_map(|figure| gauge(&figure.name, json!(figure.last)));
    let gauges: Vec<Value> =
        measured.chain(sizes.iter().flat_map(|(name, size)| gauge(name, json!(size)))).collect();
    let at = UNIX_EPOCH + Duration::from_secs(u64::try_from(start).unwrap_or(0));
    json!({
        "Timestamp": clock::go(at), "Gauges": gauges, "Points": [],
        "Counters": of(Kind::Counter).flat_map(aggregate).collect::<Vec<_>>(),
        "Samples": of(Kind::Sample).flat_map(aggregate).collect::<Vec<_>>(),
    })
}
