//! The keys with which earlier releases selected rules that no longer exist. Files that name them still open, and run under
//! today's rules.

use crate::Spec;
use crate::field::Table;
use crate::problem::Problems;

/// Each key, after the name of the table or action that it belonged to.
const KEYS: [(&str, &str); 5] = [
    ("config", "release"),
    ("config", "heal_in_turns"),
    ("config", "legacy_rules"),
    ("config", "legacy_joins"),
    ("reconfigure", "level"),
];

/// Accepts the retired keys of `owner` in its table, whatever their values. Returns whether the table has any.
pub(crate) fn accept(owner: &str, table: &mut Table<'_>, problems: &mut Problems<'_>) -> bool {
    let mut has_any = false;
    for (_, key) in KEYS.into_iter().filter(|it| it.0 == owner) {
        if table.ignore(key) {
            problems.retired_keys.insert(format!("`{key}` of `{owner}`"));
            has_any = true;
        }
    }
    has_any
}

impl Spec {
    /// The line that tells the user which retired keys the file names; `None` if it names none.
    #[must_use]
    pub fn retired_keys_note(&self) -> Option<String> {
        let keys = Vec::from_iter(self.retired_keys.iter().map(String::as_str)).join(", ");
        let file = self.root().file.display();
        (!keys.is_empty()).then(|| {
            format!("{file}: runs under today's rules, and ignores what is retired: {keys}")
        })
    }
}
