//! `blocking_queries`: a blocking query returns once the committed data differs from its client's last answer. A restore counts as a
//! change of all data. A watcher takes an answer only if that has another index, so no answer may have other data under the caller's
//! index. Together, the two rules leave every watcher with the current data, also after a restore, a rebuild or a rollback.
//!
//! The deadline is 10 s + 2 R, or 4 s + 2 E once the host has been served for that long. On a client agent it begins when gossip has
//! noticed every frozen server. After a move to a new cluster ID, it begins up to 10 s later while the client takes a stopped original
//! for alive, because the client waits that long for it. The deadlines of `views` and `certificates` begin at the same time.
//!
//! The deadline restarts when a server's `read_rate` refuses a blocking query of that host, because a query that has moved there waits
//! for its turn. For a client agent, it also restarts when the leader refuses a blocking query of a follower at which that client waits.
//!
//! If a query's index comes from another cluster, from before a rollback, or from before a restore that is more than 45 s old, its
//! deadline is 10 s + 2 R after its wait and jitter. That deadline does not apply across a fault of its host's or a server's clock.

mod stranded;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::{Finding, Map};
use uwasa_sim_engine::fact::{CallResult, Moment, ServerFact, Version, Watch};
use uwasa_sim_scenario::{Nanos, NodeIndex, Watched};

use crate::check::server::IN_FLIGHT;
use crate::check::server::{ClusterChecker, NO_QUORUM, Truth, seconds};

/// The time for an answer over fast links that have settled. Two election timeouts are added.
const PROMPT: Nanos = 4 * SECOND;
/// Servers answer a query with an index from before a restore at once for 60 s. This leaves the time to reach them.
const RESTORE_GRACE: Nanos = 45 * SECOND;

/// What a client has from its last answer.
#[derive(Clone, Copy, Debug)]
struct Known {
    version: Version,
    /// When that query began.
    began: Nanos,
}

/// A query that has not returned.
#[derive(Debug)]
struct Pending {
    host: NodeIndex,
    watch: Watch,
    known: Known,
    /// Since when the committed data has differed from what the client has.
    outdated_since: Option<Nanos>,
    /// When a restore came, which ends every query.
    restored_at: Option<Nanos>,
}

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// The index and the hash of the committed data.
    committed: Map<Watched, Version>,
    /// The same for all data that was ever committed.
    history: BTreeSet<(Watched, u64, u64)>,
    known: Map<u32, Known>,
    /// By target and client.
    pending: BTreeMap<(Watched, u32), Pending>,
    /// When the current cluster became the only one. Indexes from before mean nothing to it.
    cluster_since: Option<Nanos>,
    /// When a server last refused a blocking query of each host. One that has moved there tries again until `read_rate` admits it.
    refused_at: Map<NodeIndex, Nanos>,
    stranded: stranded::Stranded,
}

impl Checker {
    fn begin(&mut self, Moment { at, node }: Moment, watch: Watch) {
        let Some(&known) = self.known.get(&watch.client).filter(|_| watch.index > 0) else {
            return;
        };
        let content = self.committed.get(&watch.target).map_or(0, |it| it.content);
        let outdated_since = (content != known.version.content).then_some(at);
        self.pending.insert(
            (watch.target, watch.client),
            Pending { host: node, watch, known, outdated_since, restored_at: None },
        );
    }

    fn change(&mut self, at: Nanos, target: Watched, version: Version) {
        self.committed.insert(target, version);
        self.history.insert((target, version.index, version.content));
        for (_, query) in self.pending.range_mut((target, 0)..=(target, u32::MAX)) {
            let since = query.outdated_since.unwrap_or(at);
            query.outdated_since =
                (version.content != query.known.version.content).then_some(since);
        }
    }

    /// Whether a watcher would discard this answer, and so keep other data.
    fn hides_change(&self, watch: &Watch, answer: Version, truth: &Truth) -> bool {
        let Some(known) = self.known.get(&watch.client) else { return false };
        // Two histories may each have changed the data at the same index. No index can tell those apart, in Consul neither.
        // The data may have changed again while the answer was on its way, and the watcher's next query then returns at once.
        let is_reused = truth.replaced_at.is_some_and(|at| known.began <= at || watch.stale)
            && self.history.contains(&(watch.target, answer.index, answer.content));
        [watch.index, known.version.index] == [answer.index; 2]
            && answer.content != known.version.content
            && !is_reused
    }

    /// When a query must have returned; `None` if nothing obliges it to.
    fn deadline(&self, query: &Pending, truth: &Truth) -> Option<Nanos> {
        let (host, (_, led)) = (truth.host(query.host), truth.stable_leader()?);
        let refused = self.refused_at.get(&query.host).copied().unwrap_or(0);
        let changed = query.restored_at.or(query.outdated_since)?.max(refused);
        let stable = host.reached_since?.max(host.misled_at).max(led);
        let mut deadline = changed.max(stable).saturating_add(truth.deadline(2));
        if let Some(served) = host.served_since {
            let settled = served.max(stable).saturating_add(truth.deadline(2));
            deadline = deadline.min(settled.max(changed + PROMPT + 2 * truth.plan.election));
        }
        let is_foreign = self.cluster_since.is_some_and(|since| query.known.began <= since);
        let missed_restore =
            |restored| query.known.began <= restored && deadline > restored + RESTORE_GRACE;
        if !is_foreign && !truth.replaced_at.is_some_and(missed_restore) {
            return Some(deadline);
        }
        // An index from another history may block, as in Consul, but only until the wait and its jitter have passed.
        let Watch { began, wait, .. } = query.watch;
        let end = began.saturating_add(wait + wait / 16).max(changed).max(stable);
        (truth.are_server_clocks_true(began) && truth.is_clock_true(query.host, began))
            .then(|| end.saturating_add(truth.deadline(2)))
    }
}

impl ClusterChecker for Checker {
    fn is_waiting(&self, at: Nanos, truth: &Truth) -> bool {
        let is_old = |it: &Pending| {
            it.restored_at.or(it.outdated_since).is_some_and(|it| it + IN_FLIGHT < at)
        };
        self.pending.values().any(|it| is_old(it) && self.deadline(it, truth).is_some())
    }

    fn obstacle(&self, at: Nanos, node: NodeIndex, truth: &Truth) -> Option<&'static str> {
        let host = truth.host(node);
        let frozen =
            (host.misled_at == at).then_some("gossip has yet to notice a frozen or moved server");
        host.reached_since.is_none().then_some(NO_QUORUM).or(frozen)
    }

    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding) {
        self.stranded.observe(moment, fact);
        if truth.replaced_at == Some(moment.at)
            && matches!(
                fact,
                ServerFact::InCluster(_) | ServerFact::Began { .. } | ServerFact::Ended
            )
        {
            self.cluster_since = Some(moment.at);
        }
        match fact {
            ServerFact::Restored { .. } => {
                self.pending
                    .values_mut()
                    .for_each(|it| it.restored_at = it.restored_at.or(Some(moment.at)));
            }
            ServerFact::QueryRefused => _ = self.refused_at.insert(moment.node, moment.at),
            ServerFact::WatchBegan(watch) => self.begin(moment, *watch),
            ServerFact::Changed { target, version } => self.change(moment.at, *target, *version),
            ServerFact::Reindexed { target, version } => {
                self.history.insert((*target, version.index, version.content));
            }
            ServerFact::WatchEnded { watch, result, version } => {
                let query = self.pending.remove(&(watch.target, watch.client));
                if *result == CallResult::Ok && query.is_some_and(|it| it.outdated_since.is_some())
                {
                    finding.exercise();
                }
                let Some(version) = *version else { return };
                if self.hides_change(watch, version, truth) {
                    finding.violate(moment.at, || {
                        format!(
                            "the watcher on {} keeps outdated data of {}: an answer has other data under its index {}",
                            truth.name(moment.node),
                            truth.describe(watch.target),
                            watch.index
                        )
                    });
                }
                self.known.insert(watch.client, Known { version, began: watch.began });
            }
            _ => {}
        }
    }

    fn tick(&mut self, at: Nanos, truth: &Truth, finding: &mut Finding) {
        self.pending.retain(|_, query| {
            let is_overdue = self.stranded.is_overdue(at, query.host, query.watch, truth);
            if is_overdue {
                let (name, target) = (truth.name(query.host), truth.describe(query.watch.target));
                finding.violate(at, || {
                    format!(
                        "{name} has no leader, but its query on {target} outlasts rpc_hold_timeout"
                    )
                });
            }
            !is_overdue
        });
        let is_late =
            |query: &&Pending| self.deadline(query, truth).is_some_and(|deadline| deadline < at);
        let Some(Pending { host, watch, outdated_since, restored_at, .. }) =
            self.pending.values().find(is_late)
        else {
            return;
        };
        finding.violate(at, || {
            format!(
                "the blocking query of {} on {} with index {} still waits {} after a change",
                truth.name(*host),
                truth.describe(watch.target),
                watch.index,
                seconds(at - restored_at.or(*outdated_since).unwrap_or(at))
            )
        });
        let key = (watch.target, watch.client);
        self.pending.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_engine::check::Standing;

    use super::*;
    use crate::check::server::testing::Stand;

    const fn watch(began: u64, index: u64) -> Watch {
        Watch::new(3, Watched::Key(0), index, 300 * SECOND, false, began * SECOND)
    }

    const fn changed(index: u64, content: u64) -> ServerFact {
        ServerFact::Changed { target: Watched::Key(0), version: Version::new(index, content) }
    }

    const fn ended(watch: Watch, index: u64, content: u64) -> ServerFact {
        ServerFact::WatchEnded {
            watch,
            result: CallResult::Ok,
            version: Some(Version::new(index, content)),
        }
    }

    /// A client has read content 50 at index 5, and waits for more.
    fn waiting() -> Stand {
        let mut stand = Stand::new("blocking_queries");
        stand.serve(0).observe(1, 0, &changed(5, 50)).observe(2, 3, &ended(watch(1, 0), 5, 50));
        stand.observe(2, 3, &ServerFact::WatchBegan(watch(2, 5)));
        stand
    }

    #[test]
    fn a_query_must_return_after_a_change_and_only_then() {
        assert_eq!(waiting().tick(200).standing(), Standing::Unknown);
        let mut woken = waiting();
        woken.observe(10, 0, &changed(6, 60)).observe(11, 3, &ended(watch(2, 5), 6, 60));
        assert_eq!(woken.tick(200).standing(), Standing::Pass);
        let mut asleep = waiting();
        asleep.observe(10, 0, &changed(6, 60)).observe(15, 0, &changed(7, 70));
        assert_eq!(asleep.tick(16).first(), "");
        assert_eq!(
            asleep.tick(17).first(),
            "the blocking query of host4 on key a with index 5 still waits 7 s after a change"
        );
    }

    #[test]
    fn a_refusal_postpones_only_the_queries_of_its_host() {
        let after_a_refusal_of = |host| {
            let mut stand = waiting();
            stand.observe(10, 0, &changed(6, 60)).observe(15, host, &ServerFact::QueryRefused);
            stand.tick(17).standing()
        };
        assert_eq!([3, 1].map(after_a_refusal_of), [Standing::Unknown, Standing::Fail]);
    }

    #[test]
    fn the_deadline_runs_only_while_a_quorum_serves_the_client() {
        let mut stand = waiting();
        stand.observe(9, 1, &ServerFact::Ended).observe(10, 0, &changed(6, 60));
        assert_eq!(stand.tick(50).serve(50).tick(60).first(), "");
        assert_eq!(stand.tick(63).standing(), Standing::Fail);
    }

    #[test]
    fn a_restore_must_wake_a_query_but_a_new_cluster_may_hold_it_for_its_wait() {
        let mut restored = waiting();
        restored.observe(10, 0, &ServerFact::Restored { index: 9 }).observe(10, 0, &changed(3, 30));
        assert_eq!(restored.tick(30).standing(), Standing::Fail);
        let mut replaced = waiting();
        replaced.replace_cluster(10).observe(11, 0, &ServerFact::Leads { term: 2 }).observe(
            11,
            0,
            &changed(1, 0),
        );
        assert_eq!(replaced.serve(11).tick(320).first(), "");
        assert_eq!(replaced.tick(340).standing(), Standing::Fail);
    }

    #[test]
    fn other_data_needs_another_index_unless_a_new_cluster_has_used_the_same_one() {
        let after = |committed, answered| {
            let mut stand = waiting();
            stand.replace_cluster(10).observe(11, 0, &changed(committed, 30));
            stand.observe(12, 3, &ended(watch(2, 5), answered, 30)).first()
        };
        assert_eq!([after(3, 3), after(5, 5)], ["", ""]);
        assert_eq!(
            after(3, 5),
            "the watcher on host4 keeps outdated data of key a: an answer has other data under its index 5"
        );
    }

    #[test]
    fn a_reused_index_is_recognized_although_the_data_has_changed_again() {
        let mut stand = waiting();
        stand.replace_cluster(10).observe(11, 0, &changed(5, 30));
        stand.observe(11, 0, &changed(6, 31));
        assert_eq!(stand.observe(12, 3, &ended(watch(2, 5), 5, 30)).first(), "");
    }

    #[test]
    fn a_reused_index_is_recognized_if_the_new_cluster_reached_it_without_changing_the_data() {
        let mut stand = waiting();
        stand.replace_cluster(10).observe(11, 0, &changed(3, 30));
        let (target, version) = (Watched::Key(0), Version::new(5, 30));
        stand.observe(11, 0, &ServerFact::Reindexed { target, version });
        assert_eq!(stand.observe(12, 3, &ended(watch(2, 5), 5, 30)).first(), "");
    }

    #[test]
    fn a_query_must_fail_on_a_server_that_is_cut_off() {
        let mut stand = waiting();
        stand.observe(2, 0, &ServerFact::WatchBegan(watch(2, 5)));
        stand.observe(3, 0, &ServerFact::CutOff(vec![1, 2]));
        stand.observe(5, 0, &ServerFact::Sees(uwasa_sim_engine::fact::Sight::default()));
        assert_eq!(stand.tick(15).first(), "");
        assert!(stand.tick(16).first().starts_with("host1 has no leader"));
    }
}
