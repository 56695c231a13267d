//! Conditions that are given more than once: what meets one of them is meant. Serf lets the last one count.
//!
//! An agent takes one regular expression for each thing it compares, so several become one.

use uwasa_core::collections::CollectTree as _;

use crate::rpc::client::Texts;

/// How the expressions are looked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Search {
    /// From the start to the end: the agent writes `^` before an expression and `$` behind it, without a group.
    Whole,
    /// Anywhere.
    Part,
}

impl Search {
    /// One expression that finds what one of `exprs` finds.
    pub(super) fn either(self, exprs: &[impl AsRef<str>]) -> String {
        let (end, start) = if self == Self::Whole { ("$", "^") } else { ("", "") };
        let exprs: Vec<&str> = exprs.iter().map(AsRef::as_ref).collect();
        let mut either = String::new();
        for (index, &expr) in exprs.iter().enumerate() {
            if exprs[..index].contains(&expr) {
                continue;
            }
            if index > 0 {
                // Flags such as `(?i)` hold until the end of the group, across `|`.
                let reset = if either.contains("(?") { "(?-imsU)" } else { "" };
                either.push_str(&format!("{end}|{reset}{start}"));
            }
            either.push_str(expr);
        }
        either
    }

    /// One expression for each key.
    pub(super) fn by_key(self, pairs: &[(String, String)]) -> Texts {
        let exprs = |key: &String| {
            let same = pairs.iter().filter(|(other, _)| other == key);
            self.either(&same.map(|(_, expr)| expr).collect::<Vec<_>>())
        };
        pairs.iter().map(|(key, _)| (key.clone(), exprs(key))).collect_tree()
    }
}

#[cfg(test)]
mod tests {
    use uwasa_core::pattern::{Limits, TagPattern};

    use super::*;

    const LIMITS: Limits = Limits { pattern_bytes_max: 1_024, program_bytes_max: 1 << 18 };

    #[test]
    fn several_expressions_find_what_one_of_them_finds() {
        let given =
            [&["web", "batch"][..], &["a|b", "c"], &["(?i)web", "batch"], &["", "x+"], &["x", "x"]];
        let values =
            ["", "web", "WEB", "batch", "BATCH", "webs", "my batch", "ax", "xb", "c", "cc", "xx"];
        for exprs in given {
            for value in values {
                let find = |expr: &str| {
                    let pattern = TagPattern::within(expr, LIMITS);
                    pattern.unwrap_or_else(|_| panic!("{expr} is refused")).is_match(value)
                };
                let whole = |expr: &str| find(&format!("^{expr}$"));
                let one = exprs.iter().any(|expr| whole(expr));
                let either = Search::Whole.either(exprs);
                assert_eq!(whole(&either), one, "{exprs:?} as {either} in {value:?}");
                let one = exprs.iter().any(|expr| find(expr));
                let either = Search::Part.either(exprs);
                assert_eq!(find(&either), one, "{exprs:?} as {either} in {value:?}");
            }
        }
        assert_eq!(Search::Whole.either(&["web"]), "web");
        assert_eq!(Search::Whole.either(&[""; 0]), "");
    }

    #[test]
    fn other_keys_stay_conditions_of_their_own() {
        let pairs = [("type", "web"), ("dc", "east"), ("type", "batch")];
        let pairs = pairs.map(|(key, expr)| (key.to_owned(), expr.to_owned()));
        let both = Search::Part.by_key(&pairs).into_iter().collect::<Vec<_>>();
        assert_eq!(
            both,
            [("dc", "east"), ("type", "web|batch")].map(|(k, e)| (k.to_owned(), e.to_owned()))
        );
    }
}
