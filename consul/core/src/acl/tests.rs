//! The authorizer against a naive model, and the rule parser.

use std::sync::Arc;

use uwasa_core::rng::Rng;

use super::*;

const LEVELS: [&str; 4] = ["read", "list", "write", "deny"];

/// A caller with these policies.
pub(crate) fn caller(policies: &[&str], default: DefaultPolicy) -> Authorizer {
    let set = |text: &&str| Arc::new(RuleSet::new(String::new(), &parse_rules(text).unwrap()));
    let subject = Subject::Token(uuid::Uuid::from_u128(7));
    Identity {
        sets: policies.iter().map(set).collect(),
        ..Identity::without_rules(subject, default)
    }
    .into()
}

/// All names of up to `length` of these letters.
fn names(letters: &str, length: usize) -> Vec<String> {
    let longer =
        |name: &String| letters.chars().map(|letter| format!("{name}{letter}")).collect::<Vec<_>>();
    let levels = std::iter::successors(Some(vec![String::new()]), |level| {
        Some(level.iter().flat_map(longer).collect())
    });
    levels.take(length + 1).flatten().collect()
}

/// Key rules: the name, whether it is a prefix, and the position in [`LEVELS`].
struct Model {
    rules: Vec<(String, bool, usize)>,
    default: DefaultPolicy,
}

impl Model {
    /// Random rules, spread over three policies.
    fn draw(seed: u8) -> (Self, Authorizer) {
        let (mut rng, names) = (Rng::from_seed([seed; 32]), names("ab", 3));
        let mut model = Self {
            rules: Vec::new(),
            default: [DefaultPolicy::Allow, DefaultPolicy::Deny][rng.index(2)],
        };
        let mut policies = [String::new(), String::new(), String::new()];
        for _ in 0..rng.below(12) {
            let (name, is_prefix, level) =
                (&names[rng.index(names.len())], rng.below(2) == 0, rng.index(4));
            let kind = if is_prefix { "key_prefix" } else { "key" };
            policies[rng.index(3)]
                .push_str(&format!("{kind} {name:?} {{ policy = {:?} }}\n", LEVELS[level]));
            model.rules.push((name.clone(), is_prefix, level));
        }
        let authorizer = caller(&policies.each_ref().map(String::as_str), model.default);
        (model, authorizer)
    }

    /// The level of the exact rule, else of the longest prefix.
    fn level(&self, key: &str) -> Option<usize> {
        let fits =
            self.rules.iter().filter(
                |(name, is_prefix, _)| if *is_prefix { key.starts_with(name) } else { key == name },
            );
        fits.map(|(name, is_prefix, level)| (!is_prefix, name.len(), *level))
            .max()
            .map(|(.., level)| level)
    }

    fn allows(&self, key: &str, access: usize) -> bool {
        self.level(key)
            .map_or(self.default == DefaultPolicy::Allow, |level| (access..3).contains(&level))
    }
}

#[test]
fn verdicts_and_explanations_agree_with_a_naive_model() {
    for seed in 0..=255 {
        let (model, authorizer) = Model::draw(seed);
        for key in names("ab", 4) {
            for (position, access) in
                [Access::Read, Access::List, Access::Write].into_iter().enumerate()
            {
                let right = Resource::Key.right(access, &key);
                let Explanation { is_allowed, rule } = authorizer.explain(right);
                let wanted = model.allows(&key, position);
                assert_eq!(
                    (authorizer.allows(right), is_allowed),
                    (wanted, wanted),
                    "seed {seed}: {right}"
                );
                assert_eq!(
                    rule.map(|(rule, _)| rule.level as usize),
                    model.level(&key),
                    "seed {seed}: {right}"
                );
            }
        }
    }
}

#[test]
fn a_tree_may_be_deleted_exactly_if_every_possible_key_in_it_is_writable() {
    // No rule has a `c`, so these stand for all keys.
    let keys = names("abc", 4);
    for seed in 0..=255 {
        let (model, authorizer) = Model::draw(seed);
        for prefix in names("ab", 3) {
            let wanted =
                keys.iter().filter(|key| key.starts_with(&prefix)).all(|key| model.allows(key, 2));
            assert_eq!(
                authorizer.require_tree(prefix.as_bytes()).is_ok(),
                wanted,
                "seed {seed}: {prefix:?}"
            );
        }
    }
}

#[test]
fn a_deny_covers_every_spelling_that_finds_the_row() {
    let rules = r#"service "db" { policy = "deny" } node "N1" { policy = "deny" } key "k" { policy = "deny" }"#;
    let authorizer = caller(&[rules], DefaultPolicy::Allow);
    for right in
        [Resource::Service.write("DB"), Resource::Service.read("dB"), Resource::Node.read("n1")]
    {
        assert!(!authorizer.allows(right), "{right}");
    }
    assert!(authorizer.allows(Resource::Key.write("K")));
    assert!(!authorizer.allows(Resource::Acl.read("")), "the default policy never gives acl");
}

#[test]
fn a_rule_that_is_not_understood_is_an_error_with_its_line() {
    for wrong in [
        r#"keys_prefix "a" { policy = "deny" }"#,
        r#"key "a" { policy = "DENY" }"#,
        r#"key "a" { polcy = "deny" }"#,
        r#"service "a" { policy = "list" }"#,
        r#"operator = "all""#,
    ] {
        let error = parse_rules(&format!("acl = \"read\"\n{wrong}")).expect_err(wrong).to_string();
        assert!(error.contains("line 2"), "{wrong}: {error}");
    }
}

#[test]
fn every_notation_gives_the_same_rules() {
    let wanted = parse_rules(r#"key "a" { policy = "read" } operator = "write""#).unwrap();
    assert_eq!(wanted.len(), 2);
    for text in [
        "# one\r\nkey a { policy = \"read\", } /* two */\r\noperator = \"write\" // three",
        r#"key { "a" { policy = "read" } } operator = "write""#,
        r#"{"key": {"a": {"policy": "read"}}, "operator": "write"}"#,
        r#"{"key": [{"a": [{"policy": "read"}]}], "operator": "write"}"#,
    ] {
        assert_eq!(parse_rules(text).unwrap(), wanted, "{text}");
        for end in 0..text.len() {
            // A policy that is cut short never gains a rule.
            assert!(
                parse_rules(&text[..end])
                    .unwrap_or_default()
                    .iter()
                    .all(|rule| wanted.contains(rule)),
                "{}",
                &text[..end]
            );
        }
    }
}
