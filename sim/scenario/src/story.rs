//! What a scenario does to its world, in order of time and in few words.

use uwasa_core::collections::Order as _;

use super::{
    Action, ActionKind, Claimed, Fault, FaultKind, KeyVerb, Nanos, Nature, NodeIndex, Role,
    Scenario, Servers, WorkKind,
};

/// One thing that a scenario does.
pub struct Act {
    pub at: Nanos,
    /// When it ends, if it lasts.
    pub until: Option<Nanos>,
    pub label: String,
    /// The label of its end; empty: the end is not shown.
    pub end: &'static str,
    /// What several of them are called.
    pub kind: &'static str,
    /// How many of these it is: nodes that crash in one instant are so many crashes.
    pub count: u64,
    /// How often it comes and goes until its end; `None`: it stays.
    pub times: Option<u64>,
}

/// A name from outside, fit to be drawn: at most 32 characters, none of them a control character.
pub fn named(name: &str) -> String {
    short(name, 32)
}

/// At most `most` characters of a text from outside, none of them a control character.
pub fn short(text: &str, most: usize) -> String {
    let mut kept: String =
        text.chars().map(|c| if c.is_control() { '\u{FFFD}' } else { c }).take(most).collect();
    if text.chars().nth(most).is_some() {
        kept.push('…');
    }
    kept
}

/// Everything that the scenario does, and every end of it, in order of time.
pub fn happenings(scenario: &Scenario) -> Vec<(Nanos, String)> {
    let mut all = Vec::new();
    for act in acts(scenario) {
        all.push((act.at, act.label));
        if let (Some(until), false) = (act.until, act.end.is_empty()) {
            all.push((until, act.end.into()));
        }
    }
    all.order_by_key(|(at, _)| *at);
    all
}

/// Everything that the scenario does: faults, claims, work.
pub fn acts(scenario: &Scenario) -> Vec<Act> {
    let servers = scenario.servers();
    let faults = (0..).zip(&scenario.faults).map(|(index, fault)| {
        let kind = servers.and_then(|it| it.role_fault(index)).unwrap_or(&fault.kind);
        let Nature { ends, several, .. } = kind.nature();
        let mut label = fault_label(scenario, kind);
        if let Some(aimed) = servers.and_then(|it| it.aimed_fault(index)) {
            label += &format!(" at next {}", aimed.trigger.name().replace('_', " "));
        }
        let until = if ends.is_empty() { None } else { fault.until };
        let times = times(fault, scenario.duration);
        let count = touched(fault).max(1);
        Act { at: fault.at, until, label, end: ends, kind: several, count, times }
    });
    let actions = servers.iter().flat_map(|servers| {
        servers.actions.iter().map(move |action| {
            let (label, end, kind) = action_words(scenario, servers, action);
            let until = action.until.filter(|_| !end.is_empty());
            Act { at: action.at, until, label, end, kind, count: 1, times: None }
        })
    });
    let claims = (0..).zip(&scenario.nodes).filter_map(|(node, spec)| {
        let claim = spec.claim.filter(|_| scenario.seed_of_peer(node).is_none())?;
        let owner = scenario.node_label(claim.owner);
        let name = scenario.node_label(node);
        let (label, kind) = match claim.what {
            Claimed::Name => (format!("{name} claims the name {owner}"), "claimed names"),
            Claimed::Address => (format!("{name} takes the address of {owner}"), "taken addresses"),
        };
        Some(Act { at: claim.boot, until: None, label, end: "", kind, count: 1, times: None })
    });
    let work = scenario.workload.iter().map(|work| {
        let (label, kind, count) = work_words(scenario, &work.kind);
        Act { at: work.at, until: None, label, end: "", kind, count, times: None }
    });
    faults.chain(actions).chain(claims).chain(work).collect()
}

/// What a fault is called when it begins. `kind` still holds its roles.
pub fn fault_label(scenario: &Scenario, kind: &FaultKind) -> String {
    let Nature { nodes, begins, .. } = kind.nature();
    if nodes.is_none() && kind.has_roles() {
        let roles: Vec<_> = kind.roles().into_iter().map(|(_, name)| name).collect();
        return format!("{begins}: {}", roles.join(", "));
    }
    begins.replacen("{}", &who(scenario, nodes.unwrap_or_default()), 1)
}

/// What an action is called when it begins.
pub fn action_label(scenario: &Scenario, servers: &Servers, action: &Action) -> String {
    action_words(scenario, servers, action).0
}

/// What an action, its end, and several of its kind are called.
fn action_words(
    scenario: &Scenario,
    servers: &Servers,
    action: &Action,
) -> (String, &'static str, &'static str) {
    let who = who(scenario, &action.hosts);
    let backup = |index: u32| named(&servers.backups[index as usize]);
    match action.kind {
        ActionKind::HangDisk if action.hosts.len() == 1 => {
            (format!("disk of {who} hangs"), "disk recovers", "hanging disks")
        }
        ActionKind::HangDisk => (format!("disks of {who} hang"), "disks recover", "hanging disks"),
        ActionKind::FillDisk => (format!("disk of {who} full"), "disk has space", "full disks"),
        ActionKind::ZeroDisk => (format!("block zeroed on {who}"), "", "zeroed blocks"),
        ActionKind::TruncateDisk => (format!("WAL truncated on {who}"), "", "truncated WALs"),
        ActionKind::TearDisk | ActionKind::TearReplacement => {
            (format!("torn write on {who}"), "", "torn writes")
        }
        ActionKind::FailService { service, .. } => {
            let name = named(&servers.services[service as usize].name);
            (format!("{name} fails on {who}"), "service recovers", "service failures")
        }
        ActionKind::SlowDisk(_) => (format!("disk of {who} slow"), "disk recovers", "slow disks"),
        ActionKind::BusyRaft(_) => (format!("Raft busy on {who}"), "Raft recovers", "busy servers"),
        ActionKind::DelayRaft(_) => {
            (format!("Raft messages of {who} late"), "messages on time", "Raft delays")
        }
        ActionKind::CorruptSnapshot => (format!("snapshot of {who} corrupt"), "", "corruptions"),
        ActionKind::Firewall => (format!("firewall around {who}"), "firewall opens", "firewalls"),
        ActionKind::SlowDownload => {
            (format!("slow downloads from {who}"), "downloads end", "slow downloads")
        }
        ActionKind::CloneDisk(_) | ActionKind::StrayClone(_) => {
            (format!("disk of {who} cloned"), "", "cloned disks")
        }
        ActionKind::CopyDisk => (format!("new volume for {who}"), "", "new volumes"),
        ActionKind::MoveDisk(_) | ActionKind::MoveCopy(_) => {
            (format!("disk of {who} moved"), "", "moved disks")
        }
        ActionKind::RollBackDisk => {
            (format!("disk of {who} saved"), "disk rolled back", "rollbacks")
        }
        ActionKind::Reconfigure(_) => (format!("{who} reconfigured"), "", "reconfigurations"),
        ActionKind::TransferLeader => (format!("transfer to {who}"), "", "leadership transfers"),
        ActionKind::RequestRecovery => (format!("recovery requested on {who}"), "", "recoveries"),
        ActionKind::Recover => (format!("recovery from {who}"), "", "recoveries"),
        ActionKind::ConfirmMove => (format!("move of {who} confirmed"), "", "confirmed moves"),
        ActionKind::ClaimClients => (format!("{who} claims the clients"), "", "claims"),
        ActionKind::Diverge => (format!("state of {who} diverges"), "", "divergences"),
        ActionKind::Verify => ("states verified".into(), "", "verifications"),
        ActionKind::Doctor => (format!("doctor on {who}"), "", "runs of doctor"),
        ActionKind::AskReady => {
            (format!("readiness of {who} polled"), "polls end", "readiness polls")
        }
        ActionKind::RevokeToken(_) => {
            (format!("token on {who} revoked"), "token valid", "revocations")
        }
        ActionKind::ReplaceCa => ("CA replaced".into(), "", "new CAs"),
        ActionKind::Edit(edit) => edit.words(&who, servers),
        ActionKind::RemoveServer | ActionKind::RemovePeer => {
            (format!("{who} removed"), "", "removed servers")
        }
        ActionKind::Terminate => (format!("{who} terminated"), "restarted", "terminations"),
        ActionKind::WallClock { .. } => {
            (format!("wall clock of {who} set"), "wall clock right", "wall clock steps")
        }
        ActionKind::Backup(index) => (format!("backup {}", backup(index)), "", "backups"),
        ActionKind::Restore(index) => (format!("restore {}", backup(index)), "", "restores"),
    }
}

/// How often a fault comes; `None`: it stays.
fn times(fault: &Fault, duration: Nanos) -> Option<u64> {
    let (FaultKind::Pause { cycle, .. } | FaultKind::Block { cycle, .. }) = &fault.kind else {
        return None;
    };
    let until = fault.until.unwrap_or(duration).min(duration);
    cycle.as_ref().map(|it| until.saturating_sub(fault.at).div_ceil((it.on + it.off).max(1)))
}

/// How many nodes a fault that happens to each for itself happens to.
fn touched(fault: &Fault) -> u64 {
    let nodes = if let FaultKind::Crash { nodes } = &fault.kind {
        Some(&nodes[..])
    } else {
        fault.kind.restarted()
    };
    nodes.map_or(1, |nodes| nodes.len() as u64)
}

fn work_words(scenario: &Scenario, kind: &WorkKind) -> (String, &'static str, u64) {
    let ends = |nodes: &[NodeIndex]| if nodes.len() == 1 { "s" } else { "" };
    let count = |nodes: &[NodeIndex]| u64::try_from(nodes.len()).unwrap_or(u64::MAX);
    match kind {
        WorkKind::Event { name, .. } => (format!("event {}", named(name)), "events", 1),
        WorkKind::Query(query) => (format!("query {}", named(&query.name)), "queries", 1),
        WorkKind::Leave { nodes, .. } => {
            (format!("{} leave{}", who(scenario, nodes), ends(nodes)), "leaves", count(nodes))
        }
        WorkKind::Join { nodes, .. } => {
            (format!("{} join{}", who(scenario, nodes), ends(nodes)), "joins", count(nodes))
        }
        WorkKind::SetTags { nodes, .. } => {
            (format!("new tags of {}", who(scenario, nodes)), "tag changes", 1)
        }
        WorkKind::Keys { verb, .. } => {
            let what = match verb {
                KeyVerb::Install => "key installed",
                KeyVerb::Use => "key used",
                KeyVerb::Remove => "key removed",
                KeyVerb::List => "keys listed",
            };
            (what.into(), "key commands", 1)
        }
        WorkKind::ForceLeave { node, .. } => {
            (format!("{} forced out", scenario.node_label(*node)), "forced leaves", 1)
        }
    }
}

fn who(scenario: &Scenario, nodes: &[NodeIndex]) -> String {
    match nodes {
        [only] => match Role::of(*only) {
            Some((Role::Down, _)) => "stopped hosts".into(),
            Some((_, role)) => role.into(),
            None => scenario.node_label(*only),
        },
        several if several.iter().any(|node| Role::of(*node).is_some()) => "several nodes".into(),
        several => format!("{} nodes", several.len()),
    }
}
