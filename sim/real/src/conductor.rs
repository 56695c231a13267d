//! One run from start to end: forms the cluster, and makes the scenario's faults and work at their times.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Instant;
use std::{fs, io};

use tokio::runtime;
use tokio::task::LocalSet;
use uwasa_core::collections::Order as _;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_core::trace::MemberState;
use uwasa_platform_sandbox::Signal;
use uwasa_sim_engine::fact::{CommittedEntry, HostState, ServerFact};
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::{
    ActionKind, Datacenter, FaultKind, Nanos, NodeIndex, OnDisk, Role, Start, WorkKind, fault_label,
};

use crate::cluster::{Cluster, sleep};
use crate::error::Error;
use crate::journal::{Entry, Fact};
use crate::plan::Plan;
use crate::router::Load;
use crate::{consul, lifecycle, serf};

const FORMING_TIMEOUT: Nanos = 120 * SECOND;
/// After a warm cluster has formed, the gossip about its joins drains within this many gossip intervals.
const SETTLING_INTERVALS: u64 = 25;
const TICK: Nanos = 20 * MILLISECOND;

/// All that a finished run leaves for its verdict.
pub(crate) struct Record {
    pub(crate) zero: Instant,
    pub(crate) entries: Vec<Entry>,
    pub(crate) load: Load,
    /// The writes that the servers had after the run; `None`: nobody could be asked.
    pub(crate) written: Option<Vec<CommittedEntry>>,
    pub(crate) notes: Vec<String>,
    pub(crate) exits: Vec<String>,
}

#[derive(Clone, Copy)]
enum Step {
    Boot(NodeIndex),
    Fault(u32),
    FaultEnd(u32),
    /// A pause begins and lasts until then, or ends.
    Phase(u32, Option<Nanos>),
    Work(u32),
    /// An action on servers begins or ends.
    Action(usize, bool),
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
            written = perform(&cluster) => written.map(Some),
            error = supervise(&cluster, progress, &lateness) => error.map_or(Ok(None), Err),
        };
        let entries = cluster.journal.take();
        cluster.all().for_each(|host| lifecycle::crash(&cluster, host));
        result.map(|written| written.map(|it| (it, entries)))
    });
    cluster.all().filter_map(|host| cluster.host(host).process.take()).for_each(|it| it.wait());
    let load = cluster.router.stop();
    let (Some((written, entries)), Some(zero)) = (result?, *cluster.zero.borrow()) else {
        return Ok(None);
    };
    progress.add(0, 1);
    let load = Load { lateness: load.lateness.max(lateness.get()), ..load };
    Ok(Some(Record {
        zero,
        entries,
        load,
        written,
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

async fn perform(cluster: &Rc<Cluster>) -> Result<Option<Vec<CommittedEntry>>, Error> {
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
            let due = zero + std::time::Duration::from_nanos(at);
            cluster.journal.dated(due, || resolved.take_step(cluster, at, step))?;
        }
    }
    cluster.sleep_until(scenario.duration).await;
    cluster.router.measure(false);
    // An agent that never answers ends the run with an error, also if the scenario is shorter than the timeout for that.
    while cluster.all().any(|it| cluster.is_starting(it)) {
        tokio::time::sleep(std::time::Duration::from_nanos(TICK)).await;
    }
    if !scenario.servers().is_some_and(|it| it.has_writers()) {
        return Ok(None);
    }
    // With a perfect network and all servers, the cluster can tell which writes it has kept.
    for host in 0..cluster.servers().count {
        lifecycle::resume(cluster, host, Nanos::MAX);
        if !cluster.is_up(host) {
            lifecycle::start(cluster, host, OnDisk::Kept)?;
        }
    }
    Ok(consul::written(cluster).await)
}

/// Starts the agents of a warm cluster, and waits until they know each other and have nothing more to say.
async fn form(cluster: &Rc<Cluster>, present: &[NodeIndex]) -> Result<(), Error> {
    let began = Instant::now();
    for &host in present {
        lifecycle::start(cluster, host, OnDisk::None)?;
        cluster.ready(host).await;
        lifecycle::join(cluster, host, &present[..1], false).await;
    }
    let began = began + began.elapsed();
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
        let Some(what) = what else { break };
        if duration_nanos(began.elapsed()) > FORMING_TIMEOUT {
            return Err(Error::NotFormed {
                seconds: FORMING_TIMEOUT / SECOND,
                what,
                directory: cluster.directory.clone(),
            });
        }
        // Gossip may miss a member, and the next push/pull would take half a minute.
        for host in lagging {
            lifecycle::join(cluster, host, &present[..1], false).await;
        }
        sleep(SECOND / 4).await;
    }
    let config = &cluster.scenario().config;
    // The random part puts the faults at any phase of the agents' timers.
    let phase = cluster.rng().below(duration_nanos(config.probe_interval) + 1);
    sleep(SETTLING_INTERVALS * duration_nanos(config.gossip_interval) + phase).await;
    Ok(())
}

/// All steps in order of time. Those of one instant have the order that they have in the simulator.
fn steps(scenario: &Datacenter) -> Vec<(Nanos, Step)> {
    let mut boots = BTreeMap::new();
    if let Start::Cold { boot, .. } = &scenario.start {
        boots.extend((0..).zip(boot.iter().copied()));
    }
    boots.extend(&scenario.arrivals);
    let mut steps = Vec::from_iter(boots.into_iter().map(|(host, at)| (at, Step::Boot(host))));
    for (index, fault) in (0..).zip(&scenario.faults) {
        steps.push((fault.at, Step::Fault(index)));
        if let FaultKind::Pause { cycle, .. } = &fault.kind {
            let (mut at, end) = (fault.at, fault.until.unwrap_or(Nanos::MAX));
            let (on, off) = cycle.as_ref().map_or((Nanos::MAX, 0), |it| (it.on, it.off));
            while at < end && at <= scenario.duration {
                let until = at.saturating_add(on).min(end);
                steps.extend([
                    (at, Step::Phase(index, Some(until))),
                    (until, Step::Phase(index, None)),
                ]);
                at = until.saturating_add(off);
            }
        }
        steps.extend(fault.until.map(|until| (until, Step::FaultEnd(index))));
    }
    steps.extend((0..).zip(&scenario.workload).map(|(index, it)| (it.at, Step::Work(index))));
    for (index, it) in scenario.servers().into_iter().flat_map(|it| &it.actions).enumerate() {
        steps.push((it.at, Step::Action(index, true)));
        steps.extend(it.until.map(|until| (until, Step::Action(index, false))));
    }
    steps.retain(|it| it.0 <= scenario.duration);
    steps.order_by_key(|it| it.0);
    steps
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
            cluster.emit(
                0,
                ServerFact::Resolved { label: fault_label(scenario, written, None), hosts },
            );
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
            cluster.host(host).process.iter().for_each(|it| it.signal(Signal::Terminate));
        }
        ActionKind::Terminate if cluster.state(host) == HostState::Off => {}
        ActionKind::Terminate => lifecycle::start(cluster, host, OnDisk::Kept)?,
        other => unreachable!("`support` refuses {other:?}"),
    }
    Ok(())
}
