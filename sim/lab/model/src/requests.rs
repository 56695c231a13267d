//! The queries that a node sends: docs/protocol.md, "Queries".

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use uwasa_core::command::{OpError, QueryParams, Reply};
use uwasa_core::msg::serf::{
    Filter, QUERY_FLAG_ACK, QueryMessage, QueryResponse, RESPONSE_FLAG_ACK,
};
use uwasa_core::pattern::TagPattern;
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::{EventPath, Trace};
use uwasa_core::wire::serf;
use uwasa_sim_scenario::Nanos;

use super::gossip::room;
use super::keys::Tally;
use super::pipeline::Told;
use super::process::{Duty, Process};
use super::step::Step;
use super::table::{Row, digits};
use super::wire::{encoded, user_message};
use super::{Stop, Verdict};

/// The version of Serf's protocol from which a node sends queries.
const QUERIES: u8 = 4;

struct Request {
    /// `None`: a vote about the own name.
    op: Option<u64>,
    id: u32,
    deadline: Nanos,
    wants_acks: bool,
    /// Whether each is an ack, and its sender.
    replies: BTreeSet<(bool, Box<str>)>,
    /// For an operation on keys.
    tally: Option<Tally>,
}

/// By Lamport time.
#[derive(Default)]
pub(super) struct Requests(BTreeMap<u64, Request>);

impl Requests {
    pub(super) fn tallies(&self) -> impl Iterator<Item = &Tally> {
        self.0.values().filter_map(|it| it.tally.as_ref())
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        self.0.values().for_each(|it| duty.add(it.deadline, "end a query"));
    }
}

fn filters(params: &QueryParams) -> Vec<Bytes> {
    let names = Vec::from_iter(params.filter_nodes.iter().map(|it| &**it));
    let tags = params.filter_tags.iter().map(|it| Filter::Tag { tag: &it.tag, expr: &it.expr });
    let all = (!names.is_empty()).then_some(Filter::Nodes(names)).into_iter().chain(tags);
    all.map(|it| encoded(|out| serf::encode_filter(&it, out))).collect()
}

impl Process {
    /// Returns whether the query is sent.
    pub(super) fn ask(
        &mut self,
        op: Option<u64>,
        params: &QueryParams,
        tally: Option<Tally>,
        step: &mut Step<'_>,
    ) -> Verdict<bool> {
        let (config, ltime, own) = (step.config, self.queries.clock, self.own().profile.clone());
        let default = duration_nanos(config.gossip_interval)
            * u64::from(config.query_timeout_mult * digits(self.table.count(Row::is_live)));
        let timeout = Some(duration_nanos(params.timeout)).filter(|it| *it > 0).unwrap_or(default);
        let is_it = |it: &Trace| matches!(it, Trace::QueryAccepted { query, path: EventPath::Local, .. } if query.ltime == ltime);
        let id = match step.take_trace(&is_it) {
            Some(Trace::QueryAccepted { query, .. }) => Some(query.id),
            _ => None,
        };
        let filters = filters(params);
        let query = QueryMessage {
            ltime,
            id: id.unwrap_or(u32::MAX),
            addr: own.addr.as_bytes(),
            port: own.port,
            source_node: step.name(self.me),
            filters: filters.iter().map(|it| &**it).collect(),
            flags: if params.ack { QUERY_FLAG_ACK } else { 0 },
            relay_factor: params.relay_factor,
            timeout: timeout.cast_signed(),
            name: &params.name,
            payload: Some(&*params.payload).filter(|it| !it.is_empty()),
        };
        let bytes = user_message(|out| serf::encode_query(&query, out));
        let is_allowed = !self.commands.has_left()
            && config.serf_protocol_version >= QUERIES
            && bytes.len() <= (config.query_bytes_max + 1).min(room(step) - 2)
            && params.filter_tags.iter().all(|it| TagPattern::new(&it.expr).is_ok());
        let Some(id) = id else {
            let result = op.and_then(|it| step.take_done(it));
            let is_full = matches!(result, Some(Err(OpError::QueriesFull { .. })));
            ensure!(
                is_full || !is_allowed && (op.is_none() || matches!(result, Some(Err(_)))),
                "does not send the query {:?}: {result:?}",
                params.name
            );
            return Ok(false);
        };
        ensure!(is_allowed, "sends the query {:?}, which it should refuse", params.name);
        let request = Request {
            op,
            id,
            deadline: step.now + timeout,
            wants_acks: params.ack,
            replies: BTreeSet::new(),
            tally,
        };
        self.requests.0.insert(ltime, request);
        self.on_query(&query, &bytes, step)?;
        // A node does not stagger its own query.
        let own = self.queries.open.pop_if(|it| (it.id.ltime, it.id.id) == (ltime, id));
        own.into_iter().for_each(|it| self.queries.open.insert(0, it));
        Ok(true)
    }

    pub(super) fn on_reply(&mut self, reply: &QueryResponse<'_>, step: &mut Step<'_>) -> Verdict {
        let is_ack = reply.flags & RESPONSE_FLAG_ACK != 0;
        let request = self.requests.0.get_mut(&reply.ltime);
        let Some(request) = request.filter(|it| {
            it.id == reply.id && step.now <= it.deadline && (it.wants_acks || !is_ack)
        }) else {
            return Ok(());
        };
        if !request.replies.insert((is_ack, reply.from.into())) {
            return Ok(());
        }
        let payload = reply.payload.unwrap_or_default();
        match (request.op, &mut request.tally) {
            (None, _) => self.count_vote(reply.ltime, payload),
            (_, Some(tally)) => {
                return if tally.count(payload) {
                    self.end_request(reply.ltime, step)
                } else {
                    Ok(())
                };
            }
            (Some(op), None) => step.told.push(Told::Reply(
                op,
                reply.from.into(),
                (!is_ack).then(|| Bytes::copy_from_slice(payload)),
            )),
        }
        Ok(())
    }

    pub(super) fn expire_request(&mut self, ltime: u64, step: &mut Step<'_>) -> Verdict {
        ensure!(
            self.requests.0.get(&ltime).is_some_and(|it| it.deadline <= step.now),
            "ends the query of time {ltime} early"
        );
        self.end_request(ltime, step)
    }

    fn end_request(&mut self, ltime: u64, step: &mut Step<'_>) -> Verdict {
        let request = self.requests.0.remove(&ltime).expect("it is open");
        let acks = request.replies.iter().filter(|it| it.0).count();
        let Some(op) = request.op else { return self.end_vote(ltime, step) };
        let result = step.take_done(op);
        let is_right = match (&result, &request.tally) {
            (Some(Ok(Reply::QueryDone(it))), None) => {
                [it.acks, it.responses].map(|it| it as usize)
                    == [acks, request.replies.len() - acks]
            }
            (Some(Ok(Reply::Keys(report))), Some(tally)) => tally.explains(report, true),
            (Some(Err(OpError::KeysFailed(report))), Some(tally)) => tally.explains(report, false),
            _ => false,
        };
        if !is_right {
            return Err(Stop::broken(format!(
                "ends the query of time {ltime} with {result:?}, after {} replies",
                request.replies.len()
            )));
        }
        self.start_key_operations(step)
    }
}
