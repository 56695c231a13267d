//! Requests that change the services of an agent, and the facts about its local state.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_consul_core::agent::RequestId;
use uwasa_consul_core::entry::{CRITICAL, PASSING};
use uwasa_consul_core::http::{self, Parsed, target::encode};
use uwasa_consul_core::local::{Item, Local};
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_core::time::duration_nanos;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::{HostState, LocalStep, ServerFact, check_id};
use uwasa_sim_scenario::{Alias, Check, Drift, Edit, Nanos, NodeIndex};

use super::host::Task;
use super::rows::Rows;
use super::service::{address_of, alias_node, files};
use super::{Cluster, Context};

/// The id of the service and of the check that only the catalog has.
const STRAY: &str = "stray:catalog";

/// What a host keeps about the local state of its agent.
#[derive(Default)]
pub(super) struct LocalState {
    /// The service that the last reload has taken out of the files.
    pub(super) without: Option<u32>,
    /// What was last reported.
    pub(super) rows: Rows,
    is_late: bool,
    /// The requests that wait for the catalog, and since when.
    waiting: BTreeMap<RequestId, (Edit, Nanos)>,
}

fn check_body(id: &str, check: &Check) -> Value {
    let time = |nanos: Nanos| Value::from(format!("{nanos}ns"));
    let mut body = json!({
        "CheckID": id,
        "Timeout": time(check.timeout),
        "SuccessBeforePassing": check.success_before_passing,
        "FailuresBeforeWarning": check.failures_before_warning,
        "FailuresBeforeCritical": check.failures_before_critical,
        "DeregisterCriticalServiceAfter": time(check.deregister_after.unwrap_or(0)),
    });
    match check.ttl {
        Some(ttl) => body["TTL"] = time(ttl),
        None => (body["TCP"], body["Interval"]) = ("localhost:80".into(), time(check.interval)),
    }
    body
}

/// The path below `/v1/` and the body of a write that makes the catalog differ from `local`.
fn drift(how: Drift, service: &str, local: &Local, address: &str) -> (String, Value) {
    let node = local.node();
    let register = |service: Value, check: Value| {
        let body = json!({"Node": node, "Address": address, "SkipNodeUpdate": true, "Service": service, "Check": check});
        ("catalog/register".to_owned(), body)
    };
    match how {
        Drift::Remove => ("catalog/deregister".into(), json!({"Node": node, "ServiceID": service})),
        Drift::RemoveNode => ("catalog/deregister".into(), json!({"Node": node})),
        Drift::Add => {
            register(json!({"Service": STRAY}), json!({"Name": STRAY, "Status": "warning"}))
        }
        Drift::Status => {
            let id = check_id(service, 0);
            let fails = local.checks_of(service).any(|it| it.id == id && it.status == CRITICAL);
            let status = if fails { PASSING } else { CRITICAL };
            register(Value::Null, json!({"Name": id, "ServiceID": service, "Status": status}))
        }
    }
}

impl Cluster {
    pub(super) fn emit_local(&mut self, host: NodeIndex, step: LocalStep, context: &Context<'_>) {
        self.facts
            .emit(host, ServerFact::Local { clock: context.local_in_run(host).as_nanos(), step });
    }

    /// Reports the result of a check that the agent is about to take.
    pub(super) fn observe_result(&mut self, host: NodeIndex, task: &Task, context: &Context<'_>) {
        if let Task::Report(check, health) = task {
            self.emit_local(host, LocalStep::Result(check.clone(), *health), context);
        } else if let Task::Finish(job, health) = task
            && self.hosts[host as usize].agent().is_some_and(|it| it.local().is_awaited(job))
        {
            self.emit_local(
                host,
                LocalStep::Result(job.spec.definition.id.clone(), *health),
                context,
            );
        }
    }

    pub(super) fn observe_pace(&mut self, host: NodeIndex, context: &Context<'_>) {
        let it = &mut self.hosts[host as usize];
        let is_late = it.state != HostState::Up || context.fabric.presence(host).slow;
        if it.process.is_some() && std::mem::replace(&mut it.local.is_late, is_late) != is_late {
            self.emit_local(host, LocalStep::Punctual(!is_late), context);
        }
    }

    /// The agent of a host is about to end: its data directory keeps the records of its local state.
    pub(super) fn save_local(&mut self, host: NodeIndex, context: &Context<'_>) {
        let it = &mut self.hosts[host as usize];
        let Some(local) = it.agent().map(|agent| agent.local()) else { return };
        let services = local.services().map(|service| Item::Service(service.id.clone()));
        let items = services.chain(local.checks().map(|check| Item::Check(check.id.clone())));
        let wall = it.wall_clock.at(context.fabric.now);
        let records = local.records(items, context.local_in_run(host), wall);
        it.saved = records.into_iter().filter_map(|(item, record)| Some((item, record?))).collect();
        (it.local.is_late, it.local.waiting) = (false, BTreeMap::new());
        self.emit_local(host, LocalStep::Stopped(duration_nanos(wall)), context);
    }

    /// The path below `/v1/` and the body of an edit; `None` for a reload, and if the host lacks the service.
    fn request_of(
        &self,
        host: NodeIndex,
        edit: Edit,
        begins: bool,
        context: &Context<'_>,
    ) -> Option<(String, Value)> {
        let service =
            |it: u32| Some(&self.plan.services[it as usize]).filter(|it| it.on.contains(&host));
        let id = |it: u32| Some(encode(service(it)?.name.as_bytes(), false));
        let path = match edit {
            Edit::Reload { .. } => return None,
            Edit::Drift(it, how) => {
                let address = context.fabric.topology.advertise(host).ip().to_string();
                let local = self.hosts[host as usize].agent()?.local();
                return Some(drift(how, &service(it)?.name, local, &address));
            }
            Edit::Register(it) => {
                let (it, address) = (service(it)?, address_of(host, &self.plan).to_string());
                let body = |(index, check)| check_body(&check_id(&it.name, index), check);
                let mut checks: Vec<_> = it.checks.iter().enumerate().map(body).collect();
                checks.extend(self.plan.aliases.get(&it.name).map(|alias| {
                    let (id, node) = (Alias::check_id(&it.name), alias_node(alias, context));
                    json!({"CheckID": id, "AliasService": alias.service, "AliasNode": node})
                }));
                let body =
                    json!({"Name": it.name, "Address": address, "Port": 80, "Checks": checks});
                return Some(("agent/service/register".into(), body));
            }
            Edit::Deregister(it) => format!("agent/service/deregister/{}", id(it)?),
            Edit::Maintenance(Some(it)) => {
                format!("agent/service/maintenance/{}?enable={begins}", id(it)?)
            }
            Edit::Maintenance(None) => format!("agent/maintenance?enable={begins}"),
        };
        Some((path, Value::Null))
    }

    fn reload(&mut self, host: NodeIndex, without: Option<u32>, context: &Context<'_>) {
        self.emit_local(host, LocalStep::Edited(Edit::Reload { without }, true), context);
        let (it, now) = (&mut self.hosts[host as usize], context.local_in_run(host));
        it.local.without = without;
        let load = files(host, it, &self.plan, context);
        if let Some(process) = &mut it.process {
            process.agent.with_local(now, load);
        }
    }

    /// The agent of a host takes a request.
    pub(super) fn edit(
        &mut self,
        host: NodeIndex,
        edit: Edit,
        begins: bool,
        context: &mut Context<'_>,
    ) {
        if let Edit::Reload { without } = edit {
            return self.reload(host, without, context);
        }
        let Some((path, body)) = self.request_of(host, edit, begins, context) else { return };
        let (it, now, at) =
            (&mut self.hosts[host as usize], context.local_in_run(host), self.facts.now);
        let Some(process) = &mut it.process else { return };
        let target = &format!("/v1/{path}");
        let request = http::Request { method: "PUT", target, body: body.to_string().into() };
        let mut is_answered = false;
        match http::parse(&request, &it.context, None, &mut Uuid::nil) {
            Parsed::Local(call) => {
                let (_, push) = process.agent.edit_local(now, |local| call(local, now));
                it.local.waiting.extend(push.map(|id| (id, (edit, at))));
                is_answered = push.is_none();
            }
            Parsed::Servers(request) => {
                let request = RpcRequest::Api(request);
                self.note_arrival(host, &request, context);
                if let Some(process) = self.process(host) {
                    process.agent.submit(request, now);
                }
            }
            Parsed::Response(response) => {
                let (at, name, why) =
                    (nanos_text(at), &it.context.node, String::from_utf8_lossy(&response.body));
                return context.notes.push(format!(
                    "at {at} the agent on {name} refused {target}: {}.",
                    why.trim()
                ));
            }
            Parsed::Agent { .. } => unreachable!("these endpoints need no I/O"),
        }
        self.emit_local(host, LocalStep::Edited(edit, begins), context);
        self.observe_checks(host, context);
        if is_answered {
            self.emit_local(host, LocalStep::Answered(edit, at), context);
        }
    }

    /// A request has ended that may have been an edit.
    pub(super) fn end_edit(&mut self, host: NodeIndex, id: RequestId, context: &Context<'_>) {
        if let Some((edit, began)) = self.hosts[host as usize].local.waiting.remove(&id) {
            self.emit_local(host, LocalStep::Answered(edit, began), context);
        }
    }
}
