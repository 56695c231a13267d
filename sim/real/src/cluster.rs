//! The hosts of one run, and what the tasks of the runner share. All those tasks run on one thread.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::sandbox::Network;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use uwasa_core::rng::Rng;
use uwasa_core::tags::Tags;
use uwasa_core::time::duration_nanos;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_engine::world::Setup;
use uwasa_sim_scenario::{Failure, Nanos, NodeIndex, Scenario, Servers};

use crate::error::Error;
use crate::history::Call;
use crate::journal::{Fact, Journal};
use crate::plan::Plan;
use crate::process::{LOG, Process};
use crate::router::Router;

/// The random stream of the runner. The router's streams are far above it.
const STREAM: u64 = 2;
/// A node's name may be anything, such as `..`.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
const TAIL_LINES: usize = 5;

/// A user event for an agent to send: its name, its payload, and whether it may be coalesced.
pub(crate) type Event = (String, Vec<u8>, bool);

#[derive(Default)]
pub(crate) struct Host {
    /// `None`: the machine is off.
    pub(crate) network: Option<Arc<Network>>,
    /// Its latest process, which may have ended.
    pub(crate) process: Option<Process>,
    pub(crate) life: u32,
    /// Its agent runs, and has not been asked to leave or to exit.
    pub(crate) is_live: bool,
    /// The scenario has sent SIGTERM to its latest process.
    pub(crate) is_terminated: bool,
    /// When its latest pause ends.
    pub(crate) paused_until: Nanos,
    pub(crate) tags: Tags,
    /// The tasks that end with its agent, and those that end with its power.
    pub(crate) agent_tasks: JoinSet<()>,
    pub(crate) machine_tasks: JoinSet<()>,
    pub(crate) events: Option<mpsc::UnboundedSender<Event>>,
    /// Its failing services: the position of the fault, that of the service, and how it fails.
    pub(crate) failures: Vec<(usize, u32, Failure)>,
}

pub(crate) struct Cluster {
    pub(crate) plan: Rc<Plan>,
    pub(crate) directory: PathBuf,
    pub(crate) journal: Arc<Journal>,
    pub(crate) router: Router,
    pub(crate) names: Arc<BTreeMap<String, NodeIndex>>,
    hosts: Vec<RefCell<Host>>,
    /// The state of each host, and whether its agent has answered since its start.
    states: Vec<watch::Sender<(HostState, bool)>>,
    rng: RefCell<Rng>,
    /// `None` while a warm cluster forms.
    pub(crate) zero: watch::Sender<Option<Instant>>,
    /// The position in the workload of each query that was issued.
    pub(crate) queries: RefCell<Vec<u32>>,
    /// The server that has last named itself as the leader, and how often one has begun to.
    pub(crate) leader: Cell<(Option<NodeIndex>, u64)>,
    /// The padding of each value that a client has written. The values are numbered from 1.
    pub(crate) paddings: RefCell<Vec<usize>>,
    /// The calls on keys, in the order of their starts.
    pub(crate) calls: RefCell<Vec<Call>>,
    /// By client, the lock under which it works, and its session.
    pub(crate) holders: RefCell<BTreeMap<u32, (u32, String)>>,
    pub(crate) notes: RefCell<Vec<String>>,
    pub(crate) exits: RefCell<Vec<String>>,
    /// The first error, which ends the run.
    pub(crate) error: RefCell<Option<Error>>,
}

impl Cluster {
    pub(crate) fn new(plan: &Rc<Plan>, seed: u64, directory: &Path) -> Result<Self, Error> {
        let scenario = &plan.scenario;
        let (nodes, journal) = (&scenario.nodes, Arc::new(Journal::new(scenario.nodes.len())));
        Ok(Self {
            plan: Rc::clone(plan),
            directory: directory.to_owned(),
            router: Router::start(scenario, seed, Arc::clone(&journal))
                .map_err(Error::system("start the router"))?,
            journal,
            names: Arc::new(nodes.iter().map(|it| it.name.clone()).zip(0..).collect()),
            hosts: nodes.iter().map(|_| RefCell::default()).collect(),
            states: nodes.iter().map(|_| watch::Sender::new((HostState::Off, false))).collect(),
            rng: Rng::from_seed_stream(Setup::new(scenario, seed, 0).key, STREAM).into(),
            zero: watch::Sender::new(None),
            queries: RefCell::default(),
            leader: Cell::default(),
            paddings: RefCell::default(),
            calls: RefCell::default(),
            holders: RefCell::default(),
            notes: RefCell::default(),
            exits: RefCell::default(),
            error: RefCell::default(),
        })
    }

    pub(crate) fn scenario(&self) -> &Scenario {
        &self.plan.scenario
    }

    pub(crate) fn servers(&self) -> &Servers {
        self.scenario().servers().expect("only a scenario with servers runs consul")
    }

    pub(crate) fn all(&self) -> std::ops::Range<NodeIndex> {
        0..self.scenario().members_len()
    }

    pub(crate) fn host(&self, host: NodeIndex) -> RefMut<'_, Host> {
        self.hosts[host as usize].borrow_mut()
    }

    pub(crate) fn name(&self, host: NodeIndex) -> &str {
        self.scenario().node_name(host)
    }

    pub(crate) fn addr(&self, host: NodeIndex) -> SocketAddr {
        self.scenario().nodes[host as usize].addr
    }

    pub(crate) fn directory_of(&self, host: NodeIndex) -> PathBuf {
        self.directory.join(utf8_percent_encode(self.name(host), ESCAPED).to_string())
    }

    pub(crate) fn rng(&self) -> RefMut<'_, Rng> {
        self.rng.borrow_mut()
    }

    pub(crate) fn state(&self, host: NodeIndex) -> HostState {
        self.states[host as usize].borrow().0
    }

    /// Whether its agent exists, paused or not.
    pub(crate) fn is_up(&self, host: NodeIndex) -> bool {
        matches!(self.state(host), HostState::Up | HostState::Paused)
    }

    pub(crate) fn set_state(&self, host: NodeIndex, state: HostState) {
        self.journal.add(host, Fact::Host(state));
        let is_up = matches!(state, HostState::Up | HostState::Paused);
        self.states[host as usize].send_modify(|it| *it = (state, it.1 && is_up));
    }

    pub(crate) fn set_ready(&self, host: NodeIndex) {
        self.states[host as usize].send_modify(|it| it.1 = true);
    }

    /// Waits until the host's agent has answered once.
    pub(crate) async fn ready(&self, host: NodeIndex) {
        let mut state = self.states[host as usize].subscribe();
        let _never_closed = state.wait_for(|it| it.1).await;
    }

    pub(crate) fn is_ready(&self, host: NodeIndex) -> bool {
        self.states[host as usize].borrow().1
    }

    /// Whether the agent of a host runs, and has not answered yet.
    pub(crate) fn is_starting(&self, host: NodeIndex) -> bool {
        let (state, is_ready) = *self.states[host as usize].borrow();
        self.is_up(host) && state != HostState::Paused && !is_ready
    }

    /// The applications of a host pause with it.
    pub(crate) async fn unpaused(&self, host: NodeIndex) {
        let mut state = self.states[host as usize].subscribe();
        let _never_closed = state.wait_for(|it| it.0 != HostState::Paused).await;
    }

    /// The time of the scenario.
    pub(crate) fn now(&self) -> Nanos {
        self.zero.borrow().map_or(0, |zero| duration_nanos(zero.elapsed()))
    }

    pub(crate) async fn sleep_until(&self, at: Nanos) {
        // The result holds a lock, so it must not live through the sleep.
        drop(self.zero.subscribe().wait_for(Option::is_some).await);
        sleep(at.saturating_sub(self.now())).await;
    }

    /// Waits for about `every`, as simulated clients do.
    pub(crate) async fn pause(&self, every: Nanos) {
        let pause = every / 2 + self.rng().below(every.saturating_add(1));
        sleep(pause).await;
    }

    pub(crate) fn emit(&self, host: NodeIndex, fact: ServerFact) {
        self.journal.add(host, Fact::Server(fact));
    }

    pub(crate) fn note(&self, host: NodeIndex, what: &str) {
        self.notes.borrow_mut().push(format!(
            "at {} {} {what}.",
            nanos_text(self.now()),
            self.name(host)
        ));
    }

    pub(crate) fn fail(&self, error: Error) {
        self.error.borrow_mut().get_or_insert(error);
    }

    /// An error of a host's agent, with the end of its log.
    pub(crate) fn agent_error(&self, host: NodeIndex, what: String) -> Error {
        let log = self.directory_of(host).join(LOG);
        let text = String::from_utf8_lossy(&std::fs::read(&log).unwrap_or_default()).into_owned();
        let lines = Vec::from_iter(text.lines().map(str::trim).filter(|it| !it.is_empty()));
        let tail = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
        Error::Agent { host: self.name(host).to_owned(), what, log, tail }
    }

    /// A TCP socket in the namespace of a host.
    pub(crate) fn socket(&self, host: NodeIndex) -> io::Result<TcpSocket> {
        self.host(host).network.as_ref().ok_or(io::ErrorKind::NetworkDown)?.enter()?;
        TcpSocket::new_v4()
    }

    /// Connects to a port on the loopback address of a host.
    pub(crate) async fn connect(&self, host: NodeIndex, port: u16) -> io::Result<TcpStream> {
        let stream = self.socket(host)?.connect((Ipv4Addr::LOCALHOST, port).into()).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

pub(crate) async fn sleep(time: Nanos) {
    tokio::time::sleep(Duration::from_nanos(time)).await;
}
