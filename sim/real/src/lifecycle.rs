//! Hosts boot, join, pause, leave and crash, as `sim/engine/src/world` has them do in virtual time.

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::process::ExitStatus;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::sandbox::{Network, Signal, is_ended_by};
use serde_json::json;
use uwasa_core::snapshot::Restored;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_core::trace::MemberState;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_scenario::{JoinPlan, Nanos, NodeIndex, OnDisk, Start};

use crate::cluster::{Cluster, sleep};
use crate::error::Error;
use crate::journal::Fact;
use crate::process::{CONFIG, Exit, LOG, Launch, Process};
use crate::{consul, serf, settings};

/// How long an agent may take to answer after its start, not counting pauses.
const START_TIMEOUT: Nanos = 60 * SECOND;
const START_POLL: Nanos = 10 * MILLISECOND;
/// An agent may accept a connection and never answer on it.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(5);
/// Without a start plan, an agent joins this many hosts that are up, and tries again after this time.
const REJOIN_LIMIT: u32 = 3;
const REJOIN_RETRY: Nanos = 5 * SECOND;
const CONSUL_SNAPSHOT: &str = "data/serf/local.snapshot";

/// Starts the agent of a host, and the machine if it is off. An agent that runs is killed first.
pub(crate) fn start(cluster: &Rc<Cluster>, host: NodeIndex, snapshot: OnDisk) -> Result<(), Error> {
    if cluster.is_up(host) {
        cluster.journal.add(host, Fact::Killed);
        stop(cluster, host, HostState::Down);
    }
    let was_off = cluster.state(host) == HostState::Off;
    let network = power_on(cluster, host)?;
    let (life, remembers) = (cluster.host(host).life + 1, Arc::new(AtomicBool::new(false)));
    let launch = Launch {
        program: cluster.plan.program(host).path.clone(),
        directory: cluster.directory_of(host),
        network,
        id: (host, life),
        journal: Arc::clone(&cluster.journal),
        hosts: Arc::clone(&cluster.names),
        prepare: files(cluster, host, snapshot, Arc::clone(&remembers)),
    };
    cluster.router.hold(host);
    cluster.journal.add(host, Fact::Started { life });
    set_state(cluster, host, HostState::Up);
    let before = cluster.host(host).process.take();
    let (process, exit) =
        Process::start(launch, before).map_err(Error::system("start a thread"))?;
    let mut it = cluster.host(host);
    (it.process, it.life, it.is_live, it.paused_until) = (Some(process), life, true, 0);
    it.is_terminated = false;
    it.tags.clone_from(&cluster.scenario().nodes[host as usize].tags);
    it.agent_tasks.spawn_local(await_exit(Rc::clone(cluster), host, exit));
    it.agent_tasks.spawn_local(attend(Rc::clone(cluster), host, remembers));
    drop(it);
    if was_off && cluster.scenario().servers().is_some() {
        consul::start_applications(cluster, host)?;
    }
    Ok(())
}

/// Gives a machine that is off a new namespace, so that its kernel remembers no connection.
pub(crate) fn power_on(cluster: &Cluster, host: NodeIndex) -> Result<Arc<Network>, Error> {
    if let Some(network) = &cluster.host(host).network {
        return Ok(Arc::clone(network));
    }
    let IpAddr::V4(ip) = cluster.addr(host).ip() else { unreachable!("the plan has only IPv4") };
    let plugged = Network::new(ip)
        .and_then(|(network, cable)| cluster.router.plug(host, cable).map(|()| network));
    let network =
        plugged.map_err(Error::system(format!("create the network of {}", cluster.name(host))))?;
    Ok(Arc::clone(cluster.host(host).network.insert(Arc::new(network))))
}

/// The seeds that the agent itself joins again and again. The runner joins in its place if the scenario delays the first join.
fn own_seeds(cluster: &Cluster, host: NodeIndex) -> Option<(Vec<NodeIndex>, Nanos)> {
    let Start::Cold { join: JoinPlan::Seeds(seeds), join_after: 0, retry: retry @ 1.., .. } =
        &cluster.scenario().start
    else {
        return None;
    };
    let is_wanted =
        |it: &NodeIndex| *it != host && !cluster.scenario().script.unseeded.contains(&host);
    Some((seeds.iter().copied().filter(is_wanted).collect(), *retry))
}

/// Returns the function that writes the files of an agent. It sets `remembers` if the snapshot has members for the agent to rejoin,
/// which it does not after a leave.
fn files(
    cluster: &Cluster,
    host: NodeIndex,
    snapshot: OnDisk,
    remembers: Arc<AtomicBool>,
) -> Box<dyn FnOnce() -> io::Result<()> + Send> {
    let (directory, config) = (cluster.directory_of(host), &cluster.scenario().config);
    let mut file = cluster.plan.settings[host as usize].clone();
    if let Some((seeds, retry)) = own_seeds(cluster, host) {
        file["retry_join"] = json!(Vec::from_iter(seeds.into_iter().map(|it| cluster.addr(it))));
        file["retry_interval"] = settings::duration(retry);
    }
    let is_fresh = cluster.host(host).life == 0 || !config.keyring_file;
    let keyring = (is_fresh && !file["keyring_file"].is_null())
        .then(|| json!(settings::keys(&config.keyring)));
    let name =
        if cluster.scenario().servers().is_some() { CONSUL_SNAPSHOT } else { settings::SNAPSHOT };
    let (snapshot, random) =
        (if config.snapshot { snapshot } else { OnDisk::None }, cluster.rng().next_u64());
    let (own_name, rejoins) = (cluster.name(host).to_owned(), config.rejoin_after_leave);
    Box::new(move || {
        fs::create_dir_all(&directory)?;
        fs::write(directory.join(CONFIG), format!("{file:#}\n"))?;
        keyring
            .iter()
            .try_for_each(|it| fs::write(directory.join(settings::KEYRING), it.to_string()))?;
        let path = directory.join(name);
        let bytes = match damage(&path, snapshot, random).and_then(|()| fs::read(&path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            result => result?,
        };
        let has_seeds = Restored::read(&bytes, rejoins).seeds(&own_name).next().is_some();
        remembers.store(has_seeds, Ordering::Release);
        Ok(())
    })
}

fn damage(snapshot: &Path, how: OnDisk, random: u64) -> io::Result<()> {
    match how {
        OnDisk::Kept | OnDisk::Stale => Ok(()),
        OnDisk::None => fs::remove_file(snapshot),
        OnDisk::Torn => {
            let file = File::options().write(true).open(snapshot)?;
            file.set_len(random % file.metadata()?.len().max(1))
        }
    }
}

fn set_state(cluster: &Cluster, host: NodeIndex, state: HostState) {
    cluster.set_state(host, state);
    let Some(servers) = cluster.scenario().servers() else { return };
    if host < servers.count && state != HostState::Up {
        cluster.emit(
            host,
            if state == HostState::Paused { ServerFact::Paused } else { ServerFact::Ended },
        );
    }
    cluster.emit(host, ServerFact::Host(state));
    consul::report_instances(cluster, host);
}

/// Kills the agent, if there is one.
fn stop(cluster: &Cluster, host: NodeIndex, state: HostState) {
    let mut it = cluster.host(host);
    it.process.iter().for_each(|process| process.signal(Signal::Kill));
    (it.is_live, it.events) = (false, None);
    // Dropping them aborts them.
    drop(std::mem::take(&mut it.agent_tasks));
    drop(it);
    cluster.router.release(host);
    set_state(cluster, host, state);
}

/// A kill behind a silent link. Unlike a power cut, it leaves unsynced data on the disk.
pub(crate) fn crash(cluster: &Cluster, host: NodeIndex) {
    cluster.router.unplug(host);
    cluster.journal.add(host, Fact::Departed(MemberState::Dead));
    stop(cluster, host, HostState::Off);
    let mut it = cluster.host(host);
    it.network = None;
    drop(std::mem::take(&mut it.machine_tasks));
}

pub(crate) fn pause(cluster: &Cluster, host: NodeIndex, until: Nanos) {
    if cluster.is_up(host) {
        let mut it = cluster.host(host);
        it.paused_until = it.paused_until.max(until);
        it.process.iter().for_each(|process| process.signal(Signal::Pause));
        drop(it);
        set_state(cluster, host, HostState::Paused);
    }
}

/// Resumes a host, unless another of its pauses lasts beyond `at`.
pub(crate) fn resume(cluster: &Cluster, host: NodeIndex, at: Nanos) {
    if cluster.state(host) == HostState::Paused && cluster.host(host).paused_until <= at {
        set_state(cluster, host, HostState::Up);
        cluster.host(host).process.iter().for_each(|process| process.signal(Signal::Resume));
    }
}

/// Notes that the scenario ends the agent of a host. Returns false if none runs.
pub(crate) fn depart(cluster: &Cluster, host: NodeIndex, state: MemberState) -> bool {
    cluster.journal.add(host, Fact::Disturbed);
    cluster.journal.add(host, Fact::Departed(state));
    std::mem::take(&mut cluster.host(host).is_live)
}

async fn await_exit(cluster: Rc<Cluster>, host: NodeIndex, exit: Exit) {
    let status = match exit.await {
        Ok(Ok(status)) => status,
        Ok(Err(error)) => {
            return cluster
                .fail(Error::system(format!("run the agent of {}", cluster.name(host)))(error));
        }
        // Its thread has panicked, which the end of the run reports.
        Err(_) => return,
    };
    let (is_live, is_terminated, life) = {
        let it = cluster.host(host);
        (it.is_live, it.is_terminated, it.life)
    };
    // There is nothing to judge if the cluster cannot form, or if an agent refuses its configuration.
    let has_refused = life == 1 && !cluster.is_ready(host) && status.code().is_some();
    if is_live && (has_refused || cluster.zero.borrow().is_none()) {
        return cluster
            .fail(cluster.agent_error(host, format!("has exited at its start ({status})")));
    }
    if is_live || !is_orderly(status, is_terminated) {
        let (at, name, log) =
            (nanos_text(cluster.now()), cluster.name(host), cluster.directory_of(host).join(LOG));
        let what = if is_live { "exited by itself" } else { "crashed while it shut down" };
        cluster
            .exits
            .borrow_mut()
            .push(format!("at {at} the agent of {name} {what} ({status}): see {}", log.display()));
    }
    if is_live {
        depart(&cluster, host, MemberState::Dead);
    }
    stop(&cluster, host, HostState::Down);
}

/// Whether this is a proper end for an agent that the scenario has asked to leave or has sent SIGTERM.
///
/// Serf and Consul exit with 1 if they stop without a graceful leave. A panic has the status 2 in Go and 101 in Rust.
fn is_orderly(status: ExitStatus, is_terminated: bool) -> bool {
    matches!(status.code(), Some(0 | 1)) || is_terminated && is_ended_by(status, Signal::Terminate)
}

/// Waits until the agent answers, and then follows it and lets it join.
async fn attend(cluster: Rc<Cluster>, host: NodeIndex, remembers: Arc<AtomicBool>) {
    let mut waited = 0;
    while waited < START_TIMEOUT {
        cluster.unpaused(host).await;
        let began = Instant::now();
        // Its log must name it as a member, or the run would see no member events.
        if cluster.journal.members_seen(host) > 0
            && tokio::time::timeout(ATTACH_TIMEOUT, attach(&cluster, host)).await == Ok(true)
        {
            cluster.router.release(host);
            cluster.set_ready(host);
            return join_by_plan(&cluster, host, remembers.load(Ordering::Acquire)).await;
        }
        sleep(START_POLL).await;
        waited += duration_nanos(began.elapsed());
    }
    let lacks = if cluster.journal.members_seen(host) == 0 {
        "logged `EventMemberJoin`"
    } else {
        "answered"
    };
    cluster.fail(
        cluster.agent_error(host, format!("has not {lacks} within {} s", START_TIMEOUT / SECOND)),
    );
}

async fn attach(cluster: &Rc<Cluster>, host: NodeIndex) -> bool {
    if cluster.scenario().servers().is_some() {
        consul::attach(cluster, host).await
    } else {
        serf::attach(cluster, host).await.is_ok()
    }
}

/// `remembers`: the agent rejoins the members in its snapshot by itself, and gets some time for that.
async fn join_by_plan(cluster: &Rc<Cluster>, host: NodeIndex, remembers: bool) {
    let scenario = cluster.scenario();
    // The conductor forms a warm cluster.
    if cluster.zero.borrow().is_none()
        || scenario.script.unseeded.contains(&host)
        || own_seeds(cluster, host).is_some()
    {
        return;
    }
    let (wait, retry) = match scenario.start {
        Start::Warm => (if remembers { REJOIN_RETRY } else { 0 }, REJOIN_RETRY),
        Start::Cold { join_after, retry, .. } => (join_after, retry),
    };
    sleep(wait).await;
    if matches!(scenario.start, Start::Warm) && remembers && cluster.journal.members_seen(host) > 1
    {
        return;
    }
    loop {
        let seeds = match &scenario.start {
            Start::Cold { join: JoinPlan::Seeds(seeds), .. } => seeds.clone(),
            Start::Cold { join: JoinPlan::Discovered { limit }, .. } => {
                discover(cluster, host, *limit)
            }
            Start::Warm => discover(cluster, host, REJOIN_LIMIT),
        };
        if join(cluster, host, &seeds, scenario.script.replaying.contains(&host)).await
            || retry == 0
        {
            return;
        }
        sleep(retry).await;
    }
}

/// Some of the other hosts that are up and in reach.
pub(crate) fn discover(cluster: &Cluster, host: NodeIndex, limit: u32) -> Vec<NodeIndex> {
    let mut found = Vec::from_iter(
        cluster.all().filter(|it| *it != host && cluster.state(*it) == HostState::Up),
    );
    cluster.router.with_fabric(|fabric| found.retain(|it| !fabric.topology.is_blocked(*it, host)));
    cluster.rng().shuffle(&mut found);
    found.truncate(limit as usize);
    found
}

/// Returns whether a seed has answered.
pub(crate) async fn join(
    cluster: &Rc<Cluster>,
    host: NodeIndex,
    seeds: &[NodeIndex],
    replays: bool,
) -> bool {
    let seeds = Vec::from_iter(seeds.iter().filter(|it| **it != host).map(|it| cluster.addr(*it)));
    if cluster.scenario().servers().is_some() {
        consul::join(cluster, host, &seeds).await
    } else {
        !seeds.is_empty() && serf::join(cluster, host, &seeds, replays).await
    }
}
