//! One configuration file: its format, its settings, and its problems with line and column.

use std::path::{Path, PathBuf};

use serde_json::Value;
use uwasa_consul_core::fields::{FieldError, Fields, Style};

use super::RawConfig;
use super::decode::decode;
use super::error::{KeyError, ParseError, SHOWN_MAX, Summary};
use super::fault::Document;
use super::syntax::{self, Node, Position};

/// A file without problems.
#[derive(Debug)]
pub struct File {
    pub value: Value,
    pub raw: RawConfig,
    pub is_blank: bool,
    /// The first keys that are set again, and where.
    pub repeated: Vec<(String, Position)>,
}

/// The format that the name of a file announces, in any case.
pub fn format_of(path: &Path) -> Option<&'static str> {
    let extension = path.extension()?;
    ["hcl", "json"].into_iter().find(|format| extension.eq_ignore_ascii_case(format))
}

/// Parses the text of a file as HCL, or else as JSON.
///
/// # Errors
/// What is wrong with it, and where.
pub fn parse(text: &str, is_hcl: bool) -> Result<File, ParseError> {
    let (root, repeated) = tree(text, is_hcl)?;
    let raw = decode(root.to_value()).map_err(|errors| locate(text, &root, errors))?;
    Ok(File { value: root.to_value(), raw, is_blank: text.trim().is_empty(), repeated })
}

/// Parses a file for the search of keys in it; `None` if it is invalid.
pub fn document(path: PathBuf, text: String, is_hcl: bool) -> Option<Document> {
    let (root, _) = tree(&text, is_hcl).ok()?;
    let raw = decode(root.to_value()).ok()?;
    Some(Document { path, text, root, raw })
}

/// Passes the top-level block `name` to `read`, and skips the rest of the file. Returns the keys that the file repeats, or
/// `None` if it has no such block.
///
/// # Errors
/// - The syntax is invalid.
/// - The block has a key that `read` rejects or does not take.
/// - One of `inner_keys` stands beside the block, as after a misplaced brace.
pub fn parse_block(
    text: &str,
    is_hcl: bool,
    name: &str,
    inner_keys: &[&str],
    read: impl FnOnce(&mut Fields),
) -> Result<Option<Vec<(String, Position)>>, ParseError> {
    let (root, repeated) = tree(text, is_hcl)?;
    let mut fields = Fields::open(Style::File, "", root.to_value())
        .map_err(|error| locate(text, &root, vec![error]))?;
    let found = fields.inner(name, read);
    for key in inner_keys {
        if fields.take(key).is_some() {
            fields.wrong(key, &format!("belongs inside the block {name}"));
        }
    }
    fields.take_rest();
    fields.close().map_err(|errors| locate(text, &root, errors))?;
    Ok(found.map(|()| repeated))
}

/// The syntax tree with each key once, and the first keys that were set again.
fn tree(text: &str, is_hcl: bool) -> Result<(Node, Vec<(String, Position)>), ParseError> {
    let mut root = if is_hcl { syntax::hcl(text)? } else { syntax::json(text)? };
    let repeated = syntax::join_repeated(&mut root, is_hcl).into_iter().take(SHOWN_MAX);
    Ok((root, repeated.map(|(key, at)| (key, Position::of(text, at))).collect()))
}

/// Adds line and column to the errors that are shown.
fn locate(text: &str, root: &Node, errors: Vec<FieldError>) -> ParseError {
    let is_one_line = !text.trim().contains(['\n', '\r']);
    ParseError::Keys(Summary::new(errors.into_iter().map(|error| {
        // For an unknown key in a file of one line, the message is Consul's byte for byte.
        let is_plain = error.path.is_empty() || is_one_line && error.reason.is_none();
        let offset = syntax::locate(root, &error.path, &error.indexes);
        KeyError { error, position: offset.map(|at| Position::of(text, at)), is_plain }
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_errors_in_items_of_a_list_each_get_their_own_position() {
        let text = "services = [\n{ name = \"a\" },\n{ checks = [{ ttl = \"1s\" },\n{ ttl = 1 }] },\n{ checks = [{ ttl = 1 }]\n odd = 1 }]";
        let root = syntax::hcl(text).expect("valid HCL");
        let errors = decode(root.to_value()).expect_err("invalid keys");
        let message = locate(text, &root, errors).to_string();
        let positions: Vec<_> =
            message.lines().filter_map(|line| Some(line.rsplit_once(" (")?.1)).collect();
        assert_eq!(
            positions,
            ["line 4, column 3)", "line 5, column 15)", "line 6, column 2)"],
            "{message}"
        );
    }
}
