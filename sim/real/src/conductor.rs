//! One run from start to end: forms the cluster, and makes the scenario's faults and work at their times.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};
use std::{fs, io};

use crate::sandbox::Signal;
use tokio::runtime;
use tokio::task::LocalSet;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_core::trace::MemberState;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::{
    ActionKind, FaultKind, Nanos, NodeIndex, OnDisk, Role, Start, WorkKind, fault_label,
};

use crate::cluster::{Cluster, sleep};
use crate::error::Error;
use crate::history::{Call, Kept, write_edn};
use crate::journal::{Entry, Fact};
use crate::plan::Plan;
use crate::router::Load;
use crate::schedule::{Step, steps};
use crate::warm_up::WarmUp;
use crate::{consul, lifecycle, serf};

/// A warm cluster gets the longer of these times to form. Its agents start one after the other.
const FORMING_TIMEOUT: Nanos = 120 * SECOND;
const FORMING_TIMEOUT_PER_HOST: Nanos = SECOND / 2;
const HISTORY_FILE: &str = "history.edn";
/// After a warm cluster has formed, the gossip about its joins drains within this many gossip intervals.
const SETTLING_INTERVALS: u64 = 25;
const TICK: Nanos = 20 * MILLISECOND;

/// All that a finished run leaves for its verdict.
pub(crate) struct Record {
    pub(crate) zero: Instant,
    pub(crate) entries: Vec<Entry>,
    pub(crate) load: Load,
    /// The calls on keys, and the file that has them.
    pub(crate) calls: Vec<Call>,
    pub(crate) history_file: PathBuf,
    /// What the final repair has shown; `None`: the scenario has no servers.
    pub(crate) repair: Option<Result<Kept, String>>,
    pub(crate) notes: Vec<String>,
    pub(crate) exits: Vec<String>,
}

/// `None`: the run was interrupted.
pub(crate) fn run(
    plan: &Rc<Plan>,
    seed: u64,
    directory: &Path,
    progress: &Progress,
) -> Result<Option<Record>, Error> {
    // The agents must not find the data of an earlier run.
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(Error::file(directory)(error));
        }
        _ => fs::create_dir_all(directory).map_err(Error::file(directory))?,
    }
    let runtime = runtime::Builder::new_current_thread().enable_io().enable_time().build();
    let runtime = runtime.map_err(Error::system("start the runtime"))?;
    let (cluster, lateness) = (Rc::new(Cluster::new(plan, seed, directory)?), Cell::new(0));
    let result = LocalSet::new().block_on(&runtime, async {
        let result = tokio::select! {
            repair = perform(&cluster) => repair.map(Some),
            error = supervise(&cluster, progress, &lateness) => error.map_or(Ok(None), Err),
        };
        let entries = cluster.journal.take();
        cluster.all().for_each(|host| lifecycle::crash(&cluster, host));
        result.map(|repair| repair.map(|it| (it, entries)))
    });
    cluster.all().filter_map(|host| cluster.host(host).process.take()).for_each(|it| it.wait());
    let load = cluster.router.stop();
    // The history of a run that was interrupted or has failed is kept too.
    let (calls, history_file) = (cluster.calls.take(), directory.join(HISTORY_FILE));
    let save = || {
        write_edn(&calls, &plan.scenario, &mut io::BufWriter::new(fs::File::create(&history_file)?))
    };
    let saved = if calls.is_empty() { Ok(()) } else { save().map_err(Error::file(&history_file)) };
    let (Some((repair, entries)), Some(zero)) = (result?, *cluster.zero.borrow()) else {
        return Ok(None);
    };
    saved?;
    progress.add(0, 1);
    let load = Load { lateness: load.lateness.max(lateness.get()), ..load };
    Ok(Some(Record {
        zero,
        entries,
        load,
        calls,
        history_file,
        repair,
        notes: cluster.notes.take(),
        exits: cluster.exits.take(),
    }))
}

/// Reports the progress, and measures how late this thread is. Returns after an error or an interrupt.
async fn supervise(
    cluster: &Cluster,
    progress: &Progress,
    lateness: &Cell<Nanos>,
) -> Option<Error> {
    let (duration, mut reported) = (cluster.scenario().duration, 0);
    while !progress.stopped() && cluster.error.borrow().is_none() {
        let before = cluster.now();
        sleep(TICK).await;
        let now = cluster.now().min(duration);
        lateness.set(lateness.get().max(now.saturating_sub(before + TICK)));
        progress.add(now - std::mem::replace(&mut reported, now), 0);
    }
    cluster.error.take()
}

async fn perform(cluster: &Rc<Cluster>) -> Result<Option<Result<Kept, String>>, Error> {
    let scenario = cluster.scenario();
    let present = Vec::from_iter(cluster.all().filter(|it| !scenario.arrivals.contains_key(it)));
    if matches!(scenario.start, Start::Warm) {
        form(cluster, &present).await?;
    } else {
        // Creating namespaces takes a while, which must not count towards the start.
        present.iter().try_for_each(|host| lifecycle::power_on(cluster, *host).map(drop))?;
    }
    cluster.router.measure(true);
    let zero = Instant::now();
    cluster.zero.send_replace(Some(zero));
    let mut resolved = Resolved::default();
    for (at, step) in steps(scenario) {
        cluster.sleep_until(at).await;
        if let Step::Work(_) = step {
            resolved.take_step(cluster, at, step)?;
        } else {
            let due = zero + Duration::from_nanos(at);
            cluster.journal.dated(due, || resolved.take_step(cluster, at, step))?;
        }
    }
    cluster.sleep_until(scenario.duration).await;
    cluster.router.measure(false);
    await_starts(cluster).await;
    let Some(servers) = scenario.servers() else { return Ok(None) };
    for host in 0..servers.count {
        lifecycle::resume(cluster, host, Nanos::MAX);
        // A server that is still shutting down would be gone in a moment.
        if !cluster.host(host).is_live {
            lifecycle::start(cluster, host, OnDisk::Kept)?;
        }
    }
    await_starts(cluster).await;
    // Gossip alone may take minutes to merge the servers again, or may have forgotten them.
    for host in 1..servers.count {
        let own = Rc::clone(cluster);
        cluster
            .host(host)
            .agent_tasks
            .spawn_local(async move { _ = lifecycle::join(&own, host, &[0], false).await });
    }
    Ok(Some(consul::recover(cluster).await))
}

/// An agent that never answers ends the run with an error, also if the scenario is shorter than the timeout for that.
async fn await_starts(cluster: &Cluster) {
    while cluster.all().any(|it| cluster.is_starting(it)) {
        sleep(TICK).await;
    }
}

/// Starts the agents of a warm cluster, and waits until they know each other and have nothing more to say.
async fn form(cluster: &Rc<Cluster>, present: &[NodeIndex]) -> Result<(), Error> {
    let (warm_up, mut obstacle) =
        (WarmUp::of(cluster.scenario(), &cluster.plan.programs), String::new());
    let timeout =
        warm_up.spread + FORMING_TIMEOUT.max(FORMING_TIMEOUT_PER_HOST * present.len() as u64);
    // Any request to an agent may hang, so the timeout covers all of them.
    let Ok(formed) = tokio::time::timeout(
        Duration::from_nanos(timeout),
        assemble(cluster, present, warm_up, &mut obstacle),
    )
    .await
    else {
        return Err(Error::NotFormed {
            seconds: timeout / SECOND,
            what: obstacle,
            directory: cluster.directory.clone(),
        });
    };
    formed?;
    let config = &cluster.scenario().config;
    // The random part puts the faults at any phase of the agents' timers.
    let phase = cluster.rng().below(duration_nanos(config.probe_interval) + 1);
    let settling = SETTLING_INTERVALS * duration_nanos(config.gossip_interval);
    sleep(settling.max(warm_up.wait) + phase).await;
    Ok(())
}

/// Returns when the cluster has formed. Until then, `obstacle` says what it waits for.
async fn assemble(
    cluster: &Rc<Cluster>,
    present: &[NodeIndex],
    warm_up: WarmUp,
    obstacle: &mut String,
) -> Result<(), Error> {
    let (began, starts) = (Instant::now(), warm_up.starts(present, &mut cluster.rng()));
    for (at, host) in starts {
        sleep(at.saturating_sub(duration_nanos(began.elapsed()))).await;
        *obstacle = format!("{} has not started and joined", cluster.name(host));
        lifecycle::start(cluster, host, OnDisk::None)?;
        cluster.ready(host).await;
        lifecycle::join(cluster, host, &present[..1], false).await;
    }
    *obstacle = "the agents are slow to answer".into();
    loop {
        let lacks_members =
            |host: &NodeIndex| (cluster.journal.members_seen(*host) as usize) < present.len();
        let lagging = Vec::from_iter(present.iter().copied().filter(lacks_members));
        let what = match lagging.first() {
            Some(host) => Some(format!("{} does not know all members", cluster.name(*host))),
            None if cluster.scenario().servers().is_some() => {
                consul::obstacle(cluster, present).await
            }
            None => None,
        };
        let Some(what) = what else { return Ok(()) };
        *obstacle = what;
        // Gossip may miss a member, and the next push/pull would take half a minute.
        for host in lagging {
            lifecycle::join(cluster, host, &present[..1], false).await;
        }
        sleep(SECOND / 4).await;
    }
}

/// The faults and actions that have begun, with the hosts that their roles stood for then.
#[derive(Default)]
struct Resolved {
    faults: BTreeMap<u32, FaultKind>,
    actions: BTreeMap<usize, Vec<NodeIndex>>,
}

impl Resolved {
    fn take_step(&mut self, cluster: &Rc<Cluster>, at: Nanos, step: Step) -> Result<(), Error> {
        match step {
            Step::Boot(host) if cluster.is_up(host) => {}
            Step::Boot(host) => {
                if cluster.scenario().arrivals.contains_key(&host) {
                    cluster.journal.add(host, Fact::Disturbed);
                }
                lifecycle::start(cluster, host, OnDisk::None)?;
            }
            Step::Fault(index) => _ = self.faults.insert(index, begin_fault(cluster, index)?),
            Step::FaultEnd(index) => {
                let kind = &self.faults[&index];
                if kind.nature().nodes.is_none() {
                    cluster.router.with_fabric(|it| it.repair(index, kind));
                }
                cluster.journal.add(0, Fact::FaultEnded(index));
            }
            Step::Phase(index, until) => {
                for &host in self.faults[&index].nature().nodes.unwrap_or_default() {
                    match until {
                        Some(until) => lifecycle::pause(cluster, host, until),
                        None => lifecycle::resume(cluster, host, at),
                    }
                }
            }
            Step::Work(index) => work(cluster, index),
            Step::Action(index, begins) => {
                let (written, roles) = (&cluster.servers().actions[index].hosts, roles(cluster));
                let of = |it: &NodeIndex| {
                    Role::of(*it).map_or(vec![*it], |(role, _)| roles[role as usize].clone())
                };
                let hosts = self
                    .actions
                    .entry(index)
                    .or_insert_with(|| written.iter().flat_map(of).collect());
                hosts.iter().try_for_each(|host| act(cluster, index, *host, begins))?;
            }
        }
        Ok(())
    }
}

/// The hosts of each role, in the order of `Role::ALL`.
fn roles(cluster: &Cluster) -> [Vec<NodeIndex>; 4] {
    let leader = cluster.leader.get().0.filter(|it| cluster.is_up(*it));
    let followers = Vec::from_iter(
        (0..cluster.servers().count).filter(|it| Some(*it) != leader && cluster.is_up(*it)),
    );
    let follower = followers.get(cluster.rng().index(followers.len().max(1))).copied();
    let down = cluster.all().filter(|it| cluster.host(*it).life > 0 && !cluster.is_up(*it));
    [Vec::from_iter(leader), Vec::from_iter(follower), followers, down.collect()]
}

fn begin_fault(cluster: &Rc<Cluster>, index: u32) -> Result<FaultKind, Error> {
    let scenario = cluster.scenario();
    let kind = match scenario.servers().and_then(|it| it.role_fault(index)) {
        Some(written) => {
            let roles = roles(cluster);
            let hosts = written
                .roles()
                .into_iter()
                .flat_map(|(role, _)| roles[role as usize].clone())
                .collect();
            cluster.emit(0, ServerFact::Resolved { label: fault_label(scenario, written), hosts });
            written.resolved(&|role| roles[role as usize].clone())
        }
        None => scenario.faults[index as usize].kind.clone(),
    };
    cluster.router.with_fabric(|it| it.impair(index, &kind, scenario.members_len()));
    cluster.journal.add(0, Fact::FaultBegan(index, kind.clone()));
    if let FaultKind::Crash { nodes } = &kind {
        nodes.iter().for_each(|host| lifecycle::crash(cluster, *host));
    } else if let FaultKind::Restart { nodes, snapshot, .. } = &kind {
        nodes.iter().try_for_each(|host| lifecycle::start(cluster, *host, *snapshot))?;
    }
    Ok(kind)
}

fn work(cluster: &Rc<Cluster>, index: u32) {
    let WorkKind::Leave { nodes, .. } = &cluster.scenario().workload[index as usize].kind else {
        return serf::work(cluster, index);
    };
    for &host in nodes.iter().filter(|it| lifecycle::depart(cluster, **it, MemberState::Left)) {
        let own = Rc::clone(cluster);
        cluster.host(host).agent_tasks.spawn_local(async move {
            own.ready(host).await;
            if own.scenario().servers().is_some() {
                consul::leave(&own, host).await
            } else {
                serf::leave(&own, host).await
            }
        });
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "`support` refuses the other actions")]
fn act(cluster: &Rc<Cluster>, index: usize, host: NodeIndex, begins: bool) -> Result<(), Error> {
    let servers = cluster.servers();
    match servers.actions[index].kind {
        ActionKind::FailService { service, how } => {
            cluster.host(host).failures.retain(|it| it.0 != index);
            cluster.host(host).failures.extend(begins.then_some((index, service, how)));
            consul::report_instances(cluster, host);
        }
        ActionKind::Terminate if begins => {
            let leaves = servers.agent.leave_on_terminate.unwrap_or(host >= servers.count);
            lifecycle::depart(
                cluster,
                host,
                if leaves { MemberState::Left } else { MemberState::Dead },
            );
            let mut it = cluster.host(host);
            it.is_terminated = true;
            it.process.iter().for_each(|process| process.signal(Signal::Terminate));
        }
        ActionKind::Terminate if cluster.state(host) == HostState::Off => {}
        ActionKind::Terminate => lifecycle::start(cluster, host, OnDisk::Kept)?,
        other => unreachable!("`support` refuses {other:?}"),
    }
    Ok(())
}
