//! The sequential model of the API: what one request does to the rows, and what it answers.
//!
//! It shares no code with `consul/core`, and predicts no index. A write gives a row an index that is only known to be above
//! the earlier ones; the first response that shows it fixes it.

mod reads;

use uwasa_sim_engine::fact::api::{
    Data, Entry, FUTURE_INDEX, Id, Index, KEYS, Query, Read, Reply, Request, Row, Session, Status,
    Step, Value,
};
use uwasa_sim_scenario::Nanos;

/// In a set of changes, each key has a bit, and the catalog has this one.
pub(super) const CATALOG: u8 = 1 << KEYS.len();

/// What is known of the lock delay of a key. The default is none.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Delay {
    /// It lasts at least until then.
    pub(super) holds_until: Nanos,
    /// It had begun by then.
    pub(super) began_by: Nanos,
    pub(super) length: Nanos,
}

impl Delay {
    /// What is known if it is one of the two.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            holds_until: self.holds_until.min(other.holds_until),
            began_by: self.began_by.max(other.began_by),
            length: self.length.max(other.length),
        }
    }
}

pub(super) type Delays = [Delay; KEYS.len()];

/// The circumstances of a request.
pub(super) struct Context<'a> {
    /// It takes effect between these times.
    pub(super) from: Nanos,
    pub(super) to: Nanos,
    /// The highest index that a client had seen when it began.
    pub(super) floor: u64,
    /// The rows of its response.
    pub(super) seen: &'a [Row],
    /// Whether a lock delay is in effect; `None`: it may be.
    pub(super) is_delayed: &'a dyn Fn(Delay) -> Option<bool>,
}

/// One way in which a request can go.
pub(super) struct Outcome {
    pub(super) reply: Reply,
    pub(super) rows: Vec<Row>,
    pub(super) delays: Delays,
    pub(super) changes: u8,
}

/// All ways in which a request can go. `rows` are ordered by id.
pub(super) fn outcomes(
    rows: &[Row],
    delays: Delays,
    request: &Request,
    context: &Context<'_>,
) -> Vec<Outcome> {
    let (mut all, mut untried) = (Vec::new(), vec![(0, 0)]);
    while let Some((choices, fixed)) = untried.pop() {
        let mut model = Model { delays, choices, ..Model::new(rows, context) };
        let reply = model.execute(request);
        untried.extend((fixed..model.chosen).map(|bit| (choices | (1 << bit), bit + 1)));
        all.push(if matches!(reply, Reply::Refused | Reply::RolledBack(_)) {
            Outcome { reply, rows: rows.to_vec(), delays, changes: 0 }
        } else {
            Outcome { reply, changes: model.changes(), rows: model.rows, delays: model.delays }
        });
    }
    all
}

/// What a request that only reads can answer, with the indexes of `seen` where they are possible.
pub(super) fn answers(rows: &[Row], request: &Request, seen: &Reply) -> Vec<Reply> {
    let context = Context { from: 0, to: 0, floor: 0, seen: seen.rows(), is_delayed: &|_| None };
    outcomes(rows, Delays::default(), request, &context).into_iter().map(|it| it.reply).collect()
}

struct Model<'a> {
    context: &'a Context<'a>,
    before: &'a [Row],
    rows: Vec<Row>,
    delays: Delays,
    /// The rows that this request has changed or removed.
    written: Vec<Id>,
    /// The rows of the reply so far.
    shown: Vec<Row>,
    /// The answers to the questions that the state leaves open, a bit for each, and how many are used.
    choices: u32,
    chosen: u32,
}

impl<'a> Model<'a> {
    fn new(before: &'a [Row], context: &'a Context<'a>) -> Self {
        let (rows, delays) = (before.to_vec(), Delays::default());
        Self {
            context,
            before,
            rows,
            delays,
            written: Vec::new(),
            shown: Vec::new(),
            choices: 0,
            chosen: 0,
        }
    }

    fn either(&mut self) -> bool {
        self.chosen += 1;
        self.choices & (1 << (self.chosen - 1)) != 0
    }

    fn position(&self, id: Id) -> Result<usize, usize> {
        self.rows.binary_search_by_key(&id, |row| row.id)
    }

    fn get(&self, id: Id) -> Option<Data> {
        Some(self.rows[self.position(id).ok()?].data)
    }

    fn has(&self, id: Id) -> bool {
        self.position(id).is_ok()
    }

    fn entry(&self, key: u8) -> Entry {
        if let Some(Data::Key(entry)) = self.get(Id::Key(key)) { entry } else { Entry::default() }
    }

    fn ids(&self, is_wanted: &dyn Fn(Id, Data) -> bool) -> Vec<Id> {
        self.rows.iter().filter(|row| is_wanted(row.id, row.data)).map(|row| row.id).collect()
    }

    fn tree(&self, prefix: &str) -> Vec<Id> {
        self.ids(&|id, _| matches!(id, Id::Key(key) if KEYS[usize::from(key)].starts_with(prefix)))
    }

    fn execute(&mut self, request: &Request) -> Reply {
        let done = match *request {
            Request::Limit(status) => return Reply::Status(status),
            Request::Read(ref read) => return self.read(read),
            Request::Renew(number) if self.has(Id::Session(number)) => {
                return self.read(&Read::Session(number));
            }
            Request::Renew(_) => return Reply::Status(404),
            Request::Txn(ref steps) => return self.transaction(steps),
            Request::Kv(Step::Lock(.., session)) if !self.has(Id::Session(session)) => false,
            Request::Kv(step) => return Reply::Done(self.step(step)),
            Request::Register { ref rows, skips_node_update } => {
                let skipped = usize::from(skips_node_update && self.has(rows[0].0));
                rows[skipped..].iter().all(|(id, data)| self.set(*id, *data))
            }
            Request::Remove(id) => self.step(Step::Delete(id)),
            Request::CreateSession(number, session) => {
                self.set(Id::Session(number), Data::Session(session))
            }
            Request::PutQuery { number, is_new: false, .. } if !self.has(Id::Query(number)) => {
                return Reply::Status(404);
            }
            Request::PutQuery { number, query, .. } => {
                self.set(Id::Query(number), Data::Query(query))
            }
        };
        if done { Reply::Done(true) } else { Reply::Refused }
    }

    fn transaction(&mut self, steps: &[Step]) -> Reply {
        let failed: Vec<usize> = (0..steps.len()).filter(|at| !self.step(steps[*at])).collect();
        if failed.is_empty() {
            Reply::Rows(std::mem::take(&mut self.shown))
        } else {
            Reply::RolledBack(failed)
        }
    }

    /// Returns whether the operation has succeeded.
    fn step(&mut self, step: Step) -> bool {
        match step {
            Step::Set(id, data) => self.set(id, data) && self.show(id, false),
            Step::Cas(id, data, index) => {
                self.has_index(id, index) && self.step(Step::Set(id, data))
            }
            Step::Get(id) => self.show(id, true),
            Step::Delete(id) => {
                self.remove(id);
                true
            }
            Step::DeleteCas(id, _) if !self.has(id) => matches!(id, Id::Key(_)),
            Step::DeleteCas(id, index) => self.has_index(id, index) && self.step(Step::Delete(id)),
            Step::Lock(key, entry, session) => {
                self.lock(key, entry, session) && self.show(Id::Key(key), false)
            }
            Step::Unlock(key, _, session) if self.entry(key).session != Some(session) => false,
            Step::Unlock(key, entry, _) => {
                let lock_index = self.entry(key).lock_index;
                self.write(Id::Key(key), Data::Key(Entry { session: None, lock_index, ..entry }));
                self.show(Id::Key(key), false)
            }
            Step::GetOrEmpty(key) => {
                let (id, data) = (Id::Key(key), Data::Key(Entry::default()));
                if !self.show(id, true) {
                    self.shown.push(Row {
                        id,
                        data,
                        created: Index::Is(0),
                        modified: Index::Is(0),
                    });
                }
                true
            }
            Step::GetTree(prefix) => self.tree(prefix).into_iter().all(|id| self.show(id, true)),
            Step::DeleteTree(prefix) => {
                self.tree(prefix).into_iter().all(|id| self.step(Step::Delete(id)))
            }
            Step::CheckIndex(key, index) => {
                self.has_index(Id::Key(key), index) && self.show(Id::Key(key), false)
            }
            Step::CheckSession(key, session) => {
                self.entry(key).session == Some(session) && self.show(Id::Key(key), false)
            }
            Step::CheckAbsent(key) => !self.has(Id::Key(key)),
        }
    }

    /// Adds a row to the reply, if it exists. Indexes that are still open become those that the client has seen.
    fn show(&mut self, id: Id, with_value: bool) -> bool {
        let Ok(position) = self.position(id) else { return false };
        let row = &mut self.rows[position];
        if let Some(&Row { created: Index::Is(created), modified: Index::Is(modified), .. }) =
            self.context.seen.get(self.shown.len()).filter(|seen| seen.id == id)
        {
            if matches!(row.created, Index::Above(floor) if floor < created) {
                row.created = Index::Is(created);
            }
            match row.modified {
                Index::AsCreated => row.modified = row.created,
                Index::Above(floor) if floor < modified && created < modified => {
                    row.modified = Index::Is(modified)
                }
                _ => {}
            }
        }
        let mut shown = *row;
        if let (Data::Key(entry), false) = (&mut shown.data, with_value) {
            entry.value = Value::default();
        }
        self.shown.push(shown);
        true
    }

    /// Whether this is the `ModifyIndex` of a row; 0 stands for no row.
    fn has_index(&mut self, id: Id, index: u64) -> bool {
        let Ok(position) = self.position(id) else { return index == 0 };
        let row = self.rows[position];
        if let Index::Is(known) = row.modified {
            return known == index;
        }
        row.least_index() < index && index != FUTURE_INDEX && self.either()
    }

    /// Writes a row, if all exists that it depends on.
    fn set(&mut self, id: Id, mut data: Data) -> bool {
        let is_allowed = match (id, &mut data) {
            (Id::Key(key), Data::Key(entry)) => {
                // Locks are advisory: a plain write leaves them alone.
                *entry = Entry { value: entry.value, flags: entry.flags, ..self.entry(key) };
                true
            }
            (Id::Service(node, _) | Id::Check(node, 0), _) => self.has(Id::Node(node)),
            (Id::Check(node, instance), _) => self.has(Id::Service(node, instance)),
            (_, Data::Session(session)) => self.supports(*session),
            (_, Data::Query(Query { name, session, .. })) => {
                let namesakes =
                    self.ids(&|_, data| matches!(data, Data::Query(it) if it.name == *name));
                namesakes.iter().all(|it| *it == id)
                    && session.is_none_or(|it| self.has(Id::Session(it)))
            }
            _ => true,
        };
        if is_allowed {
            self.write(id, data);
            self.end_unsupported_sessions();
        }
        is_allowed
    }

    fn write(&mut self, id: Id, data: Data) {
        let old = self.before.iter().find(|row| row.id == id);
        let index = Index::Above(self.context.floor.max(old.map_or(0, Row::least_index)));
        match self.position(id) {
            // A write of the same content is no change. Only a query is replaced all the same.
            Ok(at) if self.rows[at].data == data && !matches!(id, Id::Query(_)) => return,
            // All operations of a transaction have one index.
            Ok(at) if self.written.contains(&id) => self.rows[at].data = data,
            Ok(at) => self.rows[at] = Row { data, modified: index, ..self.rows[at] },
            Err(at) => {
                self.rows.insert(at, Row { id, data, created: index, modified: Index::AsCreated })
            }
        }
        self.written.push(id);
    }

    fn lock(&mut self, key: u8, entry: Entry, session: u32) -> bool {
        let old = self.entry(key);
        if !self.has(Id::Session(session)) || old.session.is_some_and(|holder| holder != session) {
            return false;
        }
        let delay = self.delays[usize::from(key)];
        if delay.length > 0 && (self.context.is_delayed)(delay).unwrap_or_else(|| self.either()) {
            return false;
        }
        self.delays[usize::from(key)] = Delay::default();
        let lock_index = old.lock_index + u64::from(old.session.is_none());
        self.write(Id::Key(key), Data::Key(Entry { session: Some(session), lock_index, ..entry }));
        true
    }

    /// Whether the node of a session exists, and its checks exist and are not critical.
    fn supports(&self, Session { node, checks, .. }: Session) -> bool {
        let is_good =
            |check| self.status(Id::Check(node, check)).is_some_and(|it| it < Status::Critical);
        self.has(Id::Node(node))
            && checks
                .is_some_and(|bits| (0..8).all(|check| bits & (1 << check) == 0 || is_good(check)))
    }

    fn status(&self, check: Id) -> Option<Status> {
        if let Data::Check { status, .. } = self.get(check)? { Some(status) } else { None }
    }

    fn end_unsupported_sessions(&mut self) {
        let ended = self.ids(&|_, data| matches!(data, Data::Session(it) if !self.supports(it)));
        ended.into_iter().for_each(|id| self.remove(id));
    }

    /// Removes a row with all that depends on it.
    fn remove(&mut self, id: Id) {
        let Ok(position) = self.position(id) else { return };
        self.written.push(id);
        if let (Id::Session(number), Data::Session(session)) = (id, self.rows.remove(position).data)
        {
            self.free_keys(number, session);
        }
        let dependents = self.ids(&|other, data| match (id, other, data) {
            (Id::Node(node), Id::Service(on, _) | Id::Check(on, _), _) => node == on,
            (Id::Service(node, instance), ..) => other == Id::Check(node, instance),
            (Id::Session(number), _, Data::Query(query)) => query.session == Some(number),
            _ => false,
        });
        dependents.into_iter().for_each(|id| self.remove(id));
        self.end_unsupported_sessions();
    }

    fn free_keys(&mut self, number: u32, session: Session) {
        for (key, _) in (0..).zip(KEYS) {
            let entry = self.entry(key);
            if entry.session != Some(number) {
                continue;
            }
            if session.deletes {
                self.remove(Id::Key(key));
            } else {
                self.write(Id::Key(key), Data::Key(Entry { session: None, ..entry }));
            }
            let (length, began_by) = (session.lock_delay, self.context.to);
            self.delays[usize::from(key)] =
                Delay { holds_until: self.context.from + length, began_by, length };
        }
    }

    fn changes(&self) -> u8 {
        self.written.iter().fold(0, |changes, id| match id {
            Id::Key(key) => changes | (1 << key),
            Id::Session(_) | Id::Query(_) => changes,
            _ => changes | CATALOG,
        })
    }
}
