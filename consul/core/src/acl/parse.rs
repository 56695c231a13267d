//! Reads the rules of a policy, in HCL or JSON. Whatever is not understood is an error: a rule that is skipped protects nothing.

use serde_json::Value;
use thiserror::Error;
use uwasa_core::text::start;

use super::{Level, Resource, Rule};
use crate::syntax::{self, Entry, Kind, Node, Position, SyntaxError};

/// Longest text of a policy.
const BYTES_MAX: usize = 1 << 20;
/// Bytes of a wrong word that an error quotes.
const QUOTED_MAX: usize = 64;
/// Kinds of later versions that concern only the service mesh.
const WITHOUT_EFFECT: [&str; 2] = ["mesh", "peering"];

/// Why the rules of a policy are refused.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("Failed to parse ACL rules: {0}")]
pub struct RuleError(Cause);

#[derive(Clone, PartialEq, Eq, Debug, Error)]
enum Cause {
    #[error("they have {0} bytes, and the limit is {BYTES_MAX}: split the policy")]
    TooLong(usize),
    #[error(transparent)]
    Syntax(SyntaxError),
    #[error("{0} ({1})")]
    At(Mistake, Position),
}

#[derive(Clone, PartialEq, Eq, Debug, Error)]
enum Mistake {
    #[error(
        "{0:?} is no kind of rule: use key, node, service, event, query, agent or session, each also with _prefix, \
         or acl, operator or keyring"
    )]
    Kind(String),
    #[error("expected a block in braces, as in key_prefix \"app/\" {{ policy = \"read\" }}")]
    Block,
    #[error("Invalid {0} policy: {1:?} is not a field of this rule: use policy")]
    Field(String, String),
    #[error(
        "Invalid {0} policy: the rule has no policy: add policy = \"read\", \"write\" or \"deny\""
    )]
    NoLevel(String),
    #[error(
        "Invalid {0} policy: {1} is no level: use \"read\", \"write\" or \"deny\", or \"list\" for keys"
    )]
    Level(String, String),
}

/// A mistake and its byte offset.
type Found = (Mistake, usize);

/// Reads rules as they are stored. Log entries are authorized by the result, so it must be the same in every release.
///
/// # Errors
/// The first mistake, with its line and column.
pub fn parse_rules(text: &str) -> Result<Vec<Rule>, RuleError> {
    parse_edited(text, |_| {}).map(|(rules, _)| rules)
}

/// Reads rules after `edit` has changed their syntax tree, and returns that tree too.
pub(super) fn parse_edited(
    text: &str,
    edit: fn(&mut Node),
) -> Result<(Vec<Rule>, Node), RuleError> {
    if text.len() > BYTES_MAX {
        return Err(RuleError(Cause::TooLong(text.len())));
    }
    // Rules also arrive over HTTP and from stored policies, where no decoder of files has dropped a byte order mark.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut root = syntax::hcl(text).map_err(|error| RuleError(Cause::Syntax(error)))?;
    edit(&mut root);
    let rules = rules(&root)
        .map_err(|(mistake, at)| RuleError(Cause::At(mistake, Position::of(text, at))))?;
    Ok((rules, root))
}

fn rules(root: &Node) -> Result<Vec<Rule>, Found> {
    let (mut rules, mut nameless) = (Vec::new(), std::collections::BTreeMap::new());
    for Entry { key, at, node } in entries(root)? {
        let (word, is_prefix) =
            key.strip_suffix("_prefix").map_or((&**key, false), |it| (it, true));
        match Resource::named(word) {
            Some(resource) if resource.has_names() => {
                for named in entries(node)? {
                    let level = block(resource, key, named)?;
                    rules.push(Rule { resource, name: named.key.clone(), is_prefix, level });
                }
            }
            // Within one policy, the last line counts.
            Some(resource) if !is_prefix => _ = nameless.insert(resource, level(key, node, false)?),
            None if WITHOUT_EFFECT.contains(&&**key) => _ = level(key, node, false)?,
            _ => return Err((Mistake::Kind(start(key, QUOTED_MAX).to_owned()), *at)),
        }
    }
    rules.extend(nameless.into_iter().map(|(resource, level)| Rule::all(resource, level)));
    Ok(rules)
}

/// The entries of an object, or of a list of objects.
fn entries(node: &Node) -> Result<Vec<&Entry>, Found> {
    let items = if let Kind::List(items) = &node.kind { items } else { std::slice::from_ref(node) };
    let mut all = Vec::new();
    for item in items {
        let Kind::Object(entries) = &item.kind else { return Err((Mistake::Block, item.at)) };
        all.extend(entries);
    }
    Ok(all)
}

/// The level in the block of a named rule.
fn block(resource: Resource, kind: &str, named: &Entry) -> Result<Level, Found> {
    let mut found = None;
    for Entry { key, at, node } in entries(&named.node)? {
        match &**key {
            "policy" => found = found.max(Some(level(kind, node, resource == Resource::Key)?)),
            "intentions" if resource == Resource::Service => _ = level(kind, node, false)?,
            _ => {
                return Err((
                    Mistake::Field(kind.to_owned(), start(key, QUOTED_MAX).to_owned()),
                    *at,
                ));
            }
        }
    }
    found.ok_or_else(|| (Mistake::NoLevel(kind.to_owned()), named.at))
}

fn level(kind: &str, node: &Node, may_list: bool) -> Result<Level, Found> {
    let word = if let Kind::Scalar(Value::String(word)) = &node.kind { &**word } else { "" };
    let found = Level::ALL.iter().find(|(_, known)| *known == word).map(|(level, _)| *level);
    found.filter(|level| may_list || *level != Level::List).ok_or_else(|| {
        let shown = node.to_value().to_string();
        (Mistake::Level(kind.to_owned(), start(&shown, QUOTED_MAX).to_owned()), node.at)
    })
}
