//! The response that a view gives.

use std::sync::Arc;

use uwasa_core::time::{MILLISECOND, SECOND};

use super::key::{Selector, Shape, ViewKey, edited};
use super::policy::CachePolicy;
use super::reader::Reader;
use super::rows::Rows;
use super::{Context, Exit, Views};
use crate::acl::{ANONYMOUS_SECRET, RulesId};
use crate::agent::io::{CacheStatus, Reading, Viewed};
use crate::api::{Extract, Query, QueryMeta};
use crate::dns;
use crate::rpc::{DnsQuestion, RpcRequest};
use crate::store::Store;
use crate::store::delta::Subject;

/// From this age on, a view counts as cut off from the leader, who would mark failed nodes as critical.
const OUTAGE_AGE: u64 = 3 * SECOND;

/// The part of a [`Viewed`] that the views decide.
pub(in crate::agent) struct Hit {
    pub(in crate::agent) store: Arc<Store>,
    pub(in crate::agent) meta: QueryMeta,
    pub(in crate::agent) status: Option<CacheStatus>,
    request: Arc<RpcRequest>,
    /// `None` for the agent's own.
    datacenter: Option<Arc<str>>,
    unpruned: Option<Arc<Store>>,
    is_filtered: bool,
    is_streamed: bool,
}

impl Hit {
    pub(in crate::agent) fn complete(self, reading: Reading) -> Viewed {
        let Self { request, datacenter, unpruned, is_filtered, is_streamed, .. } = self;
        let datacenter = datacenter.unwrap_or(reading.datacenter);
        Viewed {
            reading: Reading { request, datacenter, ..reading },
            unpruned,
            is_filtered,
            is_streamed,
        }
    }
}

impl Reader {
    /// What it needs in place of these rows, if only they could show that.
    fn other_shape(&self, rows: &mut Rows) -> Option<Shape> {
        let question = if let RpcRequest::Dns(it) = &*self.request { Some(it) } else { None };
        let Shape::Extract(extract) = &self.selector.shape else {
            return Shape::with_targets(question.filter(|it| rows.leads_into_zone(&it.settings))?);
        };
        rows.extract.as_ref().filter(|it| it.needs_ip && extract.ip.is_none())?;
        let ip = match (question, self.read().map(|it| &it.query)) {
            (Some(it), _) => it.client_ip()?,
            (_, Some(Query::Execute(it))) => it.source_ip?,
            _ => return None,
        };
        Some(Shape::Extract(Box::new(Extract { ip: Some(ip), ..(**extract).clone() })))
    }

    /// The request that gives its answer from these rows.
    fn request_for(&self, rows: &Rows) -> Arc<RpcRequest> {
        match (&rows.extract, &*self.request) {
            (None, _) => Arc::clone(&self.request),
            (Some(extract), RpcRequest::Dns(it)) => Arc::new(RpcRequest::Dns(DnsQuestion {
                failover: extract.query.clone().map(Box::new),
                ..it.clone()
            })),
            (Some(extract), request) => {
                edited(request, |read| read.direct_to_extract(extract.query.as_ref()))
            }
        }
    }
}

impl Views {
    /// `is_confirmed`: the rows are from a fetch that was sent for this reader, and so are as old as a server's answer would be.
    pub(super) fn answer(
        &mut self,
        mut reader: Box<Reader>,
        key: &Arc<ViewKey>,
        is_confirmed: bool,
        cx: &mut Context<'_>,
    ) {
        let found = self.all.get_mut(key).and_then(|view| {
            view.used_at = cx.now;
            view.age(cx).zip(view.rows.as_mut())
        });
        let Some((age, rows)) = found else { return self.await_fetch(reader, key, cx) };
        if let Some(shape) = reader.other_shape(rows) {
            reader.selector.shape = shape;
            let exit = if self.serves(&reader, cx) { Exit::Again } else { Exit::Forward };
            return self.exit(reader, exit);
        }
        let subject = key.selector.local_subject();
        // A server cannot tell that a subscription is for DNS, so it gives no warning of its own.
        if let (true, None, Some(Subject::Service(name))) =
            (rows.is_filtered, reader.read(), subject)
            && !std::mem::replace(&mut self.has_warned_of_dns, true)
        {
            tracing::warn!(target: "agent", "DNS answers are filtered by ACLs: the token may not read the service {name:?} or some of its nodes; see acl.tokens.dns");
        }
        let lag = rows.meta.last_contact.saturating_mul(MILLISECOND);
        let age = reader.policy.map(|_| if is_confirmed { age.min(lag) } else { age });
        let outage = age
            .filter(|age| *age >= OUTAGE_AGE)
            .map(|age| QueryMeta { has_leader: false, last_contact: age / MILLISECOND });
        let pruned = outage.and(subject).and_then(|_| {
            rows.pruned.take_if(|(version, _)| *version != self.failed_version);
            let prune =
                || (self.failed_version, rows.store.without_nodes(&self.failed).map(Arc::new));
            rows.pruned.get_or_insert_with(prune).1.clone()
        });
        let datacenter =
            rows.extract.as_ref().map_or(&key.selector.datacenter, |it| &it.datacenter);
        let hit = Hit {
            unpruned: pruned.as_ref().map(|_| Arc::clone(&rows.store)),
            store: pruned.unwrap_or_else(|| Arc::clone(&rows.store)),
            meta: outage.unwrap_or(rows.meta),
            status: age.map(|age| {
                if reader.is_miss {
                    CacheStatus::Miss
                } else {
                    CacheStatus::Hit { seconds: age / SECOND }
                }
            }),
            request: reader.request_for(rows),
            datacenter: (!datacenter.is_empty()).then(|| datacenter.as_str().into()),
            is_filtered: rows.is_filtered
                && !["", ANONYMOUS_SECRET].contains(&reader.token.expose()),
            is_streamed: subject.is_some(),
        };
        self.exit(reader, Exit::Answer(Box::new(hit)));
    }

    /// The short way of a DNS question: the rows of a view that is followed and current, if they are all that it needs.
    pub(in crate::agent) fn current_rows(
        &mut self,
        (selector, rules): (Selector, RulesId),
        settings: &dns::Settings,
        policy: CachePolicy,
        cx: &Context<'_>,
    ) -> Option<Arc<Store>> {
        let view = self.all.get_mut(&ViewKey { selector, rules }).filter(|it| it.is_followed())?;
        view.age(cx).filter(|age| *age < OUTAGE_AGE && policy.accepts(*age))?;
        view.used_at = cx.now;
        let rows = view.rows.as_mut()?;
        (!rows.leads_into_zone(settings)).then(|| Arc::clone(&rows.store))
    }
}
