//! The regular expression of a prepared query template. The table of queries caches it once it is compiled.

use regex::bytes::{Regex, RegexBuilder};
use thiserror::Error;

/// Longest `Template.Regexp`, in bytes.
const PATTERN_BYTES_MAX: usize = 1_024;
/// Most memory of a compiled `Template.Regexp`, in bytes.
const PROGRAM_BYTES_MAX: usize = 256 << 10;

/// Why a `Template.Regexp` is refused.
#[derive(Clone, PartialEq, Debug, Error)]
pub(crate) enum PatternError {
    #[error("Bad Template.Regexp: it is longer than {PATTERN_BYTES_MAX} bytes")]
    TooLong,
    #[error("Bad Template.Regexp: {0}")]
    Regex(#[from] regex::Error),
}

/// A compiled `Template.Regexp`. As in Go, `\w`, `\d` and `\s` are ASCII classes.
#[derive(Clone, Debug)]
pub(crate) struct Pattern(Regex);

impl Pattern {
    pub(crate) fn new(text: &str) -> Result<Self, PatternError> {
        if text.len() > PATTERN_BYTES_MAX {
            return Err(PatternError::TooLong);
        }
        Ok(Self(RegexBuilder::new(text).unicode(false).size_limit(PROGRAM_BYTES_MAX).build()?))
    }

    /// The whole match and its groups; none if the name matches neither as written nor in lower case.
    pub(crate) fn groups(&self, name: &str) -> Vec<String> {
        let lower = name.to_ascii_lowercase();
        let found = self.0.captures(name.as_bytes()).or_else(|| self.0.captures(lower.as_bytes()));
        let groups = found.iter().flat_map(|found| found.iter());
        let bytes = groups.map(|group| group.map_or(&[][..], |group| group.as_bytes()));
        bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned()).collect()
    }
}
