//! Why several keys have no effect, or stop the start, and what to do instead.

use super::declare::Effect::{self, Ignored, Refused};

pub(super) const NO_MESH: Effect =
    Ignored("there is no service mesh; let services connect directly, with their own TLS");
pub(super) const NO_DRAIN: Effect =
    Ignored("requests in flight are answered before the agent exits");
pub(super) const NO_AUTO_CONFIG: Effect =
    Ignored("servers hand out no configuration; give each agent its keys, certificates and token");
pub(super) const OWN_PROTOCOL: Effect = Ignored("there is only one protocol version");
pub(super) const BUILT_IN_UI: Effect = Ignored("there is only the built-in web UI");
pub(super) const UI_METRICS: Effect =
    Ignored("the web UI shows no metrics; use the dashboards of your metrics server");
pub(super) const ALL_METRICS: Effect =
    Ignored("all metrics are kept, and their names begin with consul");
pub(super) const CIRCONUS: Effect =
    Ignored("metrics are not sent to Circonus; use Prometheus or statsd");
pub(super) const FIXED_TIMER: Effect = Ignored("this interval is fixed");
pub(super) const FIXED_HTTP_TIMEOUTS: Effect = Ignored(
    "the timeouts of HTTP are fixed, and idle connections give way to new ones; see docs/consul/limits.md",
);
pub(super) const OWN_WAL: Effect =
    Ignored("Raft has a WAL of its own, which is compacted by its size");
pub(super) const NO_GRPC: Effect = Ignored("agents do not use gRPC with each other");
pub(super) const ENTERPRISE: Effect = Ignored("it belongs to Consul Enterprise or HCP; remove it");
pub(super) const CIDRS: Effect =
    Refused("gossip is not filtered by address; remove it, and use encrypt or a firewall");
