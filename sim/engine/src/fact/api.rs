//! What an `api` client has asked and seen, in the terms of its small namespace.

use std::fmt;

use bytes::Bytes;
use uwasa_sim_base::Nanos;

/// The keys, in byte order. Some are prefixes of others.
pub const KEYS: [&str; 5] = ["a", "a/1", "a/2/x", "ab", "b"];
/// An index that no cluster reaches.
pub const FUTURE_INDEX: u64 = 1 << 60;

/// The identity of a row. Sessions and queries are numbered by the request that creates them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Id {
    /// By position in [`KEYS`].
    Key(u8),
    Node(u8),
    /// Instance 1 or 2 of a node.
    Service(u8, u8),
    /// Check 0 is that of the node; the others belong to the instance with their number.
    Check(u8, u8),
    Session(u32),
    Query(u32),
}

/// A KV value: the number of its write, and its size. The default is the empty value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Value(pub u32, pub u32);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Entry {
    pub value: Value,
    pub flags: u64,
    pub session: Option<u32>,
    pub lock_index: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Status {
    Passing,
    Warning,
    Critical,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Session {
    pub node: u8,
    /// A bit for each check. `None`: the default, `serfHealth`, which no external node has.
    pub checks: Option<u8>,
    /// 0: none.
    pub ttl: Nanos,
    pub lock_delay: Nanos,
    pub deletes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Query {
    /// The length of its name, of which each shorter name is a prefix.
    pub name: u8,
    pub is_template: bool,
    pub session: Option<u32>,
    pub service: u8,
    pub only_passing: bool,
    pub ignores_node_check: bool,
    /// Whether an instance must have tag 0, or must not.
    pub tag: Option<bool>,
}

/// The content of a row. `tags` has a bit for each tag.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Data {
    Key(Entry),
    Node { address: u8, zone: u8 },
    Service { name: u8, tags: u8, port: u8 },
    Check { status: Status, output: u8 },
    Session(Session),
    Query(Query),
}

/// What is known of a `CreateIndex` or `ModifyIndex`. A response has only exact ones.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Index {
    Is(u64),
    Above(u64),
    /// A `ModifyIndex` that equals the `CreateIndex`.
    AsCreated,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Row {
    pub id: Id,
    pub data: Data,
    pub created: Index,
    pub modified: Index,
}

impl Row {
    /// The `ModifyIndex`, or a number below it.
    pub const fn least_index(&self) -> u64 {
        match (self.modified, self.created) {
            (Index::Is(it) | Index::Above(it), _) | (_, Index::Is(it) | Index::Above(it)) => it,
            (Index::AsCreated, Index::AsCreated) => 0,
        }
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let (Id::Key(key), Data::Key(entry)) = (self.id, self.data) {
            write!(f, "{} = {entry:?}", KEYS[usize::from(key)])?;
        } else {
            write!(f, "{:?} = {:?}", self.id, self.data)?;
        }
        write!(f, " created {:?} modified {:?}", self.created, self.modified)
    }
}

/// An operation of a transaction, or a KV write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Set(Id, Data),
    Cas(Id, Data, u64),
    Get(Id),
    Delete(Id),
    DeleteCas(Id, u64),
    Lock(u8, Entry, u32),
    Unlock(u8, Entry, u32),
    GetOrEmpty(u8),
    GetTree(&'static str),
    DeleteTree(&'static str),
    CheckIndex(u8, u64),
    CheckSession(u8, u32),
    CheckAbsent(u8),
}

/// A parameter that selects among the instances of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Select {
    /// Those with all these tags.
    Tags(u8),
    Zone(u8),
    Port(u8),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Read {
    Key(u8),
    Raw(u8),
    Tree(&'static str),
    Names {
        prefix: &'static str,
        has_separator: bool,
    },
    Txn(Vec<Step>),
    Session(u32),
    /// All, or those of a node.
    Sessions(Option<u8>),
    Query(u32),
    Queries,
    /// By the length of the name.
    Execute(u8),
    Nodes,
    Node(u8),
    Services,
    Instances(u8, Select),
    Health {
        service: u8,
        select: Select,
        only_passing: bool,
    },
    NodeChecks(u8),
    ServiceChecks(u8),
    Checks(Option<Status>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    Read(Read),
    Kv(Step),
    Txn(Vec<Step>),
    /// A node, then perhaps an instance, then checks.
    Register {
        rows: Vec<(Id, Data)>,
        skips_node_update: bool,
    },
    /// Deregisters, destroys or deletes.
    Remove(Id),
    CreateSession(u32, Session),
    Renew(u32),
    PutQuery {
        number: u32,
        query: Query,
        is_new: bool,
    },
    /// A request at or beyond a limit, which must get this status whatever the state is.
    Limit(u16),
}

impl Request {
    pub const fn writes(&self) -> bool {
        !matches!(self, Self::Read(_) | Self::Renew(_) | Self::Limit(_))
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// A write was applied, or its condition was not met.
    Done(bool),
    /// The state does not allow the write.
    Refused,
    Rows(Vec<Row>),
    Value(Value),
    Names(Vec<String>),
    /// The name and the tags of each service.
    Services(Vec<(u8, u8)>),
    /// The positions of the operations that have failed.
    RolledBack(Vec<usize>),
    Status(u16),
    /// No state explains this response.
    Malformed(String),
}

impl Reply {
    pub fn rows(&self) -> &[Row] {
        if let Self::Rows(rows) = self { rows } else { &[] }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    Replied(Reply),
    /// An error after which, says the manual, the request has had no effect.
    Failed,
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    Default,
    Consistent,
    /// With its `max_stale`.
    Stale(Option<Nanos>),
}

/// The parameters of a blocking query, and the previous answer, from which it has its index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Blocking {
    pub index: u64,
    pub wait: Nanos,
    pub known: Reply,
    pub known_began: Nanos,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct HttpRequest {
    pub method: &'static str,
    pub target: String,
    pub body: Bytes,
}

/// A finished request of an `api` client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiCall {
    /// The position of its block in `Servers::api`.
    pub group: usize,
    pub began: Nanos,
    pub request: Request,
    pub mode: Mode,
    pub blocking: Option<Blocking>,
    /// For messages, so without a large body.
    pub http: HttpRequest,
    pub end: End,
    /// `X-Consul-Index` and `X-Consul-LastContact` of a read.
    pub index: u64,
    pub last_contact: Nanos,
}

impl ApiCall {
    /// A request in the default mode that has no response yet.
    pub fn new(group: usize, began: Nanos, request: Request) -> Self {
        let (mode, http, end) = (Mode::Default, HttpRequest::default(), End::Unknown);
        Self { group, began, request, mode, blocking: None, http, end, index: 0, last_contact: 0 }
    }

    pub const fn reply(&self) -> Option<&Reply> {
        if let End::Replied(reply) = &self.end { Some(reply) } else { None }
    }

    pub const fn is_stale(&self) -> bool {
        matches!(self.mode, Mode::Stale(_))
    }
}
