//! The scenarios that are built into the program, by name.

/// The files of `scenarios/`. A program hands them in, so that an edit of one does not rebuild this code.
#[derive(Debug)]
pub struct Library {
    /// Name and text of each scenario, in order of the names of their files.
    pub scenarios: &'static [(&'static str, &'static str)],
    /// The same for `scenarios/papers/`.
    pub papers: &'static [(&'static str, &'static str)],
}

impl Library {
    /// The names of all scenarios.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.scenarios.iter().map(|(name, _)| *name)
    }

    /// The text of one.
    pub(super) fn text(&self, name: &str) -> Option<&'static str> {
        self.scenarios.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
    }
}
