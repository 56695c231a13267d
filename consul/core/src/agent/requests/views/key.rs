//! Which view answers a request.

use std::sync::Arc;
use std::time::Duration;

use super::{VIEWS_MAX, Views};
use crate::acl::{RulesId, Secret};
use crate::agent::requests::task::Task;
use crate::api::{self, Consistency, Extract, Operation, Query, Read};
use crate::rpc::{DnsQuestion, RpcRequest, Staleness};
use crate::store::delta::Subject;
use crate::store::extract::RowSet;
use crate::{dns, entry};

/// The most that the names and the token of a view take together. A caller chooses them, and both ends keep several copies.
const NAMES_BYTES_MAX: usize = 1 << 10;

/// Readers with the same rules share a view.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent) struct ViewKey {
    pub(super) selector: Selector,
    /// As this agent knows them.
    pub(super) rules: RulesId,
}

/// Which rows a reader needs, and from where.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent) struct Selector {
    pub(super) shape: Shape,
    /// Empty for the agent's own.
    pub(super) datacenter: String,
    pub(super) is_stale: bool,
    pub(super) max_stale: Option<Duration>,
    /// Set where the token's rules here do not decide what it sees: in another datacenter, and in a prepared query.
    pub(super) token: Option<Secret>,
}

/// How rows are kept current.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shape {
    /// By deltas.
    Subject(Subject),
    /// By replacing all of them.
    Extract(Box<Extract>),
}

impl Shape {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other row sets have no deltas")]
    fn with_deltas(rows: RowSet) -> Option<Self> {
        match rows {
            RowSet::Service(name) => Some(Self::Subject(Subject::Service(name))),
            RowSet::Node(name) => Some(Self::Subject(Subject::Node(name))),
            _ => None,
        }
    }

    /// The rows that a question names, and those to which their addresses lead.
    pub(super) fn with_targets(question: &DnsQuestion) -> Option<Self> {
        let dns::Settings { domain, alt_domain, datacenter, .. } = &question.settings;
        let is_near = question.prepared.is_some() && question.datacenter.is_empty();
        Some(Self::Extract(Box::new(Extract {
            agent: if is_near { question.agent.clone() } else { String::new() },
            zone: Some([domain, alt_domain, datacenter].map(String::clone)),
            ..dns::subject::rows(&question.question, &question.settings)?.into()
        })))
    }

    /// Whether a caller can make up any number of shapes like it, by naming what does not exist.
    pub(super) fn is_named(&self) -> bool {
        match self {
            Self::Subject(_) => self.bytes() > 0,
            Self::Extract(it) => match &it.root {
                RowSet::Checks(status) => {
                    !["any", "passing", "warning", "critical"].contains(&&**status)
                }
                root => !matches!(root, RowSet::Nodes | RowSet::Instances),
            },
        }
    }

    pub(super) fn is_reverse_lookup(&self) -> bool {
        matches!(self, Self::Extract(it) if matches!(it.root, RowSet::Address(_)))
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Subject(Subject::Service(name) | Subject::Node(name)) => name.len(),
            Self::Subject(Subject::Tree(prefix)) => prefix.len(),
            Self::Subject(Subject::Nodes | Subject::Services) => 0,
            Self::Extract(extract) => {
                let mut bytes = Vec::new();
                entry::encode(extract, &mut bytes);
                bytes.len()
            }
        }
    }
}

impl Selector {
    const fn local(shape: Shape, is_stale: bool, max_stale: Option<Duration>) -> Self {
        Self { shape, datacenter: String::new(), is_stale, max_stale, token: None }
    }

    fn for_dns(shape: Shape, staleness: Staleness) -> Self {
        let max_stale = if let Staleness::AtMost(limit) = staleness { Some(limit) } else { None };
        Self::local(shape, staleness != Staleness::Leader, max_stale)
    }

    /// For an encoded question that deltas serve, as if it named this datacenter.
    pub(in crate::agent) fn of_local_question(
        question: &[u8],
        settings: &dns::Settings,
        staleness: Staleness,
    ) -> Option<Self> {
        Some(Self::for_dns(Shape::with_deltas(dns::subject::rows(question, settings)?)?, staleness))
    }

    /// `None`: no view answers the request. Extracts and DNS are only for cached reads.
    pub(super) fn of(task: &Task, is_cached: bool, is_local: bool) -> Option<Self> {
        let mut selector = if let (RpcRequest::Dns(it), true) = (&*task.request, is_cached) {
            Self::of_local_question(&it.question, &it.settings, it.staleness)
                .or_else(|| Some(Self::for_dns(Shape::with_targets(it)?, it.staleness)))?
        } else {
            let read = task.read().filter(|it| it.consistency != Consistency::Consistent)?;
            let extract = || Some(Shape::Extract(Box::new(is_cached.then(|| read.extract())??)));
            Self::local(
                read.subject().map(Shape::Subject).or_else(extract)?,
                read.consistency == Consistency::Stale,
                read.max_stale,
            )
        };
        if !is_local {
            task.request.datacenter().clone_into(&mut selector.datacenter);
        }
        if !is_local || matches!(&selector.shape, Shape::Extract(it) if it.query().is_some()) {
            selector.token = Some(task.secret());
        }
        let bytes = selector.shape.bytes() + selector.datacenter.len() + task.token().len();
        (bytes <= NAMES_BYTES_MAX).then_some(selector)
    }

    /// Its subject, if deltas of this datacenter keep it current.
    pub(super) fn local_subject(&self) -> Option<&Subject> {
        if let (Shape::Subject(subject), "") = (&self.shape, &*self.datacenter) {
            Some(subject)
        } else {
            None
        }
    }
}

pub(in crate::agent) fn edited(
    request: &RpcRequest,
    edit: impl FnOnce(&mut Read),
) -> Arc<RpcRequest> {
    let mut request = request.clone();
    if let RpcRequest::Api(api::Request { operation: Operation::Read(read), .. }) = &mut request {
        edit(read);
    }
    Arc::new(request)
}

impl Views {
    /// Notes a cached read that a server answers from its own state. Returns whether the token has made it before.
    pub(in crate::agent) fn note_own_read(&mut self, read: &Read, token: &Secret) -> bool {
        let mut bytes = token.digest().to_vec();
        if let Query::Execute(execution) = &read.query {
            // The rest holds a seed.
            bytes.extend(execution.name.bytes());
        } else {
            entry::encode(&read.query, &mut bytes);
        }
        if self.own_reads.len() > VIEWS_MAX {
            self.own_reads.clear();
        }
        !self.own_reads.insert(xxhash_rust::xxh3::xxh3_64(&bytes))
    }
}
