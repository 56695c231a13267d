//! `/v1/agent/` and the other endpoints that an agent handles itself.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};

use serde::Serialize;
use serde_json::{Value, json};

use super::{AgentRequest, Ask, Event, Outcome, Parsed, Response, boolean};
use crate::acl::{Authorizer, Resource, Secret};
use crate::api::shape::{
    AddressShape, CheckShape, ConnectShape, ProxyShape, WeightsShape, addresses,
};
use crate::entry::{CRITICAL, Check, Listeners, PASSING, Service, WARNING};
use crate::filter::schema;
use crate::filter::{Budget, Filter};
use crate::local::{CheckSpec, EditError, Local, Operation, ServiceSpec};

/// Largest payload of an event with its name and filters.
const EVENT_BYTES_MAX: usize = 512;

fn local(
    call: impl FnOnce(&mut Local, uwasa_core::time::Instant) -> Response + Send + 'static,
) -> Outcome {
    Ok(Parsed::Local(Box::new(call)))
}

/// Submits a change of the local state.
fn edit(operation: Operation) -> Outcome {
    local(move |local, now| match local.submit(operation, now) {
        Ok(()) => Response::empty(200),
        Err(error @ (EditError::UnknownService(_) | EditError::UnknownCheck(_))) => {
            Response::text(404, error.to_string())
        }
        Err(EditError::Denied(denied)) => denied.into(),
        Err(error) => Response::text(500, error.to_string()),
    })
}

/// A parameter that is on by its presence, unless its value is false.
pub(super) fn switch(ask: &Ask<'_>, name: &str) -> bool {
    ask.params.get(name).is_some_and(|value| boolean(value) != Some(false))
}

/// A service as its own agent shows it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceShape<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    kind: &'a str,
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: &'a [String],
    meta: &'a BTreeMap<String, String>,
    port: i64,
    address: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    tagged_addresses: Option<BTreeMap<&'a str, AddressShape<'a>>>,
    #[serde(flatten)]
    listeners: Option<&'a Listeners>,
    weights: WeightsShape,
    enable_tag_override: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_hash: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    proxy: Option<ProxyShape>,
    #[serde(skip_serializing_if = "Option::is_none")]
    connect: Option<ConnectShape>,
}

impl<'a> ServiceShape<'a> {
    fn new(local: &'a Local, service: &'a Service) -> Self {
        let options = local.service_options(&service.id);
        Self {
            kind: options.map_or("", |options| &options.kind),
            proxy: options.and_then(|options| options.proxy.clone()).map(ProxyShape),
            connect: options.filter(|it| it.is_native).map(|_| ConnectShape { is_native: true }),
            id: &service.id,
            service: &service.name,
            tags: &service.tags,
            meta: &service.meta,
            port: service.port,
            address: &service.address,
            tagged_addresses: addresses(&service.tagged_addresses),
            listeners: options.map(|options| &options.listeners),
            weights: service.weights.into(),
            enable_tag_override: service.enable_tag_override,
            content_hash: None,
        }
    }
}

/// A local service as JSON, and a hash of its content.
#[must_use]
pub fn service_with_hash(local: &Local, id: &str, pretty: bool) -> (Response, String) {
    let Some(service) = local.service(id) else {
        return (Response::text(404, format!("unknown service ID: {id}")), String::new());
    };
    if let Err(denied) = local.authorizer().require_stored(Resource::Service.read(&service.name)) {
        return (denied.into(), String::new());
    }
    let mut hasher = DefaultHasher::new();
    let json = super::json::write(&ServiceShape::new(local, service), false);
    // `Hash` would write the length in the machine's word size.
    hasher.write(&(json.len() as u64).to_le_bytes());
    hasher.write(&json);
    let hash = format!("{:016x}", hasher.finish());
    let shape = ServiceShape { content_hash: Some(&hash), ..ServiceShape::new(local, service) };
    (Response::json(&shape, pretty).with("X-Consul-Contenthash", hash.clone()), hash)
}

pub(super) fn service(ask: &mut Ask<'_>) -> Outcome {
    let (_, wait) = ask.blocking()?;
    let hash = ask.params.get("hash").unwrap_or_default().to_owned();
    ask.agent(AgentRequest::Service { id: ask.name(), hash, wait })
}

/// A JSON object of the shapes that pass the filter, keyed by id.
fn by_id<'a, T: Serialize>(
    shapes: impl Iterator<Item = (&'a str, T)>,
    filter: &Filter,
    pretty: bool,
) -> Response {
    let values = shapes.filter_map(|(id, shape)| Some((id, serde_json::to_value(shape).ok()?)));
    let (mut passed, mut budget) = (BTreeMap::new(), Budget::default());
    for (id, value) in values {
        match filter.passes_within(&value, &mut budget) {
            Ok(true) => drop(passed.insert(id, value)),
            Ok(false) => {}
            Err(error) => return Response::text(400, error.to_string()),
        }
    }
    Response::json(&passed, pretty)
}

/// The rows that a caller may see, and whether it is to be told that there are others.
pub fn filtered<T>(
    rows: impl IntoIterator<Item = T>,
    caller: &Authorizer,
    is_visible: impl Fn(&T) -> bool,
) -> (Vec<T>, bool) {
    let (shown, hidden): (Vec<T>, Vec<T>) = rows.into_iter().partition(is_visible);
    (shown, !hidden.is_empty() && caller.has_token())
}

fn filter(ask: &Ask<'_>, kind: &schema::Kind) -> Result<Filter, Response> {
    let filter = Filter::parse(ask.params.get("filter").unwrap_or_default(), kind);
    filter.map_err(|error| Response::text(400, error))
}

pub(super) fn services(ask: &mut Ask<'_>) -> Outcome {
    let (filter, pretty) = (filter(ask, &schema::AGENT_SERVICE)?, ask.pretty());
    local(move |local, _| {
        let caller = local.authorizer();
        let (rows, is_filtered) = filtered(local.services(), caller, |it| {
            caller.allows(Resource::Service.read(&it.name))
        });
        let shapes =
            rows.into_iter().map(|service| (&*service.id, ServiceShape::new(local, service)));
        by_id(shapes, &filter, pretty).filtered(is_filtered)
    })
}

fn check_shape<'a>(local: &'a Local, check: &'a Check) -> CheckShape<'a> {
    CheckShape::new(local.node(), check, local.service(&check.service_id), (0, 0))
        .timed(local.timing(&check.id))
}

pub(super) fn checks(ask: &mut Ask<'_>) -> Outcome {
    let (filter, pretty) = (filter(ask, &schema::CHECK)?, ask.pretty());
    local(move |local, _| {
        let (rows, is_filtered) =
            filtered(local.checks(), local.authorizer(), |it| local.shows_check(it));
        by_id(
            rows.into_iter().map(|check| (&*check.id, check_shape(local, check))),
            &filter,
            pretty,
        )
        .filtered(is_filtered)
    })
}

/// Checks that a valid check may be registered over HTTP, and applies the agent's output limit.
fn admit(ask: &Ask<'_>, check: &mut CheckSpec) -> Result<(), Response> {
    if let Some(conflict) = check.conflict() {
        return Err(Response::text(400, format!("Invalid check: {conflict}")));
    }
    if check.is_script() && !ask.context.remote_scripts {
        let text = "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true";
        return Err(Response::text(500, text));
    }
    check.limit_output(ask.context.output_max);
    Ok(())
}

pub(super) fn register_service(ask: &mut Ask<'_>) -> Outcome {
    let mut spec = ask.fields(true, ServiceSpec::read)?;
    if spec.service.name.is_empty() {
        return Err(Response::text(400, "Missing service name"));
    }
    if matches!(spec.service.address.as_str(), "0.0.0.0" | "[::]" | "::") {
        return Err(Response::text(400, "Invalid service address"));
    }
    if !spec.checks.iter().all(|check| check.definition.has_known_status()) {
        return Err(Response::text(400, "Status for checks must 'passing', 'warning', 'critical'"));
    }
    spec.check().map_err(|error| Response::text(400, error))?;
    spec.checks.iter_mut().try_for_each(|check| admit(ask, check))?;
    edit(Operation::RegisterService { spec, replace: switch(ask, "replace-existing-checks") })
}

pub(super) fn deregister_service(ask: &mut Ask<'_>) -> Outcome {
    edit(Operation::DeregisterService(ask.name_or("Missing service ID")?))
}

pub(super) fn register_check(ask: &mut Ask<'_>) -> Outcome {
    let mut spec = ask.fields(true, CheckSpec::read_standalone)?;
    let check = &mut spec.definition;
    if check.name.is_empty() {
        return Err(Response::text(400, "Missing check name"));
    }
    if !check.has_known_status() {
        return Err(Response::text(400, "Bad check status"));
    }
    check.check().map_err(|error| Response::text(400, format!("Invalid check: {error}")))?;
    admit(ask, &mut spec)?;
    edit(Operation::RegisterCheck(spec))
}

pub(super) fn deregister_check(ask: &mut Ask<'_>) -> Outcome {
    edit(Operation::DeregisterCheck(ask.name_or("Missing check ID")?))
}

fn report(id: String, status: &'static str, output: String) -> Outcome {
    local(move |local, now| {
        if let Err(denied) = local.write_check(&id, local.authorizer()) {
            return denied.into();
        }
        let reported = local.report(&id, status, &output, now);
        reported.map_or_else(|error| Response::text(404, error), |()| Response::empty(200))
    })
}

pub(super) fn say(ask: &Ask<'_>, status: &'static str) -> Outcome {
    report(ask.name(), status, ask.params.get("note").unwrap_or_default().to_owned())
}

pub(super) fn update_check(ask: &mut Ask<'_>) -> Outcome {
    let (status, output) = ask
        .fields(false, |fields| (fields.text_or_empty("status"), fields.text_or_empty("output")))?;
    let known = [PASSING, WARNING, CRITICAL].into_iter().find(|known| *known == status);
    let known =
        known.ok_or_else(|| Response::text(400, format!("Invalid check status: '{status}'")))?;
    report(ask.name(), known, output)
}

/// The reason for maintenance; `None` disables it.
fn reason(ask: &Ask<'_>) -> Result<Option<String>, Response> {
    let enable =
        ask.params.get("enable").ok_or_else(|| Response::text(400, "Missing value for enable"))?;
    let enable = boolean(enable)
        .ok_or_else(|| Response::text(400, format!("Invalid value for enable: \"{enable}\"")))?;
    Ok(enable.then(|| ask.params.get("reason").unwrap_or_default().to_owned()))
}

pub(super) fn maintenance(ask: &mut Ask<'_>) -> Outcome {
    edit(Operation::Maintenance { service: None, reason: reason(ask)?, token: Secret::NONE })
}

pub(super) fn service_maintenance(ask: &mut Ask<'_>) -> Outcome {
    let service = Some(ask.name_or("Missing service ID")?);
    edit(Operation::Maintenance { service, reason: reason(ask)?, token: Secret::NONE })
}

/// The health of a service, with the status code that load balancers read.
fn health(local: &Local, service: &Service) -> (u16, &'static str, Value) {
    let status = local.aggregated(&service.id);
    let check = |check: &Check| {
        let about = local.service(&check.service_id);
        let mut shape = json!(CheckShape::new(local.node(), check, about, (0, 0)).bare());
        shape["Type"] = json!("");
        shape["Definition"] = json!({
            "Interval": "0s", "Timeout": "0s", "DeregisterCriticalServiceAfter": "0s", "HTTP": "", "Header": null,
            "Method": "", "Body": "", "TLSSkipVerify": false, "TCP": "",
        });
        shape
    };
    let checks: Vec<Value> = local.checks_for(&service.id).into_iter().map(check).collect();
    let value = json!({"AggregatedStatus": status, "Service": ServiceShape::new(local, service), "Checks": checks});
    (code(status), status, value)
}

fn code(status: &str) -> u16 {
    match status {
        PASSING => 200,
        WARNING => 429,
        _ => 503,
    }
}

fn told(ask_text: bool, pretty: bool, code: u16, reason: &str, value: &Value) -> Response {
    let response = if ask_text {
        Response {
            headers: vec![("Content-Type", "text/plain".to_owned())],
            ..Response::text(code, reason)
        }
    } else {
        Response { status: code, ..Response::json(value, pretty) }
    };
    response.with("X-Consul-Reason", reason)
}

pub(super) fn health_by_id(ask: &mut Ask<'_>) -> Outcome {
    let (id, pretty) = (ask.name_or("Bad request: Missing serviceID")?, ask.pretty());
    let text = ask.params.get("format") == Some("text");
    local(move |local, _| match local.service(&id) {
        Some(service) => {
            if let Err(denied) =
                local.authorizer().require_stored(Resource::Service.read(&service.name))
            {
                return denied.into();
            }
            let (code, status, value) = health(local, service);
            told(text, pretty, code, status, &value)
        }
        None => {
            let value = json!({"AggregatedStatus": CRITICAL, "Service": null, "Checks": null});
            told(text, pretty, 404, &format!("ServiceId {id} not found"), &value)
        }
    })
}

pub(super) fn health_by_name(ask: &mut Ask<'_>) -> Outcome {
    let (name, pretty) = (ask.name_or("Bad request: Missing service Name")?, ask.pretty());
    let text = ask.params.get("format") == Some("text");
    local(move |local, _| {
        if let Err(denied) = local.authorizer().require(Resource::Service.read(&name)) {
            return denied.into();
        }
        let named = local.services().filter(|service| service.name == name);
        let found: Vec<_> = named.map(|service| health(local, service)).collect();
        let Some((code, status, _)) =
            found.iter().max_by_key(|(code, status, _)| (*code, *status == "maintenance"))
        else {
            return told(text, pretty, 404, &format!("ServiceName {name} Not Found"), &json!([]));
        };
        let values: Vec<&Value> = found.iter().map(|(.., value)| value).collect();
        told(text, pretty, *code, status, &json!(values))
    })
}

pub(super) fn members(ask: &mut Ask<'_>) -> Outcome {
    if ask.params.get("segment").is_some_and(|segment| !matches!(segment, "" | "_all")) {
        return Err(Response::text(
            500,
            "Network segments are not supported in this version of Consul",
        ));
    }
    let wan = switch(ask, "wan");
    filter(ask, &schema::MEMBER)?;
    ask.agent(match ask.given("filter") {
        Some(filter) => AgentRequest::FilteredMembers { wan, filter },
        None => AgentRequest::Members { wan },
    })
}

/// The members that pass the filter of [`AgentRequest::FilteredMembers`].
///
/// # Errors
/// The filter is invalid, or costs too much.
pub fn filter_members(members: Vec<Value>, filter: &str) -> Result<Vec<Value>, Response> {
    let filter =
        Filter::parse(filter, &schema::MEMBER).map_err(|error| Response::text(400, error))?;
    let mut budget = Budget::default();
    let passing = members
        .into_iter()
        .map(|it| filter.passes_within(&it, &mut budget).map(|passes| passes.then_some(it)));
    passing
        .filter_map(Result::transpose)
        .collect::<Result<_, _>>()
        .map_err(|error| Response::text(400, error.to_string()))
}

pub(super) fn join(ask: &mut Ask<'_>) -> Outcome {
    ask.agent(AgentRequest::Join { address: ask.name(), wan: switch(ask, "wan") })
}

pub(super) fn force_leave(ask: &mut Ask<'_>) -> Outcome {
    let (node, prune) = (ask.name(), switch(ask, "prune"));
    ask.agent(if switch(ask, "wan") {
        AgentRequest::ForceLeaveWan { node, prune }
    } else {
        AgentRequest::ForceLeave { node, prune }
    })
}

pub(super) fn why(ask: &mut Ask<'_>) -> Outcome {
    let at = ask.params.get("at").map(str::to_owned).unwrap_or_default();
    ask.agent(AgentRequest::Why { node: ask.name(), at, wan: switch(ask, "wan") })
}

pub(super) fn monitor(ask: &mut Ask<'_>) -> Outcome {
    let level =
        ask.params.get("loglevel").filter(|level| !level.is_empty()).unwrap_or("info").to_owned();
    ask.agent(AgentRequest::Monitor { level, json: switch(ask, "logjson") })
}

pub(super) fn metrics(ask: &mut Ask<'_>) -> Outcome {
    ask.agent(AgentRequest::Metrics { prometheus: ask.params.get("format") == Some("prometheus") })
}

/// An event with the request's filters.
fn event(ask: &Ask<'_>, name: String) -> Result<Event, Response> {
    let text = |key: &str| ask.params.get(key).unwrap_or_default().to_owned();
    let event = Event {
        name,
        payload: ask.body.clone(),
        node: text("node"),
        service: text("service"),
        tag: text("tag"),
    };
    if !event.tag.is_empty() && event.service.is_empty() {
        return Err(Response::text(400, "Cannot provide tag filter without service filter"));
    }
    for (what, expression) in
        [("node", &event.node), ("service", &event.service), ("tag", &event.tag)]
    {
        if let Err(error) = uwasa_core::pattern::TagPattern::new(expression) {
            return Err(Response::text(400, format!("Invalid {what} filter: {error}")));
        }
    }
    Ok(event)
}

/// Formats a list of errors as Consul does.
#[must_use]
pub fn listed(errors: &[String]) -> String {
    let word = if errors.len() == 1 { "error" } else { "errors" };
    let lines: String = errors.iter().map(|error| format!("\n\t* {error}")).collect();
    format!("{} {word} occurred:{lines}\n\n", errors.len())
}

pub(super) fn fire(ask: &mut Ask<'_>) -> Outcome {
    let event = event(ask, ask.name_or("Missing name")?)?;
    let Event { name, payload, node, service, tag } = &event;
    if name == Event::CLAIM {
        let text =
            format!("The event name {name:?} is reserved: run consul operator claim-clients");
        return Err(Response::text(400, text));
    }
    let size = name.len() + payload.len() + node.len() + service.len() + tag.len();
    if size >= EVENT_BYTES_MAX {
        let what = format!(
            "user event exceeds configured limit of {EVENT_BYTES_MAX} bytes before encoding"
        );
        let text = format!("error broadcasting event to segment \"\": {what}");
        return Err(Response::text(500, listed(&[text])));
    }
    ask.agent_in_dc(AgentRequest::Fire(event))
}

pub(super) fn events(ask: &mut Ask<'_>) -> Outcome {
    // Only `name` selects here: clients also send the filters of `fire`, which Consul ignores.
    let name = ask.params.get("name").unwrap_or_default().to_owned();
    let (index, wait) = ask.blocking()?;
    ask.agent(AgentRequest::Events { name, index, wait })
}

pub(super) fn keyring(ask: &mut Ask<'_>) -> Outcome {
    let body = ask.value().unwrap_or_default();
    let key = body.get("Key").or_else(|| body.get("key")).and_then(Value::as_str);
    let key = key.unwrap_or_default().to_owned();
    let is_local = switch(ask, "local-only");
    if is_local && ask.method != "GET" {
        return Err(Response::text(
            400,
            "Bad request: ?local-only is for GET: a key changes in all pools",
        ));
    }
    ask.agent(match ask.method {
        "GET" if is_local => AgentRequest::ListLocalKeys,
        "GET" => AgentRequest::ListKeys,
        "POST" => AgentRequest::InstallKey(key),
        "PUT" => AgentRequest::UseKey(key),
        _ => AgentRequest::RemoveKey(key),
    })
}

pub(super) fn snapshot(ask: &mut Ask<'_>) -> Outcome {
    ask.agent_in_dc(match ask.method {
        "GET" => AgentRequest::Save { stale: ask.params.has("stale") },
        _ => AgentRequest::Restore(ask.body.clone()),
    })
}
