//! Servers in virtual time: a network that loses and delays, disks that take their time, and clients that write and read.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use uwasa_catalog::consensus::Refused;
use uwasa_catalog::entry::{Change, KeyChange, Operation, Peer, ServerId, Servers};
use uwasa_catalog::replica::{
    Answer, Ask, AskId, Failure, Health, Input, Known, Output, Replica, Settings,
};
use uwasa_catalog::store::{Applied, Found, Image};
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use crate::disk::Disk;
use crate::history::Seen;

const KEY: &[u8] = b"k";
/// How long clients wait for an answer.
const PATIENCE: u64 = 5 * SECOND;

enum Event {
    /// Something for a server that began so often.
    Input(usize, u64, Box<Input>),
    /// A write is on disk.
    Synced(usize, u64, Option<u64>),
    Wake(usize),
    Begin(usize),
    Client(usize),
}

struct Host {
    disk: Disk,
    replica: Option<Replica>,
    /// How often it began.
    life: u64,
    /// It does nothing until then.
    paused: Instant,
    /// The disk is busy until then.
    busy: Instant,
    /// The last entry in its image.
    imaged: u64,
    /// It never comes back.
    gone: bool,
    /// When it is woken next.
    alarm: Option<Instant>,
}

impl Host {
    const fn new(disk: Disk) -> Self {
        let (paused, busy) = (Instant::ZERO, Instant::ZERO);
        Self { disk, replica: None, life: 0, paused, busy, imaged: 1, gone: false, alarm: None }
    }
}

#[derive(Clone, Copy, Debug)]
enum Doing {
    Nothing,
    Writing {
        value: u64,
    },
    Asking {
        reader: usize,
    },
    /// The reader has to know all up to this index.
    Reading {
        reader: usize,
        index: u64,
    },
}

struct Client {
    began: Instant,
    doing: Doing,
    ask: AskId,
    /// Whom it asks next.
    server: usize,
}

pub(crate) struct World {
    pub(crate) now: Instant,
    pub(crate) rng: Rng,
    events: BTreeMap<(Instant, u64), Event>,
    count: u64,
    hosts: Vec<Host>,
    clients: Vec<Client>,
    pub(crate) seen: Vec<Seen>,
    values: u64,
    /// Servers with the same number hear each other.
    pub(crate) sides: Vec<u8>,
    pub(crate) loss: u32,
    /// Who led in each term.
    leaders: BTreeMap<u64, usize>,
    pub(crate) quiet: bool,
    /// The longest pause of a client.
    pub(crate) pause: u64,
    /// How often a server got the tables of another one.
    pub(crate) replaced: u64,
    /// How long a disk takes for those.
    pub(crate) storing: u64,
    pub(crate) answers: Vec<Result<Answer, Failure>>,
    /// The founders, whose number is kept.
    founders: usize,
}

fn id(host: usize) -> ServerId {
    host as u64 + 1
}

impl World {
    pub(crate) fn new(seed: u64, servers: usize, clients: usize) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        let founding = Servers::voting((0..servers).map(|host| (id(host), Peer::default())));
        let mut world = Self {
            now: Instant::ZERO,
            rng: Rng::from_seed(bytes),
            events: BTreeMap::new(),
            count: 0,
            hosts: Vec::new(),
            clients: Vec::new(),
            seen: Vec::new(),
            values: 0,
            sides: vec![0; servers],
            loss: 0,
            leaders: BTreeMap::new(),
            quiet: false,
            pause: 20 * MILLISECOND,
            replaced: 0,
            storing: 0,
            answers: Vec::new(),
            founders: servers,
        };
        for host in 0..servers {
            let mut disk = Disk::default();
            disk.replace(&Image::founding(founding.clone()));
            world.hosts.push(Host::new(disk));
            world.begin(host);
        }
        for client in 0..clients {
            let (began, doing) = (Instant::ZERO, Doing::Nothing);
            world.clients.push(Client { began, doing, ask: 0, server: client % servers });
            world.at(SECOND, Event::Client(client));
        }
        world
    }

    fn at(&mut self, delay: u64, event: Event) {
        self.count += 1;
        self.events.insert((self.now.plus_nanos(delay), self.count), event);
    }

    pub(crate) fn begin(&mut self, host: usize) {
        let past = self.hosts[host].disk.open();
        let settings = Settings {
            me: id(host),
            peer: Peer::default(),
            cluster: 7,
            election: Duration::from_secs(1),
            voters_min: self.founders,
            kept: 50,
        };
        let mut seed = [0; 32];
        self.rng.fill(&mut seed);
        let replica = Replica::open(settings, past, seed, self.now).expect("it opens");
        self.hosts[host].life += 1;
        self.hosts[host].alarm = None;
        self.hosts[host].replica = Some(replica);
        self.carry_out(host);
    }

    /// A server without data comes.
    pub(crate) fn add(&mut self) -> usize {
        let host = self.hosts.len();
        self.hosts.push(Host::new(Disk::default()));
        self.sides.push(0);
        self.begin(host);
        host
    }

    /// The power of a host goes for ever.
    pub(crate) fn lose(&mut self, host: usize) {
        self.kill(host);
        self.hosts[host].gone = true;
    }

    /// Whether a host can come back.
    pub(crate) fn is_gone(&self, host: usize) -> bool {
        self.hosts[host].gone
    }

    /// Gossip tells all servers which ones are gone.
    pub(crate) fn tell(&mut self) {
        let gone: Vec<usize> = (0..self.hosts.len()).filter(|host| self.is_gone(*host)).collect();
        self.tell_failed(&gone);
    }

    pub(crate) fn tell_failed(&mut self, failed: &[usize]) {
        let known = |host: usize| Known {
            id: id(host),
            node_id: String::new(),
            name: String::new(),
            health: if failed.contains(&host) { Health::Failed } else { Health::Alive },
        };
        let known: Vec<Known> = (0..self.hosts.len()).map(known).collect();
        for host in 0..self.hosts.len() {
            self.at(
                0,
                Event::Input(host, self.hosts[host].life, Input::Known(known.clone()).into()),
            );
        }
    }

    /// A server is asked to let another one lead.
    pub(crate) fn hand_over(&mut self, host: usize) {
        self.order(host, Ask::Transfer(None));
    }

    /// Asks a server by no client; the answer goes to `answers`.
    pub(crate) fn order(&mut self, host: usize, ask: Ask) {
        self.input(host, self.hosts[host].life, Input::Ask { id: 0, ask });
    }

    pub(crate) fn replica(&self, host: usize) -> &Replica {
        self.hosts[host].replica.as_ref().expect("it runs")
    }

    pub(crate) fn pass(&mut self, time: u64) {
        self.run(self.now.plus_nanos(time));
    }

    /// Who votes, as a server knows it.
    pub(crate) fn voters(&self, host: usize) -> Vec<usize> {
        self.replica(host)
            .servers()
            .voters()
            .map(|id| usize::try_from(id - 1).expect("few"))
            .collect()
    }

    /// Who votes, if all of them run and know the same.
    pub(crate) fn agreed_voters(&self) -> Option<Vec<usize>> {
        let voters = self.voters(self.leader()?);
        let agrees = |host: &usize| self.is_up(*host) && self.voters(*host) == voters;
        voters.iter().all(agrees).then_some(voters)
    }

    /// The power of a host goes.
    pub(crate) fn kill(&mut self, host: usize) {
        if self.hosts[host].replica.take().is_some() {
            let mut rng = Rng::from_seed_stream([1; 32], self.rng.next_u64());
            self.hosts[host].disk.cut(&mut rng);
        }
    }

    pub(crate) fn is_up(&self, host: usize) -> bool {
        self.hosts[host].replica.is_some()
    }

    pub(crate) fn pause(&mut self, host: usize, time: u64) {
        self.hosts[host].paused = self.now.plus_nanos(time);
    }

    /// The disk of a host stands still. What it was told earlier still comes first.
    pub(crate) fn hang(&mut self, host: usize, time: u64) {
        self.hosts[host].busy = self.hosts[host].busy.max(self.now.plus_nanos(time));
    }

    pub(crate) fn begin_later(&mut self, host: usize, delay: u64) {
        self.at(delay, Event::Begin(host));
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.hosts.iter().position(|host| host.replica.as_ref().is_some_and(Replica::leads))
    }

    /// What each server thinks, for people who look for a fault.
    pub(crate) fn roles(&self) -> String {
        let role = |host: &Host| {
            host.replica.as_ref().map(|replica| {
                (
                    replica.leader(),
                    replica.last(),
                    replica.store().index(),
                    replica.leads(),
                    replica.current_until(),
                )
            })
        };
        let hosts: Vec<_> = self.hosts.iter().map(role).collect();
        let client = |client: &Client| (client.began, client.doing, client.server);
        let clients: Vec<_> = self.clients.iter().map(client).collect();
        format!("at {:?}: {hosts:?} {clients:?}", self.now)
    }

    pub(crate) fn images(&self) -> Vec<Image> {
        let replicas = self.hosts.iter().filter_map(|host| host.replica.as_ref());
        replicas.map(|replica| Image::of(replica.store())).collect()
    }

    fn carry_out(&mut self, host: usize) {
        let imaged = self.hosts[host].imaged;
        let Some(replica) = &mut self.hosts[host].replica else { return };
        let (outputs, deadline) = (replica.take_outputs(), replica.deadline());
        let refused = replica.take_refused();
        // Whoever forgot the end of its log in a power cut gets answers about it.
        let is_odd = |refused: &(ServerId, Refused)| !refused.1.0.contains("never sent");
        assert!(!refused.iter().any(is_odd), "{refused:?}");
        replica.store_mut().take_news();
        if replica.store().index() > imaged + 100
            && let Some(moment) = replica.moment()
        {
            replica.shorten();
            let image = moment.image();
            self.hosts[host].imaged = image.index;
            self.hosts[host].disk.keep(&image);
        }
        let Some(replica) = &mut self.hosts[host].replica else { return };
        if replica.leads() {
            let term = replica.last().term;
            let first = *self.leaders.entry(term).or_insert(host);
            assert_eq!(first, host, "two leaders in term {term}");
        }
        let life = self.hosts[host].life;
        for output in outputs {
            match output {
                Output::Send { to, bytes } => self.send(host, to, bytes),
                Output::Store { token, records, .. } => {
                    self.hosts[host].disk.write(&records);
                    let time = MILLISECOND / 5 + self.rng.below(5 * MILLISECOND);
                    let begins = self.hosts[host].busy.max(self.now);
                    let done = begins.plus_nanos(time);
                    self.hosts[host].busy = done;
                    self.at(done.nanos_since(self.now), Event::Synced(host, life, token));
                }
                Output::Replace(image) => {
                    self.replaced += 1;
                    self.hang(host, self.storing);
                    self.hosts[host].disk.replace(&image);
                }
                Output::Answer { id: 0, result } => self.answers.push(result),
                Output::Answer { id, result } => self.answer(host, id, result),
            }
        }
        self.wake_at(host, deadline);
    }

    fn wake_at(&mut self, host: usize, deadline: Option<Instant>) {
        let Some(due) = deadline.map(|deadline| deadline.max(self.now)) else { return };
        if self.hosts[host].alarm.is_none_or(|alarm| due < alarm) {
            self.hosts[host].alarm = Some(due);
            self.at(due.nanos_since(self.now), Event::Wake(host));
        }
    }

    fn send(&mut self, from: usize, to: ServerId, bytes: Bytes) {
        let to = usize::try_from(to - 1).expect("few");
        if self.sides[from] != self.sides[to] || self.rng.chance(self.loss) {
            return;
        }
        let slow = if self.rng.chance(10_000) { SECOND } else { 2 * MILLISECOND };
        let delay = MILLISECOND / 5 + self.rng.below(slow);
        let life = self.hosts[to].life;
        self.at(delay, Event::Input(to, life, Input::Peer { from: id(from), bytes }.into()));
    }

    fn input(&mut self, host: usize, life: u64, input: Input) {
        if self.hosts[host].life != life || self.hosts[host].replica.is_none() {
            return;
        }
        let paused = self.hosts[host].paused;
        if paused > self.now {
            let event = Event::Input(host, life, input.into());
            self.at(paused.nanos_since(self.now), event);
            return;
        }
        let now = self.now;
        if let Some(replica) = &mut self.hosts[host].replica {
            replica.handle(input, now);
        }
        self.carry_out(host);
    }

    pub(crate) fn run(&mut self, until: Instant) {
        while let Some(((at, _), event)) = self.events.pop_first() {
            if at > until {
                self.count += 1;
                self.events.insert((at, self.count), event);
                break;
            }
            self.now = at;
            match event {
                Event::Input(host, life, input) => self.input(host, life, *input),
                Event::Wake(host) if self.hosts[host].alarm == Some(at) => {
                    self.hosts[host].alarm = None;
                    let deadline = self.hosts[host].replica.as_ref().and_then(Replica::deadline);
                    if deadline.is_some_and(|due| due <= at) {
                        self.input(host, self.hosts[host].life, Input::Timeout);
                    } else {
                        self.wake_at(host, deadline);
                    }
                }
                Event::Synced(host, life, token) => {
                    if self.hosts[host].life == life && self.hosts[host].replica.is_some() {
                        self.hosts[host].disk.sync();
                        if let Some(token) = token {
                            self.input(host, life, Input::Stored(token));
                        }
                    }
                }
                Event::Begin(host) if !self.is_up(host) && !self.is_gone(host) => self.begin(host),
                Event::Begin(_) | Event::Wake(_) => {}
                Event::Client(client) => self.go_on(client),
            }
        }
        self.now = until;
    }

    /// A client does the next thing, or gives up what takes too long.
    fn go_on(&mut self, client: usize) {
        // A connection to a dead server breaks.
        let late = self.now.nanos_since(self.clients[client].began) >= PATIENCE
            || !self.is_up(self.clients[client].server);
        match self.clients[client].doing {
            Doing::Nothing if self.quiet => return,
            Doing::Nothing => {
                self.clients[client].began = self.now;
                self.clients[client].doing = if self.rng.chance(500_000) {
                    self.values += 1;
                    Doing::Writing { value: self.values }
                } else {
                    Doing::Asking { reader: self.rng.index(self.hosts.len()) }
                };
                self.ask(client);
            }
            Doing::Reading { reader, index } if !late => {
                self.read(client, reader, index);
                self.at(MILLISECOND, Event::Client(client));
                return;
            }
            Doing::Writing { .. } | Doing::Asking { .. } | Doing::Reading { .. } if late => {
                // An answer that comes all the same finds nobody.
                (self.clients[client].doing, self.clients[client].ask) = (Doing::Nothing, 0);
                self.clients[client].server = self.rng.index(self.hosts.len());
            }
            Doing::Writing { .. } | Doing::Asking { .. } | Doing::Reading { .. } => {}
        }
        let pause = MILLISECOND + self.rng.below(self.pause);
        self.at(pause, Event::Client(client));
    }

    fn ask(&mut self, client: usize) {
        self.count += 1;
        let number = self.count << 8 | client as u64;
        self.clients[client].ask = number;
        let ask = match self.clients[client].doing {
            Doing::Writing { value } => {
                let value = Bytes::copy_from_slice(&value.to_le_bytes());
                let change = KeyChange::Set { value, flags: 0 };
                let step = Operation::Key { key: Bytes::from_static(KEY), change };
                Ask::Change(Change::Transaction(vec![step]))
            }
            Doing::Asking { .. } => Ask::Read,
            Doing::Nothing | Doing::Reading { .. } => return,
        };
        let server = self.clients[client].server;
        let life = self.hosts[server].life;
        let delay = MILLISECOND / 5 + self.rng.below(MILLISECOND);
        self.at(delay, Event::Input(server, life, Input::Ask { id: number, ask }.into()));
    }

    fn answer(&mut self, host: usize, id: AskId, result: Result<Answer, Failure>) {
        let client = usize::try_from(id & 0xff).expect("few");
        if self.clients[client].ask != id {
            return;
        }
        match (result, self.clients[client].doing) {
            (Ok(Answer::Applied(Applied::Transaction(Ok(found)))), Doing::Writing { value }) => {
                let Some(Found::Key(_, row, _)) = found.first() else { panic!("{found:?}") };
                self.done(client, row.modify_index, value, true);
            }
            (Ok(Answer::Index(index)), Doing::Asking { reader }) => {
                self.clients[client].doing = Doing::Reading { reader, index };
            }
            (Err(Failure::NotLeader(leader)), _) => {
                let other = leader.and_then(|id| usize::try_from(id - 1).ok());
                self.clients[client].server =
                    other.filter(|other| *other != host).unwrap_or((host + 1) % self.hosts.len());
                self.ask(client);
            }
            (Err(Failure::Busy), _) => {}
            (Err(Failure::Unknown), _) => self.clients[client].doing = Doing::Nothing,
            (answer, _) => panic!("{answer:?}"),
        }
    }

    fn read(&mut self, client: usize, reader: usize, index: u64) {
        let Some(replica) = &self.hosts[reader].replica else {
            self.clients[client].doing = Doing::Nothing;
            return;
        };
        if replica.store().index() < index || self.hosts[reader].paused > self.now {
            return;
        }
        let row = replica.store().keys().get(KEY);
        let value =
            row.map_or(0, |row| u64::from_le_bytes(row.value[..].try_into().expect("eight bytes")));
        let at = row.map_or(0, |row| row.modify_index);
        self.done(client, at, value, false);
    }

    fn done(&mut self, client: usize, index: u64, value: u64, is_write: bool) {
        let (began, ended) = (self.clients[client].began, self.now);
        self.seen.push(Seen { began, ended, index, value, is_write });
        self.clients[client].doing = Doing::Nothing;
    }
}
