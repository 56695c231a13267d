//! A server as a value: the log that it shares with others, the tables that the log makes, and what a leader does for all.

mod care;
pub mod founding;
mod frame;
mod io;
mod reads;
mod sessions;
mod transfer;

use std::collections::BTreeMap;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, duration_nanos};

pub use care::{Health, Known};
pub use frame::{ClusterId, vote_in};
pub use io::{Answer, Ask, AskId, Failure, Input, Moment, Output, Settings};

use crate::consensus::{self, Consensus, Content, Past, Place, Refused, Work};
use crate::entry::{Change, Entry, ServerChange, ServerId, Servers};
use crate::store::{Image, Store};
use frame::Frame;
use reads::Reads;
use sessions::Renewals;
use transfer::{Arriving, Loading, Sending};

/// Keys that are sent as quickly as an entry of the log, with all that it takes to begin anew.
const KEYS_PER_ENTRY: usize = 4;

/// A running server.
pub struct Replica {
    settings: Settings,
    consensus: Consensus,
    store: Store,
    servers: Servers,
    known: Vec<Known>,
    /// The cluster's time when this server began to lead, and when that was.
    clock: Option<(u64, Instant)>,
    /// Changes on their way through the log, by their index.
    changes: BTreeMap<u64, (u64, AskId)>,
    reads: Reads,
    renewals: Renewals,
    sending: BTreeMap<ServerId, Sending>,
    loading: BTreeMap<ServerId, Loading>,
    /// Where the own disk has stood while others went on, and since when.
    overtaken: Option<(u64, Instant)>,
    arriving: Option<Arriving>,
    /// The tables of a leader that wait for the disk, with the token.
    arrived: Option<(u64, Image)>,
    outputs: Vec<Output>,
    refused: Vec<(ServerId, Refused)>,
}

impl Replica {
    /// Goes on where the past has ended.
    ///
    /// # Errors
    /// What is on disk contradicts itself.
    pub fn open(
        settings: Settings,
        past: Past,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, String> {
        let (me, rng) = ((settings.me, settings.peer.clone()), Rng::from_seed(seed));
        let (consensus, store, servers) = Consensus::open(me, past, settings.election, rng, now)?;
        let mut replica = Self {
            settings,
            consensus,
            store,
            servers,
            known: Vec::new(),
            clock: None,
            changes: BTreeMap::new(),
            reads: Reads::default(),
            renewals: Renewals::default(),
            sending: BTreeMap::new(),
            loading: BTreeMap::new(),
            overtaken: None,
            arriving: None,
            arrived: None,
            outputs: Vec::new(),
            refused: Vec::new(),
        };
        replica.go_on(now);
        Ok(replica)
    }

    /// The tables as they are now.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The tables, to take their news.
    pub fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    /// Who takes part.
    #[must_use]
    pub fn servers(&self) -> &Servers {
        &self.servers
    }

    /// Who leads, as far as is known.
    #[must_use]
    pub fn leader(&self) -> Option<ServerId> {
        self.consensus.leader()
    }

    /// Whether this server leads, and answers.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.clock.is_some()
    }

    /// Whether this server wants to lead, or was elected and does not answer yet.
    #[must_use]
    pub fn stands(&self) -> bool {
        !self.leads() && self.consensus.stands()
    }

    /// The last entry of the log, agreed on or not, with the term in which it was written.
    #[must_use]
    pub fn written(&self) -> Place {
        self.consensus.last_written()
    }

    /// The term, and the last entry.
    #[must_use]
    pub fn last(&self) -> Place {
        Place { index: self.consensus.last(), term: self.consensus.term() }
    }

    /// Until when the tables of this server tell the truth without a question; `None`: it must be asked.
    #[must_use]
    pub fn current_until(&self) -> Option<Instant> {
        if self.is_alone() {
            return Some(Instant::MAX);
        }
        self.lease().filter(|_| self.store.index() >= self.consensus.committed())
    }

    /// Until when nobody else can lead.
    fn lease(&self) -> Option<Instant> {
        self.leads().then_some(())?;
        if self.consensus.is_alone() { Some(Instant::MAX) } else { self.reads.lease() }
    }

    /// All that is needed for the next start, instead of the log up to now; `None`: others are just taking its place.
    #[must_use]
    pub fn moment(&self) -> Option<Moment> {
        let (store, term, servers) = (&self.store, self.applied().term, &self.servers);
        self.arrived.is_none().then(|| Moment {
            store: store.clone(),
            term,
            servers: servers.clone(),
        })
    }

    /// Whether this server is the only one that votes.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.consensus.is_alone()
    }

    /// Forgets what could not be stored, and begins again with what was. Only for a server that is alone: others may know
    /// already what it forgets. Changes on their way did not take place.
    ///
    /// # Errors
    /// Never, as long as memory is whole.
    pub fn begin_again(&mut self, seed: [u8; 32], now: Instant) -> Result<(), String> {
        let me = (self.settings.me, self.settings.peer.clone());
        let past = self.consensus.past(self.store.clone(), self.servers.clone());
        let rng = Rng::from_seed(seed);
        let (consensus, store, servers) =
            Consensus::open(me, past, self.settings.election, rng, now)?;
        (self.consensus, self.store, self.servers) = (consensus, store, servers);
        self.outputs.clear();
        self.changes.clear();
        self.clock = None;
        self.go_on(now);
        Ok(())
    }

    /// Lets others lead, because this server cannot store anything.
    pub fn give_way(&mut self, now: Instant) {
        if self.consensus.leads() {
            self.consensus.step_down();
            self.go_on(now);
        }
    }

    /// Forgets entries that nobody will ask for: who lacks more of them gets the tables, sooner the smaller those are.
    pub fn shorten(&mut self) {
        if self.sending.is_empty() {
            let kept = self.settings.kept.max(self.store.keys().len() / KEYS_PER_ENTRY);
            self.consensus.shorten(kept, self.loading.values().map(|loading| loading.has).min());
        }
    }

    /// From now on so many voters stay, however dead they are.
    pub fn set_voters_min(&mut self, voters: usize) {
        self.settings.voters_min = voters;
    }

    /// Whether this leader ends a session, or has just ended it, because nobody renewed it.
    #[must_use]
    pub fn has_expired(&self, session: Uuid) -> bool {
        self.renewals.has_expired(session)
    }

    /// What is to be done since the last call.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Messages that were thrown away since the last call, and why.
    pub fn take_refused(&mut self) -> Vec<(ServerId, Refused)> {
        std::mem::take(&mut self.refused)
    }

    /// When time matters next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let sending =
            self.sending.values().map(|sending| sending.moved.plus_nanos(self.patience()));
        let others = [self.consensus.deadline(), self.renewals.deadline()];
        others.into_iter().flatten().chain(sending).min()
    }

    /// Two time-outs: who says nothing for so long is not counted on.
    fn patience(&self) -> u64 {
        2 * duration_nanos(self.settings.election)
    }

    fn applied(&self) -> Place {
        self.consensus.last_applied()
    }

    /// Takes something that happens.
    pub fn handle(&mut self, input: Input, now: Instant) {
        self.handle_all([input], now);
    }

    /// Takes all that has happened meanwhile: changes that come together are written together.
    pub fn handle_all(&mut self, inputs: impl IntoIterator<Item = Input>, now: Instant) {
        inputs.into_iter().for_each(|input| self.take(input, now));
        self.go_on(now);
    }

    fn take(&mut self, input: Input, now: Instant) {
        match input {
            Input::Timeout => self.consensus.timeout(now),
            Input::Peer { from, bytes } => self.hear(from, bytes, now),
            Input::Stored(token) => {
                let work = self.consensus.stored(token);
                self.install(token);
                self.carry_out(work, now);
            }
            Input::Ask { id, ask } => {
                self.consensus.timeout(now);
                self.look_at_role(now);
                if let Err(failure) = self.ask(id, ask, now) {
                    self.answer(id, Err(failure));
                }
            }
            Input::Forget(id) => {
                self.reads.forget(id);
                self.changes.retain(|_, (_, ask)| *ask != id);
            }
            Input::Known(known) => self.known = known,
        }
    }

    fn answer(&mut self, id: AskId, result: Result<Answer, Failure>) {
        self.outputs.push(Output::Answer { id, result });
    }

    fn send(&mut self, to: ServerId, frame: &Frame) {
        let bytes = frame.encode(self.settings.cluster);
        self.outputs.push(Output::Send { to, bytes });
    }

    fn hear(&mut self, from: ServerId, bytes: Bytes, now: Instant) {
        let heard = match Frame::decode(self.settings.cluster, bytes) {
            None => Err(Refused("it is of another cluster, or makes no sense")),
            Some(Frame::Message(bytes)) => self.consensus.hear(from, bytes, now),
            Some(Frame::Piece(piece)) => {
                self.take_piece(from, *piece, now);
                Ok(())
            }
            Some(Frame::Taken { index, count }) => {
                self.go_on_sending(from, index, count, now);
                Ok(())
            }
        };
        if let Err(refused) = heard {
            self.refused.push((from, refused));
        }
    }

    /// Asks something of this server.
    fn ask(&mut self, id: AskId, ask: Ask, now: Instant) -> Result<(), Failure> {
        let Some((at, since)) = self.clock else {
            let leader = self.leader().filter(|leader| *leader != self.settings.me);
            return Err(Failure::NotLeader(leader));
        };
        match ask {
            Ask::Change(change) => {
                let at = at.saturating_add(now.nanos_since(since));
                let mut bytes = Vec::new();
                Entry { at, change }.encode(&mut bytes);
                let place = self.consensus.propose(bytes).ok_or(Failure::Busy)?;
                self.wait_for(place, id);
            }
            Ask::Servers(change) => {
                let is_last = self.servers.voters().eq([change.server()]);
                if is_last && matches!(change, ServerChange::Remove(_)) {
                    return Err(Failure::Busy);
                }
                let place = self.consensus.propose_change(&change).ok_or(Failure::Busy)?;
                self.wait_for(place, id);
            }
            Ask::Read if self.lease().is_some_and(|until| now < until) => {
                // Others may know what a majority has, while the own disk is late.
                let index = self.consensus.committed();
                self.answer(id, Ok(Answer::Index(index)));
            }
            Ask::Read => self.reads.ask(id),
            Ask::Renew(session) => {
                // Its end is in the log already: the holder must not be told that it lives.
                if self.has_expired(session) && self.store.sessions().get(session).is_some() {
                    return Err(Failure::Busy);
                }
                self.renewals.renew(session, now);
                self.answer(id, Ok(Answer::Done));
            }
            Ask::Transfer(to) => {
                let has = |id: &ServerId| self.consensus.progress(*id).unwrap_or_default();
                let others = self.servers.voters().filter(|id| *id != self.settings.me);
                let to = to.or_else(|| others.max_by_key(has)).ok_or(Failure::Busy)?;
                // Whoever takes over must not find questions answered here.
                let asks = self.reads.end();
                asks.into_iter().for_each(|id| self.answer(id, Err(Failure::NotLeader(None))));
                self.consensus.transfer(to);
                self.answer(id, Ok(Answer::Done));
            }
        }
        Ok(())
    }

    fn wait_for(&mut self, place: Place, id: AskId) {
        self.changes.insert(place.index, (place.term, id));
    }

    /// Does all that follows from what has happened.
    fn go_on(&mut self, now: Instant) {
        self.look_at_disk(now);
        loop {
            self.look_at_role(now);
            self.look_at_sending(now);
            if self.leads() {
                self.lead(now);
            }
            let Some(work) = self.consensus.work() else { return };
            self.carry_out(work, now);
        }
    }

    /// A leader answers only what its own disk has. It gives way when that stands still, but only to others who do better:
    /// where all disks are slow, elections would make it worse. It cannot stand again before its disk has taken something.
    fn look_at_disk(&mut self, now: Instant) {
        let at = self.consensus.overtaken_at().filter(|_| self.consensus.leads());
        match self.overtaken.filter(|(stood, _)| at == Some(*stood)) {
            None => self.overtaken = at.map(|at| (at, now)),
            Some((_, since)) if now.nanos_since(since) >= self.patience() => {
                self.consensus.step_down();
            }
            Some(_) => {}
        }
    }

    /// Begins to lead when all that was agreed on before is known, and ends with the role.
    fn look_at_role(&mut self, now: Instant) {
        let leads = self.consensus.is_settled();
        if leads == self.leads() {
            return;
        }
        self.clock = leads.then(|| (self.store.at(), now));
        self.renewals.end();
        if !leads {
            let asks = self.reads.end();
            asks.into_iter().for_each(|id| self.answer(id, Err(Failure::NotLeader(None))));
            // They may be agreed on all the same.
            let changes = std::mem::take(&mut self.changes);
            changes.into_values().for_each(|(_, id)| self.answer(id, Err(Failure::Unknown)));
        }
    }

    /// What a leader does by itself.
    fn lead(&mut self, now: Instant) {
        self.reads.retry(now, self.patience() / 2);
        if let Some(number) = self.reads.begin(now) {
            self.consensus.ask_round(number);
        }
        for session in self.renewals.silent(&self.store, now) {
            let at = self.clock.map_or(0, |(at, since)| at.saturating_add(now.nanos_since(since)));
            let mut bytes = Vec::new();
            Entry { at, change: Change::DestroySession(session) }.encode(&mut bytes);
            // The next look finds it again.
            self.consensus.propose(bytes);
        }
        let least = self.settings.voters_min;
        if let Some(change) = care::next(&self.servers, &self.known, least, &self.consensus) {
            // One is under way, or the next input finds it again.
            self.consensus.propose_change(&change);
        }
    }

    /// Gives up tables that nobody takes, also before this server answers; with the role it gives up all.
    fn look_at_sending(&mut self, now: Instant) {
        if !self.consensus.leads() {
            self.sending.clear();
            self.loading.clear();
        }
        let near = self.consensus.last().saturating_sub(self.settings.kept as u64 / 2);
        self.loading.retain(|to, loading| {
            let progress = self.consensus.progress(*to);
            progress.is_some_and(|(matched, _)| loading.goes_on(matched, near, now))
        });
        let (patience, mut late) = (self.patience(), Vec::new());
        self.sending.retain(|to, sending| {
            let is_late = now.nanos_since(sending.moved) >= patience;
            late.extend(is_late.then_some(*to));
            !is_late
        });
        late.into_iter().for_each(|to| self.consensus.report_snapshot(to, false));
    }

    fn carry_out(&mut self, work: Work, now: Instant) {
        if let Some(place) = work.snapshot {
            let token = work.save.as_ref().and_then(|save| save.token).unwrap_or(0);
            if let Some(arriving) =
                self.arriving.take_if(|arriving| arriving.image.index == place.index)
            {
                self.outputs.push(Output::Replace(Box::new(arriving.image.clone())));
                self.arrived = Some((token, arriving.image));
            }
        }
        if let Some(save) = work.save {
            let (token, first, records) = (save.token, save.first, save.records);
            self.outputs.push(Output::Store { token, first, records });
        }
        for (to, bytes) in work.messages {
            self.send(to, &Frame::Message(bytes));
        }
        for to in work.behind {
            let (place, term) = (self.applied(), self.consensus.term());
            let sending = Sending::new(self.store.clone(), place, term, self.servers.clone(), now);
            self.sending.insert(to, sending);
            self.send_pieces(to);
        }
        for (place, content) in work.agreed {
            self.apply(place, &content);
        }
        for (number, index) in work.confirmed {
            let is_safe = !self.consensus.may_lose_at_once();
            let lease = if is_safe { duration_nanos(self.settings.election) / 10 * 8 } else { 0 };
            for id in self.reads.confirm(number, lease) {
                self.answer(id, Ok(Answer::Index(index.max(self.store.index()))));
            }
        }
    }

    fn apply(&mut self, place: Place, content: &Content) {
        let applied = consensus::apply(&mut self.store, place.index, content);
        let changed = match content {
            Content::Servers(change) => {
                self.servers.change(change);
                Some((change, &self.servers))
            }
            Content::Nothing | Content::Entry(_) => None,
        };
        self.consensus.applied(place, changed);
        let Some((term, id)) = self.changes.remove(&place.index) else { return };
        let result = match applied {
            // Another leader has put something else in its place.
            _ if term != place.term => Err(Failure::NotLeader(None)),
            Some(applied) => Ok(Answer::Applied(applied)),
            None => Ok(Answer::Done),
        };
        self.answer(id, result);
    }

    fn send_pieces(&mut self, to: ServerId) {
        let pieces = self.sending.get_mut(&to).map(Sending::next).unwrap_or_default();
        for piece in pieces {
            self.send(to, &Frame::Piece(Box::new(piece)));
        }
    }

    fn go_on_sending(&mut self, to: ServerId, index: u64, count: u64, now: Instant) {
        let Some(sending) =
            self.sending.get_mut(&to).filter(|sending| sending.place.index == index)
        else {
            return;
        };
        if sending.take(count, now) {
            self.sending.remove(&to);
            self.loading.insert(to, Loading::new(index, now));
            self.consensus.report_snapshot(to, true);
        } else {
            self.send_pieces(to);
        }
    }

    fn take_piece(&mut self, from: ServerId, piece: frame::Piece, now: Instant) {
        let (is_last, index) = (piece.is_last, piece.image.index);
        match &mut self.arriving {
            Some(arriving) if arriving.continues(from, &piece) => arriving.add(piece),
            _ if piece.number == 0 => self.arriving = Some(Arriving::new(from, piece)),
            _ => return,
        }
        let Some(arriving) = &self.arriving else { return };
        let (count, term) = (arriving.count, arriving.term);
        let place = Place { index, term: arriving.image.term };
        let servers = arriving.image.servers.clone();
        self.send(from, &Frame::Taken { index, count });
        if is_last
            && let Err(refused) = self.consensus.hear_snapshot(from, term, place, &servers, now)
        {
            self.refused.push((from, refused));
        }
    }

    /// The tables of a leader are on disk, and count from now on.
    fn install(&mut self, token: u64) {
        let Some((_, image)) = self.arrived.take_if(|(wanted, _)| *wanted <= token) else { return };
        self.servers = image.servers.clone();
        let place = Place { index: image.index, term: image.term };
        self.store = image.store(place.index);
        self.store.replaced();
        self.consensus.applied(place, None);
    }
}
