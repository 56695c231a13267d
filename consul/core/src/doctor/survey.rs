//! All that is known about a datacenter at one moment: the input of the judgement.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use uwasa_core::tags::Tags;
use uwasa_core::trace::MemberStatus;

use super::report::{Report, ServerFacts};

/// What precedes Uwasa's release in the tag `build`.
pub(super) const RELEASE_MARK: &str = ":uwasa-";

/// The gossip tag `build`. Consul's own has the form `VERSION:REVISION`, and its readers ignore what follows the version.
#[must_use]
pub fn build_tag(version: &str, release: &str) -> String {
    format!("{version}{RELEASE_MARK}{release}")
}

/// A member of the LAN pool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub addr: SocketAddr,
    pub status: MemberStatus,
    pub is_server: bool,
    /// Empty if it has none.
    pub node_id: String,
    /// Uwasa's release. `None`: it runs another program or a release before 0.2.0, and gives no report.
    pub release: Option<String>,
}

impl Member {
    #[must_use]
    pub fn new(addr: SocketAddr, status: MemberStatus, tags: &Tags) -> Self {
        let release = tags.get("build").and_then(|build| build.split_once(RELEASE_MARK));
        Self {
            addr,
            status,
            is_server: tags.get("role") == Some("consul"),
            node_id: tags.get("id").unwrap_or_default().to_owned(),
            release: release.map(|(_, release)| release.to_owned()),
        }
    }

    /// Whether it is a live server that sends no report. It may be the leader, so no evidence of a commit can be demanded.
    #[must_use]
    pub fn is_foreign_server(&self) -> bool {
        self.is_server && self.is_alive() && self.release.is_none()
    }

    pub(super) fn is_alive(&self) -> bool {
        self.status == MemberStatus::Alive
    }
}

/// Which gossip traffic between the asked agent and a member has been answered.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Path {
    /// A datagram of full size.
    pub large: bool,
    /// A ping over TCP.
    pub stream: bool,
    /// A small query, whose ack came directly. It is sent only after a datagram of full size was lost.
    pub small: bool,
    /// A query whose response could take relays. It is sent only after a test has failed.
    pub relayed: bool,
}

impl Path {
    pub(super) const fn works(self) -> bool {
        self.large && self.stream
    }

    /// Whether nothing shows that the member runs.
    pub(super) const fn is_dead(self) -> bool {
        !(self.large || self.stream || self.small || self.relayed)
    }
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Survey {
    /// The agent that has made the survey.
    pub asked: String,
    /// The members that it knows, itself included.
    pub members: BTreeMap<String, Member>,
    /// The reports by their agents' names, its own included. All their times are those of one moment: see [`Report::aged`].
    pub reports: BTreeMap<String, Report>,
    /// The members whose paths it has tested.
    pub paths: BTreeMap<String, Path>,
    /// Why its last attempt to join has failed.
    pub join_error: Option<String>,
    /// A leader has reported that its trials have ended, even if it has handed over since.
    pub has_tried_leader: bool,
}

impl Survey {
    pub(super) fn is_alive(&self, name: &str) -> bool {
        self.members.get(name).is_some_and(Member::is_alive)
    }

    /// Whether a member is alive and has answered its path test, if it had one. One that has just died is still listed as alive.
    pub(super) fn is_running(&self, name: &str) -> bool {
        self.is_alive(name) && self.paths.get(name).is_none_or(|path| !path.is_dead())
    }

    /// The reports of the asked agent and of the live members.
    pub(super) fn live_reports(&self) -> impl Iterator<Item = (&str, &Report)> {
        let all = self.reports.iter().map(|(name, report)| (name.as_str(), report));
        all.filter(|(name, _)| *name == self.asked || self.is_alive(name))
    }

    /// What the servers among them say.
    pub(super) fn servers(&self) -> impl Iterator<Item = (&str, &ServerFacts)> {
        self.live_reports().filter_map(|(name, report)| Some((name, report.server.as_ref()?)))
    }
}
