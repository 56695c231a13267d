//! Metrics by Consul's conventions. A value is recorded once, under a plain name; labels and further names are added on output.

mod names;
mod page;
pub(crate) mod sampled;
pub(crate) mod tally;

use std::time::Duration;

use uwasa_agent::metrics::{Dialect, Sinks, Telemetry, TelemetryError, start_for};

use crate::config::Config;
pub(crate) use names::{Name, Naming};
pub(crate) use page::Page;

/// The counters and the samples that exist from the start, because `increase()` misses the first value of a series.
const OF_AGENTS: [&str; 2] = [
    "client.rpc client.rpc.failed client.rpc.exceeded memberlist.degraded.probe memberlist.degraded.timeout \
     memberlist.msg.suspect memberlist.msg.dead serf.events serf.member.failed serf.member.flap serf.member.left \
     serf.member.update",
    "dns.domain_query dns.ptr_query acl.ResolveToken txn.read prepared-query.execute prepared-query.explain \
     memberlist.gossip memberlist.probeNode memberlist.pushPullNode serf.queue.Event serf.queue.Intent serf.queue.Query",
];
const OF_SERVERS: [&str; 2] = [
    "raft.apply raft.state.leader raft.state.candidate raft.state.follower rpc.accept_conn",
    "raft.commitTime raft.leader.lastContact raft.leader.dispatchLog raft.snapshot.persist rpc.consistentRead kvs.apply \
     txn.apply catalog.register catalog.deregister session.apply session.renew prepared-query.apply",
];

/// Starts the recorder of this process, and its sinks.
pub(crate) fn start(config: &Config) -> Result<Telemetry, TelemetryError> {
    let keys = &config.telemetry;
    let sinks = Sinks {
        statsd: keys.statsd.as_ref().or(keys.dogstatsd.as_ref()).cloned(),
        statsite: keys.statsite.clone(),
        prometheus: None,
        hostname: !keys.disable_hostname,
    };
    let telemetry = start_for("consul", &sinks)?;
    // All sinks get the same lines, and only DogStatsD reads tags.
    let (naming, has_tags) =
        (Naming::new(config), keys.statsd.is_none() && keys.statsite.is_none());
    telemetry.set_dialect(Dialect {
        has_quantiles: !keys.prometheus_retention.is_zero(),
        sink_names: Box::new(move |name| naming.in_sinks(name, has_tags)),
    });
    for [counters, samples] in [OF_AGENTS].into_iter().chain(config.server.then_some(OF_SERVERS)) {
        counters.split(' ').for_each(|name| drop(metrics::counter!(name)));
        samples.split(' ').for_each(|name| drop(metrics::histogram!(name)));
    }
    drop(metrics::gauge!("memberlist.health.score"));
    Ok(telemetry)
}

pub(crate) fn record(name: &'static str, time: Duration) {
    metrics::histogram!(name).record(time.as_secs_f64() * 1_000.0);
}
