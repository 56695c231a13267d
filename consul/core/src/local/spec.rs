//! Complete definitions of services and checks: [`ServiceDefinition`] and [`LocalCheckDefinition`] with the options that those lack.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Probe;
use super::definition::{
    CheckKind, LocalCheckDefinition, ServiceDefinition, check_service, read_service,
};
use crate::acl::Secret;
use crate::entry::{Listeners, Mesh, Service};
use crate::fields::{Fields, Style, whole};
use crate::proxy::Normalizer;

/// What a [`CheckKind::Tcp`] check speaks once it is connected.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub enum Protocol {
    /// No protocol: the check only connects.
    #[default]
    None,
    /// The gRPC health checking protocol. The address may end in `/SERVICE`.
    Grpc,
    /// HTTP/2: the server must answer a ping.
    H2Ping,
}

/// Options of HTTP, TCP and gRPC checks.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckOptions {
    /// What is spoken on a TCP connection.
    pub protocol: Protocol,
    /// A TCP or gRPC check connects with TLS.
    pub use_tls: bool,
    /// A TCP or gRPC check accepts any certificate.
    pub tls_skip_verify: bool,
    /// The name to ask for and to verify; empty: the host of the address.
    pub tls_server_name: String,
    /// An HTTP check judges the first response, also if it is a redirect.
    pub disable_redirects: bool,
    /// The ACL token with which it is synced; empty: that of its service, or the agent's default token.
    #[serde(skip_serializing_if = "Secret::is_empty")]
    pub token: Secret,
    /// A caller without a token has registered it, so it does not get that of its service.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_default_token: bool,
    /// An alias that came with its service. It reads with its own token, and is synced with the service's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) syncs_with_service: bool,
}

/// The complete definition of a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckSpec {
    /// Identity, kind and timing.
    pub definition: LocalCheckDefinition,
    /// Protocol and TLS.
    pub options: CheckOptions,
    /// `output_max_size`, if it was given.
    output_max: Option<usize>,
    /// Keys of further kinds of check, of which only one can run.
    overridden: Vec<&'static str>,
}

impl From<LocalCheckDefinition> for CheckSpec {
    fn from(definition: LocalCheckDefinition) -> Self {
        Self::new(definition, CheckOptions::default())
    }
}

/// Keys that each select a kind of check, in order of precedence.
const KINDS: [&str; 9] =
    ["args", "script_args", "http", "tcp", "udp", "grpc", "h2ping", "alias_node", "alias_service"];

/// Keys that clients send empty, and what to do instead of setting them.
const UNSUPPORTED_IN_CHECK: [(&str, &str); 2] = [
    ("docker_container_id", "use 'args' with \"docker\", \"exec\""),
    ("os_service", "use 'args' with \"systemctl\", \"is-active\""),
];

/// Whether a value is what clients write for a field that the user did not set.
pub(super) fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Bool(true) => false,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(values) => values.is_empty(),
        Value::Object(fields) => fields.values().all(|it| !it.is_object() && is_unset(it)),
    }
}

fn refuse_if_set(fields: &mut Fields, unsupported: &[(&str, &str)]) {
    for (name, remedy) in unsupported {
        if fields.take(name).is_some_and(|value| !is_unset(&value)) {
            fields.wrong(name, &format!("is not supported: {remedy}"));
        }
    }
}

fn refuse_tenancy(fields: &mut Fields) {
    for name in ["namespace", "partition"] {
        let value = fields.text_or_empty(name);
        // Consul refuses the default one in requests too.
        if !value.is_empty() && (value != "default" || fields.style() == Style::Request) {
            fields.wrong(name, &format!("is not supported: there are no {name}s"));
        }
    }
}

impl CheckSpec {
    pub(super) fn new(definition: LocalCheckDefinition, options: CheckOptions) -> Self {
        Self {
            output_max: Some(definition.output_max),
            definition,
            options,
            overridden: Vec::new(),
        }
    }

    /// Reads a check that is not part of a service. Its id defaults to its name.
    pub fn read_standalone(fields: &mut Fields) -> Self {
        let mut spec = Self::read(fields);
        if spec.definition.id.is_empty() {
            spec.definition.id.clone_from(&spec.definition.name);
        }
        spec
    }

    pub(super) fn read(fields: &mut Fields) -> Self {
        let is_set = |name: &&str| fields.peek(name).is_some_and(|value| !is_unset(value));
        let mut kinds: Vec<&'static str> = KINDS.into_iter().filter(is_set).collect();
        kinds.dedup_by_key(|name| name.split('_').next());
        let output_max = fields.peek("output_max_size").and_then(whole);
        let output_max =
            output_max.and_then(|max| usize::try_from(max).ok()).filter(|max| *max > 0);
        let skip_verify = fields.peek("tls_skip_verify") == Some(&Value::Bool(true));
        let mut definition = LocalCheckDefinition::read(fields);
        let (args, grpc) = (fields.texts("script_args"), fields.text_or_empty("grpc"));
        let mut switch = |name| fields.boolean(name).unwrap_or(false);
        let (grpc_tls, tcp_tls) = (switch("grpc_use_tls"), switch("tcp_use_tls"));
        let disable_redirects = switch("disable_redirects");
        let (h2ping, h2ping_tls) =
            (fields.text_or_empty("h2ping"), fields.boolean("h2ping_use_tls"));
        let tls_server_name = fields.text_or_empty("tls_server_name");
        let mut options = CheckOptions { tls_server_name, ..CheckOptions::default() };
        match kinds.first().copied() {
            Some("script_args") => definition.way = CheckKind::Script { args },
            Some("http") => options.disable_redirects = disable_redirects,
            Some("tcp") => options.use_tls = tcp_tls,
            Some("grpc") => {
                definition.way = Probe::Grpc(&grpc).encode(&mut options);
                options.use_tls = grpc_tls;
            }
            Some("h2ping") => {
                definition.way = Probe::H2Ping(&h2ping).encode(&mut options);
                options.use_tls = h2ping_tls.unwrap_or(true);
            }
            _ => {}
        }
        options.tls_skip_verify = options.use_tls && skip_verify;
        refuse_if_set(fields, &UNSUPPORTED_IN_CHECK);
        options.token = fields.text_or_empty("token").into();
        // It only qualifies Docker checks, which are refused above.
        fields.take("shell");
        refuse_tenancy(fields);
        if !kinds.is_empty() && definition.ttl > 0 {
            kinds.push("ttl");
        }
        let overridden = kinds.into_iter().skip(1).collect();
        Self { definition, options, output_max, overridden }
    }

    /// Whether no field is set. Clients send such a check for a service that has none.
    pub(super) fn is_empty(&self) -> bool {
        let LocalCheckDefinition { id, name, notes, service_id, status, way, .. } =
            &self.definition;
        let LocalCheckDefinition { interval, timeout, ttl, deregister_after, .. } = self.definition;
        *way == CheckKind::Ttl
            && [id, name, notes, service_id, status].iter().all(|text| text.is_empty())
            && [interval, timeout, ttl, deregister_after] == [0; 4]
    }

    /// Whether it runs a program.
    #[must_use]
    pub fn is_script(&self) -> bool {
        matches!(self.definition.way, CheckKind::Script { .. })
    }

    /// Applies the agent's `check_output_max_size`, which is both default and limit.
    pub fn limit_output(&mut self, bytes: usize) {
        self.definition.output_max = self.output_max.unwrap_or(bytes).min(bytes);
        self.output_max = Some(self.definition.output_max);
    }

    /// A message if the definition names several kinds of check, of which only the first runs.
    #[must_use]
    pub fn conflict(&self) -> Option<String> {
        let (id, kind) = (&self.definition.id, self.kind());
        self.overridden.first().map(|key| {
            format!("check {id:?} is of type {kind}, so '{key}' has no effect: define one check for each type")
        })
    }
}

/// Further fields of a service. The catalog stores all but the token.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceOptions {
    /// `Kind`; empty for an ordinary service.
    pub kind: String,
    /// `Proxy`.
    pub proxy: Option<Map<String, Value>>,
    /// The ACL token with which it is synced; empty: the agent's default token.
    #[serde(skip_serializing_if = "Secret::is_empty")]
    pub token: Secret,
    /// Without the mesh fields, which stand beside them here.
    #[serde(skip_serializing_if = "Listeners::is_empty")]
    pub(crate) listeners: Listeners,
    /// `Connect.Native`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_native: bool,
}

impl ServiceOptions {
    /// The mesh fields as the catalog stores them.
    pub(super) fn mesh(&self) -> Option<Box<Mesh>> {
        // Records of earlier releases have the proxy as it was written.
        let proxy = self.proxy.clone().and_then(|it| Normalizer::all_fields().run(it.into()));
        Mesh::new(&self.kind, proxy, self.is_native)
    }
}

/// The complete definition of a service and its checks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceSpec {
    /// The service.
    pub service: Service,
    /// Its further fields.
    pub options: ServiceOptions,
    /// The service's checks, with their ids filled in.
    pub checks: Vec<CheckSpec>,
}

impl From<ServiceDefinition> for ServiceSpec {
    fn from(ServiceDefinition { service, checks }: ServiceDefinition) -> Self {
        let checks = checks.into_iter().map(CheckSpec::from).collect();
        Self { service, options: ServiceOptions::default(), checks }
    }
}

impl ServiceSpec {
    /// Reads a service. Errors in single fields are collected in `fields`; [`Self::check`] validates the whole.
    pub fn read(fields: &mut Fields) -> Self {
        let (kind, token) = (fields.text_or_empty("kind"), fields.text_or_empty("token").into());
        let mut options = ServiceOptions { kind, token, ..ServiceOptions::default() };
        refuse_tenancy(fields);
        refuse_if_set(fields, &[("locality", "use 'meta'")]);
        (options.proxy, options.is_native) = super::read_mesh(fields);
        let upstreams =
            options.proxy.as_mut().and_then(|it| it.get_mut("Upstreams")?.as_array_mut());
        // As in Consul, only an agent fills in this default.
        for upstream in upstreams.into_iter().flatten().filter_map(Value::as_object_mut) {
            upstream.entry("DestinationType").or_insert_with(|| "service".into());
        }
        let (service, listeners, checks) = read_service(fields, CheckSpec::read);
        Self { service, options: ServiceOptions { listeners, ..options }, checks }
    }

    /// Validates the service, and raises the durations of its checks to their minimums.
    ///
    /// # Errors
    /// A message that says what is invalid.
    pub fn check(&mut self) -> Result<(), String> {
        check_service(&self.service, self.checks.iter_mut().map(|check| &mut check.definition))
    }
}
