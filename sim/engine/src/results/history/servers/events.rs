//! The changes of hosts, services, locks and membership that `sim why` builds its chains of causes from.

use crate::fact::{DiskDamage, Health, HostState, LockStep, Moment, ServerFact};
use crate::results::metrics::servers::{Change, Event, Status};

/// The event for a fact; `None`: the history keeps it in another form, or not at all. `names`: those of the hosts.
#[expect(clippy::wildcard_enum_match_arm, reason = "most facts are no events")]
pub(super) fn event(
    Moment { at, node }: Moment,
    fact: &ServerFact,
    names: &[String],
) -> Option<Event> {
    let name = |host: &u32| names.get(*host as usize).map_or("", String::as_str);
    let here = name(&node);
    let mut host = node;
    let change = match fact {
        ServerFact::Host(state) => Change::Host(host_words(*state).into()),
        ServerFact::ReachesQuorum(reaches) => Change::ReachesQuorum(*reaches),
        ServerFact::Instance { service, health } => Change::Instance(*service, (*health).into()),
        ServerFact::Checked { service, health } => Change::Checked(*service, (*health).into()),
        ServerFact::Listed { service, host: subject, health } => {
            host = *subject;
            Change::Listed(*service, health.map(Status::from))
        }
        ServerFact::SerfHealth { host: subject, health } => {
            host = *subject;
            Change::SerfHealth(health.map(Status::from))
        }
        ServerFact::Lock { step: LockStep::Waiting, .. } => return None,
        ServerFact::Lock { client, key, step } => {
            Change::Lock { key: *key, client: *client, holds: *step == LockStep::Acquired }
        }
        ServerFact::Membership { voters, .. } => Change::Voters(voters.clone()),
        ServerFact::Resolved { label, hosts } => {
            let hosts: Vec<&str> = hosts.iter().map(name).collect();
            let hosts = if hosts.is_empty() { "nobody".into() } else { hosts.join(", ") };
            Change::Cluster(format!("\"{label}\" hits {hosts}"))
        }
        ServerFact::Refused(error) => {
            Change::Cluster(format!("the server on {here} exits: {error}"))
        }
        ServerFact::DiskDamaged(DiskDamage::Wiped) => {
            Change::Cluster(format!("{here} gets an empty data directory"))
        }
        ServerFact::DiskDamaged(DiskDamage::RolledBack) => {
            Change::Cluster(format!("{here} restarts on an earlier copy of its data directory"))
        }
        ServerFact::Recovered { index, .. } => Change::Cluster(format!(
            "{here} recovers a new cluster from its log up to index {index}"
        )),
        ServerFact::DiskFull(true) => Change::Cluster(format!("the disk of {here} is full")),
        ServerFact::Restored { .. } => Change::Cluster("a backup replaces the state store".into()),
        _ => return None,
    };
    Some(Event { at: at / 1_000, host, change })
}

/// What happens to a host that enters this state, to follow its name.
const fn host_words(state: HostState) -> &'static str {
    match state {
        HostState::Off => "loses power",
        HostState::Down => "runs without an agent",
        HostState::Paused => "is paused",
        HostState::Blocked => "has its agent's sockets blocked",
        HostState::Up => "runs its agent",
    }
}

impl From<Health> for Status {
    fn from(health: Health) -> Self {
        match health {
            Health::Passing => Self::Passing,
            Health::Warning => Self::Warning,
            Health::Critical => Self::Critical,
        }
    }
}
