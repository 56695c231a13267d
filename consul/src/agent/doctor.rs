//! The I/O of `consul doctor`: reads the facts of this host, answers the gossip query, and runs an examination.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use uwasa_agent::agent::QueryRecord;
use uwasa_agent::event::AgentEvent;
use uwasa_agent::filter::Filter;
use uwasa_agent::task;
use uwasa_consul_core::agent::Input;
use uwasa_consul_core::doctor::{
    Assessment, Examination, HostFacts, Member, QUERY, Report, Resource, Step, judge,
};
use uwasa_core::collections::CollectTree as _;
use uwasa_platform_runtime::{host, limits, usage};

use super::RunningAgent;
use crate::config::Config;
use crate::connections;
use crate::driver::latest_wal_write;

/// Most queries that wait for their answer.
const QUERIES: usize = 16;
/// How often an examination takes in what has arrived.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a report looks whether the trials have ended. A healthy cluster takes a few milliseconds.
const TRIAL_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A report goes out without the facts that a stalled disk holds up for this long.
const DISK_TIMEOUT: Duration = Duration::from_millis(500);
/// How often a server reads the facts of its host for the other servers.
const FACTS_INTERVAL: Duration = Duration::from_secs(5);

/// Starts the task that answers the queries of other agents, and on a server the one that reads the facts of its host.
pub(crate) async fn serve(agent: &Arc<RunningAgent>) {
    if agent.config.server {
        task::spawn(follow_host(Arc::clone(agent)));
    }
    let filter = Filter::parse_list(&format!("query:{QUERY}")).unwrap_or_default();
    let mut queries = agent.gossip.lan.subscribe(QUERIES, filter, "doctor".to_owned()).await;
    let agent = Arc::clone(agent);
    task::spawn(async move {
        while let Some(event) = queries.next().await {
            if let AgentEvent::Query { id, .. } = *event {
                try_work(&agent).await;
                let payload = Box::pin(report(&agent)).await.encode(&agent.config.node);
                // The query may be over. Its sender then lists this agent as unexamined.
                let _ = agent.gossip.lan.respond(id, payload.into()).await;
            }
        }
    });
}

async fn follow_host(agent: Arc<RunningAgent>) {
    loop {
        let facts = host_facts(&agent).await;
        agent.driver.handle(Input::HostFacts(Box::new(facts)));
        tokio::time::sleep(FACTS_INTERVAL).await;
    }
}

/// Examines the datacenter.
pub(crate) async fn examine(agent: &RunningAgent) -> Assessment {
    let (pool, driver) = (&agent.gossip.lan, &agent.driver);
    // The agent answers its own query too, which replaces this first report once its trials have ended.
    begin_trials(agent);
    let (own, known) = (report(agent).await, members(agent).await);
    let (mut examination, first) = Examination::begin(&agent.config.node, known, own, driver.now());
    let (sender, mut records) = mpsc::unbounded_channel();
    let (mut readers, mut tests, mut steps) = (JoinSet::new(), BTreeMap::new(), Some(vec![first]));
    while let Some(due) = steps {
        for step in due {
            match step {
                Step::Query(query) => {
                    let (Ok(mut replies), sender) = (pool.query(query).await, sender.clone())
                    else {
                        continue;
                    };
                    // A query holds only a few hundred unread replies.
                    readers.spawn(async move {
                        while replies.recv().await.is_some_and(|it| sender.send(it).is_ok()) {}
                    });
                }
                Step::TestPath(name) => {
                    tests.extend(pool.ping_paths(&name).await.map(|it| (name, it)))
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        while let Ok(record) = records.try_recv() {
            match record {
                QueryRecord::Response { from, payload } => {
                    examination.on_report(&from, &payload, driver.now());
                }
                QueryRecord::Ack { from } => examination.on_ack(&from),
                QueryRecord::Done => {}
            }
        }
        for (name, test) in &tests {
            let unanswered = *test.borrow();
            examination.on_path(name, !unanswered.datagram, !unanswered.stream);
        }
        steps = examination.poll(driver.now());
    }
    let (own, known) = (report(agent).await, members(agent).await);
    let mut survey = examination.finish(known, own, driver.now());
    survey.join_error = agent.join_error.lock().unwrap_or_else(PoisonError::into_inner).clone();
    judge(&survey)
}

fn begin_trials(agent: &RunningAgent) {
    let staleness = agent.dns.get().map(|dns| dns.staleness()).unwrap_or_default();
    agent.driver.handle(Input::Examined(staleness));
}

/// Begins this agent's trials, and waits for as long as its report should.
async fn try_work(agent: &RunningAgent) {
    begin_trials(agent);
    while agent.driver.with(|it, now| it.reporter(now).awaits_trials()) {
        tokio::time::sleep(TRIAL_POLL_INTERVAL).await;
    }
}

async fn members(agent: &RunningAgent) -> BTreeMap<String, Member> {
    let members = agent.gossip.lan.members().await.into_iter().filter_map(|it| {
        Some((it.name.to_string(), Member::new(it.socket_addr()?, it.status?, &it.tags)))
    });
    members.collect_tree()
}

async fn report(agent: &RunningAgent) -> Report {
    let mut facts = host_facts(agent).await;
    let failed = agent.driver.with(|it, now| it.reporter(now).failed_members());
    for name in failed {
        let why = agent.gossip.lan.why_from_memory(&name).await;
        facts.causes.extend(why.map(|why| (name, why.cause)));
    }
    agent.driver.with(|agent, now| agent.reporter(now).report(facts))
}

/// What the sans-IO agent cannot know of its host.
async fn host_facts(agent: &RunningAgent) -> HostFacts {
    let memory = agent.driver.with(|it, now| it.reporter(now).memory_limit());
    let data_dir = PathBuf::from(&agent.config.data_dir);
    let reading = tokio::task::spawn_blocking(move || read_usage(&data_dir, memory));
    let read = tokio::time::timeout(DISK_TIMEOUT, reading).await;
    let mut facts = read.ok().and_then(Result::ok).unwrap_or_default();
    if connections::is_refusing() {
        // The connections have only a share of the descriptors, so the count of all would not show it.
        facts.note_usage(Resource::Files, 1, 1);
    }
    facts.certificates = agent.tls.settings().expiries();
    if agent.config.server {
        (facts.fsync, facts.settings) = (latest_wal_write(), shared_settings(&agent.config));
    }
    facts
}

fn read_usage(data_dir: &Path, memory: u64) -> HostFacts {
    let mut facts = HostFacts::default();
    if let Ok(disk) = host::disk(data_dir) {
        facts.note_usage(Resource::Disk, disk.used, disk.used.saturating_add(disk.free));
        facts.note_usage(Resource::Disk, disk.inodes.saturating_sub(disk.inodes_free), disk.inodes);
    }
    if let Some(open) = usage::open_files() {
        facts.note_usage(Resource::Files, open as u64, limits::open_files() as u64);
    }
    let usage::Memory { resident, anonymous } = usage::memory();
    if let Some(used) = anonymous.or(resident) {
        facts.note_usage(Resource::Memory, used, memory);
    }
    facts
}

/// The settings that all servers should have alike.
fn shared_settings(config: &Config) -> BTreeMap<String, String> {
    let time =
        |it: Duration| uwasa_core::duration::format(it.as_nanos().try_into().unwrap_or(i64::MAX));
    let (gossip, policy) = (&config.gossip, config.acl.settings.default_policy);
    let policy =
        if config.has_acls() { format!("{policy:?}").to_lowercase() } else { "off".into() };
    let settings = [
        ("raft_multiplier", config.raft.multiplier.to_string()),
        ("gossip_lan.gossip_interval", time(gossip.lan_gossip_interval)),
        ("gossip_lan.gossip_nodes", gossip.lan_gossip_nodes.to_string()),
        ("gossip_lan.probe_interval", time(gossip.lan_probe_interval)),
        ("gossip_lan.probe_timeout", time(gossip.lan_probe_timeout)),
        ("gossip_lan.retransmit_mult", gossip.lan_retransmit_mult.to_string()),
        ("gossip_lan.suspicion_mult", gossip.lan_suspicion_mult.to_string()),
        ("acl.default_policy", policy),
    ];
    settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect_tree()
}
