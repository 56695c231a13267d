//! Templated policies: built-in rules that a token or role links to by name.
//!
//! Log entries are authorized by these rules, so a new or changed template needs a new protocol level. A variable becomes the
//! name in a [`Rule`], and is never pasted into the text of rules.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use uuid::Builder;

use super::Level::{Read, Write};
use super::Resource::{Acl, Agent, Key, Node, Query, Service};
use super::{Policy, Rule, RuleSet};

const SERVICE: &str = "builtin/service";
const SYNTHETIC: &str = "synthetic-policy-";

/// A built-in template.
pub(crate) struct Template {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    /// It has the variable `Name`.
    pub(crate) needs_name: bool,
    rules: fn(&str) -> Vec<Rule>,
}

pub(crate) static TEMPLATES: [Template; 5] = [
    Template {
        name: "builtin/dns",
        description: "For an agent that answers DNS queries",
        needs_name: false,
        rules: |_| [Node, Service, Query].map(|it| Rule::all(it, Read)).into(),
    },
    Template {
        name: "builtin/node",
        description: "For the agent of a node",
        needs_name: true,
        rules: node_rules,
    },
    Template {
        name: "builtin/nomad-client",
        description: "For a Nomad client",
        needs_name: false,
        rules: |_| nomad_rules(Rule::all(Key, Read)),
    },
    Template {
        name: "builtin/nomad-server",
        description: "For a Nomad server",
        needs_name: false,
        rules: |_| nomad_rules(Rule::all(Acl, Write)),
    },
    Template {
        name: SERVICE,
        description: "For the instances of a service",
        needs_name: true,
        rules: service_rules,
    },
];

pub(super) fn service_rules(name: &str) -> Vec<Rule> {
    vec![
        Rule::exact(Service, name, Write),
        Rule::exact(Service, &format!("{name}-sidecar-proxy"), Write),
        Rule::all(Service, Read),
        Rule::all(Node, Read),
    ]
}

pub(super) fn node_rules(name: &str) -> Vec<Rule> {
    vec![Rule::exact(Node, name, Write), Rule::all(Service, Read)]
}

fn nomad_rules(first: Rule) -> Vec<Rule> {
    vec![first, Rule::all(Agent, Read), Rule::all(Node, Read), Rule::all(Service, Write)]
}

impl Template {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        TEMPLATES.iter().find(|it| it.name == name)
    }

    /// Its rules as HCL, for this value of the variable.
    pub(crate) fn text(&self, name: &str) -> String {
        (self.rules)(name).iter().map(|rule| format!("{rule}\n")).collect()
    }
}

/// A link to a template. One from Consul may be unknown or invalid: it is kept, and gives no right.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TemplatedPolicy {
    pub(crate) template_name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    template_variables: Option<Variables>,
    /// Where it applies; empty: everywhere.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) datacenters: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Variables {
    name: String,
}

impl TemplatedPolicy {
    pub(crate) fn new(template_name: String, name: String, datacenters: Vec<String>) -> Self {
        let template_variables = (!name.is_empty()).then_some(Variables { name });
        Self { template_name, template_variables, datacenters }
    }

    /// The variable `Name`; empty if it is not set.
    pub(crate) fn name(&self) -> &str {
        self.template_variables.as_ref().map_or("", |it| &it.name)
    }

    pub(crate) fn is_for_service(&self, service: &str) -> bool {
        self.template_name == SERVICE && self.name() == service
    }

    /// `None` if the template is unknown, or needs a name and has none that HCL reads literally.
    pub(crate) fn template(&self) -> Option<&'static Template> {
        let is_syntax = |it: char| it.is_control() || matches!(it, '"' | '\\' | '$');
        let has_name = !self.name().is_empty() && !self.name().contains(is_syntax);
        Template::named(&self.template_name).filter(|it| has_name || !it.needs_name)
    }

    pub(super) fn rule_set(&self) -> Option<RuleSet> {
        let rules = (self.template()?.rules)(self.name());
        Some(RuleSet::new(format!("templated policy {:?}", self.template_name), &rules))
    }

    /// The policy that gives the same rights. Its id is a hash of this link.
    pub(crate) fn synthetic(&self) -> Policy {
        let digest = Sha256::digest(crate::json::write(self, false));
        let id = Builder::from_random_bytes(digest.first_chunk().copied().unwrap_or_default())
            .into_uuid();
        let (name, template) = (&self.template_name, self.template());
        Policy {
            id,
            name: format!("{SYNTHETIC}{id}"),
            description: match template {
                Some(_) => format!("The rules of the templated policy {name}"),
                None => format!(
                    "The templated policy {name:?} is unknown or invalid, and gives no right"
                ),
            },
            rules: template.map(|it| it.text(self.name())).unwrap_or_default(),
            datacenters: self.datacenters.clone(),
            ..Policy::default()
        }
    }
}

impl Policy {
    /// Whether it was made by [`TemplatedPolicy::synthetic`].
    pub(crate) fn is_synthetic(&self) -> bool {
        self.name.strip_prefix(SYNTHETIC).is_some_and(|id| id.parse() == Ok(self.id))
    }
}
