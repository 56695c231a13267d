//! The services and checks that Consul's agent has stored in its data directory, as records of the local state.

use std::collections::BTreeMap;

use super::{
    CheckKind, CheckOptions, Item, LocalCheckDefinition, OUTPUT_MAX, Probe, Protocol, Record,
    ServiceOptions,
};
use crate::entry::{CRITICAL, Check};
use crate::store::restore::consul::object::{Cause, Object, decode};
use crate::store::restore::consul::rows;

/// A check that cannot run here stays as a TTL check of a day, which nobody reports to.
const PLACEHOLDER_TTL: i64 = 86_400_000_000_000;

/// Why one of Consul's files is not taken over as it is.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Problem(Kind);

#[derive(Debug, thiserror::Error)]
enum Kind {
    #[error(
        "it is left out, because it is no JSON (line {0}): register its service or check again"
    )]
    Syntax(usize),
    #[error("it is left out, because {0}: register its service or check again")]
    Shape(#[from] Cause),
    #[error(
        "service {0:?} is a proxy or gateway, and stays only as plain data: there is no service mesh"
    )]
    Mesh(String),
    #[error(
        "check {0:?} is of a kind that cannot run here, and stays critical: register another check in its place"
    )]
    Unsupported(String),
}

/// Collects Consul's files: first those of services, then checks, then the states of checks.
#[derive(Default)]
pub struct Takeover {
    records: BTreeMap<Item, Record>,
}

fn parse<T>(file: &[u8], read: impl FnOnce(Object<'_>) -> T) -> Result<T, Problem> {
    let json: serde_json::Value =
        serde_json::from_slice(file).map_err(|error| Problem(Kind::Syntax(error.line())))?;
    let value = decode(&rmp_serde::to_vec(&json).unwrap_or_default()[..]);
    value.and_then(|(value, _)| Object::read(&value, read)).map_err(|cause| Problem(cause.into()))
}

impl Takeover {
    /// Takes a file of `services/`.
    ///
    /// # Errors
    /// The service is left out, or needs the service mesh.
    pub fn service(&mut self, file: &[u8]) -> Result<(), Problem> {
        let ((service, mut listeners), is_mesh, token) = parse(file, |file| {
            let service = file.object_or_empty("Service");
            (rows::service(service), rows::is_mesh(service), file.text("Token"))
        })?;
        let (id, mesh) = (service.id.clone(), listeners.mesh.take().unwrap_or_default());
        let (proxy, is_native) = (mesh.proxy(), mesh.is_native);
        let options =
            ServiceOptions { kind: mesh.kind, proxy, token: token.into(), listeners, is_native };
        self.records.insert(Item::Service(id.clone()), Record::of_service(service, options));
        if is_mesh { Err(Problem(Kind::Mesh(id))) } else { Ok(()) }
    }

    /// Takes a file of `checks/`.
    ///
    /// # Errors
    /// The check is left out, or cannot run.
    pub fn check(&mut self, file: &[u8]) -> Result<(), Problem> {
        let (mut definition, mut options, is_maintenance) = parse(file, |file| {
            let (check, how) =
                (rows::check(file.object_or_empty("Check")), file.object_or_empty("ChkType"));
            let (definition, options) = definition(check, how);
            let is_maintenance = definition.id == "_node_maintenance"
                || definition.id.starts_with("_service_maintenance:");
            (
                definition,
                CheckOptions { token: file.text("Token").into(), ..options },
                is_maintenance,
            )
        })?;
        let (id, can_run) = (definition.id.clone(), is_maintenance || definition.check().is_ok());
        if !can_run {
            // Without the check its service would count as healthy.
            (definition.way, options.protocol) = (CheckKind::Ttl, Protocol::None);
            (definition.interval, definition.ttl, definition.deregister_after) =
                (0, PLACEHOLDER_TTL, 0);
            CRITICAL.clone_into(&mut definition.status);
        }
        self.records
            .insert(Item::Check(id.clone()), Record::of_check(definition, options, is_maintenance));
        if can_run { Ok(()) } else { Err(Problem(Kind::Unsupported(id))) }
    }

    /// Takes a file of `checks/state/`, which may also be of a check in the configuration.
    ///
    /// # Errors
    /// The state is left out.
    pub fn check_state(&mut self, file: &[u8]) -> Result<(), Problem> {
        let (id, status, output, until) = parse(file, |it| {
            (it.text("CheckID"), it.text("Status"), it.text("Output"), it.natural("Expires"))
        })?;
        self.records
            .entry(Item::Check(id.clone()))
            .or_default()
            .set_state(id, status, output, until);
        Ok(())
    }

    /// The records to store.
    pub fn into_records(self) -> impl Iterator<Item = (Item, Record)> {
        self.records.into_iter()
    }
}

/// A check that has no known kind is a TTL check.
fn definition(check: Check, how: Object<'_>) -> (LocalCheckDefinition, CheckOptions) {
    let given = |name| Some(how.text(name)).filter(|text| !text.is_empty());
    let mut options =
        CheckOptions { tls_server_name: how.text("TLSServerName"), ..CheckOptions::default() };
    let [tcp, grpc, h2ping] = ["TCP", "GRPC", "H2PING"].map(given);
    let connections = [
        (tcp.as_deref().map(Probe::Tcp), "TCPUseTLS"),
        (grpc.as_deref().map(Probe::Grpc), "GRPCUseTLS"),
        (h2ping.as_deref().map(Probe::H2Ping), "H2PingUseTLS"),
    ];
    let (args, tls_skip_verify) = (how.texts("ScriptArgs"), how.is("TLSSkipVerify"));
    // The arguments of a Docker check must not run on the host.
    let way = if !args.is_empty() && given("DockerContainerID").is_none() {
        CheckKind::Script { args }
    } else if let Some(url) = given("HTTP") {
        options.disable_redirects = how.is("DisableRedirects");
        CheckKind::Http {
            url,
            method: how.text("Method"),
            header: how.list_map("Header"),
            body: how.text("Body"),
            tls_skip_verify,
        }
    } else if let Some((probe, tls)) =
        connections.into_iter().find_map(|(probe, tls)| Some((probe?, tls)))
    {
        (options.use_tls, options.tls_skip_verify) = (how.is(tls), how.is(tls) && tls_skip_verify);
        probe.encode(&mut options)
    } else if let Some(address) = given("UDP") {
        CheckKind::Udp(address)
    } else if given("AliasNode").or(given("AliasService")).is_some() {
        CheckKind::Alias { node: how.text("AliasNode"), service: how.text("AliasService") }
    } else {
        CheckKind::Ttl
    };
    let Check { id, name, status, notes, service_id, .. } = check;
    let definition = LocalCheckDefinition {
        id,
        name,
        notes,
        service_id,
        status,
        way,
        interval: how.integer("Interval"),
        timeout: how.integer("Timeout"),
        ttl: how.integer("TTL"),
        success_before_passing: how.integer("SuccessBeforePassing"),
        failures_before_critical: how.integer("FailuresBeforeCritical"),
        failures_before_warning: how.integer("FailuresBeforeWarning"),
        deregister_after: how.integer("DeregisterCriticalServiceAfter"),
        output_max: usize::try_from(how.integer("OutputMaxSize"))
            .ok()
            .filter(|max| *max > 0)
            .unwrap_or(OUTPUT_MAX),
    };
    (definition, options)
}
