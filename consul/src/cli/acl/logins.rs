//! `acl auth-method` and `acl binding-rule`.

use serde_json::{Value, json};

use super::show::{Printer, plain};
use super::{AclError, Kind};
use crate::cli::call::{Call, CommandResult};
use crate::cli::error::CliError;
use crate::cli::text;

/// The flags that set a text, each with its field.
const METHOD_TEXTS: [(&str, &str); 5] = [
    ("name", "Name"),
    ("type", "Type"),
    ("display-name", "DisplayName"),
    ("description", "Description"),
    ("token-locality", "TokenLocality"),
];
const RULE_TEXTS: [(&str, &str); 5] = [
    ("method", "AuthMethod"),
    ("description", "Description"),
    ("selector", "Selector"),
    ("bind-type", "BindType"),
    ("bind-name", "BindName"),
];

/// Sets the fields whose flags are given. An update has no flag for what cannot change.
fn fill(call: &Call, kind: Kind, object: &mut Value, fixed: &str) -> Result<(), CliError> {
    let texts = if kind == Kind::AuthMethod { METHOD_TEXTS } else { RULE_TEXTS };
    for (flag, field) in texts.into_iter().filter(|(flag, _)| *flag != fixed && call.has(flag)) {
        object[field] = call.text(flag).into();
    }
    if kind == Kind::BindingRule {
        if object["BindType"].is_null() {
            // The default of the flag, which an update that merges must not apply.
            object["BindType"] = call.text("bind-type").into();
        }
        if call.has("bind-vars") || object["BindType"] != "templated-policy" {
            let pairs = call.pairs("bind-vars")?;
            object["BindVars"] =
                if pairs.is_empty() { Value::Null } else { pairs.into_iter().collect() };
        }
        return Ok(());
    }
    if call.has("max-token-ttl") {
        object["MaxTokenTTL"] = call.number("max-token-ttl").into();
    }
    if call.has("config") {
        let parsed = serde_json::from_str(&text::decoded(call.text("config"))?);
        object["Config"] = parsed.map_err(AclError::Config)?;
    }
    Ok(())
}

fn require(call: &Call, flags: &[&'static str]) -> Result<(), AclError> {
    flags
        .iter()
        .find(|flag| call.text(flag).is_empty())
        .map_or(Ok(()), |flag| Err(AclError::Missing(flag)))
}

pub(in crate::cli) fn create(call: &Call, kind: Kind) -> CommandResult {
    let (printer, mut object) = (Printer::new(call, call.is("meta"))?, json!({}));
    let is_method = kind == Kind::AuthMethod;
    require(
        call,
        if is_method { &["type", "name", "config"] } else { &["method", "bind-type", "bind-name"] },
    )?;
    fill(call, kind, &mut object, "")?;
    printer.one(kind, &kind.request(call, ("create new", "PUT"), "", Some(&object))?);
    Ok(0)
}

pub(in crate::cli) fn update(call: &Call, kind: Kind) -> CommandResult {
    let (printer, mut object) = (Printer::new(call, call.is("meta"))?, kind.find(call)?);
    let (rest, is_method) =
        (format!("/{}", plain(&object[kind.id_field()])), kind == Kind::AuthMethod);
    if call.is("no-merge") {
        require(call, if is_method { &["config"] } else { &["bind-type", "bind-name"] })?;
        object = json!({});
    }
    fill(call, kind, &mut object, if is_method { "type" } else { "method" })?;
    if is_method {
        // The flag may have the name in another case.
        object["Name"] = rest[1..].into();
    }
    printer.one(kind, &kind.request(call, ("update", "PUT"), &rest, Some(&object))?);
    Ok(0)
}

pub(in crate::cli) fn delete(call: &Call, kind: Kind) -> CommandResult {
    let (title, id) = if kind == Kind::AuthMethod {
        require(call, &["name"])?;
        ("Auth method", call.text("name").to_owned())
    } else {
        ("Binding rule", kind.given_id(call)?.ok_or(AclError::NoId)?)
    };
    kind.delete(call, title, &id)
}

pub(in crate::cli) fn list_rules(call: &Call) -> CommandResult {
    let (printer, kind) = (Printer::new(call, call.is("meta"))?, Kind::BindingRule);
    let of = [("authmethod", call.text("method"))];
    let rules = call.api.get::<Vec<Value>>("/v1/acl/binding-rules", &of);
    printer.many(
        kind,
        &rules.map_err(|error| AclError::Request { action: "list every", kind, error })?,
    );
    Ok(0)
}

/// The lines of an auth method or a binding rule, in Consul's layout. In a list, its name or id is its title.
pub(super) fn lines(kind: Kind, object: &Value, is_listed: bool, has_meta: bool) -> Vec<String> {
    let fields: &[&str] = match kind {
        Kind::AuthMethod if is_listed => &["Type", "DisplayName", "Description"],
        Kind::AuthMethod => {
            &["Name", "Type", "DisplayName", "Description", "MaxTokenTTL", "TokenLocality"]
        }
        Kind::BindingRule | Kind::Token | Kind::Policy | Kind::Role => {
            &["ID", "AuthMethod", "Description", "BindType", "BindName", "Selector"]
                [usize::from(is_listed)..]
        }
    };
    let shown =
        fields.iter().filter(|field| **field == "Description" || object.get(field).is_some());
    let mut rows: Vec<_> = shown.map(|field| (*field, plain(&object[field]))).collect();
    rows.extend(
        object["BindVars"].get("Name").map(|it| ("BindVars", format!("Name={}", plain(it)))),
    );
    if has_meta {
        rows.push(("Create Index", plain(&object["CreateIndex"])));
        rows.push(("Modify Index", plain(&object["ModifyIndex"])));
    }
    let width = if kind == Kind::AuthMethod && !is_listed { 15 } else { 14 };
    let indent = if is_listed { "   " } else { "" };
    let title = is_listed.then(|| format!("{}:", plain(&object[kind.id_field()])));
    let rows = rows
        .into_iter()
        .map(|(label, value)| format!("{indent}{:<width$}{value}", format!("{label}:")));
    let config = object.get("Config").filter(|_| !is_listed).map(|it| format!("Config:\n{it:#}"));
    title.into_iter().chain(rows).chain(config).collect()
}
