//! The failover of a prepared query that finds no instance: other datacenters are asked one by one, until one has any.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Requests;
use super::task::Task;
use crate::agent::io::{ClusterError, Content, Feed, Reading, Response};
use crate::agent::shared::{ELECTION_GRACE, Wan};
use crate::api::{self, Operation, Query};
use crate::entry::{PreparedQuery, QueryOptions};
use crate::query::{self, Failover, Resolved};
use crate::rpc::{RpcRequest, RpcResponse};
use crate::server::Failed;
use crate::store::Scope;

/// A failover in progress. Meanwhile its task holds the request for the datacenter that is being asked.
pub(in crate::agent) struct Search {
    /// The answer of this datacenter.
    home: Box<Reading>,
    /// The same if a subscriber asks.
    feed: Option<Box<Feed>>,
    was_pinned: bool,
    failover: Failover,
    remaining: std::vec::IntoIter<String>,
    /// The last datacenter that has answered.
    answered: Arc<str>,
    has_missed_one: bool,
}

/// The name of the prepared query that a request runs, and its definition if that has travelled with it.
pub(in crate::agent) fn prepared(request: &RpcRequest) -> Option<(&str, Option<&Failover>)> {
    match request {
        RpcRequest::Api(request @ api::Request { operation: Operation::Read(read), .. }) => {
            match read.extract_call() {
                Some(call) => Some((call.extract.query()?, call.failover.as_deref())),
                None => request.execution().map(|it| (&*it.name, it.failover.as_deref())),
            }
        }
        RpcRequest::Dns(question) => {
            Some((question.prepared.as_ref()?, question.failover.as_deref()))
        }
        _ => None,
    }
}

fn finds_none(home: &Reading, query: &PreparedQuery, options: &QueryOptions) -> bool {
    let store = &*home.store.visible([Scope::Service(&query.service)], &home.caller);
    if let RpcRequest::Api(request) = &*home.request
        && let Some(execution) = request.execution()
    {
        return execution.instances(store, query, options).is_empty();
    }
    query::execute(store, query, &options.ignore_check_ids).instances.is_empty()
}

/// The request for another datacenter. It does not block: its index is one of this datacenter.
fn redirected(request: &RpcRequest, datacenter: &str, failover: &Failover) -> Arc<RpcRequest> {
    let (mut request, failover) = (request.clone(), Some(Box::new(failover.clone())));
    match &mut request {
        RpcRequest::Dns(question) => {
            (question.datacenter, question.failover) = (datacenter.to_owned(), failover)
        }
        RpcRequest::Api(request) => {
            datacenter.clone_into(&mut request.datacenter);
            if let Operation::Read(read) = &mut request.operation
                && let Query::Execute(execution) = &mut read.query
            {
                (read.index, execution.failover) = (0, failover);
                execution.agent.clear();
            } else if let Operation::Read(read) = &mut request.operation
                && let Query::Delta(call) = &mut read.query
                && let Some(asked) = &mut call.extract
            {
                (read.index, asked.failover) = (0, failover);
                asked.extract.agent.clear();
            }
        }
        _ => {}
    }
    Arc::new(request)
}

/// The `NearestN` nearest datacenters, then the listed ones that are known; each once.
fn failover_targets(wan: &Wan, query: &PreparedQuery) -> Vec<String> {
    let known = wan.by_distance();
    let nearest = known.iter().copied().take(usize::try_from(query.nearest).unwrap_or(0));
    let listed = query.datacenters.iter().map(String::as_str).filter(|name| known.contains(name));
    let mut seen = BTreeSet::new();
    nearest.chain(listed).filter(|name| seen.insert(*name)).map(str::to_owned).collect()
}

impl Requests<'_> {
    /// Ends a read with the answer of this datacenter, unless it is a prepared query that has to fail over.
    pub(super) fn answer_or_fail_over(
        &mut self,
        mut task: Box<Task>,
        home: Box<Reading>,
        feed: Option<Box<Feed>>,
    ) {
        let (request, store) = (&*home.request, &*home.store);
        match prepared(request).filter(|_| feed.as_ref().is_none_or(|it| it.has_rows())) {
            Some((_, Some(it))) if finds_none(&home, &it.query, &it.options) => {
                return self.finish(task, Ok(RpcResponse::NoInstances.into()));
            }
            // A DNS name in an unknown datacenter is answered here, but does not mean a query of this one.
            Some((name, None))
                if !self.shared.wan.links.is_empty()
                    && api::is_local(request.datacenter(), &self.shared.datacenter) =>
            {
                if let Ok(Resolved { query, options, .. }) = api::resolve_query(store, name)
                    && query::may_fail_over(&query)
                    && finds_none(&home, &query, &options)
                {
                    let was_pinned = std::mem::take(&mut task.is_pinned);
                    let remaining = failover_targets(&self.shared.wan, &query).into_iter();
                    let (failover, answered) = (
                        Failover { query, options, count: 0 },
                        Arc::clone(&self.shared.datacenter),
                    );
                    let search = Search {
                        home,
                        feed,
                        was_pinned,
                        failover,
                        remaining,
                        answered,
                        has_missed_one: false,
                    };
                    return self.ask_next(task, Box::new(search));
                }
            }
            _ => {}
        }
        self.finish(task, Ok(feed.map_or(Content::Read(home), Content::Feed).into()));
    }

    fn ask_next(&mut self, mut task: Box<Task>, mut search: Box<Search>) {
        let Some(datacenter) = search.remaining.next() else { return self.give_up(task, *search) };
        search.failover.count += 1;
        task.request = redirected(&search.home.request, &datacenter, &search.failover);
        // A datacenter without a leader must not use up the time of the next one.
        (task.hold, task.until) = (ELECTION_GRACE, self.now.plus_nanos(ELECTION_GRACE));
        (task.search, task.was_extended) = (Some(search), false);
        self.send_to_datacenter(task);
    }

    /// Takes the result of the datacenter that was asked last.
    pub(super) fn continue_search(
        &mut self,
        task: Box<Task>,
        mut search: Box<Search>,
        result: Result<Response, ClusterError>,
    ) {
        let found = match result.map(Response::render) {
            Ok(RpcResponse::NoInstances) => {
                search.answered = task.request.datacenter().into();
                None
            }
            Ok(answer @ RpcResponse::Dns(_)) => Some(answer),
            Ok(RpcResponse::Delta(found)) => search.feed.as_ref().map(|it| it.relay(*found)),
            // That datacenter serves no subscriptions, so the subscriber has the query run on a server.
            Ok(RpcResponse::Outdated) | Err(ClusterError::Local(Failed::Outdated))
                if search.feed.is_some() =>
            {
                Some(RpcResponse::Outdated)
            }
            Ok(RpcResponse::Api(mut reply))
                if !matches!(
                    reply.result,
                    Err(api::Error::Failed(_) | api::Error::Forbidden(_) | api::Error::Busy(_))
                ) =>
            {
                // The caller's next blocking query waits here.
                reply.read = reply.read.and(search.home.index());
                Some(RpcResponse::Api(reply))
            }
            _ => {
                search.has_missed_one = true;
                None
            }
        };
        match found {
            Some(response) => self.finish(search.restore(task), Ok(response.into())),
            None => self.ask_next(task, search),
        }
    }

    /// No datacenter that has answered has an instance.
    fn give_up(&mut self, task: Box<Task>, search: Search) {
        let task = search.restore(task);
        let Search { mut home, feed, failover, answered, has_missed_one, .. } = search;
        let is_dns = task
            .read()
            .is_none_or(|read| read.extract_call().is_some_and(|it| it.extract.zone.is_some()));
        if is_dns && has_missed_one {
            // Resolvers would cache NXDOMAIN.
            return self.finish(task, Err(ClusterError::Unreachable));
        }
        if let Some(mut feed) = feed {
            feed.note_failover(failover, answered);
            return self.finish(task, Ok(Content::Feed(feed).into()));
        }
        if let RpcRequest::Api(request) = &*home.request {
            let mut request = request.clone();
            if let Operation::Read(read) = &mut request.operation
                && let Query::Execute(execution) = &mut read.query
            {
                execution.failover = Some(Box::new(failover));
            }
            (home.request, home.datacenter) = (Arc::new(RpcRequest::Api(request)), answered);
        }
        self.finish(task, Ok(Content::Read(home).into()));
    }
}

impl Search {
    fn restore(&self, mut task: Box<Task>) -> Box<Task> {
        (task.request, task.is_pinned) = (Arc::clone(&self.home.request), self.was_pinned);
        task
    }
}
