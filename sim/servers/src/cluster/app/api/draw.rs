//! Random requests. They favor one node and few keys, so that their effects meet.

use uwasa_core::rng::Rng;
use uwasa_core::time::MILLISECOND;
use uwasa_sim_engine::fact::api::{
    Data, Entry, FUTURE_INDEX, Id, Mode, Query, Read, Request, Select, Session, Status, Step, Value,
};
use uwasa_sim_scenario::{ApiClients, ApiPart};

use super::namespace::Namespace;

/// Each session whose TTL may have passed doubles the states that the checker tracks.
const SESSIONS_MAX: usize = 3;
/// Keeps a transaction below its size limit.
const TXN_VALUE_SIZE_MAX: u32 = 64 * 1_024;

/// The reads that show all that these clients can write.
pub(super) fn whole_state(plan: &ApiClients) -> Vec<Read> {
    let mut reads = vec![Read::Tree("")];
    reads.extend(plan.uses(ApiPart::Sessions).then_some(Read::Sessions(None)));
    reads.extend(plan.uses(ApiPart::Queries).then_some(Read::Queries));
    if reads.len() > 1 || plan.uses(ApiPart::Catalog) {
        reads.extend([Read::Node(0), Read::Node(1), Read::Checks(None)]);
    }
    reads
}

pub(super) struct Draw<'a> {
    pub(super) rng: &'a mut Rng,
    pub(super) plan: &'a ApiClients,
    pub(super) namespace: &'a mut Namespace,
}

impl Draw<'_> {
    pub(super) fn percent(&mut self, chance: u64) -> bool {
        self.rng.below(100) < chance
    }

    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.rng.index(of.len())]
    }

    pub(super) fn mode(&mut self) -> Mode {
        if self.plan.uses(ApiPart::Stale) && self.percent(35) {
            let limit = self.pick(&[None, None, Some(50), Some(500), Some(2_000)]);
            return Mode::Stale(limit.map(|it| it * MILLISECOND));
        }
        self.pick(&[Mode::Default, Mode::Consistent])
    }

    /// Sessions count twice, because they need the longest sequences.
    fn part(&mut self) -> ApiPart {
        loop {
            let part = self.pick(&self.plan.parts);
            if part == ApiPart::Sessions || (part.writes() && self.percent(50)) {
                return part;
            }
        }
    }

    /// `last`: the client's previous request.
    pub(super) fn request(&mut self, last: Option<&Request>) -> Request {
        if let Some(read) = last.and_then(effect_of).filter(|_| self.percent(35)) {
            return Request::Read(read);
        }
        if self.percent(25) {
            return Request::Read(self.read());
        }
        match self.part() {
            ApiPart::Kv => Request::Kv(self.key_write(self.plan.value_size)),
            ApiPart::Txn => self.transaction(),
            _ if !self.namespace.live.contains(&Id::Node(0)) => self.register(0, true),
            ApiPart::Sessions => self.session_request(),
            ApiPart::Queries => self.query_request(),
            _ if self.percent(25) => Request::Remove(self.catalog_id()),
            _ => {
                let node = self.node();
                self.register(node, false)
            }
        }
    }

    pub(super) fn read(&mut self) -> Read {
        match (self.part(), self.rng.below(10)) {
            (ApiPart::Sessions, 0..3) => Read::Sessions(None),
            (ApiPart::Sessions, 3..5) => Read::Sessions(Some(self.node())),
            (ApiPart::Sessions, 5..7) => Read::Session(self.session()),
            (ApiPart::Sessions, _) => Read::Key(self.key()),
            (ApiPart::Queries, 0..3) => Read::Queries,
            (ApiPart::Queries, 3) => Read::Query(self.query()),
            (ApiPart::Queries, _) => Read::Execute(self.pick(&[1, 2, 3])),
            (ApiPart::Catalog, 0) => Read::Nodes,
            (ApiPart::Catalog, 1) => Read::Node(self.node()),
            (ApiPart::Catalog, 2) => Read::Services,
            (ApiPart::Catalog, 3) => Read::Instances(self.service(), self.select()),
            (ApiPart::Catalog, 4) => Read::NodeChecks(self.node()),
            (ApiPart::Catalog, 5) => Read::ServiceChecks(self.service()),
            (ApiPart::Catalog, 6) => Read::Checks(self.percent(70).then(|| self.status())),
            (ApiPart::Catalog, _) => Read::Health {
                service: self.service(),
                select: self.select(),
                only_passing: self.percent(50),
            },
            (_, 0..3) => Read::Key(self.key()),
            (_, 7) => Read::Raw(self.key()),
            (_, 3..7) => Read::Tree(self.prefix()),
            _ => Read::Names { prefix: self.prefix(), has_separator: self.percent(70) },
        }
    }

    fn serial(&mut self) -> u32 {
        self.namespace.serial += 1;
        self.namespace.serial
    }

    fn key(&mut self) -> u8 {
        self.pick(&[0, 0, 1, 1, 1, 2, 3, 4])
    }

    fn prefix(&mut self) -> &'static str {
        self.pick(&["", "a", "a/", "a/", "a/2"])
    }

    fn node(&mut self) -> u8 {
        self.percent(25).into()
    }

    fn service(&mut self) -> u8 {
        self.percent(25).into()
    }

    fn status(&mut self) -> Status {
        self.pick(&[Status::Passing, Status::Passing, Status::Warning, Status::Critical])
    }

    fn select(&mut self) -> Select {
        match self.rng.below(6) {
            0 => Select::Zone(self.pick(&[0, 1])),
            1 => Select::Port(self.pick(&[1, 2])),
            2 | 3 => Select::Tags(self.pick(&[1, 2, 3])),
            _ => Select::Tags(0),
        }
    }

    fn sessions(&self) -> Vec<u32> {
        let number = |id: &Id| if let Id::Session(number) = id { Some(*number) } else { None };
        self.namespace.live.iter().filter_map(number).collect()
    }

    pub(super) fn session(&mut self) -> u32 {
        let live = self.sessions();
        if live.is_empty() || self.percent(3) { 0 } else { self.pick(&live) }
    }

    /// Mostly the session that has last held the key, which may have ended.
    fn holder(&mut self, key: u8) -> u32 {
        let holder = self.namespace.holders[usize::from(key)];
        holder.filter(|_| self.percent(65)).unwrap_or_else(|| self.session())
    }

    fn query(&mut self) -> u32 {
        let number = |id: &Id| if let Id::Query(number) = id { Some(*number) } else { None };
        let live: Vec<u32> = self.namespace.live.iter().filter_map(number).collect();
        if live.is_empty() { 0 } else { self.pick(&live) }
    }

    fn index(&mut self, id: Id) -> u64 {
        let [latest, older] = self.namespace.indexes.get(&id).copied().unwrap_or_default();
        self.pick(&[latest, latest, latest, latest, older, 0, 0, FUTURE_INDEX])
    }

    /// Now and then the value is empty, so that a write may change only the flags, or nothing.
    fn entry(&mut self, size: u32) -> Entry {
        let size = self.pick(&[ApiClients::VALUE_SIZE_MIN, size]);
        let value = if self.percent(20) { Value::default() } else { Value(self.serial(), size) };
        Entry { value, flags: self.pick(&[0, 0, 7, u64::MAX]), ..Entry::default() }
    }

    fn key_write(&mut self, size: u32) -> Step {
        let id = Id::Key(self.key());
        match self.rng.below(12) {
            0..5 => Step::Set(id, Data::Key(self.entry(size))),
            5..8 => Step::Cas(id, Data::Key(self.entry(size)), self.index(id)),
            8 => Step::Delete(id),
            9 | 10 => Step::DeleteCas(id, self.index(id)),
            _ => Step::DeleteTree(self.prefix()),
        }
    }

    fn lock_step(&mut self) -> Step {
        let (key, entry) = (self.pick(&[0, 1, 1]), self.entry(ApiClients::VALUE_SIZE_MIN));
        if self.percent(75) {
            Step::Lock(key, entry, self.session())
        } else {
            Step::Unlock(key, entry, self.holder(key))
        }
    }

    fn transaction(&mut self) -> Request {
        let mut steps: Vec<Step> = (0..self.rng.below(3)).map(|_| self.read_step()).collect();
        if !steps.is_empty() && self.percent(25) {
            return Request::Read(Read::Txn(steps));
        }
        steps.truncate(1);
        steps.extend((0..=self.rng.below(3)).map(|_| self.write_step()));
        self.rng.shuffle(&mut steps);
        Request::Txn(steps)
    }

    fn read_step(&mut self) -> Step {
        let key = self.key();
        match self.rng.below(8) {
            0 => Step::Get(Id::Key(key)),
            1 => Step::GetOrEmpty(key),
            2 => Step::CheckIndex(key, self.index(Id::Key(key))),
            3 => Step::CheckAbsent(key),
            4 | 5 if self.plan.uses(ApiPart::Sessions) => Step::CheckSession(key, self.holder(key)),
            6 if self.plan.uses(ApiPart::Catalog) => Step::Get(self.catalog_id()),
            _ => Step::GetTree(self.prefix()),
        }
    }

    fn write_step(&mut self) -> Step {
        match self.part() {
            ApiPart::Sessions if self.percent(50) => self.lock_step(),
            ApiPart::Catalog => {
                let id = self.catalog_id();
                match self.rng.below(6) {
                    0 | 1 => Step::Set(id, self.catalog_data(id)),
                    2 | 3 => Step::Cas(id, self.catalog_data(id), self.index(id)),
                    4 => Step::Delete(id),
                    _ => Step::DeleteCas(id, self.index(id)),
                }
            }
            _ => self.key_write(self.plan.value_size.min(TXN_VALUE_SIZE_MAX)),
        }
    }

    fn catalog_id(&mut self) -> Id {
        match self.rng.below(5) {
            0 => Id::Node(self.node()),
            1 | 2 => Id::Service(self.node(), self.pick(&[1, 1, 2])),
            _ => Id::Check(self.node(), self.pick(&[0, 0, 1, 1, 2])),
        }
    }

    fn catalog_data(&mut self, id: Id) -> Data {
        let variant = self.pick(&[1, 1, 1, 2]);
        match id {
            Id::Node(_) => Data::Node { address: variant, zone: self.percent(25).into() },
            Id::Service(..) => Data::Service {
                name: self.service(),
                tags: self.pick(&[0, 1, 2, 3]),
                port: variant,
            },
            _ => Data::Check { status: self.status(), output: variant },
        }
    }

    /// `is_whole`: with all that a session can depend on, and passing.
    fn register(&mut self, node: u8, is_whole: bool) -> Request {
        let instance = if is_whole { 1 } else { self.pick(&[1, 1, 2]) };
        let mut rows = vec![(Id::Node(node), self.catalog_data(Id::Node(node)))];
        for id in [Id::Service(node, instance), Id::Check(node, 0), Id::Check(node, instance)] {
            if is_whole && matches!(id, Id::Check(..)) {
                rows.push((id, Data::Check { status: Status::Passing, output: 1 }));
            } else if is_whole || self.percent(45) {
                rows.push((id, self.catalog_data(id)));
            }
        }
        Request::Register { rows, skips_node_update: self.percent(50) }
    }

    fn session_request(&mut self) -> Request {
        let live = self.sessions().len();
        match self.rng.below(20) {
            0..4 if live >= SESSIONS_MAX => Request::Read(Read::Sessions(None)),
            4..8 if live > 0 => match self.session() {
                // Every other session is abandoned to its TTL.
                number if number.is_multiple_of(2) => Request::Renew(number),
                number => Request::Read(Read::Session(number)),
            },
            8 | 9 if live > 0 => Request::Remove(Id::Session(self.holder(1))),
            10.. if live > 0 => Request::Kv(self.lock_step()),
            _ => {
                let session = Session {
                    node: self.percent(10).into(),
                    checks: self.percent(97).then(|| self.pick(&[0, 0, 1, 2, 3])),
                    ttl: self.plan.ttl * u64::from(self.percent(80)),
                    lock_delay: self.plan.lock_delay * u64::from(self.percent(65)),
                    deletes: self.percent(40),
                };
                Request::CreateSession(self.serial(), session)
            }
        }
    }

    fn query_request(&mut self) -> Request {
        let known = self.query();
        let is_new = match self.rng.below(10) {
            0..3 if known > 0 => return Request::Read(Read::Execute(self.pick(&[1, 2, 3]))),
            3 | 4 if known > 0 => return Request::Remove(Id::Query(known)),
            5 | 6 => known == 0,
            _ => true,
        };
        let query = Query {
            name: self.pick(&[1, 2]),
            is_template: self.percent(50),
            session: (self.plan.uses(ApiPart::Sessions) && self.percent(50))
                .then(|| self.session()),
            service: self.service(),
            only_passing: self.percent(50),
            ignores_node_check: self.percent(25),
            tag: self.pick(&[None, None, Some(true), Some(false)]),
        };
        Request::PutQuery { number: if is_new { self.serial() } else { known }, query, is_new }
    }
}

/// A read that shows what a write has done.
fn effect_of(request: &Request) -> Option<Read> {
    Some(match request {
        Request::Kv(_) | Request::Txn(_) | Request::Remove(Id::Session(_)) => Read::Tree(""),
        Request::PutQuery { .. } | Request::Remove(Id::Query(_)) => Read::Queries,
        Request::Remove(Id::Node(node) | Id::Service(node, _)) => Read::NodeChecks(*node),
        Request::Register { .. } | Request::Remove(_) => {
            Read::Health { service: 0, select: Select::Tags(0), only_passing: false }
        }
        _ => return None,
    })
}
