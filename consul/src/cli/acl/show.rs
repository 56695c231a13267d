//! Prints ACL objects in Consul's layout, from which scripts cut fields.

use serde_json::Value;
use uwasa_agent::go::base64;

use super::{AclError, Kind};
use crate::cli::call::Call;
use crate::console::{one_line, say};

pub(super) struct Printer {
    pub(super) is_json: bool,
    has_meta: bool,
}

/// A value as one line.
pub(super) fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => one_line(text).into_owned(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

/// The API's times are in UTC; this is how Go prints them.
fn go_time(value: &Value) -> String {
    plain(value).replace('T', " ").replace('Z', " +0000 UTC")
}

fn template_link(link: &Value) -> String {
    let variables = link["TemplateVariables"].as_object();
    let name = variables.and_then(|all| all.get("Name").or_else(|| all.get("name")));
    let name = name.map(|it| format!("\n      Name: {}", plain(it))).unwrap_or_default();
    let datacenters = link.get("Datacenters").map_or_else(|| "all".to_owned(), plain);
    format!("   {}{name}\n      Datacenters: {datacenters}", plain(&link["TemplateName"]))
}

fn links(object: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for (field, title) in [
        ("Policies", "Policies:"),
        ("Roles", "Roles:"),
        ("ServiceIdentities", "Service Identities:"),
        ("NodeIdentities", "Node Identities:"),
        ("TemplatedPolicies", "Templated Policies:"),
    ] {
        let Some(links) = object[field].as_array() else { continue };
        lines.push(title.to_owned());
        lines.extend(links.iter().map(|link| {
            let of = |field: &str| plain(&link[field]);
            match field {
                "ServiceIdentities" if link["Datacenters"].is_null() => {
                    format!("   {} (Datacenters: all)", of("ServiceName"))
                }
                "ServiceIdentities" => {
                    format!("   {} (Datacenters: {})", of("ServiceName"), of("Datacenters"))
                }
                "NodeIdentities" => {
                    format!("   {} (Datacenter: {})", of("NodeName"), of("Datacenter"))
                }
                "TemplatedPolicies" => template_link(link),
                _ => format!("   {} - {}", of("ID"), of("Name")),
            }
        }));
    }
    lines
}

impl Printer {
    pub(super) fn new(call: &Call, has_meta: bool) -> Result<Self, AclError> {
        match call.text("format") {
            format @ ("pretty" | "json") => Ok(Self { is_json: format == "json", has_meta }),
            other => Err(AclError::Format(other.to_owned())),
        }
    }

    /// The lines of an object. In a list, the name of a policy or role is its title.
    fn lines(&self, kind: Kind, object: &Value, is_listed: bool) -> Vec<String> {
        let fields: &[&str] = match kind {
            Kind::Token => &["AccessorID", "SecretID", "Description", "Local"],
            Kind::Policy => &["ID", "Name", "Description", "Datacenters"],
            Kind::Role => &["ID", "Name", "Description"],
            Kind::AuthMethod | Kind::BindingRule => {
                return super::logins::lines(kind, object, is_listed, self.has_meta);
            }
        };
        let fields =
            fields.iter().filter(|field| !is_listed || !matches!(**field, "Name" | "SecretID"));
        let mut rows: Vec<(&str, String)> =
            fields.map(|field| (*field, plain(&object[field]))).collect();
        rows.extend(object.get("AuthMethod").map(|it| ("Auth Method", plain(it))));
        for (label, field) in [("Create Time", "CreateTime"), ("Expiration Time", "ExpirationTime")]
        {
            rows.extend(object.get(field).map(|time| (label, go_time(time))));
        }
        if self.has_meta {
            let hash = base64::decode(&plain(&object["Hash"])).unwrap_or_default();
            rows.push((
                "Hash",
                hash.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat(),
            ));
            rows.extend([
                ("Create Index", plain(&object["CreateIndex"])),
                ("Modify Index", plain(&object["ModifyIndex"])),
            ]);
        }
        let width = if kind == Kind::Token { 18 } else { 14 };
        let rows = rows
            .into_iter()
            .map(|(label, value)| format!("{:<width$}{value}", format!("{label}:")));
        let mut lines: Vec<String> = rows.chain(links(object)).collect();
        if is_listed && kind != Kind::Token {
            lines.iter_mut().for_each(|line| line.insert_str(0, "   "));
            lines.insert(0, format!("{}:", plain(&object["Name"])));
        }
        lines.extend(object["Rules"].as_str().map(|rules| format!("Rules:\n{rules}")));
        lines
    }

    pub(super) fn one(&self, kind: Kind, object: &Value) {
        say(&if self.is_json {
            format!("{object:#}")
        } else {
            // Consul prints no blank line after an auth method.
            let end = if kind == Kind::AuthMethod { "" } else { "\n" };
            self.lines(kind, object, false).join("\n") + end
        });
    }

    /// A token that was read with `?expanded`.
    pub(super) fn expanded(&self, token: &Value) {
        self.one(Kind::Token, token);
        if self.is_json {
            return;
        }
        for (kind, field) in [(Kind::Role, "ExpandedRoles"), (Kind::Policy, "ExpandedPolicies")] {
            for object in token[field].as_array().into_iter().flatten() {
                say(&format!("{kind:?} {}\n", self.lines(kind, object, true).join("\n")));
            }
        }
        for (label, field) in [
            ("Resolved By:", "ResolvedByAgent"),
            ("Default Policy:", "AgentACLDefaultPolicy"),
            ("Down Policy:", "AgentACLDownPolicy"),
        ] {
            say(&format!("{label:<18}{}", plain(&token[field])));
        }
    }

    pub(super) fn many(&self, kind: Kind, objects: &[Value]) {
        if self.is_json {
            return say(&format!("{:#}", Value::from(objects)));
        }
        let blocks: Vec<_> =
            objects.iter().map(|object| self.lines(kind, object, true).join("\n")).collect();
        if !blocks.is_empty() {
            say(&(blocks.join(if kind == Kind::Token { "\n\n" } else { "\n" }) + "\n"));
        }
    }
}
