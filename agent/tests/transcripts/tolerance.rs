//! What is not compared one to one: for each text how far it may differ from the recording, and why.

/// How far a record, or a line of metrics, may differ.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum May {
    /// Comes at least once where the recording has it, and nowhere else; how often, and between which other lines, differs.
    Vary,
    /// May be missing, and may come where the recording has none.
    Miss,
    /// Only this project's program has it: it may come in addition. The recording never has it.
    Add,
}

/// One tolerance. Of several that fit, the first counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tolerance {
    /// What the line contains.
    pub(crate) text: &'static str,
    pub(crate) may: May,
    pub(crate) why: &'static str,
}

pub(crate) const fn vary(text: &'static str, why: &'static str) -> Tolerance {
    Tolerance { text, may: May::Vary, why }
}

pub(crate) const fn miss(text: &'static str, why: &'static str) -> Tolerance {
    Tolerance { text, may: May::Miss, why }
}

pub(crate) const fn add(text: &'static str, why: &'static str) -> Tolerance {
    Tolerance { text, may: May::Add, why }
}

/// How far `line` may differ; `None`: not at all.
pub(crate) fn of<'a>(
    line: &str,
    mut tolerances: impl Iterator<Item = &'a Tolerance>,
) -> Option<May> {
    tolerances.find(|tolerance| line.contains(tolerance.text)).map(|tolerance| tolerance.may)
}

const GOSSIP: &str = "gossip brings the same news more than once";
const PROBES: &str = "whom a node probes, and when, is left to chance";
const BUSY: &str = "a machine that is busy for seconds makes members look failed";
const ENDING: &str = "the agent ends at the moment at which this is due";

/// Records of a log.
pub(crate) static RECORDS: &[Tolerance] = &[
    vary("[DEBUG] serf: message", GOSSIP),
    vary("] memberlist: Decrypt packet failed: ", GOSSIP),
    vary("] memberlist: Stream connection from=", "state is exchanged at random moments"),
    vary("] memberlist: Conflicting address for ", GOSSIP),
    vary("] serf: Name conflict for ", GOSSIP),
    vary("] serf: Node name conflicts with ", GOSSIP),
    vary("] memberlist: Refuting an alive message for ", GOSSIP),
    vary("] memberlist: Refuting a dead message ", GOSSIP),
    vary("] serf: Failed to re-join any previously known node", "it comes beside other news"),
    miss("] memberlist: failed to receive: No installed keys could decrypt", PROBES),
    miss("] memberlist: Failed fallback ping: No installed keys could decrypt", PROBES),
    miss("] memberlist: Refuting a suspect message ", PROBES),
    miss("] memberlist: Failed ping: ", BUSY),
    miss("] memberlist: Suspect ", BUSY),
    miss("] memberlist: Marking ", BUSY),
    miss("] memberlist: Was able to connect to ", BUSY),
    miss("] serf: EventMemberFailed: ", BUSY),
    miss("] agent: Received event: member-failed", BUSY),
    miss("] serf: attempting reconnect to ", BUSY),
    miss("agent: Serf shutdown detected, quitting", ENDING),
    miss("agent: Received event: member-leave", ENDING),
    miss("\"member-leave\"", ENDING),
    miss(
        "Error writing payload: write |1:",
        "a script may end before or after its payload is written",
    ),
    vary("agent: Received event: member-", "events of one second are told together"),
];

const OWN: &str = "a metric of this project's own";
const COLLECTOR: &str = "Go collects garbage when it wants to";
const SECONDS: &str = "the few seconds recorded need not contain one";

/// Lines whose order says nothing: metrics, on the wire and in the dump, and a snapshot.
pub(crate) static LINES: &[Tolerance] = &[
    miss(
        "clock: 3",
        "who comes back answers what others hold of its former life, which takes a tick",
    ),
    miss("query-clock: ", "the snapshot is read while clocks are on their way to it"),
    add("event-clock: 0", "the first join records which events are old"),
    add("# events of ", "a comment names the member whose events the clock counts"),
    add("serf-agent.uwasa.", OWN),
    miss("runtime.gc_pause_ns", COLLECTOR),
    miss("memberlist.degraded.", PROBES),
    miss("memberlist.msg.dead", SECONDS),
    miss("memberlist.msg.suspect", BUSY),
    miss("memberlist.health.score", PROBES),
    miss("memberlist.tcp.accept", "the other side exchanges state at random moments"),
    miss("serf.member.left", ENDING),
    miss("serf.queue.", SECONDS),
    miss("serf.snapshot.compact", SECONDS),
];
