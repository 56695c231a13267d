//! Collects the reports and tests the gossip paths, as a sans-IO state machine. It needs neither a leader nor the server port.
//!
//! It first asks all members for their reports. Then it works in rounds of one second, until nothing is in doubt or the rounds are
//! over. Each round repeats the path tests that have not succeeded. It asks again, by name and through relays, the agents whose
//! trials have not succeeded, and in some rounds those that are silent.

use std::collections::BTreeMap;
use std::time::Duration;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::command::{QueryParams, TagFilter};
use uwasa_core::time::{Instant, SECOND};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::report::Report;
use super::survey::{Member, Path, RELEASE_MARK, Survey};

/// The name of the gossip query that an agent answers with its [`Report`].
pub const QUERY: &str = "uwasa:doctor";
/// Every gossip member acks this query, whatever program it runs.
const PING: &str = "_serf_ping";

/// How long the reports may take before the rounds begin.
const FIRST_WAIT: u64 = 2 * SECOND;
/// At 1 % loss, five attempts make one healthy path in 300 million look broken.
const ROUNDS: u32 = 5;
const QUERY_TIMEOUT: Duration = Duration::from_secs(7);
const PATHS_MAX: usize = 64;
const RELAYS: u8 = 2;
/// The bytes of the names in one query, and the most such queries of one kind in a round. Each travels to all members.
const NAME_BYTES_MAX: usize = 600;
const QUERIES_MAX: usize = 4;

/// What the driver must do on the LAN pool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Sends a query. Its responses go to [`Examination::on_report`], and its acks to [`Examination::on_ack`].
    Query(QueryParams),
    /// Pings a member once with a datagram of full size and over TCP. The results go to [`Examination::on_path`].
    TestPath(String),
}

#[derive(Debug)]
pub struct Examination {
    asked: String,
    /// The other live members at the start.
    members: BTreeMap<String, Member>,
    /// Each with the time of its arrival.
    reports: BTreeMap<String, (Instant, Report)>,
    paths: BTreeMap<String, Path>,
    /// The number of rounds that have begun.
    round: u32,
    due: Instant,
    /// Makes each examination test other clients.
    seed: u64,
}

impl Examination {
    /// Begins at the agent `asked`, whose report is `own`. Returns the first step.
    #[must_use]
    pub fn begin(
        asked: &str,
        mut members: BTreeMap<String, Member>,
        own: Report,
        now: Instant,
    ) -> (Self, Step) {
        members.retain(|name, member| member.is_alive() && name != asked);
        let examination = Self {
            asked: asked.to_owned(),
            members,
            seed: own.time,
            reports: BTreeMap::from([(asked.to_owned(), (now, own))]),
            paths: BTreeMap::new(),
            round: 0,
            due: now.plus_nanos(FIRST_WAIT),
        };
        let filter = TagFilter { tag: "build".into(), expr: RELEASE_MARK.into() };
        (examination, Step::Query(QueryParams { filter_tags: vec![filter], ..query(QUERY) }))
    }

    pub fn on_report(&mut self, from: &str, payload: &[u8], now: Instant) {
        let Some(report) = Report::decode(payload) else { return };
        self.reports.insert(from.to_owned(), (now, report));
        if let Some(path) = self.paths.get_mut(from) {
            path.relayed = true;
        }
    }

    pub fn on_ack(&mut self, from: &str) {
        if let Some(path) = self.paths.get_mut(from) {
            path.small = true;
        }
    }

    /// A member has answered a datagram of full size, over TCP, or both.
    pub fn on_path(&mut self, name: &str, large: bool, stream: bool) {
        if let Some(path) = self.paths.get_mut(name) {
            (path.large, path.stream) = (path.large || large, path.stream || stream);
        }
    }

    /// The steps that are due; `None` once the examination is over. Call it several times a second.
    pub fn poll(&mut self, now: Instant) -> Option<Vec<Step>> {
        let has_all = !self.members.keys().any(|name| self.is_silent(name))
            && !self.reports.keys().any(|name| self.is_unproven(name));
        if self.round > 0 && has_all && self.has_leader() && self.broken().next().is_none() {
            return None;
        }
        if now < self.due && !(self.round == 0 && has_all) {
            return Some(Vec::new());
        }
        (self.round < ROUNDS).then(|| self.begin_round(now))
    }

    /// `members` and `own` are those of the present, because members may have left and a leader may have been elected meanwhile.
    #[must_use]
    pub fn finish(
        self,
        members: BTreeMap<String, Member>,
        mut own: Report,
        now: Instant,
    ) -> Survey {
        let has_tried_leader = self.has_tried_leader() || own.is_of_tried_leader(&self.asked);
        // Another examination may have just begun new trials.
        own.is_trying &= self.is_unproven(&self.asked);
        let aged =
            |(name, (at, report)): (_, (_, Report))| (name, report.aged(now.nanos_since(at)));
        let mut reports: BTreeMap<_, _> = self.reports.into_iter().map(aged).collect_tree();
        reports.insert(self.asked.clone(), own);
        Survey {
            asked: self.asked,
            members,
            reports,
            paths: self.paths,
            join_error: None,
            has_tried_leader,
        }
    }

    fn is_silent(&self, name: &str) -> bool {
        self.members[name].release.is_some() && !self.reports.contains_key(name)
    }

    /// Whether the last report of an agent has a trial that has not succeeded.
    fn is_unproven(&self, name: &str) -> bool {
        self.reports.get(name).is_some_and(|(_, it)| it.is_trying || !it.failures.is_empty())
    }

    /// Whether the leader has reported. Among servers that send no report, the word of any agent must do.
    fn has_leader(&self) -> bool {
        self.has_tried_leader()
            || self.members.values().any(Member::is_foreign_server)
                && self.reports.values().any(|(_, report)| report.has_leader)
    }

    fn has_tried_leader(&self) -> bool {
        self.reports.iter().any(|(name, (_, report))| report.is_of_tried_leader(name))
    }

    fn broken(&self) -> impl Iterator<Item = (&String, &Path)> {
        self.paths.iter().filter(|(_, path)| !path.works())
    }

    /// The servers, then the silent clients, then the others.
    fn by_priority(&self) -> Vec<&String> {
        let rank = |(name, member): (_, &Member)| {
            let name: &String = name;
            (
                !member.is_server,
                !self.is_silent(name),
                xxh3_64_with_seed(name.as_bytes(), self.seed),
            )
        };
        let mut ranked: Vec<_> = self.members.iter().map(|it| (rank(it), it.0)).collect();
        ranked.order();
        ranked.into_iter().map(|(_, name)| name).collect()
    }

    fn begin_round(&mut self, now: Instant) -> Vec<Step> {
        (self.round, self.due) = (self.round + 1, now.plus_nanos(SECOND));
        if self.round == 1 {
            let chosen = self.by_priority().into_iter().take(PATHS_MAX);
            self.paths = chosen.map(|name| (name.clone(), Path::default())).collect_tree();
        }
        let mut steps: Vec<_> = self.broken().map(|it| Step::TestPath(it.0.clone())).collect();
        // Queries are costly, and need more than one round to come back from a large pool.
        let repeats = self.round.is_multiple_of(2);
        // An election may have been under way.
        let lacks_leader = !self.has_leader();
        let is_in_doubt = |name: &String| {
            let member = &self.members[name];
            let is_untested = self.paths.get(name).is_some_and(|it| !it.large && !it.relayed);
            member.release.is_some() && (is_untested || member.is_server && lacks_leader)
        };
        let mut names = self.by_priority();
        names.retain(|name| {
            self.is_silent(name) && (repeats || self.round == 1)
                || repeats && is_in_doubt(name)
                || !repeats && self.is_unproven(name)
        });
        steps.extend(by_name(&QueryParams { relay_factor: RELAYS, ..query(QUERY) }, names));
        let unacked = self.broken().filter(|(_, path)| repeats && !path.large && !path.small);
        let ping = QueryParams { ack: true, ..query(PING) };
        steps.extend(by_name(&ping, unacked.map(|(name, _)| name).collect()));
        steps
    }
}

fn query(name: &str) -> QueryParams {
    QueryParams { name: name.into(), timeout: QUERY_TIMEOUT, ..QueryParams::default() }
}

/// Copies of a query for as many of these members as [`QUERIES_MAX`] queries can name.
fn by_name(query: &QueryParams, names: Vec<&String>) -> Vec<Step> {
    // A name takes up to three bytes more in a query.
    let longest = names.iter().map(|name| name.len() + 3).max().unwrap_or(1);
    let step = |names: &[&String]| {
        let filter_nodes = names.iter().map(|name| name.as_str().into()).collect();
        Step::Query(QueryParams { filter_nodes, ..query.clone() })
    };
    names.chunks((NAME_BYTES_MAX / longest).max(1)).take(QUERIES_MAX).map(step).collect()
}

#[cfg(test)]
mod tests {
    use uwasa_core::tags::Tags;
    use uwasa_core::trace::MemberStatus;

    use super::*;
    use crate::doctor::{ServerFacts, build_tag};

    /// An examination of `count` clients, of which all but `c0` have reported.
    fn with_one_silent(count: usize) -> Examination {
        let tags = Tags::from_iter([("build", &*build_tag("1.22.0", "0.2.0"))]);
        let member = Member::new(([10, 0, 0, 1], 8301).into(), MemberStatus::Alive, &tags);
        let members = (0..count).map(|it| (format!("c{it}"), member.clone())).collect_tree();
        let server = Some(ServerFacts { leader: Some("asked".into()), ..ServerFacts::default() });
        let own = Report { has_leader: true, server, ..Report::default() };
        let (mut examination, _) = Examination::begin("asked", members, own, Instant::ZERO);
        (1..count)
            .for_each(|it| examination.on_report(&format!("c{it}"), &report(), Instant::ZERO));
        examination
    }

    fn report() -> Vec<u8> {
        Report::default().encode("")
    }

    #[test]
    fn a_silent_member_of_a_large_pool_is_tested_and_asked_again_through_relays() {
        let (mut examination, now) = (with_one_silent(500), Instant::from_nanos(FIRST_WAIT));
        assert_eq!(examination.poll(Instant::ZERO), Some(Vec::new()));
        let mut steps = examination.poll(now).unwrap();
        let again =
            QueryParams { filter_nodes: vec!["c0".into()], relay_factor: RELAYS, ..query(QUERY) };
        assert_eq!(steps.pop(), Some(Step::Query(again)));
        assert!(steps.len() == PATHS_MAX && steps.contains(&Step::TestPath("c0".to_owned())));
        (0..500).for_each(|it| examination.on_path(&format!("c{it}"), true, true));
        examination.on_report("c0", b"no report", now);
        assert!(examination.poll(now).is_some());
        examination.on_report("c0", &report(), now);
        assert_eq!(examination.poll(now), None);
    }

    #[test]
    fn an_agent_whose_trial_is_undecided_is_asked_again_until_its_failure_would_show() {
        let mut examination = with_one_silent(1);
        let trying = Report { is_trying: true, ..Report::default() }.encode("");
        examination.on_report("c0", &trying, Instant::ZERO);
        let asks = |second: &u64| {
            let steps = examination.poll(Instant::from_nanos(second * SECOND)).unwrap();
            examination.on_path("c0", true, true);
            steps.iter().any(|it| matches!(it, Step::Query(query) if &*query.name == QUERY))
        };
        assert_eq!(Vec::from_iter((0..7).filter(asks)), [2, 4, 6]);
    }

    #[test]
    fn a_leader_that_hands_over_at_the_end_has_still_given_evidence() {
        let follower = Report { has_leader: true, ..Report::default() };
        assert!(
            with_one_silent(1).finish(BTreeMap::new(), follower, Instant::ZERO).has_tried_leader
        );
    }

    #[test]
    fn an_examination_ends_after_seven_seconds_if_nobody_answers() {
        let mut examination = with_one_silent(3);
        let is_over =
            |second: &u64| examination.poll(Instant::from_nanos(second * SECOND)).is_none();
        assert_eq!((0..20).find(is_over), Some(7));
    }
}
