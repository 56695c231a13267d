//! How the files of the Debian package relate to the user's.
//!
//! On a new host they have `package_defaults`, and lose. Those that a release before 0.3.0 has written lack that key, and count by
//! their names like any other. That must stay so, because the host runs with their gossip key and data directory.

use std::path::PathBuf;

use super::declare::key;
use super::{RawConfig, Warning};

/// The settings that the package has ever written, and their files.
const SETTINGS: [(&str, &str); 4] = [
    (key!("encrypt"), "encrypt.json"),
    (key!("data_dir"), "consul.json"),
    (key!("server"), "consul.json"),
    (key!("bootstrap_expect"), "consul.json"),
];

/// Whether nothing but the package's defaults sets `encrypt`. `sources` are all files and flags.
pub(super) fn supplies_key<'a>(sources: impl Iterator<Item = &'a RawConfig>) -> bool {
    let mut with_key = sources.filter(|raw| raw.has(key!("encrypt"))).peekable();
    with_key.peek().is_some() && with_key.all(RawConfig::is_package_defaults)
}

/// Warnings about the user's settings that a file of an earlier package overrides.
pub(super) fn overridden(files: &[(PathBuf, RawConfig)]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (key, name) in SETTINGS {
        let mut with_key =
            files.iter().filter(|(_, raw)| raw.has(key) && !raw.is_package_defaults());
        let Some((by, last)) = with_key.next_back().filter(|(path, _)| path.ends_with(name)) else {
            continue;
        };
        for (path, _) in with_key.filter(|(_, raw)| !raw.agrees_with(last, key)) {
            warnings.push(Warning::Overridden { key, path: path.clone(), by: by.clone() });
        }
    }
    warnings
}
