//! The one thread that owns a server: it takes all that has come, tells others, and has on disk what must be there.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;
use uwasa_catalog::consensus::Past;
use uwasa_catalog::entry::{self, Peer, ServerId};
use uwasa_catalog::replica::founding::{Founding, Plan, Step, Word};
use uwasa_catalog::replica::{
    Answer, Ask, AskId, ClusterId, Failure, Input, Output, Replica, Settings,
};
use uwasa_catalog::store::{Image, Store};
use uwasa_core::time::Instant;

use super::awaited::Awaited;
use super::disk::{Batch, Job, Outcome, Writer, Written};
use super::frames::{Hello, Kind};
use super::journal::Journal;
use super::links::Links;
use super::roster::{Member, Roster};
use super::{Failed, Shared, Status, folder, sessions};
use crate::chance;

/// What is taken at once.
const BATCH: usize = 1_024;
/// Entries that are kept at least for servers that lag a little.
const KEPT: usize = 1_024;
/// How often a disk that failed is tried again.
const AGAIN: Duration = Duration::from_millis(250);
/// While a disk fails or hangs, nothing is taken that would have to be written beyond so many bytes.
const UNWRITTEN_MAX: usize = 64 << 20;
/// How long the word of what is agreed on waits for a write to go with. After a restart a server shows as much as that says.
const LINGER: Duration = Duration::from_millis(50);

/// Something that happens to a server.
pub(super) enum Event {
    Input(Input),
    Ask(Ask, oneshot::Sender<Result<Answer, Failed>>),
    Word(ServerId, Word),
    /// A server says who it is.
    Met(Hello),
    /// The servers that gossip knows.
    Members(Vec<Member>),
    /// What has come of what went to the disk.
    Written(Outcome),
}

/// How a server begins.
pub(super) struct Start {
    pub(super) shared: Arc<Shared>,
    pub(super) links: Links,
    /// Without one nothing outlives the process.
    pub(super) dir: Option<PathBuf>,
    pub(super) peer: Peer,
    /// With how many servers it begins a cluster; 0: others do.
    pub(super) expect: usize,
    pub(super) election: Duration,
}

enum Stage {
    Founding(Box<Founding>),
    Running(Box<Replica>),
}

pub(super) struct Engine {
    start: Start,
    /// `None`: it is being written, or nothing outlives the process.
    journal: Option<Journal>,
    /// Writes for a server that others wait for; not before it runs.
    writer: Option<Writer>,
    is_writing: bool,
    stage: Stage,
    /// The cluster, if it takes part in one.
    cluster: Option<ClusterId>,
    id: ServerId,
    roster: Roster,
    awaited: Awaited,
    asks: BTreeMap<AskId, oneshot::Sender<Result<Answer, Failed>>>,
    next_ask: AskId,
    unwritten: Batch,
    /// When that is written although nobody waits for it.
    lingers_until: Option<Instant>,
    /// What the disk said when it failed.
    trouble: Option<String>,
}

impl Engine {
    /// Opens what is on disk, and begins. A server that needs no others leads when this returns.
    ///
    /// # Errors
    /// The log cannot be read or written.
    pub(super) fn open(start: Start) -> Result<Self, String> {
        let (journal, past, identity) = folder::open(start.dir.as_deref(), &start.peer)?;
        let (id, now) = (identity.id, start.shared.now());
        let seed = chance::bytes();
        let cluster = identity.cluster;
        let expect = if start.expect == 0 { usize::MAX } else { start.expect };
        let founding = Founding::new(identity, start.peer.clone(), expect, seed, now);
        let mut engine = Self {
            start,
            journal,
            writer: None,
            is_writing: false,
            stage: Stage::Founding(Box::new(founding)),
            cluster,
            id,
            roster: Roster::default(),
            awaited: Awaited::default(),
            asks: BTreeMap::new(),
            next_ask: 0,
            unwritten: Batch::default(),
            lingers_until: None,
            trouble: None,
        };
        engine.save_identity()?;
        match cluster {
            Some(cluster) => engine.run_in(cluster, past)?,
            None => engine.play(Vec::new()),
        }
        engine.tell_others();
        Ok(engine)
    }

    /// Goes on in a thread of its own.
    ///
    /// # Errors
    /// It cannot start.
    pub(super) fn spawn(
        mut self,
        events: Weak<mpsc::SyncSender<Box<Event>>>,
        queue: mpsc::Receiver<Box<Event>>,
    ) -> Result<(), String> {
        let cannot = |error| format!("the thread of the server cannot start: {error}");
        self.writer = Some(Writer::new(events).map_err(cannot)?);
        let log = tracing::dispatcher::get_default(Clone::clone);
        let run = move || {
            tracing::dispatcher::with_default(&log, || {
                let shared = Arc::clone(&self.start.shared);
                // The agent goes on without it, and its services with the agent.
                if catch_unwind(AssertUnwindSafe(move || self.run(&queue))).is_err() {
                    tracing::error!(target: "agent", "the server has failed and takes part no longer: restart this agent");
                }
                // Tables that nobody keeps up to date answer nothing.
                shared.publish(Store::default());
                shared.status.send_replace(Arc::default());
            });
        };
        let thread = thread::Builder::new().name("server".to_owned()).spawn(run);
        thread.map(drop).map_err(cannot)
    }

    fn run(mut self, queue: &mpsc::Receiver<Box<Event>>) {
        loop {
            let due = match &self.stage {
                Stage::Founding(founding) => Some(founding.deadline()),
                Stage::Running(replica) => replica.deadline(),
            };
            let due = due.into_iter().chain(self.lingers_until).min();
            let left = due.map(|due| Duration::from_nanos(due.nanos_since(self.now())));
            let left = if self.trouble.is_some() { Some(AGAIN) } else { left };
            let first = match left {
                Some(left) => queue.recv_timeout(left),
                None => queue.recv().map_err(Into::into),
            };
            let mut events = match first {
                Ok(event) => vec![event],
                Err(mpsc::RecvTimeoutError::Timeout) => Vec::new(),
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
            };
            while events.len() < BATCH
                && let Ok(event) = queue.try_recv()
            {
                events.push(event);
            }
            self.play(events);
        }
    }

    fn now(&self) -> Instant {
        self.start.shared.now()
    }

    /// Takes what has come.
    #[expect(
        clippy::vec_box,
        reason = "so they come, and unpacked a thousand take half a megabyte"
    )]
    fn play(&mut self, events: Vec<Box<Event>>) {
        let mut inputs = vec![Input::Timeout];
        if self.trouble.is_some() {
            self.write();
        }
        for event in events {
            match *event {
                Event::Ask(_, reply) if !self.is_running() => drop(reply.send(Err(Failed::Later))),
                Event::Ask(ask, reply) => inputs.extend(self.ask(ask, reply)),
                Event::Word(from, word) => self.hear_word(from, word),
                Event::Met(hello) => self.meet(hello),
                Event::Members(members) => self.roster.members = members,
                Event::Written(outcome) => {
                    self.written(outcome.unwrap_or_else(|panic| resume_unwind(panic)));
                }
                Event::Input(input) => inputs.extend(self.hear(input)),
            }
        }
        self.look_for_cluster();
        let now = self.now();
        if let Stage::Running(replica) = &mut self.stage {
            let known = self.roster.news(self.cluster, replica.servers());
            inputs.extend(known.map(Input::Known));
            replica.set_voters_min(self.roster.voters_min(replica.servers()));
            replica.handle_all(inputs, now);
            self.carry_out();
        }
    }

    fn meet(&mut self, hello: Hello) {
        let is_stranger = hello.cluster.zip(self.cluster).is_some_and(|(its, own)| its != own);
        let name = hello.name.clone();
        if self.roster.meet(hello) && is_stranger {
            tracing::warn!(target: "agent", "server {name} belongs to another cluster, and is not heard: keep the gossip of the two apart, or start it with an empty data folder");
        }
    }

    fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Running(_))
    }

    fn ask(&mut self, ask: Ask, reply: oneshot::Sender<Result<Answer, Failed>>) -> Option<Input> {
        if let Some(error) = &self.trouble
            && !matches!(ask, Ask::Read)
        {
            // Whoever asked may have gone.
            let _ = reply.send(Err(Failed::Disk(error.clone())));
            return None;
        }
        if self.unwritten.len() > UNWRITTEN_MAX && !matches!(ask, Ask::Read) {
            let _ = reply.send(Err(Failed::Later));
            return None;
        }
        self.next_ask += 1;
        self.asks.insert(self.next_ask, reply);
        Some(Input::Ask { id: self.next_ask, ask })
    }

    /// Takes what another server says in the agreement. It may be the first that this one hears of a cluster.
    fn hear(&mut self, input: Input) -> Option<Input> {
        let Input::Peer { from, bytes } = &input else { return Some(input) };
        if self.unwritten.len() > UNWRITTEN_MAX {
            return None;
        }
        match &self.stage {
            Stage::Running(replica) => {
                if replica.leader() == Some(*from) {
                    self.start.shared.heard_leader();
                }
            }
            Stage::Founding(_) => {
                let cluster = bytes.first_chunk().map(|cluster| u64::from_le_bytes(*cluster))?;
                self.join(cluster);
            }
        }
        self.is_running().then_some(input)
    }

    fn hear_word(&mut self, from: ServerId, word: Word) {
        match &mut self.stage {
            Stage::Founding(founding) => {
                let step = founding.hear(from, word);
                self.go(step);
            }
            Stage::Running(_) => {
                // Whoever has begun stands to it, and to nothing else.
                let Word::Promise(plan) = word else { return };
                let is_own = self.cluster == Some(plan.cluster);
                let answer = if is_own { Word::Yes } else { Word::Never };
                self.say(from, &answer(plan.cluster));
            }
        }
    }

    fn say(&self, to: ServerId, word: &Word) {
        let mut bytes = Vec::new();
        entry::encode(word, &mut bytes);
        self.start.links.send(to, (Kind::Word, bytes.into()));
    }

    /// Founds a cluster with others, or finds one that runs.
    fn look_for_cluster(&mut self) {
        let now = self.now();
        if let Some(cluster) = self.roster.cluster() {
            self.join(cluster);
        }
        let Stage::Founding(founding) = &mut self.stage else { return };
        let others = if self.roster.cluster().is_some() {
            BTreeMap::new()
        } else {
            self.roster.seekers(self.id, self.start.expect)
        };
        let step = founding.timeout(&others, now);
        if let Some(missing) = self.awaited.look(founding, now) {
            tracing::warn!(target: "agent", "{missing}");
        }
        self.go(step);
    }

    /// Takes part in a cluster that runs: as a founder if that was promised, else as a newcomer.
    fn join(&mut self, cluster: ClusterId) {
        let Stage::Founding(founding) = &mut self.stage else { return };
        if let Some(plan) = founding.begun(cluster) {
            self.begin(&plan);
        } else if founding.identity().promised().is_none() {
            founding.join(cluster);
            tracing::info!(target: "agent", "a cluster of servers runs: this one waits to be taken in");
            let done = self.save_identity().and_then(|()| self.run_in(cluster, Past::new(None)));
            self.complain(done);
        }
    }

    /// Does what founding asks for.
    fn go(&mut self, step: Step) {
        if step.is_changed
            && let Err(error) = self.save_identity()
        {
            // No word without it on disk: all will be asked again.
            tracing::error!(target: "agent", "no cluster can begin: {error}");
            return;
        }
        step.words.iter().for_each(|(to, word)| self.say(*to, word));
        if let Some(plan) = step.begins {
            self.begin(&plan);
        }
    }

    /// All have promised.
    fn begin(&mut self, plan: &Plan) {
        let names: Vec<&str> = plan.servers.all().map(|(_, peer)| &*peer.name).collect();
        tracing::info!(target: "agent", "a cluster begins with {}", names.join(", "));
        let image = Image::founding(plan.servers.clone());
        let kept = self.journal.as_mut().map_or(Ok(()), |journal| journal.replace(&image));
        if let Stage::Founding(founding) = &mut self.stage {
            founding.join(plan.cluster);
        }
        let done = kept.and_then(|()| self.save_identity());
        let done = done.and_then(|()| self.run_in(plan.cluster, Past::new(Some(image))));
        self.complain(done);
    }

    fn complain(&self, done: Result<(), String>) {
        if let Err(error) = done {
            tracing::error!(target: "agent", "this server cannot take part: {error}");
        }
    }

    fn save_identity(&self) -> Result<(), String> {
        let (Stage::Founding(founding), Some(dir)) = (&self.stage, &self.start.dir) else {
            return Ok(());
        };
        folder::save_identity(dir, founding.identity())
    }

    fn run_in(&mut self, cluster: ClusterId, past: Past) -> Result<(), String> {
        let settings = Settings {
            me: self.id,
            peer: self.start.peer.clone(),
            cluster,
            election: self.start.election,
            voters_min: self.start.expect,
            kept: KEPT,
        };
        let replica = Replica::open(settings, past, chance::bytes(), self.now())?;
        self.stage = Stage::Running(Box::new(replica));
        self.cluster = Some(cluster);
        self.tell_others();
        self.carry_out();
        Ok(())
    }

    /// Says who this server is, to those who know it and those who will.
    fn tell_others(&mut self) {
        let hello = Hello {
            id: self.id,
            name: self.start.peer.name.clone(),
            node_id: self.start.peer.node_id.clone(),
            cluster: self.cluster,
            expect: self.start.expect,
        };
        let frame = hello.frame();
        self.roster.meet(hello.clone());
        self.start.shared.set_hello(hello);
        self.start.links.send_all(&frame);
    }

    /// Does all that follows from what was taken.
    fn carry_out(&mut self) {
        loop {
            let Stage::Running(replica) = &mut self.stage else { return };
            for (from, refused) in replica.take_refused() {
                tracing::debug!(target: "agent", "a message of server {from:x} was thrown away: {}", refused.0);
            }
            let outputs = replica.take_outputs();
            let is_last = outputs.is_empty();
            let mut answers = Vec::new();
            for output in outputs {
                match output {
                    Output::Send { to, bytes } => self.start.links.send(to, (Kind::Raft, bytes)),
                    Output::Store { token, first, records } => {
                        self.unwritten.add(token, first, &records);
                    }
                    Output::Replace(image) => self.unwritten.replace(image),
                    Output::Answer { id, result } => answers.push((id, result)),
                }
            }
            // Readers see a change before its writer hears of it, and nobody waits for the disk who need not.
            self.publish();
            for (id, result) in answers {
                let Some(reply) = self.asks.remove(&id) else { continue };
                // Whoever asked may have gone.
                let _ = reply.send(result.map_err(|failure| match failure {
                    Failure::NotLeader(_) | Failure::Busy => Failed::Later,
                    Failure::Unknown => Failed::Unknown,
                }));
            }
            let is_stored = self.trouble.is_none() && self.write();
            if is_last && !is_stored {
                return;
            }
        }
    }

    /// Has on disk what waits, unless it is at work. Whoever is alone has nobody else to care for, and writes at once.
    /// Returns whether something was written at once, or has failed.
    fn write(&mut self) -> bool {
        let Stage::Running(replica) = &mut self.stage else { return false };
        if self.is_writing {
            return false;
        }
        let now = self.start.shared.now();
        if self.unwritten.token.is_none() && self.trouble.is_none() {
            // All that a server alone has written is agreed on.
            let matters = self.unwritten.len() > 0 && !replica.is_alone();
            self.lingers_until = matters.then(|| self.lingers_until.unwrap_or(now + LINGER));
            if self.lingers_until.is_none_or(|until| now < until) {
                return false;
            }
        }
        self.lingers_until = None;
        let mut batch = std::mem::take(&mut self.unwritten);
        let Some(journal) = self.journal.take() else {
            replica.handle_all(batch.token.map(Input::Stored), now);
            replica.shorten();
            return true;
        };
        if batch.first == 0 {
            batch.first = replica.last().index + 1;
        }
        let moment = if journal.is_long() { replica.moment() } else { None };
        let job = Job { journal, batch, moment };
        let written = match &self.writer {
            Some(writer) if !replica.is_alone() => writer.write(job).map_err(|job| job.run()).err(),
            _ => Some(job.run()),
        };
        match written {
            Some(written) => self.written(written),
            None => self.is_writing = true,
        }
        !self.is_writing
    }

    /// Something is on disk, or cannot be.
    fn written(&mut self, written: Written) {
        let Written { journal, mut batch, result } = written;
        (self.journal, self.is_writing) = (Some(journal), false);
        let Stage::Running(replica) = &mut self.stage else { return };
        match result {
            Ok(()) => {
                if self.trouble.take().is_some() {
                    tracing::info!(target: "agent", "the log can be written again");
                }
                if let Some(token) = batch.token {
                    replica.handle(Input::Stored(token), self.start.shared.now());
                }
                replica.shorten();
            }
            Err(error) => {
                batch.follow(std::mem::take(&mut self.unwritten));
                self.unwritten = batch;
                self.fail(error);
            }
        }
    }

    /// The disk takes nothing. Who is alone forgets what it could not write; others lead instead of one who is not.
    fn fail(&mut self, error: String) {
        let Stage::Running(replica) = &mut self.stage else { return };
        if self.trouble.is_none() {
            tracing::error!(target: "agent", "changes are refused: {error}");
        }
        let now = self.start.shared.now();
        if replica.is_alone() {
            self.unwritten = Batch::default();
            for reply in std::mem::take(&mut self.asks).into_values() {
                let _ = reply.send(Err(Failed::Disk(error.clone())));
            }
            // It has worked at the start with the same.
            let _ = replica.begin_again(chance::bytes(), now);
            // The first thing that it does again is to write, which shows whether the disk takes something.
            for output in replica.take_outputs() {
                if let Output::Store { token, first, records } = output {
                    self.unwritten.add(token, first, &records);
                }
            }
        } else {
            replica.give_way(now);
        }
        self.trouble = Some(error);
    }

    /// Tells readers and those who look for a leader how things are.
    fn publish(&mut self) {
        let Stage::Running(replica) = &mut self.stage else { return };
        let shared = &self.start.shared;
        if replica.store().index() != shared.index() {
            let before = shared.publish(replica.store().clone());
            let news = replica.store_mut().take_news();
            if replica.leads() {
                sessions::tell_ends(&news, &before, replica);
            }
        }
        if self.trouble.is_some() && replica.is_alone() {
            // It goes on answering questions.
            return;
        }
        shared.set_current_until(replica.current_until());
        let (leads, last) = (replica.leads(), replica.last());
        shared.status.send_if_modified(|status| {
            let is_same = (status.leads, status.leader, status.term)
                == (leads, replica.leader(), last.term)
                && status.servers == *replica.servers();
            if !is_same {
                let (leader, servers) = (replica.leader(), replica.servers().clone());
                if let Some(peer) = leader.and_then(|id| servers.get(id))
                    && leader != status.leader
                {
                    tracing::info!(target: "agent", "{} leads the servers", peer.name);
                }
                *status = Arc::new(Status { id: self.id, leads, leader, term: last.term, servers });
            }
            !is_same
        });
    }
}
