//! The counters and gauges of requests, for a driver to publish.

use uwasa_core::trace::MemberStatus;

use super::{Agent, Reporter};
use crate::agent::meter::{Class, ENDPOINTS, Totals};
use crate::agent::requests::Origin;
use crate::doctor::{Code, Severity, judge};

impl Agent {
    /// Totals since the start, by the name of their metric. The names and their order never change.
    #[must_use]
    pub fn counters(&self) -> Vec<(&'static str, u64)> {
        let (totals, own) = (self.requests.load.meter.lock().totals, &self.requests.load.counters);
        let sum = |of: fn(&Totals) -> u64| totals.iter().map(of).fold(0, u64::saturating_add);
        let exceeded = sum(|it| it.exceeded.iter().sum());
        let mut all = vec![
            ("cache.hit", own.hits),
            ("cache.miss", own.misses),
            ("cache.fetch", self.requests.views.fetches()),
        ];
        if self.shared.is_server() {
            let reads =
                totals.iter().zip(ENDPOINTS).filter(|(_, (_, class))| *class == Class::Read);
            all.extend([
                ("rpc.request", sum(|it| it.requests)),
                ("rpc.request_error", sum(|it| it.errors)),
                ("rpc.query", reads.map(|(it, _)| it.requests).sum()),
                ("rpc.bytes", sum(|it| it.bytes)),
                ("rpc.rate_limit.exceeded", exceeded),
            ]);
        } else {
            all.extend([
                ("client.rpc.sent", own.sent),
                ("client.rpc.failed", own.failed),
                ("client.rpc.exceeded", exceeded),
                ("client.rebalance", own.moves),
            ]);
        }
        all
    }

    /// On a server: the totals of each endpoint that was used, as name, Prometheus labels and value.
    #[must_use]
    pub fn endpoint_counters(&self) -> Vec<(&'static str, String, u64)> {
        let (totals, mut all) = (self.requests.load.meter.lock().totals, Vec::new());
        for (it, (name, class)) in totals.iter().zip(ENDPOINTS).filter(|(it, _)| it.requests > 0) {
            all.push(("rpc.server.call_count", format!("method=\"{name}\""), it.requests));
            let kind = if *class == Class::Read { "read" } else { "write" };
            for (mode, count) in ["enforcing", "permissive"]
                .into_iter()
                .zip(it.exceeded)
                .filter(|(_, count)| *count > 0)
            {
                let labels = format!("limit_type=\"global/{kind}\",mode=\"{mode}\",op=\"{name}\"");
                all.push(("rpc.rate_limit.exceeded", labels, count));
            }
        }
        all
    }

    /// Current values, by the name of their metric.
    #[must_use]
    pub fn gauges(&self) -> [(&'static str, u64); 5] {
        let blocking = self
            .requests
            .tasks
            .all()
            .filter(|it| it.is_blocking() && !matches!(it.origin, Origin::Own(_)));
        let links = if self.shared.is_server() {
            ("rpc.clients", self.shared.links.clients())
        } else {
            ("client.connections", self.shared.links.all_open().count())
        };
        let (views, bytes) = self.requests.views.size();
        [
            ("rpc.queries_blocking", blocking.count()),
            ("cache.entries_count", views),
            ("cache.bytes", bytes),
            ("cache.limit_bytes", self.shared.settings.caches.views),
            links,
        ]
        .map(|(name, value)| (name, value as u64))
    }
}

impl Reporter<'_> {
    /// On a server: the live members of this datacenter, by the name of their metric.
    #[must_use]
    pub fn member_gauges(&self) -> [(&'static str, u64); 2] {
        let mut gauges = [("members.clients", 0), ("members.servers", 0)];
        for member in self.shared.members.all().filter(|it| it.status == MemberStatus::Alive) {
            gauges[usize::from(member.server_addr().is_some())].1 += 1;
        }
        gauges
    }

    /// On a server: how many findings of each kind follow from the reports of the servers. Kinds without a finding have 0.
    #[must_use]
    pub fn finding_gauges(&self) -> Vec<(Code, Severity, u64)> {
        let findings = judge(&self.shared.survey(self.shared.members.all(), self.now)).findings;
        let kinds = Code::ALL.into_iter().map(|(code, _)| (code, code.severity()));
        let count = |(code, severity)| {
            let alike = findings.iter().filter(|it| (it.code, it.severity) == (code, severity));
            (code, severity, alike.count() as u64)
        };
        kinds.chain([(Code::CertificateExpires, Severity::Critical)]).map(count).collect()
    }
}
