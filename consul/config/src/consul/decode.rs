//! Decodes the object of one file into its settings.

use std::collections::BTreeSet;

use serde_json::Value;
use uwasa_agent_config::join::mentions_lookup;
use uwasa_consul_core::fields::{FieldError, Fields, Style};
use uwasa_consul_core::local::{CheckSpec, ServiceSpec};

use super::RawConfig;
use super::declare::{Type, key};
use super::keys::KEYS;

const SECOND: i64 = 1_000_000_000;
/// The one key with a dot in its own name.
const DOTTED: &str = "disable_compat_1.9";
/// Earlier releases took any content in these blocks, so an unknown key in them gets only a warning.
const LENIENT: [&str; 2] = ["autopilot.", "connect."];
/// The name of the list of those keys.
const UNKNOWN: &str = "unknown keys";

/// The top-level keys that hold definitions, and so are not in `KEYS`.
pub const DEFINITION_KEYS: [&str; 5] = ["service", "services", "check", "checks", "watches"];

/// Reads the settings of a file.
///
/// # Errors
/// All keys that are unknown or have an invalid value.
pub(super) fn decode(value: Value) -> Result<RawConfig, Vec<FieldError>> {
    let mut fields = Fields::open(Style::File, "", value).map_err(|error| vec![error])?;
    let mut raw = RawConfig::default();
    block(&mut fields, "", &mut raw);
    for (service, ttl) in raw.maps.get(key!("dns_config.service_ttl")).into_iter().flatten() {
        let name = format!("dns_config.service_ttl[{service:?}]");
        match uwasa_core::duration::parse(ttl).map(|nanos| u32::try_from(nanos / SECOND)) {
            Ok(Ok(seconds)) => drop(raw.service_ttl.insert(service.clone(), seconds)),
            Ok(Err(_)) => fields.wrong(&name, &format!("is out of range for a TTL: {ttl:?}")),
            Err(error) => fields.wrong(&name, &format!("is an invalid duration: {error}")),
        }
    }
    let mut read_service = |fields: &mut Fields| service(fields, &mut raw.ignored);
    raw.services.extend(fields.inner("service", &mut read_service));
    raw.services.extend(fields.inners("services", &mut read_service));
    raw.checks.extend(fields.inner("check", CheckSpec::read_standalone));
    raw.checks.extend(fields.inners("checks", CheckSpec::read_standalone));
    raw.watches = fields.list("watches").unwrap_or_default();
    fields.close()?;
    Ok(raw)
}

/// Reads the keys that begin with `prefix`, which is empty or ends in a dot.
fn block(fields: &mut Fields, prefix: &str, raw: &mut RawConfig) {
    let mut inner = BTreeSet::new();
    for &(name, kind, _) in KEYS {
        let Some(field) = name.strip_prefix(prefix) else { continue };
        match field.split_once('.') {
            Some((block, _)) if field != DOTTED => drop(inner.insert(block)),
            _ => value(fields, field, (name, kind), raw),
        }
    }
    for name in inner {
        fields.inner(name, |fields| block(fields, &format!("{prefix}{name}."), raw));
    }
    if LENIENT.contains(&prefix) {
        fields
            .take_rest()
            .into_iter()
            .for_each(|key| raw.lists.entry(UNKNOWN).or_default().push(key));
    }
}

impl RawConfig {
    /// The unknown keys that were skipped.
    pub fn unknown_keys(&self) -> &[String] {
        self.list(UNKNOWN)
    }
}

fn value(
    fields: &mut Fields,
    field: &str,
    (name, kind): (&'static str, Type),
    raw: &mut RawConfig,
) {
    match kind {
        Type::Text => raw.texts.extend(fields.text(field).map(|text| (name, text))),
        Type::Switch | Type::On => raw.switches.extend(fields.boolean(field).map(|is| (name, is))),
        Type::Duration => raw.durations.extend(fields.duration(field).map(|nanos| (name, nanos))),
        Type::Number => {
            let Some(number) = fields.integer(field) else { return };
            // A negative port switches a listener off.
            if name.starts_with("ports.") && number > 0 {
                check_port(fields, field, number);
            }
            raw.numbers.insert(name, number);
        }
        Type::Rate => {
            let Some(value) = fields.take(field) else { return };
            match value.as_f64() {
                Some(rate) => drop(raw.numbers.insert(name, thousandths(rate))),
                None => fields.misplaced(field, "expected a number", &format!(", got {value}")),
            }
        }
        Type::List if fields.peek(field).is_some_and(is_misplaced_lookup) => {
            fields.take(field);
            fields.wrong(field, "expected a list of strings");
        }
        Type::List => {
            let list = fields.texts(field);
            raw.lists.extend((!list.is_empty()).then_some((name, list)));
        }
        Type::Map => {
            let map = fields.map(field);
            raw.maps.extend((!map.is_empty()).then_some((name, map)));
        }
        Type::Block => raw.switches.extend(fields.take(field).map(|it| (name, has_content(&it)))),
        Type::Enabled => raw.switches.extend(fields.take(field).map(|it| (name, is_enabled(&it)))),
    }
}

/// The usual error would quote the value, with its credentials.
fn is_misplaced_lookup(value: &Value) -> bool {
    !value.as_array().is_some_and(|list| list.iter().all(Value::is_string))
        && mentions_lookup(&value.to_string())
}

fn has_content(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => true,
    }
}

fn is_enabled(value: &Value) -> bool {
    let Some(fields) = value.as_object() else { return has_content(value) };
    fields.iter().any(|(key, value)| key.eq_ignore_ascii_case("enabled") && *value != false)
}

fn check_port(fields: &mut Fields, field: &str, port: i64) {
    if u16::try_from(port).is_err() {
        fields.wrong(field, &format!("is an invalid port: expected 0 to 65535, got {port}"));
    }
}

/// Reads a service; its keys without effect are added to `ignored`.
fn service(fields: &mut Fields, ignored: &mut BTreeSet<&'static str>) -> ServiceSpec {
    for key in ["proxy", "connect", "locality"] {
        ignored.extend(fields.peek(key).filter(|it| has_content(it)).map(|_| key));
    }
    fields.take("locality");
    let spec = ServiceSpec::read(fields);
    let service = &spec.service;
    check_port(fields, "port", service.port);
    for (tag, address) in &service.tagged_addresses {
        // Some are copies of the service's own address.
        if address.port != service.port {
            check_port(fields, &format!("tagged_addresses.{tag}.port"), address.port);
        }
    }
    spec
}

/// Only 0 becomes 0, which has a meaning of its own.
#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn thousandths(rate: f64) -> i64 {
    if rate == 0.0 { 0 } else { (rate.abs() * 1_000.0).round().max(1.0).copysign(rate) as i64 }
}
