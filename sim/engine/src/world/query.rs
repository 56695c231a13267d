//! Queries: who was meant, what applications answer, and what comes back.

use std::collections::BTreeMap;

use bytes::Bytes;
use uwasa_core::command::{Command, QueryParams, TagFilter};
use uwasa_core::event::QueryEvent;
use uwasa_core::trace::{EventPath, Trace};
use uwasa_sim_base::{NodeSet, nanos_text};
use uwasa_sim_scenario::{Answer, NodeIndex, Query, WorkKind};

use super::World;
use super::workload::OperationKind;
use crate::fact::GroundTruth;

/// Maps queries to their positions in the workload, which says how to answer them.
#[derive(Debug, Default)]
pub(super) struct Queries {
    /// By the order of issue.
    work: Vec<u32>,
    /// By Lamport time and id.
    by_id: BTreeMap<(u64, u32), u32>,
    /// The query that the current input sends.
    sending: Option<u32>,
}

impl Queries {
    pub(super) fn issued(&self) -> u32 {
        u32::try_from(self.work.len()).expect("fewer than 2^32 queries")
    }

    /// The sender draws the id, and only its trace shows it.
    pub(super) fn learn_id(&mut self, trace: &Trace) {
        if let Trace::QueryAccepted { query, path: EventPath::Local, .. } = trace
            && let Some(sending) = self.sending.take()
        {
            self.by_id.insert((query.ltime, query.id), self.work[sending as usize]);
        }
    }

    pub(super) const fn end_input(&mut self) {
        self.sending = None;
    }
}

impl World<'_> {
    /// Has a query sent, by a node that is drawn if the scenario names none.
    pub(crate) fn send_query(&mut self, work: u32, query: &Query) {
        let what = format!("query `{}`", query.name);
        let Some(from) = self.acting_node(query.from, &what) else { return };
        let audience = self.matching_nodes(query);
        let number = self.queries.issued();
        self.queries.work.push(work);
        self.emit_truth(GroundTruth::QueryIssued { from, work, name: &query.name, audience });
        let names = query.nodes.iter().map(|&node| self.scenario.node_name(node).into());
        let tags = query.tags.iter();
        let command = Command::Query(QueryParams {
            name: query.name.as_str().into(),
            payload: Bytes::copy_from_slice(&query.payload),
            filter_nodes: names.collect(),
            filter_tags: tags
                .map(|it| TagFilter { tag: it.tag.as_str().into(), expr: it.regex.as_str().into() })
                .collect(),
            ack: query.ack,
            relay_factor: query.relay_factor,
            timeout: std::time::Duration::from_nanos(query.timeout),
        });
        self.issue(from, OperationKind::Query { query: number }, command);
    }

    /// The next input of `node` is the command `op`, which sends this query.
    pub(super) fn submit_query(&mut self, node: NodeIndex, query: u32, op: u64) {
        self.queries.sending = (node < self.scenario.members_len()).then_some(query);
        self.emit_truth(GroundTruth::QuerySubmitted { query, op });
    }

    /// Ground truth: live nodes with the right names and tags.
    fn matching_nodes(&self, query: &Query) -> NodeSet {
        let mut matching = NodeSet::new(self.scenario.members().len());
        for node in (0..self.scenario.members_len()).filter(|&node| self.live.contains(node)) {
            let tags = &self.hosts[node as usize].tags;
            let named = query.nodes.is_empty() || query.nodes.contains(&node);
            let tagged = query
                .tags
                .iter()
                .all(|it| it.regex.is_match(tags.get(&it.tag).unwrap_or_default().as_bytes()));
            matching.set(node, named && tagged);
        }
        matching
    }

    /// The application of `node` is given a query, and answers as the scenario says.
    pub(crate) fn on_query(&mut self, node: NodeIndex, event: &QueryEvent) {
        let Some(&work) = self.queries.by_id.get(&(event.id.ltime, event.id.id)) else { return };
        let WorkKind::Query(query) = &self.scenario.workload[work as usize].kind else { return };
        let answer = match &query.answer {
            Answer::Silence => return self.respond_oddly(event),
            Answer::Name => self.scenario.node_name(node),
            Answer::Text(text) => text,
        };
        let payload = Bytes::copy_from_slice(answer.as_bytes());
        self.requests.push((OperationKind::Answer, Command::Respond { query: event.id, payload }));
        self.respond_oddly(event);
    }

    /// Who carries out a piece of work: the node that is named, or a drawn one. A note says so if there is none.
    pub(crate) fn acting_node(&mut self, from: Option<NodeIndex>, what: &str) -> Option<NodeIndex> {
        let now = nanos_text(self.fabric.now);
        let Some(from) = from.or_else(|| self.draw_live_node()) else {
            self.notes.push(format!("{what} at {now} was not sent: no node is running."));
            return None;
        };
        if !self.fabric.presence(from).is_up() {
            let sender = self.scenario.node_name(from);
            self.notes.push(format!("{what} at {now} was not sent: {sender} is not running."));
            return None;
        }
        Some(from)
    }
}
