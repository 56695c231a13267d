//! Clients that write, read and look up in other datacenters, one request after the other.

use bytes::Bytes;
use serde_json::{Value, json};
use uwasa_consul_core::http::target::encode;
use uwasa_sim_engine::fact::{CallResult, KeyAccess, KvOperation, RemoteCall, WriteId};
use uwasa_sim_scenario::{Nanos, ReadMode, RemoteClients, RemoteVerb};

use super::super::ledger::stored_key;
use super::super::service::datacenter_at;
use super::{Answer, Effect, Io, Outcome, Program, Slot, Timer, dns, keys, mode_parameter};

/// The request in flight.
struct Asked {
    began: Nanos,
    /// The position of its key or service in the `names` of the group.
    name: usize,
    /// What it writes.
    value: u64,
}

pub(super) struct RemoteClient {
    /// Its position in the plan's `remote`.
    group: usize,
    asked: Option<Asked>,
    /// The id of its prepared query, once it has created it.
    query: Option<String>,
}

impl RemoteClient {
    pub(super) const fn new(group: usize) -> Self {
        Self { group, asked: None, query: None }
    }

    fn report(&mut self, outcome: Outcome, io: &mut Io<'_>) {
        let Some(asked) = self.asked.take() else { return };
        let found = outcome.and_then(|answer| read(&io.plan.remote[self.group], &asked, &answer));
        let (result, (origins, key)) =
            found.map_or_else(|error| (error, Default::default()), |it| (CallResult::Ok, it));
        let (client, group, began, ended) = (io.client, self.group, asked.began, io.now);
        io.effects.push(Effect::Report(RemoteCall {
            client,
            group,
            began,
            ended,
            result,
            origins,
            key,
        }));
    }
}

/// The datacenters whose data an answer holds, and what it says of a key.
fn read(
    group: &RemoteClients,
    asked: &Asked,
    answer: &Answer,
) -> Result<(Vec<usize>, Option<KeyAccess>), CallResult> {
    let name = asked.name;
    match group.verb {
        RemoteVerb::Put => Ok((
            Vec::new(),
            Some(KeyAccess { name, index: 0, value: asked.value, deed: KvOperation::Put }),
        )),
        RemoteVerb::Read(mode) => {
            let (index, value) = keys::row(answer);
            let deed =
                if mode == ReadMode::Stale { KvOperation::ReadStale } else { KvOperation::Read };
            let origin = (value > 0).then(|| WriteId(value).datacenter());
            Ok((origin.into_iter().collect(), Some(KeyAccess { name, index, value, deed })))
        }
        RemoteVerb::Dns | RemoteVerb::Failover => {
            let found = answer.body.as_deref().and_then(dns::addresses);
            let (addresses, _) = found.ok_or_else(|| CallResult::Error("SERVFAIL".into()))?;
            Ok((addresses.into_iter().map(datacenter_at).collect(), None))
        }
    }
}

impl Program for RemoteClient {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        let (group, plan) = (&io.plan.remote[self.group], io.plan);
        let Some(federation) = plan.federation.as_ref().filter(|_| io.now < group.until) else {
            return;
        };
        let mut asked = Asked { began: io.now, name: io.rng.index(group.names.len()), value: 0 };
        let (name, datacenter) =
            (&group.names[asked.name], &federation.names[group.datacenters[0]]);
        let key =
            || format!("/v1/kv/{}?dc={datacenter}", encode(stored_key(name).as_bytes(), false));
        let lookup = |labels: &[&str]| Ok(dns::query(labels, io.context, plan));
        let request = match (group.verb, &self.query) {
            (RemoteVerb::Put, _) => {
                asked.value = io.ledger.new_value_for(group.datacenters[0]);
                io.parse("PUT", &key(), Bytes::copy_from_slice(&asked.value.to_le_bytes()))
            }
            (RemoteVerb::Read(mode), _) => {
                io.parse("GET", &format!("{}&raw{}", key(), mode_parameter(mode)), Bytes::new())
            }
            (RemoteVerb::Dns, _) => lookup(&[name, "service", datacenter]),
            (RemoteVerb::Failover, Some(id)) => lookup(&[id, "query"]),
            (RemoteVerb::Failover, None) => {
                let names: Vec<_> =
                    group.datacenters.iter().map(|it| &federation.names[*it]).collect();
                let query =
                    json!({"Service": {"Service": name, "Failover": {"Datacenters": names}}});
                return io.http(
                    Slot::Main,
                    "POST",
                    "/v1/query",
                    query.to_string().into(),
                    group.timeout,
                );
            }
        };
        self.asked = Some(asked);
        io.send(Slot::Main, request, group.timeout);
    }

    fn observe(&mut self, _: Slot, outcome: Outcome, io: &mut Io<'_>) {
        if self.asked.is_some() {
            self.report(outcome, io);
        } else {
            let created =
                outcome.ok().and_then(|it| serde_json::from_slice::<Value>(&it.body?).ok());
            self.query = created.and_then(|it| Some(it["ID"].as_str()?.to_owned()));
        }
        io.pause(io.plan.remote[self.group].every);
    }

    fn interrupt(&mut self, _: bool, io: &mut Io<'_>) {
        self.report(Err(CallResult::Interrupted), io);
    }
}
