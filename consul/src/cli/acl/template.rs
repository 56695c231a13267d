//! `acl templated-policy`, and the flags that link to templated policies.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use uwasa_consul_core::syntax::{self, Entry, Node};

use super::show::{Printer, plain};
use super::{AclError, Kind};
use crate::cli::api::{parse, path};
use crate::cli::call::{Call, CommandResult};
use crate::cli::error::{CliError, Context as _};
use crate::cli::text;
use crate::console::say;

const FIELD: &str = "TemplatedPolicies";

/// The entries of each block that a node stands for; `None` if it has a scalar in the place of one.
fn blocks(node: &Node) -> Option<Vec<&[Entry]>> {
    match &node.kind {
        syntax::Kind::Scalar(_) => None,
        syntax::Kind::List(items) => {
            Some(items.iter().map(blocks).collect::<Option<Vec<_>>>()?.concat())
        }
        syntax::Kind::Object(entries) => Some(vec![entries]),
    }
}

fn link(template: &str, variables: &Map<String, Value>) -> Value {
    json!({"TemplateName": template, "TemplateVariables": variables})
}

/// Reads blocks such as `TemplatedPolicy "builtin/service" { Name = "web" }`.
fn links_of_file(root: &Node) -> Option<Vec<Value>> {
    let mut links = Vec::new();
    for outer in blocks(root)?.into_iter().flatten() {
        outer.key.eq_ignore_ascii_case("TemplatedPolicy").then_some(())?;
        for template in blocks(&outer.node)?.into_iter().flatten() {
            let mut all = blocks(&template.node)?;
            if all.is_empty() {
                all.push(&[]);
            }
            for variables in all {
                let variables = variables.iter().map(|it| (it.key.clone(), it.node.to_value()));
                links.push(link(&template.key, &variables.collect()));
            }
        }
    }
    Some(links)
}

/// The links that `-var`, a flag with a template's name and one with a file give.
fn links(call: &Call, name_flag: &str, file_flag: &str) -> Result<Vec<Value>, CliError> {
    let (mut links, mut variables) = (Vec::new(), Map::new());
    for pair in call.list("var") {
        let (name, value) =
            pair.split_once(':').ok_or_else(|| AclError::Variable(pair.to_owned()))?;
        if variables.insert(name.to_ascii_lowercase(), value.into()).is_some() {
            return Err(AclError::Variable(pair.to_owned()).into());
        }
    }
    match call.list(name_flag)[..] {
        [] | [""] if variables.is_empty() => {}
        [name] => links.push(link(name, &variables)),
        _ => return Err(AclError::OneTemplate(name_flag.to_owned(), file_flag.to_owned()).into()),
    }
    for file in call.list(file_flag) {
        let text = text::decoded(&format!("@{file}"))?;
        let root =
            syntax::hcl(&text).map_err(|error| AclError::TemplateSyntax(file.to_owned(), error))?;
        links.extend(links_of_file(&root).ok_or_else(|| AclError::TemplateFile(file.to_owned()))?);
    }
    Ok(links)
}

/// Adds the links of `flag` and of its `-file` form. Returns whether there are any.
pub(super) fn add(call: &Call, flag: &str, object: &mut Value) -> Result<bool, CliError> {
    let new = links(call, flag, &format!("{flag}-file"))?;
    let has_links = !new.is_empty();
    if has_links {
        object[FIELD] =
            object[FIELD].as_array().into_iter().flatten().cloned().chain(new).collect();
    }
    Ok(has_links)
}

/// Applies the flags of an update.
pub(super) fn update(call: &Call, object: &mut Value) -> Result<(), CliError> {
    let flags @ [append, replace] = ["append-templated-policy", "replace-templated-policy"];
    match flags.map(|flag| call.has(flag) || call.has(&format!("{flag}-file"))) {
        [true, true] => Err(AclError::AppendAndReplace.into()),
        [false, replaces] if replaces || call.is("no-merge") => {
            object[FIELD] = json!([]);
            add(call, replace, object).map(drop)
        }
        [_, _] => add(call, append, object).map(drop),
    }
}

pub(in crate::cli) fn list(call: &Call) -> CommandResult {
    let printer = Printer::new(call, false)?;
    let all: BTreeMap<String, Value> = call
        .api
        .get("/v1/acl/templated-policies", &[])
        .context("Failed to list the templated policies")?;
    say(&if printer.is_json {
        format!("{:#}", json!(all))
    } else {
        Vec::from_iter(all.into_keys()).join("\n")
    });
    Ok(0)
}

pub(in crate::cli) fn read(call: &Call) -> CommandResult {
    let printer = Printer::new(call, false)?;
    if call.text("name").is_empty() {
        return Err(AclError::NoName.into());
    }
    let path = path("/v1/acl/templated-policy/name/", call.text("name"));
    let template: Value =
        call.api.get(&path, &[]).context("Failed to read the templated policy")?;
    if printer.is_json {
        say(&format!("{template:#}"));
        return Ok(0);
    }
    let [name, description, schema] =
        ["TemplateName", "Description", "Schema"].map(|field| plain(&template[field]));
    let variables = if schema.is_empty() { "None" } else { "Name (required)" };
    say(&format!(
        "Name:            {name}\nDescription:     {description}\nInput variables: {variables}"
    ));
    if call.is("meta") {
        let rules = template["Template"].as_str().unwrap_or_default();
        say(&format!("Schema:          {schema}\nRaw Template:\n{rules}"));
    }
    Ok(0)
}

pub(in crate::cli) fn preview(call: &Call) -> CommandResult {
    let printer = Printer::new(call, false)?;
    let [link] = &links(call, "name", "file")?[..] else { return Err(AclError::OnePreview.into()) };
    let path = path("/v1/acl/templated-policy/preview/", &plain(&link["TemplateName"]));
    let response =
        call.api.request_blocking("POST", &path, &[], link["TemplateVariables"].to_string());
    let policy = response.and_then(|it| parse(&path, &it));
    printer.one(Kind::Policy, &policy.context("Failed to preview the templated policy")?);
    Ok(0)
}
