//! The file that keeps encryption keys between starts: a JSON array of base64 texts, the primary key first.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use uwasa_agent_config::serf::json;
use uwasa_core::collections::CollectTree as _;
use uwasa_core::keyring::{KEYS_MAX, Key, Keyring};
pub use uwasa_driver::driver::write_keyring as write;

use crate::file::{ReadError, read_text};
use crate::go;
use crate::go::errors::os_text;
use crate::tags_file::{mismatch, value_text};

/// Reads the keys.
///
/// # Errors
///
/// Serf's text: the file is missing, not readable, no list of keys, or empty.
pub fn read(path: &Path) -> Result<Keyring, String> {
    let shown = path.display();
    let text = read_text(path).map_err(|error| match error {
        ReadError::Open(error) if std::fs::metadata(path).is_err() => {
            format!("stat {shown}: {}", os_text(&error))
        }
        ReadError::Open(error) => {
            format!("Failed to read keyring file: open {shown}: {}", os_text(&error))
        }
        ReadError::Read(error) => {
            format!("Failed to read keyring file: read {shown}: {}", os_text(&error))
        }
    })?;
    decode(&text)
}

fn decode(text: &str) -> Result<Keyring, String> {
    let texts = texts(text).map_err(|error| format!("Failed to decode keyring file: {error}"))?;
    let mut keys = Vec::with_capacity(texts.len());
    for text in &texts {
        let key = go::base64::decode(text)
            .map_err(|error| format!("Failed to decode key from keyring: {error}"))?;
        keys.push(key);
    }
    let Some(primary) = keys.first() else {
        return Err("Keyring file contains no keys".to_owned());
    };
    if primary.is_empty() {
        return Err("Failed to restore keyring: Empty primary key not allowed".to_owned());
    }
    // A key may stand there several times. A ring looks at all its keys for each new one.
    let different: BTreeSet<&[u8]> = keys.iter().map(Vec::as_slice).collect_tree();
    if different.len() > KEYS_MAX {
        let count = different.len();
        return Err(format!(
            "Failed to restore keyring: it has {count} keys, at most {KEYS_MAX} are used: remove old ones"
        ));
    }
    let mut keyring = Keyring::default();
    for key in &keys {
        keyring
            .install(Key::new(key).map_err(|_| format!("Failed to restore keyring: {KEY_SIZE}"))?);
    }
    Ok(keyring)
}

/// Serf's text for a key of the wrong length.
pub(crate) const KEY_SIZE: &str = "key size must be 16, 24 or 32 bytes";

fn texts(text: &str) -> Result<Vec<String>, String> {
    let document = json::document(text)?;
    if document.is_null() {
        return Ok(Vec::new());
    }
    let Value::Array(items) = document else { return Err(mismatch(&document, "[]string")) };
    items.iter().map(|item| value_text(item).map(str::to_owned)).collect()
}

/// Whether the text is a gossip key in base64.
pub(crate) fn is_key(text: &str) -> bool {
    go::base64::decode(text).is_ok_and(|bytes| Key::new(&bytes).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8=";
    const OTHER: &str = "AAAAAAAAAAAAAAAAAAAAAA==";

    #[test]
    fn keys_come_back_as_they_were_written_the_primary_first() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.json");
        std::fs::write(&path, format!("[\"{KEY}\",\"{OTHER}\",\"{KEY}\"]")).unwrap();
        let mut keyring = read(&path).unwrap();
        assert_eq!(keyring.keys().len(), 2);
        let other = keyring.keys()[1].clone();
        keyring.make_primary(&other).unwrap();
        write(&path, &keyring).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(text, format!("[\n  \"{OTHER}\",\n  \"{KEY}\"\n]"));
        assert_eq!(read(&path).unwrap(), keyring);
    }

    #[test]
    fn bad_files_are_told_in_serf_s_words() {
        let decoding = |error: &str| format!("Failed to decode keyring file: {error}");
        for (text, error) in [
            ("[]", "Keyring file contains no keys".to_owned()),
            ("null", "Keyring file contains no keys".to_owned()),
            ("[", decoding("EOF while parsing a list at line 1 column 1")),
            ("{}", decoding("json: cannot unmarshal object into Go value of type []string")),
            ("[1]", decoding("json: cannot unmarshal number into Go value of type string")),
            (
                "[\"!\"]",
                "Failed to decode key from keyring: illegal base64 data at input byte 0".to_owned(),
            ),
            ("[\"AAAA\"]", format!("Failed to restore keyring: {KEY_SIZE}")),
            ("[null]", "Failed to restore keyring: Empty primary key not allowed".to_owned()),
        ] {
            assert_eq!(decode(text), Err(error), "{text}");
        }
        let keys = |count: u32| {
            let key = |number: u32| go::base64::encode(&number.to_be_bytes().repeat(8));
            // Each of them twice.
            serde_json::to_string(&(0..2 * count).map(|n| key(n % count)).collect::<Vec<_>>())
        };
        assert_eq!(decode(&keys(256).unwrap()).unwrap().keys().len(), 256);
        let error = decode(&keys(10_000).unwrap()).unwrap_err();
        assert!(error.contains("it has 10000 keys, at most 256 are used"), "{error}");
        let missing = Path::new("/nonexistent/keys");
        assert_eq!(
            read(missing),
            Err("stat /nonexistent/keys: no such file or directory".to_owned())
        );
    }
}
