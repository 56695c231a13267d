//! What is recorded during a run: the calls of clients, and the conditions that the manual attaches to its guarantees.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::api::{ApiCall, End, Mode};
use uwasa_sim_engine::fact::{HostState, Moment, ServerFact};
use uwasa_sim_scenario::{ActionKind, Nanos, NodeIndex};

use crate::check::server::Truth;

/// Periods of time, in order. Each includes both of its ends.
#[derive(Clone, Default, Debug)]
pub(super) struct Spans(pub(super) Vec<(Nanos, Nanos)>);

impl Spans {
    fn add(&mut self, from: Nanos, to: Nanos) {
        match self.0.last_mut() {
            Some(last) if from <= last.1 => last.1 = to.max(last.1),
            _ => self.0.push((from, to)),
        }
    }

    pub(super) fn touches(&self, from: Nanos, to: Nanos) -> bool {
        self.0.iter().any(|span| span.0 <= to && from <= span.1)
    }

    pub(super) fn covers(&self, from: Nanos, to: Nanos) -> bool {
        self.0.iter().any(|span| span.0 <= from && to <= span.1)
    }

    pub(super) fn total(&self) -> Nanos {
        self.0.iter().map(|(from, to)| to - from).sum()
    }
}

/// A call, with the state of its host when it ended.
#[derive(Debug)]
pub(super) struct Call {
    fact: Arc<ApiCall>,
    host: String,
    pub(super) ended: Nanos,
    /// Since when one leader has served its host, while no server has stalled.
    pub(super) steady_since: Option<Nanos>,
    pub(super) is_on_leader: bool,
    /// A restore has reached a server at which it may have waited as a stale read.
    pub(super) meets_restore: bool,
    /// The clocks of its host and of the servers were right.
    pub(super) has_true_clocks: bool,
}

impl Deref for Call {
    type Target = ApiCall;

    fn deref(&self) -> &ApiCall {
        &self.fact
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (http, began, ended) = (&self.http, nanos_text(self.began), nanos_text(self.ended));
        let request =
            format!("{} {} {}", http.method, http.target, String::from_utf8_lossy(&http.body));
        write!(f, "`{}` on {} from {began} to {ended} ", request.trim_end(), self.host)?;
        match &self.end {
            End::Replied(reply) => write!(f, "got {reply:?}"),
            End::Failed => write!(f, "failed without effect"),
            End::Unknown => write!(f, "has an unknown outcome"),
        }
    }
}

/// The state was replaced.
#[derive(Debug)]
pub(super) struct Reset {
    pub(super) at: Nanos,
    /// The new state is one from these times. Empty: it is unknown, because this is no restore.
    pub(super) sources: Spans,
}

#[derive(Default, Debug)]
pub(super) struct History {
    /// In the order of their ends.
    pub(super) calls: Vec<Call>,
    pub(super) resets: Vec<Reset>,
    /// When a new leader began to serve.
    pub(super) elections: Vec<Nanos>,
    /// One leader had a stable quorum.
    pub(super) stable: Spans,
    /// The clock of a server was wrong.
    pub(super) wrong_clocks: Spans,
    /// A former leader did not know of its successor.
    pub(super) deposed: Spans,
    /// The same after a clock fault in its term, so that it may have trusted its lease.
    pub(super) wrong_leases: Spans,
    /// The servers may have swept their tombstones from this time on.
    pub(super) first_sweep: Option<Nanos>,
    /// The next fact replaces the state.
    pub(super) is_resetting: bool,
    /// The servers that believe that they lead, and since when.
    leaders: Vec<(NodeIndex, Nanos)>,
    latest_leader: Option<NodeIndex>,
    stalled_until: Nanos,
    /// Each backup, with the times between which it was taken.
    backups: Vec<(u32, (Nanos, Nanos))>,
    /// The backups whose restore has begun since the last reset.
    restoring: Vec<u32>,
    /// When each restore has reached each server.
    arrivals: Vec<(NodeIndex, Nanos)>,
    surveyed_at: Nanos,
}

impl History {
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
    ) {
        if std::mem::take(&mut self.is_resetting) {
            let is_restore = matches!(fact, ServerFact::Restored { .. }) && truth.has_one_history();
            let restoring = std::mem::take(&mut self.restoring);
            let sources = self.backups.iter().filter(|it| is_restore && restoring.contains(&it.0));
            self.resets.push(Reset { at, sources: Spans(sources.map(|it| it.1).collect()) });
        }
        match *fact {
            ServerFact::Api(ref call) => {
                self.survey(at, truth);
                let is_met = |&(server, arrived): &(NodeIndex, Nanos)| {
                    arrived >= call.began && (server == node || !truth.host(node).is_server)
                };
                self.calls.push(Call {
                    fact: Arc::clone(call),
                    host: truth.name(node).to_owned(),
                    ended: at,
                    steady_since: truth.led_since(node).map(|since| since.max(self.stalled_until)),
                    is_on_leader: truth.leader.is_some_and(|(leader, _)| leader == node),
                    meets_restore: call.is_stale() && self.arrivals.iter().any(is_met),
                    has_true_clocks: truth.is_clock_true(node, call.began)
                        && truth.are_server_clocks_true(call.began),
                });
            }
            ServerFact::Leads { .. } => {
                self.survey(at, truth);
                self.leaders.push((node, at));
                if truth.leader == Some((node, at)) {
                    self.latest_leader = Some(node);
                    self.elections.push(at);
                }
            }
            ServerFact::Follows | ServerFact::Ended => {
                self.survey(at, truth);
                self.leaders.retain(|(leader, _)| *leader != node);
            }
            ServerFact::SyncsSlowly { takes } => {
                self.stalled_until = self.stalled_until.max(at.saturating_add(takes));
            }
            ServerFact::BackedUp { backup, .. } => {
                self.survey(at, truth);
                let asked =
                    truth.plan.actions.iter().find(|it| it.kind == ActionKind::Backup(backup));
                let asked = asked.map(|it| it.at).filter(|it| !self.wrong_leases.touches(*it, at));
                self.backups.push((backup, (asked.unwrap_or(0), at)));
            }
            ServerFact::RestoreArrived => self.arrivals.push((node, at)),
            ServerFact::RestoreBegan { backup } => self.restoring.push(backup),
            _ => {}
        }
    }

    /// Notes the conditions since the last survey.
    pub(super) fn survey(&mut self, at: Nanos, truth: &Truth) {
        self.first_sweep = Some(truth.plan.sweep_every.unwrap_or(600 * uwasa_core::time::SECOND));
        let last = std::mem::replace(&mut self.surveyed_at, at);
        if !truth.are_server_clocks_true(last) {
            self.wrong_clocks.add(last, at);
        }
        for (_, since) in self.leaders.iter().filter(|it| Some(it.0) != self.latest_leader) {
            self.deposed.add(last, at);
            if !truth.are_server_clocks_true(*since) {
                self.wrong_leases.add(last, at);
            }
        }
        // One nanosecond later, so that it does not join the span of the previous leader.
        let since = truth.leader.and_then(|(leader, _)| Some(truth.led_since(leader)? + 1));
        if let Some(since) = since.filter(|since| *since <= at) {
            self.stable.add(since, at);
        }
        let is_stalled = truth.servers().any(|(_, host)| {
            let is_stopped = matches!(host.state, HostState::Paused | HostState::Blocked);
            host.is_server && (is_stopped || host.disk_hangs || host.disk_full)
        });
        if is_stalled {
            self.stalled_until = self.stalled_until.max(at);
        }
    }

    pub(super) fn is_reset_between(&self, from: Nanos, to: Nanos) -> bool {
        self.resets.iter().any(|reset| (from..=to).contains(&reset.at))
    }

    /// Whether one leader with a stable quorum has kept the time of one state.
    pub(super) fn is_punctual(&self, from: Nanos, to: Nanos) -> bool {
        self.stable.covers(from, to)
            && !self.wrong_clocks.touches(from, to)
            && !self.is_reset_between(from, to)
    }

    /// Whether a call must take effect, or show the state, at one instant between its begin and its end.
    pub(super) fn is_linearizable(&self, call: &Call) -> bool {
        let has_lease = call.mode == Mode::Default && !call.request.writes();
        let is_weak =
            call.is_stale() || (has_lease && self.wrong_leases.touches(call.began, call.ended));
        call.reply().is_some() && !is_weak && !self.is_reset_between(call.began, call.ended)
    }

    /// Whether it is a write that may have taken effect, or may do so later.
    pub(super) fn is_open_write(&self, call: &Call) -> bool {
        call.request.writes() && call.end != End::Failed && !self.is_linearizable(call)
    }
}
