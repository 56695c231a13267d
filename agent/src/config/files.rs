//! Merges the configuration files, and reports their problems with Serf's messages.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use uwasa_agent_config::files::{Select, Source, Unread, load};
use uwasa_agent_config::serf::{decode, invalid_durations, misspelled_keys};
use uwasa_core::collections::CollectTree as _;
use uwasa_platform_runtime::files::{Identity, identity};

use super::Config;
use crate::file::{ReadError, read_text};
use crate::go::errors::os_text;
use crate::hint::Hint;

/// Reads files and directories in order; later files override earlier ones.
///
/// A directory may also hold the tags file, keyring or snapshot that `flags` or a file names. Those are ignored.
/// Returns the settings, and warnings about those that a file of an earlier Debian package overrides.
///
/// # Errors
///
/// Serf's text for the first problem, then a text for each further one. Their remedies are added to `hints`.
pub(super) fn read(
    paths: &[String],
    flags: &Config,
    hints: &mut Vec<Hint>,
) -> Result<(Config, Vec<String>), Vec<String>> {
    let files: Vec<_> = load(paths, Select::Serf, read_text)
        .filter_map(|source| Some((parse(&source)?, source)))
        .collect();
    let valid = files.iter().filter_map(|(content, _)| content.as_ref().ok());
    let own: BTreeSet<_> = valid.chain([flags]).flat_map(own_files).collect_tree();
    let (mut configs, mut problems) = (Vec::new(), Vec::new());
    for (content, Source { path, is_found, text, .. }) in files {
        match content {
            _ if is_found && identity(&path).is_ok_and(|file| own.contains(&file)) => {}
            Ok(config) => configs.push((path, config)),
            Err(mut more) => {
                problems.append(&mut more);
                let text = text.unwrap_or_default();
                hints.extend(misspelled_keys(&text).into_iter().map(|(given, meant)| {
                    Hint::Misspelled { kind: "configuration key", given, meant: meant.to_owned() }
                }));
                hints.extend(invalid_durations(&text).into_iter().map(Hint::Duration));
            }
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let keyring = overridden(&configs, "keyring_file", |it| &it.keyring_file);
    let snapshot = overridden(&configs, "snapshot_path", |it| &it.snapshot_path);
    let config = Config::of_files(configs.into_iter().map(|(_, config)| config), flags);
    Ok((config, [keyring, snapshot].concat()))
}

/// Warnings about the files whose value of `key` loses against that of `agent.json`. The Debian package wrote that file without
/// `package_defaults` before 0.3.0, and an upgraded host must keep the keyring and the snapshot that it uses.
fn overridden(files: &[(PathBuf, Config)], key: &str, value: fn(&Config) -> &str) -> Vec<String> {
    let mut with_key = files.iter().filter(|(_, it)| !value(it).is_empty() && !it.package_defaults);
    let Some((by, last)) = with_key.next_back().filter(|(path, _)| path.ends_with("agent.json"))
    else {
        return Vec::new();
    };
    let losers =
        with_key.filter(|(_, it)| value(it) != value(last)).map(|(path, _)| path.display());
    losers
        .map(|path| format!("{key} in {path} has no effect: {} overrides it", by.display()))
        .collect()
}

/// The files that the agent writes with this configuration, those that exist.
fn own_files(config: &Config) -> impl Iterator<Item = Identity> {
    let paths = [&config.tags_file, &config.keyring_file, &config.snapshot_path];
    paths.into_iter().filter_map(|path| identity(Path::new(path)).ok())
}

/// The `log_format` of the last readable file that sets it, even if that file is otherwise invalid.
pub(super) fn log_format(paths: &[String]) -> Option<String> {
    // A pipe has already been drained.
    let read = |path: &Path| if path.is_file() { read_text(path) } else { Ok(String::new()) };
    let formats = load(paths, Select::Serf, read).filter_map(|source| {
        let text = source.text.ok()?.to_lowercase();
        let (_, rest) = text.rsplit_once("\"log_format\"")?;
        let value = rest.trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?;
        Some(value.split_once('"')?.0.to_owned())
    });
    formats.last()
}

/// The settings of one file; `None` if it is skipped.
fn parse(source: &Source<ReadError>) -> Option<Result<Config, Vec<String>>> {
    let path = source.path.display();
    let (step, call, reason) = match &source.text {
        Ok(text) => {
            let describe = |error| format!("Error decoding '{path}': {error}");
            return Some(decode(text).map_err(|errors| errors.into_iter().map(describe).collect()));
        }
        Err(Unread::Skipped) => return None,
        Err(Unread::Open(error) | Unread::Read(ReadError::Open(error))) => {
            ("reading", "open", os_text(error))
        }
        Err(Unread::List(error)) => ("reading", "readdirent", os_text(error)),
        Err(Unread::Read(ReadError::Read(error))) => ("decoding", "read", os_text(error)),
    };
    Some(Err(vec![format!("Error {step} '{path}': {call} {path}: {reason}")]))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn write(dir: &Path, name: &str, text: &str) -> String {
        let path = dir.join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    fn read_all(paths: &[String]) -> Result<Config, Vec<String>> {
        read(paths, &Config::default(), &mut Vec::new()).map(|(config, _)| config)
    }

    #[cfg(unix)]
    #[test]
    fn files_that_the_agent_writes_are_no_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().to_str().unwrap().to_owned();
        let tags = write(dir.path(), "tags.json", r#"{"role":"web","mine":"x"}"#);
        let keys = write(dir.path(), "keyring.json", r#"["AAECAwQFBgcICQoLDA0ODw=="]"#);
        write(dir.path(), "zero.json", "alive: a 127.0.0.1:7946\n");
        std::os::unix::fs::symlink(dir.path().join("zero.json"), dir.path().join("link")).unwrap();
        // Named by a file of the folder, by a flag, and by another name.
        let names = serde_json::json!({"node_name": "a", "tags_file": tags});
        write(dir.path(), "agent.json", &names.to_string());
        let flags = Config {
            keyring_file: keys.clone(),
            snapshot_path: format!("{folder}/link"),
            ..Config::default()
        };
        let (config, _) = read(std::slice::from_ref(&folder), &flags, &mut Vec::new()).unwrap();
        assert_eq!((config.node_name.as_str(), config.role.as_str()), ("a", ""));
        // Without the flags nobody says what they are; named as configuration, they are meant as such.
        assert_eq!(read_all(&[folder]).unwrap_err().len(), 2);
        assert!(read(&[keys], &flags, &mut Vec::new()).is_err());
    }

    #[test]
    fn a_directory_gives_its_json_files_by_name() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), "b.json", r#"{"node_name":"b","start_join":["2"]}"#);
        write(dir.path(), "a.json", r#"{"node_name":"a","start_join":["1"]}"#);
        write(dir.path(), ".hidden.json", r#"{"rpc_auth":"t"}"#);
        write(dir.path(), "c.JSON", "nonsense");
        write(dir.path(), "c.json.bak", "nonsense");
        fs::create_dir(dir.path().join("sub.json")).unwrap();
        let last = write(&dir.path().join("sub.json"), "x.json", r#"{"start_join":["0"]}"#);
        let config = read_all(&[dir.path().to_str().unwrap().to_owned(), last]).unwrap();
        assert_eq!(config.node_name, "b");
        assert_eq!(config.start_join, ["1", "2", "0"]);
        assert_eq!(config.rpc_auth, "t");
    }

    #[test]
    fn the_file_of_the_package_loses_only_on_a_new_host() {
        let dir = tempfile::tempdir().unwrap();
        let folder = [dir.path().to_str().unwrap().to_owned()];
        let read = || read(&folder, &Config::default(), &mut Vec::new()).unwrap();
        write(dir.path(), "agent.json", r#"{"package_defaults":true,"keyring_file":"made"}"#);
        assert_eq!(read().0.keyring_file, "made");
        write(dir.path(), "0.json", r#"{"encrypt_key":"mine"}"#);
        assert_eq!(read().0.keyring_file, "");
        write(dir.path(), "0.json", r#"{"keyring_file":"mine"}"#);
        let (config, warnings) = read();
        assert_eq!((&*config.keyring_file, warnings.len()), ("mine", 0));

        write(dir.path(), "agent.json", r#"{"keyring_file":"made"}"#);
        let (config, warnings) = read();
        assert_eq!(config.keyring_file, "made");
        assert!(warnings[0].contains("0.json has no effect"), "{warnings:?}");
    }

    #[test]
    fn problems_of_all_files_are_told_the_first_one_first() {
        let dir = tempfile::tempdir().unwrap();
        let bad = write(dir.path(), "bad.json", "{\"bogus\":1}");
        let cut = write(dir.path(), "cut.json", "{");
        let missing = dir.path().join("none").to_str().unwrap().to_owned();
        assert_eq!(
            read_all(&[missing.clone(), bad.clone(), cut.clone()]).unwrap_err(),
            [
                format!("Error reading '{missing}': open {missing}: no such file or directory"),
                format!(
                    "Error decoding '{bad}': 1 error(s) decoding:\n\n* '' has invalid keys: bogus"
                ),
                format!("Error decoding '{cut}': EOF while parsing an object at line 1 column 1"),
            ]
        );
        assert_eq!(
            read_all(&[String::new()]).unwrap_err(),
            ["Error reading '': open : no such file or directory"]
        );
    }
}
