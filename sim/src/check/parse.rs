//! Gives the scenario parser the names that `unchecked` may list. It lies below the checkers, and cannot know them.

use std::path::Path;

use crate::scenario::{ScenarioErrors, Source, Spec};

impl Spec {
    /// Validates a scenario after applying the `key=value` changes in `sets`. `file` names it in messages and in the report.
    ///
    /// # Errors
    /// Every problem of the text and the changes, each with place, key, rule and fix.
    pub fn parse(text: &str, file: &Path, sets: &[String]) -> Result<Self, ScenarioErrors> {
        Source { text, file, sets, invariants: &super::names() }.parse()
    }

    /// Parses a text that must be valid.
    #[cfg(test)]
    pub(crate) fn of(text: &str) -> Self {
        Self::parse(text, Path::new("t.toml"), &[]).unwrap_or_else(|errors| panic!("{errors}"))
    }
}
