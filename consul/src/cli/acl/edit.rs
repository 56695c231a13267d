//! Creates and updates ACL objects from flags.

use serde_json::{Value, json};

use super::show::Printer;
use super::{AclError, Kind, template};
use crate::cli::call::{Call, CommandResult};
use crate::cli::error::CliError;
use crate::cli::text;

/// A list of links: its field, its flags, and the flag of `token update` that adds to it instead of replacing it.
const LINKS: [(&str, &[&str], &str); 4] = [
    ("Policies", &["policy-id", "policy-name"], "merge-policies"),
    ("Roles", &["role-id", "role-name"], "merge-roles"),
    ("ServiceIdentities", &["service-identity"], "merge-service-identities"),
    ("NodeIdentities", &["node-identity"], "merge-node-identities"),
];

fn link(call: &Call, flag: &str, value: &str) -> Result<Value, AclError> {
    Ok(match (flag, value.split_once(':')) {
        ("policy-id", _) => json!({"ID": Kind::Policy.complete(call, value)?}),
        ("role-id", _) => json!({"ID": Kind::Role.complete(call, value)?}),
        ("service-identity", None) => json!({"ServiceName": value}),
        ("service-identity", Some((name, list))) => {
            json!({"ServiceName": name, "Datacenters": list.split(',').collect::<Vec<_>>()})
        }
        ("node-identity", Some((name, datacenter))) => {
            json!({"NodeName": name, "Datacenter": datacenter})
        }
        ("node-identity", None) => return Err(AclError::NodeIdentity(value.to_owned())),
        _ => json!({"Name": value}),
    })
}

/// Adds the links of the flags that begin with `prefix`. Returns whether there are any.
fn add_links(call: &Call, kind: Kind, prefix: &str, object: &mut Value) -> Result<bool, AclError> {
    let mut has_links = false;
    for (field, flags, _) in
        LINKS.into_iter().filter(|(field, ..)| kind == Kind::Token || *field != "Roles")
    {
        let mut links = object[field].as_array().cloned().unwrap_or_default();
        for flag in flags {
            for value in call.list(&format!("{prefix}{flag}")) {
                links.push(link(call, flag, value)?);
                has_links = true;
            }
        }
        object[field] = links.into();
    }
    Ok(has_links)
}

/// Sets the fields whose flags are given. Returns whether they link to anything.
fn fill(call: &Call, kind: Kind, object: &mut Value) -> Result<bool, CliError> {
    if call.has("description") {
        object["Description"] = call.text("description").into();
    }
    if kind != Kind::Token && call.has("name") {
        object["Name"] = call.text("name").into();
    }
    if kind != Kind::Policy {
        return Ok(add_links(call, kind, "", object)?);
    }
    if call.has("rules") {
        object["Rules"] = text::decoded(call.text("rules"))?.into();
    }
    if call.has("valid-datacenter") {
        object["Datacenters"] = call.list("valid-datacenter").into();
    }
    Ok(false)
}

pub(in crate::cli) fn create(call: &Call, kind: Kind) -> CommandResult {
    let printer = Printer::new(call, call.is("meta"))?;
    if kind != Kind::Token && call.text("name").is_empty() {
        return Err(AclError::NoName.into());
    }
    let mut object = json!({});
    if kind == Kind::Token {
        object = json!({
            "AccessorID": call.text("accessor"), "SecretID": call.text("secret"), "Local": call.is("local"),
            "ExpirationTTL": call.number("expires-ttl").unwrap_or(0),
        });
    }
    let has_templates =
        kind != Kind::Policy && template::add(call, "templated-policy", &mut object)?;
    if !fill(call, kind, &mut object)? && !has_templates && kind != Kind::Policy {
        return Err(AclError::NoLinks(kind).into());
    }
    printer.one(kind, &kind.request(call, ("create new", "PUT"), "", Some(&object))?);
    Ok(0)
}

pub(in crate::cli) fn update(call: &Call, kind: Kind) -> CommandResult {
    let printer = Printer::new(call, call.is("meta"))?;
    let mut object = kind.find(call)?;
    let rest = format!("/{}", object[kind.id_field()].as_str().unwrap_or_default());
    if kind == Kind::Token {
        for (field, flags, merge) in LINKS {
            let names = |prefix: &str| flags.iter().any(|it| call.has(&format!("{prefix}{it}")));
            let is_replaced = names("") || call.is("no-merge") && !names("append-");
            if is_replaced && !call.is(merge) {
                object[field] = json!([]);
            }
        }
        add_links(call, kind, "append-", &mut object)?;
    } else if call.is("no-merge") {
        object = json!({"Name": object["Name"]});
    }
    if kind != Kind::Policy {
        template::update(call, &mut object)?;
    }
    fill(call, kind, &mut object)?;
    printer.one(kind, &kind.request(call, ("update", "PUT"), &rest, Some(&object))?);
    Ok(0)
}

pub(in crate::cli) fn clone(call: &Call) -> CommandResult {
    let (printer, kind) = (Printer::new(call, call.is("meta"))?, Kind::Token);
    let rest = format!("/{}/clone", kind.given_id(call)?.ok_or(AclError::NoId)?);
    let body = json!({"Description": call.text("description")});
    printer.one(kind, &kind.request(call, ("clone", "PUT"), &rest, Some(&body))?);
    Ok(0)
}
