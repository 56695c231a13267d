//! Clients that look up services by DNS or HTTP.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use uwasa_core::time::SECOND;
use uwasa_sim_engine::fact::{CallResult, Lookup, ServerFact};
use uwasa_sim_scenario::{LookupKind, Lookups, Nanos, Watched};

use super::http::{Api, mode_parameter, timed};
use super::instances::Registered;
use crate::journal::Fact;

const DNS_PORT: u16 = 8_600;

/// The addresses of the instances, and for how long they may be cached.
type Found = (Vec<IpAddr>, Nanos);

pub(super) fn health_target(service: &str) -> String {
    format!("/v1/health/service/{}?passing", utf8_percent_encode(service, NON_ALPHANUMERIC))
}

pub(super) async fn run(mut api: Api, client: u32, group: Lookups) {
    let (cluster, host) = (Rc::clone(&api.cluster), api.host);
    let mut cache = BTreeMap::<u32, (Vec<IpAddr>, Nanos)>::new();
    cluster.sleep_until(group.at).await;
    while cluster.now() < group.until {
        let (target, began) =
            (group.targets[cluster.rng().index(group.targets.len())], cluster.now());
        let Watched::Service(service) = target else { unreachable!("`support` refuses watches") };
        let name = &cluster.servers().services[service as usize].name;
        let registered = Registered::of(cluster.scenario(), service);
        let check = |invented: Option<String>| {
            let said = |it| format!("a lookup of {name:?} on {} gave {it}", cluster.name(host));
            cluster.journal.add(host, Fact::Answered { invented: invented.map(said) });
        };
        let cached =
            cache.get(&service).filter(|(_, expiry)| began < *expiry).map(|it| (it.0.clone(), 0));
        let (is_cached, found) = match cached {
            Some(found) => (true, Ok(found)),
            None if group.kind == LookupKind::Dns => {
                let found = by_dns(&api, name, group.timeout).await;
                (false, found.inspect(|it| check(registered.invented_address(&it.0))))
            }
            None => {
                let entries = by_http(&mut api, name, &group).await;
                let entries = entries.inspect(|it| check(registered.invented_entry(it)));
                (false, entries.map(|it| (addresses_of(&it), 0)))
            }
        };
        let (result, (addresses, ttl)) =
            found.map_or_else(|error| (error, Found::default()), |it| (CallResult::Ok, it));
        let instances =
            cluster.all().filter(|it| addresses.contains(&cluster.addr(*it).ip())).collect();
        cluster.emit(
            host,
            ServerFact::Lookup(Lookup::new(
                client, service, group.kind, began, result, instances, is_cached,
            )),
        );
        cache.extend((ttl > 0).then(|| (service, (addresses, cluster.now() + ttl))));
        cluster.pause(group.every).await;
        cluster.unpaused(host).await;
    }
}

async fn by_http(api: &mut Api, service: &str, group: &Lookups) -> Result<Vec<Value>, CallResult> {
    let target = format!("{}&{}", health_target(service), mode_parameter(group.mode));
    let answer = api.get(&target, group.timeout).await?;
    Ok(if let Value::Array(entries) = answer { entries } else { Vec::new() })
}

fn addresses_of(entries: &[Value]) -> Vec<IpAddr> {
    entries.iter().filter_map(|it| it["Node"]["Address"].as_str()?.parse().ok()).collect()
}

/// It asks over TCP, because an answer over UDP has at most three instances.
async fn by_dns(api: &Api, service: &str, timeout: Nanos) -> Result<Found, CallResult> {
    let failed = |error: &dyn std::fmt::Display| CallResult::Error(error.to_string());
    let name = Name::from_labels([service, "service", "consul"].map(str::as_bytes))
        .map_err(|error| failed(&error))?;
    let mut question = Message::query();
    question.add_query(Query::query(name, RecordType::A));
    let question = question.to_vec().map_err(|error| failed(&error))?;
    let exchange = async {
        let mut stream = api.cluster.connect(api.host, DNS_PORT).await.ok()?;
        stream
            .write_all(
                &[&u16::try_from(question.len()).ok()?.to_be_bytes()[..], &question].concat(),
            )
            .await
            .ok()?;
        let mut answer = vec![0; stream.read_u16().await.ok()?.into()];
        stream.read_exact(&mut answer).await.ok().map(|_| answer)
    };
    let answer = Message::from_vec(&timed(&api.cluster, api.host, timeout, exchange).await?)
        .map_err(|error| failed(&error))?;
    if ![ResponseCode::NoError, ResponseCode::NXDomain].contains(&answer.metadata.response_code) {
        return Err(failed(&"SERVFAIL"));
    }
    let ttl = answer.answers.iter().map(|it| it.ttl).min().unwrap_or(0);
    Ok((
        answer.answers.iter().filter_map(|it| it.data.ip_addr()).collect(),
        Nanos::from(ttl) * SECOND,
    ))
}
