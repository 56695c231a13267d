//! Decides whether a caller has a right.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use smallvec::SmallVec;
use thiserror::Error;
use uuid::Uuid;
pub use uwasa_consul_types::DefaultPolicy;

use super::rule_set::Table;
use super::{ANONYMOUS, Access, Audit, Level, Resource, Right, Rule, RuleSet};

const NOT_FOUND: &str = "ACL not found";
const DENIED: &str = "Permission denied: ";
const UNCHECKED: &str = "the token cannot be checked";

/// See [`Authorizer::rules_id`].
pub(crate) type RulesId = Uuid;

/// Why a request is refused. Clients look for the first words of both texts.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Denied {
    /// The token is unknown, deleted or expired.
    #[error("{NOT_FOUND}")]
    UnknownToken,
    /// The caller lacks a right, or its token cannot be checked.
    #[error("{DENIED}{0}")]
    Permission(String),
}

impl Denied {
    /// The refusal of the down policy.
    pub(crate) fn unchecked(why: impl fmt::Display) -> Self {
        Self::Permission(format!(
            "{UNCHECKED} ({why}): see acl.down_policy and acl.tokens.agent_recovery"
        ))
    }

    /// Whether it says nothing about the token's rights.
    pub(crate) fn is_unchecked(&self) -> bool {
        matches!(self, Self::Permission(why) if why.starts_with(UNCHECKED))
    }

    /// The refusal that a text stands for. The server port carries errors as text.
    #[must_use]
    pub fn recognize(text: &str) -> Option<Self> {
        let permission = text.strip_prefix(DENIED).map(|why| Self::Permission(why.to_owned()));
        permission.or((text == NOT_FOUND).then_some(Self::UnknownToken))
    }

    /// Whether the body of a 403 response, which a server may have rendered, blames a token other than the anonymous one.
    #[must_use]
    pub fn blames_token(body: &[u8]) -> bool {
        body.starts_with(NOT_FOUND.as_bytes())
            || body.strip_prefix(DENIED.as_bytes()).is_some_and(|why| why.starts_with(b"token"))
    }
}

/// Who calls.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The token with this accessor.
    Token(Uuid),
    /// An agent's `agent_recovery` token.
    Recovery,
    /// A token that could not be looked up.
    Unchecked,
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Token(ANONYMOUS) => f.write_str("anonymous token"),
            Self::Token(accessor) => write!(f, "token with AccessorID '{accessor}'"),
            Self::Recovery => f.write_str("agent recovery token"),
            Self::Unchecked => f.write_str("token that cannot be checked"),
        }
    }
}

/// A caller with the rules that apply to it in one datacenter.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub(crate) subject: Subject,
    pub(crate) sets: SmallVec<[Arc<RuleSet>; 4]>,
    pub(crate) default: DefaultPolicy,
    /// In nanoseconds since 1970.
    pub(crate) expires: Option<u64>,
}

impl Identity {
    /// A caller to whom only the default policy applies.
    pub(crate) fn without_rules(subject: Subject, default: DefaultPolicy) -> Self {
        Self { subject, sets: SmallVec::new(), default, expires: None }
    }
}

/// Judges the requests of one caller.
#[derive(Clone, Debug)]
pub struct Authorizer {
    /// `None`: everything is allowed.
    pub(crate) identity: Option<Identity>,
    pub(crate) audit: Option<Arc<Audit>>,
    /// `enable_key_list_policy`.
    pub(crate) has_key_list: bool,
    /// Its token is in the state store of this server.
    pub(crate) is_stored: bool,
    /// If these are the rights of a prepared query's token: those of its caller, which hold for all but the query's instances.
    pub(crate) borrower: Option<Box<Self>>,
}

/// A verdict, and the rule that gives it with its origin; without one, the default policy does.
pub(crate) struct Explanation<'a> {
    pub(crate) is_allowed: bool,
    pub(crate) rule: Option<(&'a Rule, &'a str)>,
}

impl Default for Authorizer {
    fn default() -> Self {
        Self::open().clone()
    }
}

impl From<Identity> for Authorizer {
    fn from(identity: Identity) -> Self {
        Self { identity: Some(identity), ..Self::default() }
    }
}

impl Authorizer {
    /// Allows everything: ACLs are off, or a server acts for itself.
    #[must_use]
    pub fn open() -> &'static Self {
        static OPEN: Authorizer = Authorizer {
            identity: None,
            audit: None,
            has_key_list: false,
            is_stored: false,
            borrower: None,
        };
        &OPEN
    }

    /// Whether it is [`Self::open`].
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.identity.is_none()
    }

    /// The accessor of the caller's token, unless that is the anonymous one.
    #[must_use]
    pub fn accessor(&self) -> Option<Uuid> {
        let Subject::Token(accessor) = self.identity.as_ref()?.subject else { return None };
        (accessor != ANONYMOUS).then_some(accessor)
    }

    /// Whether the caller has presented a token. Only such a caller is told that results were filtered.
    #[must_use]
    pub fn has_token(&self) -> bool {
        self.identity.as_ref().is_some_and(|it| it.subject != Subject::Token(ANONYMOUS))
    }

    /// Whether the caller has presented a token, and it is valid.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.has_token()
            && self.identity.as_ref().is_some_and(|it| it.subject != Subject::Unchecked)
    }

    /// Whether the caller's token has an expiration time.
    #[must_use]
    pub fn can_expire(&self) -> bool {
        self.identity.as_ref().is_some_and(|it| it.expires.is_some())
    }

    /// Equal for callers with the same rules; nil for one without any. It says nothing about the default policy.
    pub fn rules_id(&self) -> RulesId {
        if self.sets().is_empty() {
            return RulesId::nil();
        }
        let digest = self
            .sets()
            .iter()
            .fold(Sha256::new(), |hash, set| hash.chain_update(set.digest))
            .finalize();
        RulesId::from_bytes(std::array::from_fn(|at| digest[at]))
    }

    /// Whether `down_policy` has let the caller in without a lookup.
    pub(crate) fn is_unchecked(&self) -> bool {
        self.identity.as_ref().is_some_and(|it| it.subject == Subject::Unchecked)
    }

    /// Whether a rule for a name that is found in any case has capitals.
    pub(crate) fn has_capitals(&self) -> bool {
        self.sets().iter().any(|set| set.has_capitals())
    }

    fn sets(&self) -> &[Arc<RuleSet>] {
        self.identity.as_ref().map_or(&[], |identity| &identity.sets)
    }

    /// The most specific rule that `find` gives in any set, and among those the greatest.
    fn best<'a>(
        &'a self,
        (resource, is_folded): (Resource, bool),
        find: impl Fn(&'a Table) -> Option<(usize, &'a Rule)>,
    ) -> Option<(&'a Rule, &'a str)> {
        let found = self.sets().iter().filter_map(|set| {
            let (precision, rule) = find(set.table(resource, is_folded))?;
            Some((precision, rule, &*set.origin))
        });
        let best = found.max_by_key(|(precision, rule, _)| (*precision, rule.level));
        best.map(|(_, rule, origin)| (rule, origin))
    }

    fn rule_for(&self, resource: Resource, name: &[u8], is_folded: bool) -> Option<(&Rule, &str)> {
        self.best((resource, is_folded), |table| {
            let exact = table.get(name, false).map(|rule| (usize::MAX, rule));
            exact.or_else(|| table.longest_prefix(name))
        })
    }

    fn verdict<'a>(&self, right: Right<'_>, rule: Option<(&'a Rule, &'a str)>) -> Explanation<'a> {
        let by_default =
            |it: &Identity| it.default == DefaultPolicy::Allow && right.resource != Resource::Acl;
        let is_allowed = match rule {
            Some((rule, _)) => rule.level.grants(right.access),
            None => self.identity.as_ref().is_none_or(by_default),
        };
        Explanation { is_allowed, rule }
    }

    /// Decides a right. Where names are found in any case, a rule for another spelling can take it away, but not give it.
    pub(crate) fn explain(&self, right: Right<'_>) -> Explanation<'_> {
        let verdict = self.verdict(right, self.rule_for(right.resource, right.name, false));
        if !verdict.is_allowed || !right.resource.ignores_case() || self.sets().is_empty() {
            return verdict;
        }
        let is_plain = right.name.iter().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase());
        let folded: Cow<'_, [u8]> = match is_plain {
            true if !self.has_capitals() => return verdict,
            true => right.name.into(),
            false => String::from_utf8_lossy(right.name).to_lowercase().into_bytes().into(),
        };
        let other = self.rule_for(right.resource, &folded, true);
        let other = other.filter(|(rule, _)| !rule.level.grants(right.access));
        other.map_or(verdict, |rule| Explanation { is_allowed: false, rule: Some(rule) })
    }

    /// Takes a verdict that a request depends on, and tells the audit if only the default policy allows it.
    fn take(&self, right: Right<'_>, verdict: &Explanation<'_>) -> bool {
        if verdict.is_allowed
            && verdict.rule.is_none()
            && let Some((audit, identity)) = self.audit.as_ref().zip(self.identity.as_ref())
        {
            audit.note_default(identity.subject, right);
        }
        verdict.is_allowed
    }

    /// Whether the caller has a right.
    #[must_use]
    pub fn allows(&self, right: Right<'_>) -> bool {
        self.is_open() || self.take(right, &self.explain(right))
    }

    /// Whether a rule, and not the default policy, gives a right.
    pub(crate) fn grants(&self, right: Right<'_>) -> bool {
        let verdict = self.explain(right);
        verdict.is_allowed && (verdict.rule.is_some() || self.is_open())
    }

    /// Whether any rule, or the default policy, lets the caller write something.
    fn may_write(&self) -> bool {
        let writes = |set: &Arc<RuleSet>| {
            Resource::ALL
                .iter()
                .flat_map(|(resource, _)| set.table(*resource, false).under(b""))
                .any(|rule| rule.level == Level::Write)
        };
        self.identity
            .as_ref()
            .is_none_or(|it| it.default == DefaultPolicy::Allow || it.sets.iter().any(writes))
    }

    /// Requires [`Self::may_write`], before a large request is decoded.
    pub(crate) fn require_writer(&self) -> Result<(), Denied> {
        if self.may_write() { Ok(()) } else { Err(self.lacks("'write' on any resource")) }
    }

    /// Whether a `deny` rule covers a name.
    pub(crate) fn forbids(&self, right: Right<'_>) -> bool {
        self.explain(right).rule.is_some_and(|(rule, _)| rule.level == Level::Deny)
    }

    fn lacks(&self, what: impl fmt::Display) -> Denied {
        let subject = self.identity.as_ref().map_or(Subject::Unchecked, |it| it.subject);
        Denied::Permission(format!("{subject} lacks permission {what}"))
    }

    /// Requires a right to something that the caller has named.
    ///
    /// # Errors
    /// The refusal, which names accessor, right and resource.
    pub fn require(&self, right: Right<'_>) -> Result<(), Denied> {
        if self.allows(right) { Ok(()) } else { Err(self.lacks(right)) }
    }

    /// Requires a right to a stored row. The refusal has its name only if the caller may read it.
    pub(crate) fn require_stored(&self, right: Right<'_>) -> Result<(), Denied> {
        self.require(right).map_err(|denied| {
            let Right { resource, access, name } = right;
            if self.explain(resource.read(name)).is_allowed {
                return denied;
            }
            self.lacks(format_args!("'{resource}:{access}' on a name that it may not read"))
        })
    }

    /// Requires a right to the agent that is asked. Its node name is not shown to a caller without a token.
    pub(crate) fn require_own(&self, right: Right<'_>) -> Result<(), Denied> {
        let Right { resource, access, .. } = right;
        match self.require(right) {
            Err(_) if !self.has_token() => {
                Err(self.lacks(format_args!("'{resource}:{access}' on the node of this agent")))
            }
            verdict => verdict,
        }
    }

    /// Decides an access to every possible name that begins with that of `right`.
    fn explain_tree<'a>(&'a self, right: Right<'a>) -> Explanation<'a> {
        let kind = (right.resource, false);
        let under = self.sets().iter().flat_map(|set| set.table(kind.0, false).under(right.name));
        // Another policy may give more for the same name.
        let pooled = under.filter(|rule| !rule.level.grants(right.access)).filter_map(|rule| {
            self.best(kind, |table| Some((0, table.get(rule.name.as_bytes(), rule.is_prefix)?)))
        });
        let mut lesser = pooled.filter(|(rule, _)| !rule.level.grants(right.access));
        let rule = lesser.next().or_else(|| self.best(kind, |it| it.longest_prefix(right.name)));
        self.verdict(right, rule)
    }

    /// Requires the right to delete all keys with a prefix.
    pub(crate) fn require_tree(&self, prefix: &[u8]) -> Result<(), Denied> {
        let right = Resource::Key.write(prefix);
        if self.take(right, &self.explain_tree(right)) {
            return Ok(());
        }
        Err(self.lacks(format_args!("{right} and every key below it")))
    }

    /// Requires the right to read every name of a resource.
    ///
    /// # Errors
    /// The refusal.
    pub fn require_all(&self, resource: Resource) -> Result<(), Denied> {
        let right = resource.read("");
        if self.take(right, &self.explain_tree(right)) {
            return Ok(());
        }
        Err(self.lacks(format_args!("'{resource}:read' on all names")))
    }

    /// Whether rules let the caller read all names with a prefix, so that rows need no check of their own.
    pub(crate) fn sees_all(&self, resource: Resource, prefix: &[u8]) -> bool {
        let verdict = self.explain_tree(resource.right(Access::Read, prefix));
        verdict.is_allowed && (verdict.rule.is_some() || self.is_open())
    }

    /// [`Self::allows`] for DNS, whose clients cannot be told that an answer is filtered. The log says it instead.
    pub(crate) fn allows_in_dns(&self, right: Right<'_>) -> bool {
        let is_allowed = self.allows(right);
        if !is_allowed
            && let Some((audit, identity)) = self.audit.as_ref().zip(self.identity.as_ref())
        {
            audit.note_dns(identity.subject, right);
        }
        is_allowed
    }
}
