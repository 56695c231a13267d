//! What each metric counts, for whoever reads the page for Prometheus.

use std::borrow::Cow;

/// Names of the program's own, and what they mean.
const KNOWN: &[(&str, &str)] = &[
    ("agent.events.dropped", "Events dropped because the handlers or an RPC client were too slow"),
    (
        "agent.flight_recorder.dropped",
        "Writes to the flight recording lost because the disk was slow or failed",
    ),
    ("agent.handler.dropped", "Events dropped because the handler queue was full"),
    ("agent.handler.unread", "Background processes of handlers whose output is no longer read"),
    ("agent.ipc.accept", "RPC connections accepted"),
    ("agent.ipc.accept_failed", "RPC connections for which accept failed"),
    ("agent.ipc.command", "Requests of RPC clients"),
    ("agent.ipc.dropped_logs", "Log lines dropped because an RPC client was too slow"),
    ("agent.ipc.evicted", "Unauthenticated RPC clients evicted for new ones"),
    ("agent.ipc.oversized", "RPC clients that sent an oversized request"),
    ("agent.ipc.refused", "RPC clients refused at the connection limit"),
    ("agent.ipc.stalled", "RPC clients that stopped reading"),
    ("agent.ipc.undecodable", "RPC clients that sent an undecodable request"),
    ("agent.mdns.dropped", "mDNS packets dropped under load"),
    ("agent.mdns.malformed", "Malformed mDNS packets"),
    ("agent.query.dropped", "Query responses dropped because the client was too slow"),
    ("log.dropped", "Log lines that could not be written to standard output"),
    ("log.held.dropped", "Log lines dropped from the startup buffer"),
    ("log.syslog.dropped", "Log lines that could not be written to syslog"),
    ("memberlist.degraded.probe", "Probes while the health score was above 0"),
    ("memberlist.degraded.timeout", "Members declared failed without all possible confirmations"),
    ("memberlist.gossip", "Duration of a gossip round, in milliseconds"),
    ("memberlist.health.score", "Lifeguard health score: 0 is healthy, higher is degraded"),
    ("memberlist.msg.alive", "Members that this agent marked alive"),
    ("memberlist.msg.dead", "Members that this agent marked dead"),
    ("memberlist.msg.suspect", "Members that this agent marked suspect"),
    ("memberlist.probeNode", "Duration of a probe, in milliseconds"),
    ("memberlist.pushPullNode", "Duration of a push/pull, in milliseconds"),
    ("memberlist.tcp.accept", "Connections that other members opened"),
    ("memberlist.tcp.accept_failed", "Connections that the system could not accept"),
    ("memberlist.tcp.connect", "Connections opened to other members"),
    ("memberlist.tcp.sent", "Bytes sent over connections"),
    ("memberlist.udp.dropped", "Packets that could not be sent"),
    ("memberlist.udp.received", "Bytes received in packets"),
    ("memberlist.udp.sent", "Bytes sent in packets"),
    ("other", "All names beyond the first 1024"),
    ("runtime.alloc_bytes", "Anonymous memory of the process"),
    ("runtime.num_goroutines", "Tasks of the agent"),
    ("runtime.sys_bytes", "Resident memory of the process"),
    ("runtime.total_gc_pause_ns", "Always 0: there is no garbage collector"),
    ("runtime.total_gc_runs", "Always 0: there is no garbage collector"),
    ("serf.coordinate.adjustment-ms", "Correction of estimated round-trip times, in milliseconds"),
    ("serf.coordinate.rejected", "Invalid coordinates received from other members"),
    ("serf.events", "User events received"),
    ("serf.mass_failure", "1 while this agent has lost most members and may be cut off"),
    ("serf.member.failed", "Members that failed"),
    ("serf.member.flap", "Failed members that were back within a minute"),
    ("serf.member.join", "Members that joined"),
    ("serf.member.left", "Members that left"),
    ("serf.member.update", "Members that changed tags or address"),
    ("serf.msgs.received", "Bytes of each message of events, queries, joins and leaves received"),
    ("serf.msgs.sent", "Bytes of each message of events, queries, joins and leaves sent"),
    ("serf.queries", "Queries received"),
    ("serf.query_acks", "Acks to queries from this agent"),
    ("serf.query_duplicate_acks", "Duplicate acks to queries from this agent"),
    ("serf.query_duplicate_responses", "Duplicate responses to queries from this agent"),
    ("serf.query_responses", "Responses to queries from this agent"),
    ("serf.queue.Event", "Depth of the user event broadcast queue, sampled every 30 s"),
    ("serf.queue.Intent", "Depth of the join and leave broadcast queue, sampled every 30 s"),
    ("serf.queue.Query", "Depth of the query broadcast queue, sampled every 30 s"),
    ("serf.snapshot.appendLine", "Time to append a line to the snapshot, in milliseconds"),
    ("serf.snapshot.compact", "Time to compact the snapshot, in milliseconds"),
    ("serf.snapshot.overflow", "Times that the disk was too slow for the snapshot"),
    ("telemetry.dropped", "Values that did not reach statsd or statsite"),
    ("telemetry.prometheus.refused", "Prometheus connections evicted for new ones"),
    ("uwasa.datagrams", "Packets received"),
    ("uwasa.events.missed", "User events that this agent has missed and can no longer fetch"),
    (
        "uwasa.messages.delayed",
        "Times that the messages of an embedded member had to be sent again",
    ),
    ("uwasa.messages.given_up", "Messages that an embedded member has given up"),
    (
        "uwasa.messages.refused",
        "Times that a sender of messages had to wait because the application was behind",
    ),
    ("uwasa.search.answers", "Members that answered a search for reachable members"),
    ("uwasa.search.pings", "Pings of searches for reachable members"),
];

/// Beginnings of names whose ends others choose.
const FAMILIES: &[(&str, &str)] = &[
    ("agent.invoke.", "Time that this script ran, in milliseconds"),
    ("serf.events.", "User events of this name delivered to handlers and clients"),
    ("serf.queries.", "Queries of this name delivered to handlers and clients"),
    ("uwasa.dropped.", "Received messages dropped for this reason"),
];

/// What a metric counts; nothing if nobody knows.
pub(super) fn known(name: &str) -> Option<&'static str> {
    let exact = KNOWN.iter().find(|(known, _)| *known == name);
    let one_of = || FAMILIES.iter().find(|(start, _)| name.starts_with(start));
    exact.or_else(one_of).map(|(_, help)| *help)
}

/// What a metric counts, or at least how the program calls it.
pub(super) fn of(name: &str) -> Cow<'static, str> {
    let called = || format!("{name} of this program").replace('\\', r"\\").replace('\n', r"\n");
    known(name).map_or_else(|| Cow::Owned(called()), Cow::Borrowed)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    fn sources(folder: &Path, texts: &mut String) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                sources(&path, texts);
            } else if !path.to_str().unwrap().ends_with("tests.rs") {
                texts.push_str(&fs::read_to_string(&path).unwrap());
            }
        }
    }

    #[test]
    fn every_metric_of_the_agent_is_explained() {
        let mut texts = String::new();
        for folder in ["src", "driver/src"] {
            sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut texts);
        }
        let uses = regex::Regex::new(r#"(?:counter|gauge|histogram)!\(\s*(?:format!\()?"([^"{]+)"#)
            .unwrap();
        let names: Vec<&str> =
            uses.captures_iter(&texts).map(|found| found.extract::<1>().1[0]).collect();
        assert!(names.len() > 40, "{names:?}");
        let unknown: Vec<_> = names.iter().filter(|name| known(name).is_none()).collect();
        assert!(unknown.is_empty(), "{unknown:?}");
    }
}
