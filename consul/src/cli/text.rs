//! Text in columns, and values from the command line.

use std::fs::File;
use std::io::{self, Read};

use uwasa_agent::file::Kind;
use uwasa_agent::go::errors::os_text;
use uwasa_platform::encoding::{NotText, decode};

/// Spaces between a name and its value.
const GAP: usize = 6;
/// Most bytes that are read from a file or standard input.
const DATA_BYTES_MAX: u64 = 512 << 20;

/// Why the data that an argument names cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum DataError {
    #[error("Failed to read stdin: {}", os_text(.0))]
    Stdin(io::Error),
    #[error("Failed to read file: open {path}: {}", os_text(error))]
    File { path: String, error: io::Error },
    #[error("Failed to read {name}: {error}")]
    Encoding { name: String, error: NotText },
}

/// Formats names and values in two aligned columns.
pub(super) fn pairs(rows: &[(&str, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0) + GAP;
    let lines: Vec<String> =
        rows.iter().map(|(name, value)| format!("{name:<width$}{value}")).collect();
    lines.join("\n")
}

/// Prints a value as indented JSON.
pub(super) fn say_json(value: &impl serde::Serialize) {
    crate::console::say(&format!("{:#}", serde_json::json!(value)));
}

/// Writes bytes to standard output: as they are, or escaped if that is a terminal.
pub(super) fn write(bytes: &[u8]) {
    crate::console::write(io::stdout().lock(), bytes);
}

/// Data of the command line: itself, `@file`, or `-` for standard input.
///
/// # Errors
/// It cannot be read.
pub(super) fn data(arg: &str) -> Result<Vec<u8>, DataError> {
    if arg == "-" {
        return read_all(io::stdin().lock()).map_err(DataError::Stdin);
    }
    match arg.strip_prefix('@') {
        Some(path) => {
            read_file(path).map_err(|error| DataError::File { path: path.to_owned(), error })
        }
        None => Ok(arg.as_bytes().to_vec()),
    }
}

/// [`data`] that is text, such as rules or a token.
///
/// # Errors
/// It cannot be read or decoded.
pub(super) fn decoded(arg: &str) -> Result<String, DataError> {
    // An argument without `@` always decodes, so the error never quotes a secret.
    let name = arg.strip_prefix('@').unwrap_or("stdin");
    decode(&data(arg)?).map_err(|error| DataError::Encoding { name: name.to_owned(), error })
}

fn read_file(path: &str) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    // A terminal is a device too, but it ends.
    if !io::IsTerminal::is_terminal(&file) {
        Kind::of(&metadata)?;
    }
    if metadata.len() > DATA_BYTES_MAX { Err(too_large()) } else { read_all(file) }
}

pub(super) fn read_all(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(DATA_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > DATA_BYTES_MAX { Err(too_large()) } else { Ok(bytes) }
}

fn too_large() -> io::Error {
    io::Error::other(format!("more than {} MiB: split the data", DATA_BYTES_MAX >> 20))
}
