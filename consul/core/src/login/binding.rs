//! Maps the claims of a JWT to names, and applies binding rules to them.
//!
//! A claim only ever becomes part of a name, which is then validated. It is never pasted into a selector or into rules.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::error::{Error, InvalidRule};
use super::shared_issuers;
use crate::acl::names::{is_identity_name, is_valid_name, shown};
use crate::acl::{BindingRule, Grants, NodeIdentity, ServiceIdentity, Template, TemplatedPolicy};
use crate::filter::schema::Kind;
use crate::filter::{Budget, Filter};
use crate::jwt::{Config, InvalidJwt};
use crate::store::Acls;

/// What a selector can name.
const SCHEMA: Kind = Kind::Object(&[
    ("value", Kind::Map(&Kind::Text)),
    ("list", Kind::Map(&Kind::List(&Kind::Text))),
]);
/// The most parsed selectors that are kept.
const SELECTORS_MAX: usize = 4_096;
const TEMPLATED: &str = "templated-policy";

/// The mapped claims of an identity, in the form of [`SCHEMA`]. A claim that the JWT lacks, or that is null, is absent. A selector
/// takes an absent list for an empty one, but as in Consul `groups in list` is false for it.
pub(super) struct Claims(Value);

/// A claim as text. As in Consul, a number loses its fraction. Adding zero turns -0 into 0.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(it) => Some(it.to_string()),
        Value::Number(it) if it.is_f64() => it.as_f64().map(|it| (it.trunc() + 0.0).to_string()),
        Value::Number(it) => Some(it.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

impl Claims {
    pub(super) fn map(config: &Config, all: &Value) -> Result<Self, InvalidJwt> {
        let find = |claim: &str| {
            if claim.starts_with('/') { all.pointer(claim) } else { all.get(claim) }
                .filter(|it| !it.is_null())
        };
        let (mut values, mut lists) = (Map::new(), Map::new());
        for (name, claim) in &config.values {
            let Some(found) = find(claim) else { continue };
            let wrong = || InvalidJwt::Claim(shown(claim), "one value, or be in ListClaimMappings");
            values.insert(name.clone(), text(found).ok_or_else(wrong)?.into());
        }
        for (name, claim) in &config.lists {
            let Some(found) = find(claim) else { continue };
            let items = found.as_array().map_or(std::slice::from_ref(found), Vec::as_slice);
            let wrong = || InvalidJwt::Claim(shown(claim), "a list of texts, numbers or booleans");
            let texts: Vec<_> = items.iter().map(text).collect::<Option<_>>().ok_or_else(wrong)?;
            // As in Consul, an empty text is no item, so the claim `""` is an empty list.
            lists.insert(name.clone(), texts.into_iter().filter(|it| !it.is_empty()).collect());
        }
        Ok(Self(json!({"value": values, "list": lists})))
    }

    /// The value for a name. As in Consul, it is in lower case, and empty if the JWT lacks the claim.
    fn part_of_name(&self, name: &str) -> String {
        self.0["value"][name].as_str().unwrap_or_default().to_ascii_lowercase()
    }
}

/// Parsed selectors by their text, because a regular expression takes longer to compile than the rest of a login.
#[derive(Default)]
pub(super) struct Selectors(BTreeMap<String, Filter>);

impl Selectors {
    /// Whether a rule applies to an identity.
    pub(super) fn holds(
        &mut self,
        rule: &BindingRule,
        claims: &Claims,
    ) -> Result<bool, InvalidRule> {
        let invalid = |why: String| InvalidRule::Selector(format!("in rule {}: {why}", rule.id));
        if !self.0.contains_key(&rule.selector) {
            if self.0.len() >= SELECTORS_MAX {
                self.0.clear();
            }
            let filter = Filter::parse(&rule.selector, &SCHEMA).map_err(invalid)?;
            self.0.insert(rule.selector.clone(), filter);
        }
        let holds = self.0[&rule.selector].selects(&claims.0, &mut Budget::default());
        holds.map_err(|why| invalid(why.to_string()))
    }
}

/// Replaces each `${value.NAME}` in the field of a rule. What it inserts is not expanded again.
fn expand(
    (field, mut rest): (&'static str, &str),
    value: impl Fn(&str) -> Option<String>,
) -> Result<String, InvalidRule> {
    let mut name = String::new();
    while let Some((before, after)) = rest.split_once("${") {
        let wrong = || InvalidRule::Placeholder(field, shown(&rest[before.len()..]));
        let (inside, after) = after.split_once('}').ok_or_else(wrong)?;
        let value = inside.trim().strip_prefix("value.").and_then(&value).ok_or_else(wrong)?;
        name.extend([before, &value]);
        rest = after;
    }
    Ok(name + rest)
}

/// The field of a rule that gives the name which it binds, with its content, and the test of that name.
type Pattern<'a> = ((&'static str, &'a str), fn(&str) -> bool);

fn pattern(rule: &BindingRule) -> Result<Pattern<'_>, InvalidRule> {
    let (name, variable) =
        (("BindName", &*rule.bind_name), ("BindVars.Name", &*rule.bind_variable));
    match rule.bind_type.as_str() {
        TEMPLATED => match Template::named(&rule.bind_name) {
            None => Err(InvalidRule::Template(shown(&rule.bind_name))),
            Some(template) if template.needs_name => Ok((variable, is_identity_name)),
            Some(_) => Ok((variable, |name| name.is_empty() || is_identity_name(name))),
        },
        _ if !rule.bind_variable.is_empty() => Err(InvalidRule::StrayVariable),
        "service" | "node" => Ok((name, is_identity_name)),
        "role" | "policy" => Ok((name, is_valid_name)),
        other => Err(InvalidRule::Type(shown(other))),
    }
}

/// Whether a rule has no selector. One that was restored from Consul may have only white space.
pub(super) fn admits_all(rule: &BindingRule) -> bool {
    rule.selector.trim().is_empty()
}

/// Checks a rule that is about to be written.
pub(super) fn check_rule(rule: &BindingRule, config: &Config) -> Result<(), InvalidRule> {
    if Filter::parse(&rule.selector, &SCHEMA).map_err(InvalidRule::Selector)?.is_empty()
        && !rule.selector.is_empty()
    {
        return Err(InvalidRule::BlankSelector);
    }
    if let Some(issuer) = shared_issuers::of_method(config).filter(|_| admits_all(rule)) {
        return Err(InvalidRule::SharedIssuer(issuer));
    }
    let (field, is_valid) = pattern(rule)?;
    let example = expand(field, |name| config.values.contains_key(name).then(|| "x".to_owned()))?;
    if is_valid(&example) { Ok(()) } else { Err(InvalidRule::Name(field.0, shown(field.1))) }
}

fn add<T: PartialEq>(all: &mut Vec<T>, link: Option<T>) {
    let link = link.filter(|it| !all.contains(it));
    all.extend(link);
}

/// Adds what a rule gives to an identity in a datacenter. A role or policy that does not exist gives nothing.
pub(super) fn bind(
    rule: &BindingRule,
    (claims, config): (&Claims, &Config),
    (acls, datacenter): (&Acls, &str),
    grants: &mut Grants,
) -> Result<(), Error> {
    let (field, is_valid) = pattern(rule)?;
    // The method may have lost a mapping since the rule was written.
    let name =
        expand(field, |name| config.values.contains_key(name).then(|| claims.part_of_name(name)))?;
    if !is_valid(&name) {
        return Err(Error::BoundName(rule.id, shown(&name)));
    }
    match rule.bind_type.as_str() {
        "service" => {
            let identity = ServiceIdentity { service_name: name, datacenters: Vec::new() };
            add(&mut grants.services, Some(identity));
        }
        "node" => {
            let identity = NodeIdentity { node_name: name, datacenter: datacenter.to_owned() };
            add(&mut grants.nodes, Some(identity));
        }
        "role" => add(&mut grants.roles, acls.roles.named(&name).map(|row| row.object.id)),
        "policy" => add(&mut grants.policies, acls.policies.named(&name).map(|row| row.object.id)),
        _ => {
            let link = TemplatedPolicy::new(rule.bind_name.clone(), name, Vec::new());
            add(&mut grants.templates, Some(link));
        }
    }
    Ok(())
}
