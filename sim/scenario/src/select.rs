//! Node selectors: `"host3"`, `"host3..host7"`, `"*"`, the name of a region, a count or a share, and lists of them.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use uwasa_core::collections::CollectTree as _;

use super::amount::Amount;
use super::document::{Item, Value};
use super::field::Field;
use super::picker::Picker;
use super::problem::{Problems, closest};
use crate::{Claimed, Nanos, NodeIndex, NodeSpec, Role};

/// Names of all nodes, for looking them up. Clones are cheap, and share the picker.
#[derive(Clone)]
pub(super) struct Names {
    names: Rc<[String]>,
    index: Rc<BTreeMap<String, NodeIndex>>,
    /// How many are members; those after them claim a name or an address of theirs.
    members: u32,
    /// Those that take over an address.
    strangers: Vec<NodeIndex>,
    /// The members in each region that has a name.
    regions: Rc<[(String, Vec<NodeIndex>)]>,
    /// For each host that churn adds, the one whose place it takes. These hosts are the last members.
    replaced: Rc<[NodeIndex]>,
    picker: Rc<RefCell<Picker>>,
    /// `None` where hosts must be named, as in an expectation.
    scope: Option<Scope>,
    /// Whether the node list itself could be read. If not, unknown names are not reported: they would only repeat it.
    complete: bool,
    /// Whether selectors may name roles, which become placeholders.
    roles: bool,
}

/// What a count or a share chooses from.
#[derive(Clone)]
struct Scope {
    at: Nanos,
    is_restart: bool,
    /// `None`: all members.
    pool: Option<Rc<[NodeIndex]>>,
}

impl Names {
    /// `servers` is the number of servers, and that of the spare hosts after them.
    pub(super) fn new(nodes: &[NodeSpec], complete: bool, servers: [usize; 2]) -> Self {
        let names: Rc<[String]> = nodes.iter().map(|node| node.name.clone()).collect();
        let index =
            (0..).zip(names.iter()).map(|(index, name)| (name.clone(), index)).collect_tree();
        let members = nodes.partition_point(|node| node.claim.is_none());
        let strangers = (0..)
            .zip(nodes)
            .filter(|(_, node)| node.claim.is_some_and(|claim| claim.what == Claimed::Address))
            .map(|(index, _)| index)
            .collect();
        Self {
            names,
            index: Rc::new(index),
            strangers,
            regions: Rc::default(),
            replaced: Rc::default(),
            picker: Rc::new(RefCell::new(Picker::new(members, servers))),
            scope: None,
            members: u32::try_from(members).unwrap_or(u32::MAX),
            complete,
            roles: false,
        }
    }

    /// The same names, and also the roles. A node or region of the same name takes precedence.
    pub(super) fn with_roles(&self) -> Self {
        Self { roles: true, ..self.clone() }
    }

    /// The same names, and also counts and shares of the members that run at this time.
    pub(super) fn at(&self, at: Nanos) -> Self {
        Self { scope: Some(Scope { at, is_restart: false, pool: None }), ..self.clone() }
    }

    /// The same, but counts and shares begin with the hosts that are down.
    pub(super) fn restarting(&self) -> Self {
        Self {
            scope: self.scope.clone().map(|it| Scope { is_restart: true, ..it }),
            ..self.clone()
        }
    }

    /// The same, but counts and shares are of these hosts, such as the servers.
    pub(super) fn among(&self, hosts: impl IntoIterator<Item = NodeIndex>) -> Self {
        let pool = Some(hosts.into_iter().collect());
        Self { scope: self.scope.clone().map(|it| Scope { pool, ..it }), ..self.clone() }
    }

    pub(super) fn picker(&self) -> RefMut<'_, Picker> {
        self.picker.borrow_mut()
    }

    /// Tells the picker of every name and range in this part of the file.
    pub(super) fn note_names_in(&self, item: &Item) {
        match &item.value {
            Value::String(text) if self.is_known(text) || text.contains("..") => {
                let nodes = self.named(text).unwrap_or_default();
                self.picker().note_named(&nodes);
            }
            Value::Array(items) => items.iter().for_each(|it| self.note_names_in(it)),
            Value::Table(entries) => entries.iter().for_each(|it| self.note_names_in(&it.item)),
            Value::String(_)
            | Value::Integer(_)
            | Value::Float(_)
            | Value::Bool(_)
            | Value::Other(_) => {}
        }
    }

    pub(super) fn set_replaced(&mut self, originals: Vec<NodeIndex>) {
        self.replaced = originals.into();
    }

    /// The members without those that churn adds.
    pub(super) fn originals(&self) -> Range<NodeIndex> {
        0..self.members - u32::try_from(self.replaced.len()).unwrap_or(self.members)
    }

    /// Each host that churn adds, with the original whose place it takes.
    pub(super) fn replacements(&self) -> impl Iterator<Item = (NodeIndex, NodeIndex)> {
        (self.originals().end..).zip(self.replaced.iter().copied())
    }

    /// Regions can be named in place of the members that live there.
    pub(super) fn add_regions(&mut self, regions: &[String], nodes: &[NodeSpec]) {
        let living = |region: usize| {
            let members = self.members().zip(nodes);
            members
                .filter(move |(_, node)| usize::from(node.region) == region)
                .map(|(node, _)| node)
        };
        let regions = regions.iter().enumerate();
        let regions = regions.map(|(index, name)| (name.clone(), living(index).collect()));
        self.regions = regions.collect();
    }

    /// Each region with its members.
    pub(super) fn regions(&self) -> &[(String, Vec<NodeIndex>)] {
        &self.regions
    }

    /// The nodes that have a name of their own.
    pub(super) fn members(&self) -> Range<NodeIndex> {
        0..self.members
    }

    pub(super) fn name(&self, node: NodeIndex) -> &str {
        let index = usize::try_from(node).unwrap_or(usize::MAX);
        let role = Role::of(node).map_or("", |(_, name)| name);
        self.names.get(index).map_or(role, String::as_str)
    }

    /// Whether a node is called so.
    pub(super) fn is_known(&self, name: &str) -> bool {
        self.index.contains_key(name)
    }

    /// Whether a node or a region is called so. Such a name is no count, even if it looks like one.
    pub(super) fn is_taken(&self, name: &str) -> bool {
        self.is_known(name) || self.regions.iter().any(|it| it.0 == name)
    }

    /// A single node by name.
    pub(super) fn node(&self, field: &Field<'_>, problems: &mut Problems<'_>) -> Option<NodeIndex> {
        let text = field.string("the name of a node", problems)?;
        let found = self.index.get(text).copied();
        if found.is_none() && self.complete {
            field.refuse(self.unknown(text), problems);
        }
        found
    }

    /// A single node that has a name of its own.
    pub(super) fn member(
        &self,
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<NodeIndex> {
        let node = self.node(field, problems)?;
        self.refuse_claim(node, field, problems)
    }

    /// Like [`Names::select`], but only nodes that have a name of their own.
    pub(super) fn select_members(
        &self,
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<NodeIndex>> {
        let nodes = self.select(field, problems)?;
        let claims = nodes.iter().find(|node| **node >= self.members);
        match claims {
            Some(node) => self.refuse_claim(*node, field, problems).map(|_| nodes),
            None => Some(nodes),
        }
    }

    fn refuse_claim(
        &self,
        node: NodeIndex,
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<NodeIndex> {
        if node < self.members {
            return Some(node);
        }
        if let Some((_, role)) = Role::of(node) {
            field.refuse(format!("takes no role such as \"{role}\": name the hosts"), problems);
            return None;
        }
        if self.strangers.contains(&node) {
            let name = self.name(node);
            field.refuse(
                format!("{name} belongs to another cluster: choose another node"),
                problems,
            );
            return None;
        }
        field.refuse(
            format!(
                "{} claims another node's name, and the cluster knows it only by that name: use that name, or another node",
                self.name(node)
            ),
            problems,
        );
        None
    }

    /// Nodes chosen by one selector or a list of them, each once, in the order they are named.
    pub(super) fn select(
        &self,
        field: &Field<'_>,
        problems: &mut Problems<'_>,
    ) -> Option<Vec<NodeIndex>> {
        const WANTED: &str = "a list of nodes such as [\"host1\", \"host3..host7\"]";
        let fields =
            if let Value::String(_) | Value::Integer(_) | Value::Float(_) = &field.item.value {
                vec![field.clone()]
            } else {
                field.list(WANTED, problems)?
            };
        let mut chosen = Vec::new();
        let mut taken = vec![false; self.names.len()];
        let mut whole = true;
        for one in &fields {
            match self.selector(one, one.path == field.path, problems) {
                Some(Ok(nodes)) => {
                    for node in nodes {
                        let is_new = match taken.get_mut(node as usize) {
                            Some(taken) => !std::mem::replace(taken, true),
                            None => !chosen.contains(&node),
                        };
                        if is_new {
                            chosen.push(node);
                        }
                    }
                }
                Some(Err(error)) => {
                    whole = false;
                    if self.complete {
                        // The list's own path reads better than `crash[3]`; the place is the name's.
                        problems.add(one.place(), &field.path, error);
                    }
                }
                None => whole = false,
            }
        }
        if whole && chosen.is_empty() {
            field.refuse("names no node: write at least one, or \"*\" for all", problems);
            return None;
        }
        whole.then_some(chosen)
    }

    /// One selector. Only one that `is_alone` may be a bare number, because `[3, 5]` looks like the numbers of two hosts.
    fn selector(
        &self,
        field: &Field<'_>,
        is_alone: bool,
        problems: &mut Problems<'_>,
    ) -> Option<Result<Vec<NodeIndex>, String>> {
        let is_number = is_alone && field.item.text().is_none();
        if let Some(amount) = Amount::of_value(&field.item.value).filter(|_| is_number) {
            return Some(amount.and_then(|it| self.pick(it, None)));
        }
        let text = field.string("a node such as \"host1\" or \"host3..host7\"", problems)?;
        let (amount, pool) = text.split_once(" of ").map_or((text, None), |it| (it.0, Some(it.1)));
        Some(match (self.named(text), Amount::parse(amount)) {
            (Err(_), Some(amount)) => amount.and_then(|it| self.pick(it, pool)),
            (named, _) => named,
        })
    }

    /// So many of the hosts that the selector `pool` names.
    fn pick(&self, amount: Amount, pool: Option<&str>) -> Result<Vec<NodeIndex>, String> {
        let Some(scope) = &self.scope else {
            return Err("takes no count or share: name the hosts, as in \"host3..host7\"".into());
        };
        let mut hosts = self.named(pool.map_or("*", str::trim))?;
        if hosts.iter().any(|node| Role::of(*node).is_some()) {
            return Err("cannot choose from a role: name a region or a range after \"of\"".into());
        }
        hosts.retain(|node| scope.pool.as_ref().is_none_or(|it| it.contains(node)));
        self.picker().pick(amount, hosts, scope.at, scope.is_restart)
    }

    fn named(&self, text: &str) -> Result<Vec<NodeIndex>, String> {
        if let Some(node) = self.index.get(text) {
            return Ok(vec![*node]);
        }
        if text == "*" {
            return Ok(self.members().collect());
        }
        if let Some((_, nodes)) = self.regions.iter().find(|(name, _)| name == text) {
            return Ok(nodes.clone());
        }
        if let Some((role, _)) = Role::ALL.iter().find(|(_, name)| *name == text) {
            return self.roles.then(|| vec![role.placeholder()]).ok_or_else(|| {
                format!("\"{text}\" is a role, which only faults and operations on servers can name: name the hosts")
            });
        }
        let Some((first, last)) = text.split_once("..") else {
            return Err(self.unknown(text));
        };
        let find = |name: &str| self.index.get(name).copied().ok_or_else(|| self.unknown(name));
        let (low, high) = (find(first)?, find(last)?);
        if let Some(odd) = [low, high].into_iter().find(|node| *node >= self.members) {
            return Err(format!(
                "\"{text}\" includes {}, which claims another node's name: list it separately",
                self.name(odd)
            ));
        }
        if low > high {
            return Err(format!("\"{text}\" runs backwards: write \"{last}..{first}\""));
        }
        Ok((low..=high).collect())
    }

    fn unknown(&self, name: &str) -> String {
        let all = match &*self.names {
            [] => "no nodes".into(),
            few if few.len() <= 4 => few.join(", "),
            [first, .., last] => format!("{first} to {last}"),
            [only] => only.clone(),
        };
        // Among host1 to host52 every number is close to another: only a misspelt word is worth a suggestion.
        let word = without_digits(name);
        let known_word = self.names.iter().any(|known| without_digits(known) == word);
        let regions = self.regions.iter().map(|(name, _)| name.as_str());
        let close = closest(name, self.names.iter().map(String::as_str).chain(regions.clone()))
            .filter(|_| !known_word)
            .map_or_else(String::new, |close| format!("; did you mean \"{close}\"?"));
        let regions: Vec<&str> = regions.collect();
        let regions = match regions.as_slice() {
            [] => String::new(),
            [only] => format!(", and the region {only}"),
            several => format!(", and the regions {}", several.join(", ")),
        };
        format!("unknown node \"{name}\": the scenario has {all}{regions}{close}")
    }
}

fn without_digits(name: &str) -> String {
    name.chars().filter(|c| !c.is_ascii_digit()).collect()
}
