//! The DNS messages of a stub resolver that asks for the addresses of a service.

use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _};
use uwasa_consul_core::api::RequestContext;
use uwasa_consul_core::dns::Settings;
use uwasa_consul_core::rpc::{DnsQuestion, RpcRequest, Staleness};
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_scenario::{Nanos, Servers};

use super::super::SECOND;

const DOMAIN: &str = "consul";
const TYPE_A: u16 = 1;
const CLASS_IN: u16 = 1;
const NXDOMAIN: u16 = 3;

/// A query over TCP for these labels under `consul`, as the agent with this context passes it on.
pub(super) fn query(labels: &[&str], context: &RequestContext, plan: &Servers) -> RpcRequest {
    let agent = &plan.agent;
    let mut message = Vec::new();
    [1, 0, 1, 0, 0, 0].into_iter().for_each(|field| message.put_u16(field));
    for label in labels.iter().chain(&[DOMAIN, ""]) {
        message
            .put_u8(u8::try_from(label.len()).expect("the scenario was validated: it is a label"));
        message.put_slice(label.as_bytes());
    }
    [TYPE_A, CLASS_IN].into_iter().for_each(|field| message.put_u16(field));
    let seconds = |ttl: Nanos| u32::try_from(ttl / SECOND).unwrap_or(u32::MAX);
    let settings = Settings {
        domain: DOMAIN.into(),
        alt_domain: String::new(),
        datacenter: context.datacenter.clone(),
        node_ttl: 0,
        service_ttl: agent
            .service_ttl
            .iter()
            .map(|(name, ttl)| (name.clone(), seconds(*ttl)))
            .collect_tree(),
        soa: [3_600, 600, 86_400, 0],
        only_passing: agent.only_passing,
        enable_truncate: false,
        disable_compression: false,
        udp_answer_limit: 3,
        a_record_limit: 0,
        node_meta_txt: true,
        recurses: false,
    };
    let mut question = DnsQuestion::new(message.into(), settings, &context.node);
    question.by_datagram = false;
    question.staleness = staleness(plan);
    RpcRequest::Dns(question)
}

/// Whose catalog may answer the DNS of the agents.
pub(in crate::cluster) fn staleness(plan: &Servers) -> Staleness {
    match plan.agent.max_stale {
        _ if !plan.agent.allow_stale && !plan.views.caches_dns => Staleness::Leader,
        Some(limit) => Staleness::AtMost(Duration::from_nanos(limit)),
        None => Staleness::Any,
    }
}

fn skip(message: &mut &[u8], bytes: usize) -> Option<()> {
    *message = message.get(bytes..)?;
    Some(())
}

fn skip_name(message: &mut &[u8]) -> Option<()> {
    loop {
        match message.try_get_u8().ok()? {
            0 => return Some(()),
            // A compression pointer ends the name.
            0xc0.. => return skip(message, 1),
            length => skip(message, length.into())?,
        }
    }
}

/// The addresses in a response, and for how long they may be cached. `None`: it is an error other than NXDOMAIN.
pub(super) fn addresses(mut message: &[u8]) -> Option<(Vec<Ipv4Addr>, Nanos)> {
    let message = &mut message;
    let mut header = [0; 6];
    for field in &mut header {
        *field = message.try_get_u16().ok()?;
    }
    let [_, flags, questions, answers, ..] = header;
    [0, NXDOMAIN].contains(&(flags & 0xf)).then_some(())?;
    for _ in 0..questions {
        skip_name(message)?;
        skip(message, 4)?;
    }
    let (mut found, mut ttl) = (Vec::new(), 0);
    for _ in 0..answers {
        skip_name(message)?;
        let kind = message.try_get_u16().ok()?;
        skip(message, 2)?;
        ttl = message.try_get_u32().ok()?;
        let length = message.try_get_u16().ok()?;
        if kind == TYPE_A {
            found.push(Ipv4Addr::from(*message.first_chunk::<4>()?));
        }
        skip(message, length.into())?;
    }
    Some((found, Nanos::from(ttl) * SECOND))
}
