//! What token clients write into ACL objects, and what their tokens then may do.

use std::fmt;
use std::sync::Arc;

use uwasa_core::time::SECOND;
use uwasa_sim_base::Nanos;

use super::ServerFact;

/// The number of the anonymous token.
pub const ANONYMOUS: u32 = 0;
/// How long a token lives that expires: the shortest time that the API takes.
pub const LIFETIME: Nanos = 60 * SECOND;

/// The payload of [`ServerFact::Acl`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclFact(pub Arc<AclEvent>);

#[derive(PartialEq, Eq, Debug)]
pub enum AclEvent {
    /// A write begins. The revisions of an object count from 1.
    Writes {
        object: Object,
        revision: u32,
        content: Content,
    },
    /// It is acknowledged.
    Written {
        number: u32,
        revision: u32,
    },
    Used(Use),
    /// A login has been granted or refused.
    LoggedIn(Login),
    /// A write has succeeded whose token was gone before its place in the log.
    WroteAfterDeletion {
        token: u32,
        began: Nanos,
    },
    /// A consistent read has listed the objects of a kind, with their revisions.
    Listed {
        kind: Kind,
        began: Nanos,
        found: Vec<(u32, u32)>,
    },
    /// Whether this secondary datacenter has neither a copy of the tokens nor a primary to ask. The node is 0.
    LacksTokens(bool),
}

impl From<AclEvent> for ServerFact {
    fn from(event: AclEvent) -> Self {
        Self::Acl(AclFact(Arc::new(event)))
    }
}

impl ServerFact {
    pub fn acl_event(&self) -> Option<&AclEvent> {
        if let Self::Acl(fact) = self { Some(&fact.0) } else { None }
    }

    /// Whether it tells which ACL objects a datacenter has.
    pub const fn concerns_acls(&self) -> bool {
        matches!(
            self,
            Self::Acl(_)
                | Self::InCluster(_)
                | Self::Ended
                | Self::BackedUp { .. }
                | Self::RestoreBegan { .. }
                | Self::Restored { .. }
        )
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Policy,
    Role,
    Token,
    /// The keys, nodes, services and checks that requests aim at. Like the next two, they matter only by their existence.
    Rows,
    Session,
    Query,
    /// An auth method, whose revision N takes the JWTs that are issued for that revision.
    Method,
    BindingRule,
}

/// What never changes of an object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Object {
    /// Unique in a federation.
    pub number: u32,
    pub kind: Kind,
    /// The only datacenter that has it; `None`: it is replicated from the primary.
    pub local_to: Option<usize>,
    pub expires: bool,
}

impl Object {
    pub const ANONYMOUS: Self =
        Self { number: ANONYMOUS, kind: Kind::Token, local_to: None, expires: false };
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    Absent,
    Present(Grants),
}

/// The rules of a policy, or the links of a role or token.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Grants {
    /// With the only datacenter in which each applies. Identities and built-in policies stand here as their documented rules.
    pub rules: Vec<(Rule, Option<usize>)>,
    /// The numbers of policies and roles.
    pub links: Vec<u32>,
}

/// In the order in which rules for the same name win.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Level {
    Read,
    List,
    Write,
    Deny,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rule {
    pub resource: &'static str,
    /// Empty for a resource without names.
    pub name: String,
    pub is_prefix: bool,
    pub level: Level,
}

impl Rule {
    /// A pattern that ends with `*` is a prefix.
    pub fn new(resource: &'static str, pattern: &str, level: Level) -> Self {
        Self {
            resource,
            name: pattern.trim_end_matches('*').into(),
            is_prefix: pattern.ends_with('*'),
            level,
        }
    }
}

/// As HCL.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self { resource, name, .. }, level) =
            (self, ["read", "list", "write", "deny"][self.level as usize]);
        match (self.is_prefix, name.is_empty()) {
            (false, true) => write!(f, "{resource} = \"{level}\""),
            (false, false) => write!(f, "{resource} \"{name}\" {{ policy = \"{level}\" }}"),
            (true, _) => write!(f, "{resource}_prefix \"{name}\" {{ policy = \"{level}\" }}"),
        }
    }
}

/// Why no auth method may take a JWT.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flaw {
    Forged,
    Expired,
    /// No binding rule selects it.
    Unbound,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Login {
    /// The numbers of the auth method and of its only binding rule.
    pub method: u32,
    pub rule: u32,
    /// The revision of the method that the JWT is issued for.
    pub revision: u32,
    pub flaw: Option<Flaw>,
    pub began: Nanos,
    pub is_granted: bool,
}

/// What a request is judged by.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Judge {
    /// The state at its place in the log, or that of a consistent read.
    Quorum,
    /// The state of a leader under its lease.
    Lease,
    /// The state of any server.
    Replica,
    /// The agent that was asked, whose last message from a server came at this time.
    Agent { heard: Nanos },
}

/// A request with a token has its verdict.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Use {
    pub token: u32,
    pub began: Nanos,
    /// Its method and target.
    pub request: String,
    pub judge: Judge,
    /// The datacenter that has judged it.
    pub datacenter: usize,
    /// The objects without which its verdict means nothing.
    pub aims_at: Option<[u32; 2]>,
    /// When the write of the value that it has read began; else 0.
    pub written: Nanos,
    pub verdict: Verdict,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// "ACL not found".
    NotFound,
    /// The down policy has refused it.
    Unchecked,
    Decided(Vec<Decision>),
}

/// A request was allowed or not, or a row was shown or not.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decision {
    pub what: String,
    /// The rights that the manual asks for, each `RESOURCE:ACCESS:NAME`. A space means "and", a `|` means "or".
    pub needs: String,
    pub is_granted: bool,
}

impl Verdict {
    pub fn grants_anything(&self) -> bool {
        matches!(self, Self::Decided(all) if all.iter().any(|it| it.is_granted))
    }
}
