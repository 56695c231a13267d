//! The names of the bugs that can be planted in the catalog.

/// A bug that can be planted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// A write is acknowledged when only the leader has it.
    CommitsWithoutQuorum,
    /// A server that believes itself the leader answers reads without a lease or a ReadIndex round.
    ReadsWithoutMajority,
    /// A WAL write counts as durable before its fsync.
    AnswersBeforeSync,
    /// The term and the vote are never written.
    ForgetsVote,
    /// Acquiring a lock that is held reports success.
    GivesLockTwice,
    /// Recovery trusts a commit index from a torn WAL write.
    TornAfterCommit,
    /// Recovery takes a zeroed block of the WAL for its end.
    ZeroedBlock,
    /// After a restore, writes get indexes below those in the backup, so blocking queries miss them.
    RestoreNewClusterWatch,
    /// A client stays with a server that is cut off from the leader.
    ClientOfCutServer,
    /// A write to another datacenter is sent again after its outcome became unknown.
    RetriesRemoteWrite,
    /// Whichever server answers at a WAN address is taken for one of the datacenter that gossip names.
    TrustsWanAddress,
    /// A server remembers every token that it has seen.
    ServerKeepsToken,
    /// A client never refreshes a cached token.
    ClientKeepsToken,
    /// Appends are batched although their entries are not consecutive.
    RaftLateAppend,
    /// A server on a copy of another's data directory keeps that server's id.
    ClonedServerDisk,
    /// New servers bootstrap before they have heard from the other servers.
    NewServersBootstrapAgain,
    /// A server that was pruned from gossip stays a voter.
    PrunedServerStillVotes,
    /// The leader's lease follows its own election timeout.
    LeaseMixedTimeouts,
    /// A follower that cannot apply entries goes on answering stale reads.
    DnsFromFullFollower,
    /// The election timer runs while a vote is being synced.
    ElectionOnSlowDisks,
    /// A secondary datacenter does not notice that the primary was rebuilt.
    PrimaryRebuiltAcls,
    /// A change of a policy or role only ends the TTL of cached tokens, so an outage brings their former rights back.
    RevokedRightReturns,
    /// The leader never ends a session whose TTL has passed.
    SessionsNeverExpire,
    /// A failed transaction keeps the operations before the first that has failed.
    TxnWithoutRollback,
    /// The deletion of a key wakes no blocking query.
    DeleteWakesNobody,
    /// A follower answers a stale read whatever its `max_stale` is.
    IgnoresMaxStale,
    /// A server that believes itself the leader acknowledges a renewal without a lease or a ReadIndex round.
    RenewsWithoutMajority,
    /// A session that exists before and after a restore does not start a full TTL.
    RestoreKeepsSessionTimers,
    /// A subscriber now and then advances its cursor without applying the delta.
    LosesDelta,
    /// A subscriber applies the previous delta again after each new one.
    RepeatsDelta,
    /// A delta waits for the memory that downloads hold, and pings alone keep a view's age low.
    ViewBehindSlowDownloads,
    /// Moved servers keep their cluster id, and the newest link wins a server id.
    OldServersBootAgain,
    /// The file `server/recover` takes effect at the next start, whatever has happened since.
    RecoverStaysArmed,
    /// The first election after a restart of all servers skips no term, so a rolled-back cluster may elect its newest disk later.
    LatecomerWins,
    /// A client forgets the clusters that it has left.
    RetiredServersBootFirst,
    /// The leader takes every signature of a JWT for valid.
    TakesForgedJwt,
    /// A logout is acknowledged, and its token stays.
    LogoutKeepsToken,
    /// Compaction deletes some of the segments that it should move to the history.
    HistorySkipsSegment,
    /// After a gap, the reader of the history goes on with the state that it has replayed, not with the snapshot.
    HistoryCrossesGap,
    /// A server answers with the caller's index rather than a lower one, even if a rollback has changed the data.
    RollbackKeepsTheIndex,
    /// An examination of `consul doctor` takes a leader's word, and makes it commit nothing.
    DoctorSkipsCommit,
    /// A leader that has once stalled reports that for as long as it leads.
    DoctorKeepsStall,
}

impl Mutant {
    /// Those within one datacenter, with their names in scenarios.
    pub const ALL: [(Self, &'static str); 9] = [
        (Self::CommitsWithoutQuorum, "commits_without_quorum"),
        (Self::ReadsWithoutMajority, "reads_without_majority"),
        (Self::AnswersBeforeSync, "answers_before_sync"),
        (Self::ForgetsVote, "forgets_vote"),
        (Self::GivesLockTwice, "gives_lock_twice"),
        (Self::TornAfterCommit, "torn_after_commit"),
        (Self::ZeroedBlock, "zeroed_block"),
        (Self::RestoreNewClusterWatch, "restore_new_cluster_watch"),
        (Self::ClientOfCutServer, "client_of_cut_server"),
    ];

    /// Further ones within one datacenter.
    pub const SERVERS: &[(Self, &'static str)] = &[
        (Self::RaftLateAppend, "raft_late_append"),
        (Self::ClonedServerDisk, "cloned_server_disk"),
        (Self::NewServersBootstrapAgain, "new_servers_bootstrap_again"),
        (Self::PrunedServerStillVotes, "pruned_server_still_votes"),
        (Self::LeaseMixedTimeouts, "lease_mixed_timeouts"),
        (Self::DnsFromFullFollower, "dns_from_full_follower"),
        (Self::ElectionOnSlowDisks, "election_on_slow_disks"),
        (Self::SessionsNeverExpire, "sessions_never_expire"),
        (Self::TxnWithoutRollback, "txn_without_rollback"),
        (Self::DeleteWakesNobody, "delete_wakes_nobody"),
        (Self::IgnoresMaxStale, "ignores_max_stale"),
        (Self::RenewsWithoutMajority, "renews_without_majority"),
        (Self::RestoreKeepsSessionTimers, "restore_keeps_session_timers"),
        (Self::LosesDelta, "loses_delta"),
        (Self::RepeatsDelta, "repeats_delta"),
        (Self::ViewBehindSlowDownloads, "view_behind_slow_downloads"),
        (Self::OldServersBootAgain, "old_servers_boot_again"),
        (Self::RecoverStaysArmed, "recover_stays_armed"),
        (Self::LatecomerWins, "latecomer_wins"),
        (Self::RetiredServersBootFirst, "retired_servers_boot_first"),
        (Self::HistorySkipsSegment, "history_skips_segment"),
        (Self::HistoryCrossesGap, "history_crosses_gap"),
        (Self::RollbackKeepsTheIndex, "rollback_keeps_the_index"),
        (Self::DoctorSkipsCommit, "doctor_skips_commit"),
        (Self::DoctorKeepsStall, "doctor_keeps_stall"),
    ];

    /// Those in ACLs.
    pub const ACL: &[(Self, &'static str)] = &[
        (Self::ServerKeepsToken, "server_keeps_token"),
        (Self::ClientKeepsToken, "client_keeps_token"),
        (Self::RevokedRightReturns, "revoked_right_returns"),
    ];

    /// Those in logins.
    pub const LOGINS: &[(Self, &'static str)] = &[
        (Self::TakesForgedJwt, "takes_forged_jwt"),
        (Self::LogoutKeepsToken, "logout_keeps_token"),
    ];

    /// Those between datacenters.
    pub const WAN: &[(Self, &'static str)] = &[
        (Self::RetriesRemoteWrite, "retries_remote_write"),
        (Self::TrustsWanAddress, "trusts_wan_address"),
        (Self::PrimaryRebuiltAcls, "primary_rebuilt_acls"),
    ];
}
