//! Faults of Raft's surroundings, and what operators do to servers.

use uwasa_core::time::{MILLISECOND, SECOND};

use super::read::{SERVERS_MAX, election_timeout};
use super::{ActionKind, Around};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::{Nanos, NodeIndex, retired};

/// What `delay_raft` does to the Raft messages from and to its hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RaftDelay {
    /// The share of messages that is late, in millionths.
    pub share: u32,
    pub longest: Nanos,
    /// A late message also arrives in time.
    pub duplicate: bool,
    /// The sender's connection breaks behind a late message.
    pub reconnect: bool,
}

/// The settings that `reconfigure` changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Overrides {
    pub server: Option<bool>,
    pub election: Option<Nanos>,
    pub bootstrap_expect: Option<u32>,
}

impl Overrides {
    /// These, and the `earlier` ones that they leave alone.
    pub fn or(self, earlier: Self) -> Self {
        Self {
            server: self.server.or(earlier.server),
            election: self.election.or(earlier.election),
            bootstrap_expect: self.bootstrap_expect.or(earlier.bootstrap_expect),
        }
    }
}

/// Reads the keys beside `key`, whose value is `field`.
pub(super) fn read(
    key: &str,
    field: &Field<'_>,
    table: &mut Table<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<ActionKind> {
    Some(match key {
        "slow_disk" => {
            let sync = table.required("sync", "sync = \"400ms\"", problems)?;
            ActionKind::SlowDisk(sync.positive(problems)?)
        }
        "busy_raft" => {
            let field = table.required("batch", "batch = \"20ms\"", problems)?;
            let batch = field.duration(problems)?;
            if batch < MILLISECOND {
                field.refuse("is too short: write \"1ms\" or more", problems);
            }
            ActionKind::BusyRaft(batch)
        }
        "delay_raft" => ActionKind::DelayRaft(RaftDelay {
            share: table.field("share").and_then(|it| it.share(problems)).unwrap_or(100_000),
            longest: table.field("up_to").and_then(|it| it.positive(problems)).unwrap_or(SECOND),
            duplicate: switch("duplicate", table, problems),
            reconnect: switch("reconnect", table, problems),
        }),
        "hang_disk" => ActionKind::HangDisk,
        "fill_disk" => ActionKind::FillDisk,
        "zero_disk" => ActionKind::ZeroDisk,
        "truncate_disk" => ActionKind::TruncateDisk,
        "diverge" => ActionKind::Diverge,
        "verify" => ActionKind::Verify,
        "doctor" => ActionKind::Doctor,
        "ready" => ActionKind::AskReady,
        "remove_peer" => ActionKind::RemovePeer,
        "confirm_move" => ActionKind::ConfirmMove,
        "claim_clients" => ActionKind::ClaimClients,
        "corrupt_snapshot" => ActionKind::CorruptSnapshot,
        "slow_download" => ActionKind::SlowDownload,
        "firewall" => ActionKind::Firewall,
        "clone_disk" if switch("stray", table, problems) => {
            ActionKind::StrayClone(spare(table, around, problems)?)
        }
        "move_disk" if switch("stray", table, problems) => {
            ActionKind::MoveCopy(spare(table, around, problems)?)
        }
        "clone_disk" => ActionKind::CloneDisk(spare(table, around, problems)?),
        "copy_disk" => ActionKind::CopyDisk,
        "move_disk" => ActionKind::MoveDisk(spare(table, around, problems)?),
        "roll_back_disk" => {
            if table.field("for").or(table.field("until")).is_none() {
                field.refuse("needs the age of the copy that returns: add for = \"5s\"", problems);
            }
            ActionKind::RollBackDisk
        }
        "reconfigure" => ActionKind::Reconfigure(overrides(field, table, problems)),
        "transfer_leader" => ActionKind::TransferLeader,
        "recover" => match table.field("restart").and_then(|it| it.boolean(problems)) {
            Some(false) => ActionKind::RequestRecovery,
            Some(true) | None => ActionKind::Recover,
        },
        _ => unreachable!("`{key}` is listed as an action, and has no reader"),
    })
}

fn switch(key: &'static str, table: &mut Table<'_>, problems: &mut Problems<'_>) -> bool {
    table.field(key).and_then(|it| it.boolean(problems)).unwrap_or(false)
}

fn spare(
    table: &mut Table<'_>,
    around: &Around<'_>,
    problems: &mut Problems<'_>,
) -> Option<NodeIndex> {
    let field = table.required("to", "to = \"host4\", a spare host", problems)?;
    if let [host] = around.names.select(&field, problems)?[..]
        && (around.count..around.hosts).contains(&host)
    {
        return Some(host);
    }
    let remedy = format!("write servers = {{ count = {}, spare = 1 }}", around.count);
    field.refuse(
        format!("must be one spare host: {remedy}, and name the host after the servers"),
        problems,
    );
    None
}

fn overrides(field: &Field<'_>, table: &mut Table<'_>, problems: &mut Problems<'_>) -> Overrides {
    let before = problems.len();
    // With only a retired key, the agent restarts with the settings that it has.
    let has_retired_key = retired::accept("reconfigure", table, problems);
    let expect = table.field("bootstrap_expect");
    let read = Overrides {
        bootstrap_expect: expect
            .and_then(|it| u32::try_from(it.integer(0, SERVERS_MAX, problems)?).ok()),
        server: table.field("server").and_then(|it| it.boolean(problems)),
        election: table.field("election").and_then(|it| election_timeout(&it, problems)),
    };
    if read == Overrides::default() && !has_retired_key && problems.len() == before {
        let keys = "`server`, `election` or `bootstrap_expect`";
        field.refuse(format!("changes nothing: add {keys}"), problems);
    }
    read
}
