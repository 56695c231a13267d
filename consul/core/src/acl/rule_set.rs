//! The rules of one policy or identity, indexed for lookups.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{Access, Resource};

/// What a rule gives. Of two rules for the same name, the greater one counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    Read,
    List,
    Write,
    Deny,
}

impl Level {
    pub(super) const ALL: [(Self, &'static str); 4] =
        [(Self::Read, "read"), (Self::List, "list"), (Self::Write, "write"), (Self::Deny, "deny")];

    pub(super) fn grants(self, access: Access) -> bool {
        match self {
            Self::Read => access == Access::Read,
            Self::List => access != Access::Write,
            Self::Write => true,
            Self::Deny => false,
        }
    }
}

/// One rule. It is displayed as HCL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Rule {
    pub(super) resource: Resource,
    pub(super) name: String,
    pub(super) is_prefix: bool,
    pub(super) level: Level,
}

impl Rule {
    pub(crate) fn exact(resource: Resource, name: &str, level: Level) -> Self {
        Self { resource, name: name.to_owned(), is_prefix: false, level }
    }

    /// What it meant in a legacy token, where every name was a prefix.
    pub(crate) fn legacy(self) -> Self {
        Self { is_prefix: self.resource.has_names(), ..self }
    }

    /// The rule for all names.
    pub(crate) fn all(resource: Resource, level: Level) -> Self {
        Self { resource, name: String::new(), is_prefix: resource.has_names(), level }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (resource, level) = (self.resource, Level::ALL[self.level as usize].1);
        if !resource.has_names() {
            return write!(f, "{resource} = \"{level}\"");
        }
        let (suffix, name) =
            (if self.is_prefix { "_prefix" } else { "" }, serde_json::json!(self.name));
        write!(f, "{resource}{suffix} {name} {{ policy = \"{level}\" }}")
    }
}

/// The rules of one kind of resource, by name.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Table {
    exact: BTreeMap<Box<[u8]>, Rule>,
    prefixes: BTreeMap<Box<[u8]>, Rule>,
}

impl Table {
    fn insert(&mut self, name: &str, rule: &Rule) {
        let rules = if rule.is_prefix { &mut self.prefixes } else { &mut self.exact };
        let known = rules.entry(name.as_bytes().into()).or_insert_with(|| rule.clone());
        if rule.level > known.level {
            known.clone_from(rule);
        }
    }

    /// The rule for exactly this name or prefix.
    pub(super) fn get(&self, name: &[u8], is_prefix: bool) -> Option<&Rule> {
        if is_prefix { &self.prefixes } else { &self.exact }.get(name)
    }

    /// The rule with the longest prefix of `name`, and the length of that prefix.
    pub(super) fn longest_prefix(&self, name: &[u8]) -> Option<(usize, &Rule)> {
        let mut bound = name;
        loop {
            let mut below =
                self.prefixes.range::<[u8], _>((Bound::Unbounded, Bound::Included(bound)));
            let (nearest, rule) = below.next_back()?;
            let shared = nearest.iter().zip(name).take_while(|(one, other)| one == other).count();
            if shared == nearest.len() {
                return Some((shared, rule));
            }
            bound = &name[..shared];
        }
    }

    /// All rules whose names begin with `prefix`.
    pub(super) fn under<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Rule> {
        [&self.exact, &self.prefixes].into_iter().flat_map(move |rules| {
            let from = rules.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
            from.take_while(move |(name, _)| name.starts_with(prefix)).map(|(_, rule)| rule)
        })
    }
}

type Tables = [Table; Resource::ALL.len()];

/// The rules of one policy or identity.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "Source", into = "Source")]
pub(crate) struct RuleSet {
    /// Such as `policy "web"`.
    pub(super) origin: String,
    /// A hash of the rules, without their origin.
    pub(super) digest: [u8; 32],
    tables: Tables,
    /// The same with names in lower case, if that changes any.
    folded: Option<Box<Tables>>,
}

/// A rule set on the wire.
#[derive(Serialize, Deserialize)]
struct Source {
    origin: String,
    rules: Vec<Rule>,
}

impl RuleSet {
    pub(crate) fn new(origin: String, rules: &[Rule]) -> Self {
        let mut tables = Tables::default();
        rules.iter().for_each(|rule| tables[rule.resource as usize].insert(&rule.name, rule));
        let foldable = || rules.iter().filter(|rule| rule.resource.ignores_case());
        let folded = foldable().any(|rule| rule.name != rule.name.to_lowercase()).then(|| {
            let mut folded = Box::<Tables>::default();
            foldable()
                .for_each(|it| folded[it.resource as usize].insert(&it.name.to_lowercase(), it));
            folded
        });
        let mut digest = Sha256::new();
        for rule in tables.iter().flat_map(|table| table.under(b"")) {
            digest.update([rule.resource as u8, rule.level as u8, rule.is_prefix.into()]);
            digest.update((rule.name.len() as u64).to_le_bytes());
            digest.update(&rule.name);
        }
        Self { origin, digest: digest.finalize().into(), tables, folded }
    }

    /// No rules, with a digest that stands for whatever another program makes of these bytes.
    pub(crate) fn opaque(source: &[u8]) -> Self {
        Self { digest: Sha256::digest(source).into(), ..Self::new(String::new(), &[]) }
    }

    pub(super) fn has_capitals(&self) -> bool {
        self.folded.is_some()
    }

    pub(super) fn table(&self, resource: Resource, is_folded: bool) -> &Table {
        &self.folded.as_deref().filter(|_| is_folded).unwrap_or(&self.tables)[resource as usize]
    }
}

impl From<Source> for RuleSet {
    fn from(Source { origin, rules }: Source) -> Self {
        Self::new(origin, &rules)
    }
}

impl From<RuleSet> for Source {
    fn from(set: RuleSet) -> Self {
        let rules = set.tables.iter().flat_map(|table| table.under(b"")).cloned().collect();
        Self { origin: set.origin, rules }
    }
}
