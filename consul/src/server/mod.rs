//! The way to the servers: this host's own, if it is one, and the others.

mod awaited;
mod calls;
mod disk;
mod door;
mod engine;
mod folder;
mod frames;
mod home;
mod journal;
mod links;
mod peers;
mod port;
mod roster;
mod search;
mod sessions;
#[cfg(test)]
mod tests;
mod waiting;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, mpsc};
use std::time::{Duration, Instant as Clock};

use tokio::sync::{Notify, oneshot, watch};
use uuid::Uuid;
use uwasa_catalog::entry::{Change, Peer, ServerId, Servers};
use uwasa_catalog::http::{Consistency, Fresh, Read, Response};
use uwasa_catalog::replica::{Answer, Ask, Input};
use uwasa_catalog::store::{Applied, Store, Topic};
use uwasa_core::time::{Instant, MILLISECOND};

pub(crate) use calls::{Call, Said, What};
use engine::{Engine, Event};
pub(crate) use folder::{RECOVER, last_entry};
use frames::Hello;
use home::Home;
use links::Links;
pub(crate) use peers::address;
pub(crate) use port::{listen, serve};
pub(crate) use search::{NO_LEADER, Turn, is_silence};
use waiting::Waiting;

use crate::tls::Tls;

/// Requests and messages that wait for the server; further ones are refused.
const EVENTS_MAX: usize = 16_384;

/// How long a leader that leaves waits for the next one.
const HAND_OVER: Duration = Duration::from_secs(3);

/// Why a server did not do what it was asked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Failed {
    /// Another server leads, or none, or something has to end first. Nothing has happened.
    Later,
    /// Leadership ended meanwhile: it may have happened.
    Unknown,
    /// The disk takes nothing, in its words. Nothing has happened.
    Disk(String),
}

/// How this host is set up.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The data folder; without one nothing outlives the process.
    pub(crate) dir: Option<PathBuf>,
    pub(crate) name: String,
    pub(crate) node_id: String,
    /// Whether this host is a server.
    pub(crate) serves: bool,
    /// With how many servers it begins a cluster; 0: others do.
    pub(crate) expect: usize,
    /// How long followers wait for their leader.
    pub(crate) election: Duration,
    /// How long requests wait for a leader.
    pub(crate) hold: Duration,
    /// How other servers are called.
    pub(crate) tls: Tls,
}

/// What a server knows of the cluster.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Status {
    pub(crate) id: ServerId,
    pub(crate) leads: bool,
    pub(crate) leader: Option<ServerId>,
    pub(crate) term: u64,
    pub(crate) servers: Servers,
}

/// Clones are handles to the same one.
#[derive(Clone)]
pub(crate) struct Server {
    shared: Arc<Shared>,
    links: Links,
    /// Boxed: the queue has a place for each that may wait. `None`: this host is a client.
    events: Option<Arc<mpsc::SyncSender<Box<Event>>>>,
    hold: Duration,
}

pub(crate) struct Shared {
    /// Replaced as a whole: whoever reads goes on with what it took.
    store: RwLock<Arc<Store>>,
    /// The place in the log of these tables.
    index: watch::Sender<u64>,
    waiting: Waiting,
    status: watch::Sender<Arc<Status>>,
    /// Until when the tables tell the truth without a question, and when the leader was heard last.
    current_until: AtomicU64,
    heard: AtomicU64,
    hello: Mutex<Hello>,
    /// Of a client: gossip knows a server that lives.
    knows_servers: AtomicBool,
    /// Of a client: somebody waits, and no server answers.
    lacks_server: Notify,
    has_met: Notify,
    home: Mutex<Home>,
    origin: Clock,
}

impl Shared {
    fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    fn index(&self) -> u64 {
        *self.index.borrow()
    }

    fn heard_leader(&self) {
        self.heard.store(self.now().as_nanos(), Ordering::Relaxed);
    }

    fn set_current_until(&self, until: Option<Instant>) {
        let until = until.map_or(0, Instant::as_nanos);
        self.current_until.store(until, Ordering::Release);
    }

    fn set_hello(&self, hello: Hello) {
        *self.hello.lock().unwrap_or_else(PoisonError::into_inner) = hello;
    }

    fn hello(&self) -> Hello {
        self.hello.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn home(&self) -> MutexGuard<'_, Home> {
        self.home.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the tables that counted until now.
    fn publish(&self, mut store: Store) -> Arc<Store> {
        let (news, index) = (store.take_news(), store.index());
        // The old tables are dropped when the lock is free again.
        let mut store = Arc::new(store);
        std::mem::swap(
            &mut *self.store.write().unwrap_or_else(PoisonError::into_inner),
            &mut store,
        );
        self.index.send_replace(index);
        self.waiting.wake(&news);
        store
    }
}

impl Server {
    /// Opens the log of a server, or the way of a client to the servers. A server that needs no others leads when this
    /// returns.
    ///
    /// # Errors
    /// The log cannot be read or written.
    pub(crate) fn open(settings: Settings) -> Result<Self, String> {
        let Settings { dir, name, node_id, serves, expect, election, hold, tls } = settings;
        let hello =
            Hello { id: 0, name: name.clone(), node_id: node_id.clone(), cluster: None, expect };
        let shared = Arc::new(Shared {
            store: RwLock::default(),
            index: watch::Sender::new(0),
            waiting: Waiting::default(),
            status: watch::Sender::default(),
            current_until: AtomicU64::new(0),
            heard: AtomicU64::new(0),
            hello: Mutex::new(hello),
            knows_servers: AtomicBool::new(false),
            lacks_server: Notify::new(),
            has_met: Notify::new(),
            home: Mutex::default(),
            origin: Clock::now(),
        });
        let links = Links::new(tls);
        if !serves {
            return Ok(Self { shared, links, events: None, hold });
        }
        let peer = Peer { node_id, name, votes: true };
        let start = engine::Start {
            shared: Arc::clone(&shared),
            links: links.clone(),
            dir,
            peer,
            expect,
            election,
        };
        let (events, queue) = mpsc::sync_channel(EVENTS_MAX);
        let events = Arc::new(events);
        Engine::open(start)?.spawn(Arc::downgrade(&events), queue)?;
        Ok(Self { shared, links, events: Some(events), hold })
    }

    /// Whether this host is a server.
    pub(crate) fn serves(&self) -> bool {
        self.events.is_some()
    }

    /// Whether there is a server to ask: this host is one, or gossip knows one that lives.
    pub(crate) fn knows_servers(&self) -> bool {
        self.serves() || self.shared.knows_servers.load(Ordering::Relaxed)
    }

    /// Whether this host can answer from tables of its own. Those of a new server are empty, and would empty load balancers.
    pub(crate) fn has_tables(&self) -> bool {
        self.serves() && self.shared.index() > 0
    }

    /// Whether this host has found those that it needs: a server its leader and all that vote, a client any server.
    pub(crate) fn is_in_touch(&self) -> bool {
        if !self.serves() {
            return self.links.any().is_some();
        }
        let status = self.status();
        status.leader.is_some()
            && status.servers.voters().all(|id| id == status.id || self.links.has(id))
    }

    /// Waits until this client has been greeted by a server anew.
    pub(crate) async fn met(&self) {
        self.shared.has_met.notified().await;
    }

    /// Whether this host leads.
    pub(crate) fn leads(&self) -> bool {
        self.shared.status.borrow().leads
    }

    /// Hears of every change of leader and servers.
    pub(crate) fn follow_status(&self) -> watch::Receiver<Arc<Status>> {
        self.shared.status.subscribe()
    }

    /// What this server knows of the others.
    pub(crate) fn status(&self) -> Arc<Status> {
        Arc::clone(&self.shared.status.borrow())
    }

    /// The tables as this host knows them; a client knows what it asked for last.
    pub(crate) fn store(&self) -> Arc<Store> {
        Arc::clone(&self.shared.store.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Somebody may get no answer to it, as if it were lost on the way.
    fn tell(&self, event: Event) {
        if let Some(events) = &self.events {
            let _ = events.try_send(Box::new(event));
        }
    }

    /// Asks this host's server.
    async fn ask(&self, ask: Ask) -> Result<Answer, Failed> {
        let events = self.events.as_ref().ok_or(Failed::Later)?;
        let (reply, answer) = oneshot::channel();
        events.try_send(Box::new(Event::Ask(ask, reply))).map_err(|_| Failed::Later)?;
        match tokio::time::timeout(self.hold, answer).await {
            Ok(answer) => answer.unwrap_or(Err(Failed::Unknown)),
            Err(_) => Err(Failed::Unknown),
        }
    }

    /// Makes a change, if this host leads. It is on the disks of a majority when this returns.
    ///
    /// # Errors
    /// [`Failed`].
    pub(crate) async fn change(&self, change: Change) -> Result<Applied, Failed> {
        match self.ask(Ask::Change(change)).await? {
            Answer::Applied(applied) => Ok(applied),
            Answer::Index(_) | Answer::Done => Err(Failed::Unknown),
        }
    }

    /// Has something done that is no change of the tables, if this host leads.
    ///
    /// # Errors
    /// [`Failed`].
    pub(crate) async fn order(&self, ask: Ask) -> Result<(), Failed> {
        self.ask(ask).await.map(drop)
    }

    /// Lets a session live on, if this host leads.
    ///
    /// # Errors
    /// [`Failed`].
    pub(crate) async fn renew(&self, session: Uuid) -> Result<(), Failed> {
        self.order(Ask::Renew(session)).await
    }

    /// Lets another server lead, if this one does and there is another.
    pub(crate) async fn hand_over(&self) {
        let mut status = self.shared.status.subscribe();
        let has_others = self.status().servers.voters().count() > 1;
        if self.leads() && has_others && self.order(Ask::Transfer(None)).await.is_ok() {
            // Whoever takes over may have died: it leaves all the same.
            let _ = tokio::time::timeout(HAND_OVER, status.wait_for(|status| !status.leads)).await;
        }
    }

    /// Waits until the tables of this host tell the truth, if it leads.
    async fn be_current(&self) -> Result<(), Failed> {
        if self.shared.now().as_nanos() < self.shared.current_until.load(Ordering::Acquire) {
            return Ok(());
        }
        let Answer::Index(index) = self.ask(Ask::Read).await? else { return Err(Failed::Unknown) };
        let mut known = self.shared.index.subscribe();
        let reached = tokio::time::timeout(self.hold, known.wait_for(|known| *known >= index));
        if reached.await.is_ok_and(|reached| reached.is_ok()) { Ok(()) } else { Err(Failed::Later) }
    }

    /// How fresh the tables of this host are.
    fn fresh(&self) -> Fresh {
        let status = self.shared.status.borrow();
        if status.leads {
            return Fresh::LEADER;
        }
        let heard = Instant::ZERO.plus_nanos(self.shared.heard.load(Ordering::Relaxed));
        let last_contact = self.shared.now().nanos_since(heard) / MILLISECOND;
        Fresh { has_leader: status.leader.is_some(), last_contact }
    }

    /// Answers a question from the tables of this host, after news if the client waits for some.
    ///
    /// # Errors
    /// [`Failed`]: the answer must be that of the leader, and this host is none.
    pub(crate) async fn read(&self, read: &Read) -> Result<Response, Failed> {
        let is_stale = read.consistency == Consistency::Stale;
        if !is_stale {
            self.be_current().await?;
        }
        if read.index > 0 {
            let wait = Duration::from_nanos(read.wait.unsigned_abs());
            // Many clients that wait equally long must not come back at once.
            let extra =
                Duration::from_nanos(crate::chance::below(read.wait.unsigned_abs() / 16 + 1));
            let _ = tokio::time::timeout(wait + extra, self.moved(&read.topic, read.index)).await;
            if !is_stale {
                self.be_current().await?;
            }
        }
        let fresh = if is_stale { self.fresh() } else { Fresh::LEADER };
        Ok(read.answer(&self.store(), fresh))
    }

    /// Waits until a topic has moved beyond an index.
    async fn moved(&self, topic: &Topic, index: u64) {
        loop {
            let news = self.shared.waiting.wait(topic);
            if self.store().index_of(topic) > index {
                return;
            }
            news.await;
        }
    }

    /// Calls a server from now on; ends when the task does.
    async fn keep_link(self, addr: SocketAddr) {
        let met = |hello: Hello| {
            let is_welcome = self.serves() || self.shared.home().admits(addr, &hello);
            if is_welcome && !self.serves() {
                self.shared.has_met.notify_one();
            }
            self.tell(Event::Met(hello));
            is_welcome
        };
        self.links.keep(addr, || self.shared.hello(), met).await;
    }

    /// Hears another server in the agreement.
    fn hear(&self, from: ServerId, bytes: bytes::Bytes) {
        self.tell(Event::Input(Input::Peer { from, bytes }));
    }
}
