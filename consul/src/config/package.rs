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

/// A template writes an empty `encrypt` for a variable that is not set. That must not switch off the encryption of the package's key.
pub(super) fn ignore_empty_keys(sources: Vec<&mut RawConfig>) {
    if sources.iter().any(|raw| raw.is_package_defaults() && raw.has(key!("encrypt"))) {
        for raw in sources.into_iter().filter(|raw| raw.text(key!("encrypt")).is_empty()) {
            raw.retain(|name| name != key!("encrypt"));
        }
    }
}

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

#[cfg(test)]
mod tests {
    use crate::config::load;

    #[test]
    fn an_empty_key_does_not_switch_off_the_encryption_of_the_package() {
        let dir = tempfile::tempdir().expect("a directory");
        let key = "A".repeat(43) + "=";
        let package = format!(r#"{{"package_defaults": true, "encrypt": "{key}"}}"#);
        for (name, text) in [("encrypt.json", &*package), ("z.hcl", r#"encrypt = """#)] {
            std::fs::write(dir.path().join(name), text).expect("a file");
        }
        let words = ["-dev".to_owned(), format!("-config-dir={}", dir.path().display())];
        let config = load(&words).expect("a configuration").config;
        assert!(config.has_package_key && config.raw.text("encrypt") == key);
    }
}
