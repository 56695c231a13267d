//! The bound on the work of a filter: linear in the size of what it filters, whatever the expression.

use serde_json::Value;
use thiserror::Error;
use uwasa_core::pattern::{Limits, PatternError, TagPattern};

/// Steps that any filter may take. A step is about the work of one comparison.
const STEPS: usize = 1 << 24;
/// Further steps for each byte that is filtered.
const STEPS_PER_BYTE: usize = 16;
/// Bytes of a compiled regular expression that cost one step for each byte of text.
const PROGRAM_BYTES_PER_STEP: usize = 256;
/// The sizes by which compiled expressions are told apart. The last is the limit.
const PROGRAM_BYTES: [usize; 5] = [1 << 10, 1 << 12, 1 << 14, 1 << 16, 1 << 18];
const PATTERN_BYTES_MAX: usize = 1_024;

/// A filter has used up its budget.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error(
    "The filter is too costly for this much data: use fewer conditions or smaller regular expressions"
)]
pub(crate) struct TooCostly;

/// The steps that a filter may still take for one answer; `None` once it has asked for more.
#[derive(Clone, Debug)]
pub(crate) struct Budget(Option<usize>);

impl Default for Budget {
    fn default() -> Self {
        Self(Some(STEPS))
    }
}

impl Budget {
    pub(super) fn unlimited() -> Self {
        Self(Some(usize::MAX))
    }

    /// Adds the steps for one more element.
    pub(crate) fn grant(&mut self, element: &Value) {
        self.0 = self.0.map(|steps| steps.saturating_add(STEPS_PER_BYTE * size(element)));
    }

    /// Takes steps. Returns whether there were enough.
    pub(super) fn spend(&mut self, steps: usize) -> bool {
        self.0 = self.0.and_then(|left| left.checked_sub(steps));
        self.0.is_some()
    }

    pub(super) fn check(&self) -> Result<(), TooCostly> {
        self.0.map(drop).ok_or(TooCostly)
    }
}

/// About the bytes of a value, without the names of its fields.
fn size(value: &Value) -> usize {
    1 + match value {
        Value::String(text) => text.len(),
        Value::Array(elements) => elements.iter().map(size).sum(),
        Value::Object(fields) => fields.values().map(size).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}

/// A regular expression with the cost of a match, which grows with its compiled size.
#[derive(Debug)]
pub(super) struct Pattern {
    pattern: TagPattern,
    steps_per_byte: usize,
}

impl Pattern {
    pub(super) fn new(text: &str) -> Result<Self, PatternError> {
        for program_bytes_max in PROGRAM_BYTES {
            let limits = Limits { pattern_bytes_max: PATTERN_BYTES_MAX, program_bytes_max };
            match TagPattern::within(text, limits).map_err(|refusal| refusal.error) {
                Ok(pattern) => {
                    return Ok(Self {
                        pattern,
                        steps_per_byte: program_bytes_max / PROGRAM_BYTES_PER_STEP,
                    });
                }
                Err(PatternError::TooLarge) => {}
                Err(error) => return Err(error),
            }
        }
        Err(PatternError::TooLarge)
    }

    pub(super) fn cost(&self, text: &str) -> usize {
        self.steps_per_byte.saturating_mul(text.len())
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        self.pattern.is_match(text)
    }
}
