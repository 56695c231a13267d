//! Service and check definitions, from configuration files and the agent API.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::spec::CheckSpec;
use crate::entry::{Address, CRITICAL, Listeners, PASSING, Service, WARNING, Weights, check_meta};
use crate::fields::{Fields, Style};

const SECOND: i64 = 1_000_000_000;
/// Shorter intervals are raised to this.
const INTERVAL_MIN: i64 = SECOND;
/// The least `deregister_critical_service_after`.
const DEREGISTER_MIN: i64 = 60 * SECOND;
/// Largest weight: SRV records have 16 bits for it.
const WEIGHT_MAX: i64 = 65_535;
/// The default limit of a check's output, in bytes.
pub const OUTPUT_MAX: usize = 4_096;

/// The kind of a check, with its target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CheckKind {
    /// The application reports the status before a TTL expires.
    Ttl,
    /// Runs a program.
    Script {
        /// The program and its arguments.
        args: Vec<String>,
    },
    /// Sends an HTTP request.
    Http {
        /// The URL.
        url: String,
        /// The method; empty: GET.
        method: String,
        /// The request headers.
        header: BTreeMap<String, Vec<String>>,
        /// The request body.
        body: String,
        /// Accepts any server certificate.
        tls_skip_verify: bool,
    },
    /// Opens a TCP connection to this address.
    Tcp(String),
    /// Sends a UDP datagram to this address.
    Udp(String),
    /// Mirrors the checks of another service or node.
    Alias {
        /// The node; empty: this one.
        node: String,
        /// The service; empty: the node itself.
        service: String,
    },
}

impl CheckKind {
    /// The check's `Type` in the HTTP API.
    #[must_use]
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Ttl => "ttl",
            Self::Script { .. } => "script",
            Self::Http { .. } => "http",
            Self::Tcp(_) => "tcp",
            Self::Udp(_) => "udp",
            Self::Alias { .. } => "alias",
        }
    }
}

/// The definition of a check that this agent runs. Durations are in nanoseconds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LocalCheckDefinition {
    /// The check id, unique on this node.
    pub id: String,
    /// The display name.
    pub name: String,
    /// Free-form notes for operators.
    pub notes: String,
    /// The id of the checked service; empty for a node check.
    pub service_id: String,
    /// The initial status; empty: critical.
    pub status: String,
    /// The kind and target.
    pub way: CheckKind,
    /// The time between runs.
    pub interval: i64,
    /// The timeout of a run; 0: the default.
    pub timeout: i64,
    /// The longest time between two updates of a TTL check.
    pub ttl: i64,
    /// Consecutive successes needed to become passing.
    pub success_before_passing: i64,
    /// Consecutive failures needed to become critical.
    pub failures_before_critical: i64,
    /// Consecutive failures needed to become warning.
    pub failures_before_warning: i64,
    /// Deregisters the service after the check was critical for this long; 0: never.
    pub deregister_after: i64,
    /// The limit of the stored output, in bytes.
    pub output_max: usize,
}

impl LocalCheckDefinition {
    /// Reads a check. Errors in single fields are collected in `fields`; [`Self::check`] validates the whole.
    pub fn read(fields: &mut Fields) -> Self {
        let text = Fields::text_or_empty;
        let (args, http, tcp, udp) =
            (fields.texts("args"), text(fields, "http"), text(fields, "tcp"), text(fields, "udp"));
        let (alias_node, alias_service) =
            (text(fields, "alias_node"), text(fields, "alias_service"));
        let (method, body) = (text(fields, "method"), text(fields, "body"));
        let header = fields.lists("header");
        let tls_skip_verify = fields.boolean("tls_skip_verify").unwrap_or(false);
        let way = if !args.is_empty() {
            CheckKind::Script { args }
        } else if !http.is_empty() {
            CheckKind::Http { url: http, method, header, body, tls_skip_verify }
        } else if !tcp.is_empty() {
            CheckKind::Tcp(tcp)
        } else if !udp.is_empty() {
            CheckKind::Udp(udp)
        } else if alias_node.is_empty() && alias_service.is_empty() {
            CheckKind::Ttl
        } else {
            CheckKind::Alias { node: alias_node, service: alias_service }
        };
        let output_max = fields.integer("output_max_size").unwrap_or(0);
        if output_max < 0 {
            fields.wrong("output_max_size", "MaxOutputMaxSize must be positive");
        }
        let output_max =
            usize::try_from(output_max).ok().filter(|&max| max > 0).unwrap_or(OUTPUT_MAX);
        let duration = |fields: &mut Fields, name: &str| fields.duration(name).unwrap_or(0);
        Self {
            id: text(fields, "id"),
            name: text(fields, "name"),
            notes: text(fields, "notes"),
            service_id: text(fields, "service_id"),
            status: text(fields, "status"),
            way,
            interval: duration(fields, "interval"),
            timeout: duration(fields, "timeout"),
            ttl: duration(fields, "ttl"),
            success_before_passing: fields.integer("success_before_passing").unwrap_or(0),
            failures_before_critical: fields.integer("failures_before_critical").unwrap_or(0),
            failures_before_warning: fields.integer("failures_before_warning").unwrap_or(0),
            deregister_after: duration(fields, "deregister_critical_service_after"),
            output_max: output_max.min(OUTPUT_MAX),
        }
    }

    /// Validates the definition, and raises durations to their minimums.
    ///
    /// # Errors
    /// A message that says what is invalid.
    pub fn check(&mut self) -> Result<(), String> {
        if self.interval > 0 && self.ttl > 0 {
            return Err("Interval and TTL cannot both be specified".to_owned());
        }
        match self.way {
            CheckKind::Ttl if self.ttl <= 0 => {
                return Err("TTL must be > 0 for TTL checks".to_owned());
            }
            CheckKind::Ttl | CheckKind::Alias { .. } => {}
            CheckKind::Script { .. }
            | CheckKind::Http { .. }
            | CheckKind::Tcp(_)
            | CheckKind::Udp(_)
                if self.interval <= 0 =>
            {
                return Err("Interval must be > 0 for Script, HTTP, or TCP checks".to_owned());
            }
            CheckKind::Script { .. }
            | CheckKind::Http { .. }
            | CheckKind::Tcp(_)
            | CheckKind::Udp(_) => {
                self.interval = self.interval.max(INTERVAL_MIN);
            }
        }
        if self.deregister_after > 0 {
            self.deregister_after = self.deregister_after.max(DEREGISTER_MIN);
        }
        Ok(())
    }

    /// Whether the initial status is valid.
    #[must_use]
    pub fn has_known_status(&self) -> bool {
        matches!(self.status.as_str(), "" | PASSING | WARNING | CRITICAL)
    }
}

/// The definition of a service with its checks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceDefinition {
    /// The service.
    pub service: Service,
    /// The service's checks, with their ids filled in.
    pub checks: Vec<LocalCheckDefinition>,
}

/// Reads the service fields that agent definitions and catalog registrations share.
pub(crate) fn service_of(fields: &mut Fields, id: String, name: String) -> Service {
    Service {
        id: if id.is_empty() { name.clone() } else { id },
        name,
        tags: fields.texts("tags"),
        address: fields.text_or_empty("address"),
        tagged_addresses: fields.inner_map("tagged_addresses", |address| Address {
            address: address.text_or_empty("address"),
            port: address.integer("port").unwrap_or(0),
        }),
        meta: fields.map("meta"),
        port: fields.integer("port").unwrap_or(0),
        weights: fields
            .inner("weights", |weights| Weights {
                passing: weights.integer("passing").unwrap_or(1),
                warning: weights.integer("warning").unwrap_or(1),
            })
            .unwrap_or_default(),
        enable_tag_override: fields.boolean("enable_tag_override").unwrap_or(false),
    }
}

/// Reads a service and, with `read_check`, its checks. Empty checks are left out.
pub(crate) fn read_service(
    fields: &mut Fields,
    read_check: fn(&mut Fields) -> CheckSpec,
) -> (Service, Listeners, Vec<CheckSpec>) {
    let (id, name) = (fields.text_or_empty("id"), fields.text_or_empty("name"));
    // Fields of the service mesh and of ACLs.
    for ignored in ["kind", "proxy", "connect", "token"] {
        fields.take(ignored);
    }
    let check = |check: &mut Fields| {
        let id = check.text("check_id").filter(|id| !id.is_empty());
        let mut spec = read_check(check);
        spec.definition.id = id.unwrap_or(spec.definition.id);
        spec
    };
    // Generated check ids are numbered in this order.
    let (one, mut checks) = (fields.inner("check", check), fields.inners("checks", check));
    let at = if fields.style() == Style::File { checks.len() } else { 0 };
    checks.splice(at..at, one);
    checks.retain(|check| !check.is_empty());
    let mut service = service_of(fields, id, name);
    let listeners = super::read_listeners(fields, &mut service);
    if let Ok(ip) = service.address.parse::<IpAddr>() {
        let tags = if ip.is_ipv4() { ["lan_ipv4", "wan_ipv4"] } else { ["lan_ipv6", "wan_ipv6"] };
        for tag in tags {
            let own = Address { address: service.address.clone(), port: service.port };
            service.tagged_addresses.entry(tag.to_owned()).or_insert(own);
        }
    }
    let several = checks.len() > 1;
    for (at, check) in checks.iter_mut().map(|check| &mut check.definition).enumerate() {
        if check.id.is_empty() {
            let number = if several { format!(":{}", at + 1) } else { String::new() };
            check.id = format!("service:{}{number}", service.id);
        }
        if check.name.is_empty() {
            check.name = format!("Service '{}' check", service.name);
        }
        check.service_id.clone_from(&service.id);
    }
    (service, listeners, checks)
}

/// Validates a service and its checks.
pub(crate) fn check_service<'a>(
    service: &Service,
    mut checks: impl Iterator<Item = &'a mut LocalCheckDefinition>,
) -> Result<(), String> {
    let Weights { passing, warning } = service.weights;
    for (name, weight, least) in [("Passing", passing, 1), ("Warning", warning, 0)] {
        if !(least..=WEIGHT_MAX).contains(&weight) {
            return Err(format!(
                "Invalid Weights: {name} must be between {least} and {WEIGHT_MAX}, not {weight}"
            ));
        }
    }
    check_meta(&service.meta).map_err(|error| format!("Invalid Service Meta: {error}"))?;
    checks
        .try_for_each(LocalCheckDefinition::check)
        .map_err(|error| format!("Invalid check: {error}"))
}
