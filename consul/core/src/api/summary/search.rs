//! Finds a text in names, in any case.

pub(super) const BYTES_MAX: usize = 1_024;

/// The text, in lower case.
pub(super) struct Search(String);

impl Search {
    pub(super) fn new(text: &str) -> Self {
        Self(text.trim().to_lowercase())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn finds(&self, name: impl AsRef<[u8]>) -> bool {
        self.is_empty() || String::from_utf8_lossy(name.as_ref()).to_lowercase().contains(&self.0)
    }

    pub(super) fn finds_any<T: AsRef<[u8]>>(&self, names: impl IntoIterator<Item = T>) -> bool {
        self.is_empty() || names.into_iter().any(|name| self.finds(name))
    }
}
