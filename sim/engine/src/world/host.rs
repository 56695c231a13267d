//! What the world keeps about each host besides its node.

use uwasa_core::keyring::Keyring;
use uwasa_core::tags::Tags;
use uwasa_sim_scenario::{Fault, FaultKind, Nanos, NodeIndex, NodeSpec, Scenario};

use super::anomaly::{Held, Processor};
use super::disk::Disk;
use super::join::Joiner;
use crate::clock::Clock;
use crate::net::Backlog;

/// What the world keeps about a host besides its node.
#[derive(Debug, Default)]
pub struct Host {
    /// When the latest pause of this life ends.
    pub(crate) paused_until: Nanos,
    /// The process was to exit while it was paused.
    pub(crate) exit_overdue: bool,
    /// When the latest block of this life ends.
    pub(crate) blocked_until: Nanos,
    /// Loops of the process are stuck in a send.
    pub(crate) stuck: bool,
    /// How far its clock was behind virtual time when its process was last told, or started.
    pub(crate) clock_lag: i64,
    /// How fast it works.
    pub processor: Processor,
    /// Input that waits for a paused, blocked or slow process.
    pub(crate) backlog: Backlog,
    /// What a blocked process believes to have sent.
    pub(crate) held: Vec<Held>,
    /// Its snapshot; `None`: no fault of the scenario ever reads it.
    pub disk: Option<Disk>,
    /// The tags that were last set on its node.
    pub(crate) tags: Tags,
    /// In a WAN pool, which has no application to ask: the tags of the server on it.
    pub agent_tags: Tags,
    /// The keyring that its node last reported, as a keyring file would hold it.
    pub(crate) keyring: Keyring,
    /// The keyring that its processes are configured with.
    pub(crate) configured: Keyring,
    /// It arrives later than the start plan says.
    pub is_late: bool,
    /// When its process joins again.
    pub(crate) joiner: Option<Box<Joiner>>,
}

impl Host {
    /// Every host of `scenario`, before anything runs.
    pub(crate) fn all(scenario: &Scenario) -> Vec<Self> {
        let of = |spec: &NodeSpec| Self {
            tags: spec.tags.clone(),
            keyring: scenario.config.keyring.clone(),
            configured: scenario.config.keyring.clone(),
            ..Self::default()
        };
        let mut hosts: Vec<_> = scenario.nodes.iter().map(of).collect();
        for fault in &scenario.faults {
            for &node in fault.kind.snapshots_of() {
                hosts[node as usize].disk = Some(Disk::default());
            }
        }
        let mut with_roles = scenario.servers.iter().flat_map(|it| &it.role_faults);
        if with_roles.any(|fault| !fault.kind.snapshots_of().is_empty()) {
            // Any host may have the role.
            hosts.iter_mut().for_each(|host| host.disk = Some(Disk::default()));
        }
        hosts
    }
}

/// When a host is to be woken. Apart from the node, so that a wake which came too early stays cheap.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alarm {
    /// Time of the earliest wake in the queue; [`Nanos::MAX`]: none.
    pub(crate) wake: Nanos,
    /// The node's deadline after its last input; [`Nanos::MAX`]: none.
    pub(crate) due: Nanos,
}

impl Alarm {
    pub(crate) const OFF: Self = Self { wake: Nanos::MAX, due: Nanos::MAX };
}

/// The clock of each host; none if all of them show virtual time for the whole run.
pub(crate) fn clocks(scenario: &Scenario) -> Vec<Clock> {
    let changes =
        |fault: &Fault| matches!(fault.kind, FaultKind::Clock { .. } | FaultKind::WallClock { .. });
    if !scenario.faults.iter().any(changes) {
        return Vec::new();
    }
    scenario.nodes.iter().map(|_| Clock::default()).collect()
}

/// One process of a host.
#[derive(Clone, Copy, Debug)]
pub struct ProcessId {
    pub host: NodeIndex,
    /// The process generation: how often the host has started one.
    pub life: u32,
}
