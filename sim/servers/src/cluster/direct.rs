//! The reads that `consul` answers from a server's published state, without asking its agent.

use hickory_proto::op::Message;
use uwasa_consul_core::acl::Authorizer;
use uwasa_consul_core::agent::Response;
use uwasa_consul_core::api::{Format, Operation};
use uwasa_consul_core::dns::{Outcome, QueryContext, Source, answer_as};
use uwasa_consul_core::rpc::{DnsQuestion, RpcRequest, RpcResponse};
use uwasa_core::time::Instant;
use uwasa_sim_scenario::NodeIndex;

use super::Cluster;
use super::host::Process;

impl Cluster {
    /// A DNS answer through the server's answer cache, which `consul` keeps for UDP.
    fn resolve_at_once(
        &mut self,
        host: NodeIndex,
        asked: &DnsQuestion,
        now: Instant,
    ) -> Option<Vec<u8>> {
        let host = &mut self.hosts[host as usize];
        (host.server().is_some() && self.plan.token_ttl().is_none() && self.gateway.is_none())
            .then_some(())?;
        let Process { agent, dns_cache, .. } = host.process.as_deref_mut()?;
        // Above the rate limit, the agent takes the query and refuses it.
        let (view, meter) = (agent.view(), agent.meter());
        let is_fresh = view.admits(asked.staleness, || now) && !meter.refuses_reads(|| now);
        let store = is_fresh.then_some(&*view.store)?;
        let counted = |answer: Vec<u8>| {
            meter.answered_dns(store, None, answer.len(), || now);
            Some(answer)
        };
        let DnsQuestion { question, settings, by_datagram, .. } = asked;
        if let Some(answer) = dns_cache.get(store, question, &mut host.rng) {
            return counted(answer);
        }
        let request = Message::from_vec(question).ok()?;
        let context = QueryContext { by_datagram: *by_datagram, at: 0 };
        let (view, source) = ((store, &Authorizer::default()), Source::new(&asked.agent, None));
        let outcome = answer_as(view, settings, &request, context, source, &mut host.rng)?;
        let Outcome::Answer(reply) = outcome else { return None };
        counted(dns_cache.encode(store, (question, &request), reply, settings, context))
    }

    /// `None`: the agent must run the request. With ACLs it always does, because it resolves the token.
    pub(super) fn read_at_once(
        &mut self,
        host: NodeIndex,
        request: &RpcRequest,
        now: Instant,
    ) -> Option<Response> {
        if let RpcRequest::Dns(question) = request {
            let answer = self.resolve_at_once(host, question, now)?;
            return Some(RpcResponse::Dns(Some(answer.into())).into());
        }
        let RpcRequest::Api(request) = request else { return None };
        let Operation::Read(read) = &request.operation else { return None };
        let host = &self.hosts[host as usize];
        let (agent, datacenter) = (host.server()?, &host.context.datacenter);
        let view = agent.view();
        (request.stays_in(datacenter) && self.plan.token_ttl().is_none()).then_some(())?;
        let meta = view.answers_at_once(read, now)?;
        let answer = || read.answer(&view.store, Format::new(datacenter, request.pretty), meta);
        Some(RpcResponse::Api(agent.meter().read(read, Authorizer::open(), || now, answer)).into())
    }
}
