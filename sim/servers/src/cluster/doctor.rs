//! Runs `consul doctor` at a simulated agent. Its queries, the reports and the path tests cross the simulated network.

use std::collections::BTreeMap;

use uwasa_consul_core::agent::Input;
use uwasa_consul_core::doctor::{
    Assessment, Examination, Finding, HostFacts, Member, QUERY, Report, Step, Survey, judge, listed,
};
use uwasa_core::collections::CollectTree as _;
use uwasa_core::command::Command;
use uwasa_core::io::QueryId;
use uwasa_core::wire;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::guard::{DoctorAnswer, DoctorFact};
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_engine::world::tap::Tapped;
use uwasa_sim_scenario::{Nanos, NodeIndex, format_duration};

use super::host::Task;
use super::lifecycle::node_id;
use super::{Cluster, Context, Event, MILLISECOND};

/// How often the examination is polled, as in `consul`.
const POLL_INTERVAL: Nanos = 50 * MILLISECOND;
/// How often a report looks whether the trials have ended, as in `consul`.
const TRIAL_POLL_INTERVAL: Nanos = 10 * MILLISECOND;
/// The most hosts that a note names for one finding.
const NAMES_MAX: usize = 5;

/// What `sim audit doctor` gives the agents, and gets from them.
#[derive(Default)]
pub(crate) struct Doctor {
    /// The facts of hosts that the simulator has no model for: files of certificates, and resources.
    pub(crate) planted: BTreeMap<NodeIndex, HostFacts>,
    /// The latest answer of any agent.
    pub(crate) answer: Option<Assessment>,
}

/// What `consul doctor` makes an agent do.
pub(super) enum Work {
    Begin,
    Poll,
    Take(Tapped),
    /// Responds to this query with the report, as soon as the trials allow it.
    Respond(QueryId),
}

/// The part of all agents that runs `consul doctor` and answers its queries.
pub(crate) struct Examiner<'a>(pub(crate) &'a mut Cluster);

impl Examiner<'_> {
    /// Asks the agent of this host to examine the datacenter.
    pub(crate) fn examine(&mut self, host: NodeIndex) {
        self.0.give(host, Task::Doctor(Work::Begin));
    }

    pub(crate) fn is_examining(&self, host: NodeIndex) -> bool {
        self.0.hosts[host as usize].process.as_ref().is_some_and(|it| it.examination.is_some())
    }

    pub(super) fn take(&mut self, process: ProcessId, told: Tapped) {
        let is_wanted = match &told {
            Tapped::Query(query) => &*query.name == QUERY,
            Tapped::Ack { .. } | Tapped::Response { .. } | Tapped::PathAcked { .. } => {
                self.0.hosts.len() > process.host as usize && self.is_examining(process.host)
            }
        };
        if is_wanted {
            self.give(process, Work::Take(told));
        }
    }

    pub(super) fn give(&mut self, ProcessId { host, life }: ProcessId, work: Work) {
        if self.0.hosts.get(host as usize).is_some_and(|it| it.life == life) {
            self.0.give(host, Task::Doctor(work));
        }
    }

    pub(super) fn run(&mut self, host: NodeIndex, work: Work, context: &mut Context<'_>) {
        let (name, now) = (context.scenario.node_name(host), context.local(host));
        let staleness = super::app::dns::staleness(&self.0.plan);
        let Some(process) = self.0.process(host) else { return };
        match (work, &mut process.examination) {
            (Work::Take(Tapped::Query(query)), _) => {
                process.agent.handle(Input::Examined(staleness), now);
                self.respond(host, query.id, context);
            }
            (Work::Respond(query), _) => self.respond(host, query, context),
            (Work::Begin, None) => {
                process.agent.handle(Input::Examined(staleness), now);
                let (members, own) = (self.members(host, context), self.own_report(host, context));
                let (examination, first) = Examination::begin(name, members, own, now);
                if let Some(process) = self.0.process(host) {
                    process.examination = Some((Box::new(examination), context.fabric.now));
                }
                self.0.facts.emit(host, ServerFact::Doctor(DoctorFact::Begins));
                self.take_steps(host, vec![first], context);
            }
            (Work::Begin, Some(_)) => {
                let at = nanos_text(self.0.facts.now);
                context.notes.push(format!(
                    "at {at} \"doctor on {name}\" had no effect: {name} is still examining the datacenter."
                ));
            }
            (Work::Poll, Some((examination, _))) => match examination.poll(now) {
                Some(steps) => self.take_steps(host, steps, context),
                None => self.end_examination(host, context),
            },
            (Work::Take(Tapped::Response { from, payload }), Some((examination, _))) => {
                examination.on_report(&from, &payload, now);
            }
            (Work::Take(Tapped::Ack { from }), Some((examination, _))) => examination.on_ack(&from),
            (Work::Take(Tapped::PathAcked { member, is_stream }), Some((examination, _))) => {
                examination.on_path(context.pool.name(member), !is_stream, is_stream);
            }
            (Work::Poll | Work::Take(_), None) => {}
        }
    }

    fn respond(&mut self, host: NodeIndex, query: QueryId, context: &Context<'_>) {
        let it = &self.0.hosts[host as usize];
        if it.agent().is_some_and(|agent| agent.reporter(context.local(host)).awaits_trials()) {
            let at = self.0.facts.now.saturating_add(TRIAL_POLL_INTERVAL);
            self.0.queue.push(at, Event::Report { host, life: it.life, query });
            return;
        }
        let payload = self.own_report(host, context).encode(context.scenario.node_name(host));
        let response = Command::Respond { query, payload: payload.into() };
        self.0.effects.push(Effect::Respond(host, Box::new(response)));
    }

    /// Carries out steps of the examination, and plans its next poll.
    fn take_steps(&mut self, host: NodeIndex, steps: Vec<Step>, context: &Context<'_>) {
        self.0.effects.extend(steps.into_iter().filter_map(|step| match step {
            Step::Query(query) => Some(Effect::Broadcast(host, Box::new(Command::Query(query)))),
            Step::TestPath(name) => Some(Effect::TestPath(host, context.pool.find(&name)?)),
        }));
        let life = self.0.hosts[host as usize].life;
        self.0
            .queue
            .push(self.0.facts.now.saturating_add(POLL_INTERVAL), Event::Examine { host, life });
    }

    fn end_examination(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        let Some((examination, began)) = self.0.process(host).and_then(|it| it.examination.take())
        else {
            return;
        };
        let (members, own) = (self.members(host, context), self.own_report(host, context));
        let survey = examination.finish(members, own, context.local(host));
        let assessment = judge(&survey);
        let (at, name) = (nanos_text(self.0.facts.now), &survey.asked);
        // Notes that differ only in their numbers are merged. A time such as `10s` is a word, and keeps the answers of two calls apart.
        let (began, answer) = (format_duration(began), describe(&assessment));
        context.notes.push(format!("at {at} doctor on {name}, called at {began}, found {answer}."));
        self.0.facts.emit(host, ServerFact::Doctor(as_fact(&survey, &assessment, context)));
        self.0.doctor.answer = Some(assessment);
    }

    /// The report of a host whose agent runs.
    fn own_report(&self, host: NodeIndex, context: &Context<'_>) -> Report {
        let it = &self.0.hosts[host as usize];
        let reporter =
            it.agent().expect("only an agent that runs has tasks").reporter(context.local(host));
        let mut facts = self.0.doctor.planted.get(&host).cloned().unwrap_or_default();
        let gossip = context.nodes[host as usize].as_ref().zip(context.evidence.get(host as usize));
        for name in reporter.failed_members() {
            let why = gossip.and_then(|(node, evidence)| {
                evidence.explain(node, context.pool, &name, &|_| String::new())
            });
            facts.causes.extend(why.map(|why| (name, why.cause)));
        }
        if it.is_server {
            let election = it.overrides.election.unwrap_or(self.0.plan.election);
            facts.settings.insert("election".to_owned(), nanos_text(election));
        }
        reporter.report(facts)
    }

    /// Simulated agents read role and node id from the host, and not from the tags.
    fn members(&self, asked: NodeIndex, context: &Context<'_>) -> BTreeMap<String, Member> {
        let views = context.nodes[asked as usize].iter().flat_map(|it| it.members(context.pool));
        let members = views.filter_map(|view| {
            let (host, tags) =
                (self.0.hosts.get(view.id.0 as usize)?, wire::tags::decode(&view.profile.meta));
            let member = Member {
                is_server: host.is_server,
                node_id: node_id(host.node(view.id.0)),
                ..Member::new(view.profile.socket_addr(), view.status, &tags)
            };
            Some((host.context.node.clone(), member))
        });
        members.collect_tree()
    }
}

/// "nothing wrong", or for example "no_leader; member_failed (host1, host2)".
fn describe(assessment: &Assessment) -> String {
    let describe = |finding: &Finding| match &finding.nodes[..] {
        [] => finding.code.as_str().to_owned(),
        nodes => format!("{} ({})", finding.code.as_str(), listed(nodes, NAMES_MAX)),
    };
    let findings: Vec<_> = assessment.findings.iter().map(describe).collect();
    let found = if findings.is_empty() { "nothing wrong".to_owned() } else { findings.join("; ") };
    match &assessment.unexamined[..] {
        [] => found,
        names => format!("{found}. It has no report of {}", listed(names, NAMES_MAX)),
    }
}

fn as_fact(survey: &Survey, assessment: &Assessment, context: &Context<'_>) -> DoctorFact {
    let host = |name: &String| Some(context.pool.find(name)?.0);
    let blamed = |it: &Finding| (it.code.as_str(), it.nodes.iter().filter_map(host).collect());
    let silent = assessment.unexamined.iter().filter(|it| survey.members[*it].release.is_some());
    let examined = survey.reports.keys().filter(|it| !assessment.unexamined.contains(it));
    DoctorFact::Answers(Box::new(DoctorAnswer {
        examined: examined.filter_map(host).collect(),
        leader: assessment.summary.leader.as_ref().and_then(host),
        findings: assessment.findings.iter().map(blamed).collect(),
        silent: silent.filter_map(host).collect(),
        has_foreign_server: survey.members.values().any(Member::is_foreign_server),
    }))
}
