//! The result of the judgement. Its JSON form is the response of `/v1/agent/doctor`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The values are the exit statuses of a Nagios plugin.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Only an assessment without findings has it.
    Ok = 0,
    Warning = 1,
    Critical = 2,
}

impl Severity {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        ["ok", "warning", "critical"][self as usize]
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    NoLeader,
    NotJoined,
    TwoClusters,
    ServerDiverged,
    WritesFail,
    WritesUnproven,
    MemberFailed,
    TooFewVoters,
    ClientsLost,
    LookupFails,
    DatacenterUnreachable,
    ServerPortBlocked,
    TlsRefused,
    GossipBlocked,
    CertificateExpires,
    SyncRefused,
    DuplicateNodeId,
    ServerSlow,
    ResourceLow,
    ClockSkew,
    SettingsDiffer,
}

impl Code {
    /// All codes with their names, in the order of their declaration.
    pub const ALL: [(Self, &str); 21] = [
        (Self::NoLeader, "no_leader"),
        (Self::NotJoined, "not_joined"),
        (Self::TwoClusters, "two_clusters"),
        (Self::ServerDiverged, "server_diverged"),
        (Self::WritesFail, "writes_fail"),
        (Self::WritesUnproven, "writes_unproven"),
        (Self::MemberFailed, "member_failed"),
        (Self::TooFewVoters, "too_few_voters"),
        (Self::ClientsLost, "clients_lost"),
        (Self::LookupFails, "lookup_fails"),
        (Self::DatacenterUnreachable, "datacenter_unreachable"),
        (Self::ServerPortBlocked, "server_port_blocked"),
        (Self::TlsRefused, "tls_refused"),
        (Self::GossipBlocked, "gossip_blocked"),
        (Self::CertificateExpires, "certificate_expires"),
        (Self::SyncRefused, "sync_refused"),
        (Self::DuplicateNodeId, "duplicate_node_id"),
        (Self::ServerSlow, "server_slow"),
        (Self::ResourceLow, "resource_low"),
        (Self::ClockSkew, "clock_skew"),
        (Self::SettingsDiffer, "settings_differ"),
    ];

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// The severity of its findings. A server's certificate that has expired is critical too.
    #[must_use]
    pub const fn severity(self) -> Severity {
        match self {
            Self::NoLeader
            | Self::NotJoined
            | Self::TwoClusters
            | Self::ServerDiverged
            | Self::WritesFail => Severity::Critical,
            _ => Severity::Warning,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub code: Code,
    pub severity: Severity,
    /// The names to blame, sorted.
    pub nodes: Vec<String>,
    /// It may quote other agents, so whoever shows it must escape it.
    pub message: String,
    pub remedy: String,
}

impl Finding {
    pub(super) fn new<'a>(
        code: Code,
        nodes: impl IntoIterator<Item = &'a str>,
        message: String,
        remedy: &str,
    ) -> Self {
        let nodes = nodes.into_iter().map(str::to_owned).collect();
        Self { code, severity: code.severity(), nodes, message, remedy: remedy.to_owned() }
    }
}

/// The size of the datacenter. Members that have left are not counted, nor are failed servers that Raft has removed.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Summary {
    pub servers: usize,
    pub has_leader: bool,
    /// `None` also if only clients have reported that there is one.
    pub leader: Option<String>,
    pub clients: usize,
    pub failed_clients: usize,
    /// The live members.
    pub live: usize,
    /// How many of them run each release of Uwasa since 0.2.0.
    pub releases: BTreeMap<String, usize>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Assessment {
    /// The worst severity among the findings.
    pub status: Severity,
    /// The critical ones come first.
    pub findings: Vec<Finding>,
    /// The live members without a report, or whose trials had no result in time.
    pub unexamined: Vec<String>,
    pub summary: Summary,
}

impl Assessment {
    /// Drops the findings with these codes, and sets the status by the others.
    pub fn ignore(&mut self, codes: &[Code]) {
        self.findings.retain(|finding| !codes.contains(&finding.code));
        self.status = self.findings.iter().map(|it| it.severity).max().unwrap_or(Severity::Ok);
    }
}

/// Up to `most` names, and the number of the others.
pub fn listed<T: AsRef<str>>(names: impl IntoIterator<Item = T>, most: usize) -> String {
    let mut names = names.into_iter();
    let first: Vec<_> = names.by_ref().take(most).map(|it| it.as_ref().to_owned()).collect();
    match names.count() {
        0 => first.join(", "),
        others => format!("{} and {others} more", first.join(", ")),
    }
}
