//! Which configuration files are read, and how.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use uwasa_config::serf::{decode, is_config_file};
use uwasa_core::collections::{CollectTree as _, Order as _};

use super::Config;
use crate::file::{ReadError, read_text};
use crate::go::errors::os_text;

/// One file, or a path that leads to none.
struct Source {
    path: PathBuf,
    /// It was found in a folder, not named itself.
    is_found: bool,
    content: Result<Config, Vec<String>>,
}

/// Reads files and directories in order, and lays each file over those before it.
///
/// A folder may also hold the files that the agent itself writes: those that `flags` or one of the files names as
/// tags file, keyring or snapshot are no configuration.
///
/// # Errors
///
/// Serf's text for the first problem, then a text for each further one.
pub(super) fn read(paths: &[String], flags: &Config) -> Result<Config, Vec<String>> {
    let mut sources = Vec::new();
    for path in paths {
        match files_of(path) {
            Ok((files, is_found)) => sources.extend(files.into_iter().map(|path| {
                let content = read_one(&path);
                Source { path, is_found, content }
            })),
            Err(problem) => {
                let content = Err(vec![problem]);
                sources.push(Source { path: path.into(), is_found: false, content });
            }
        }
    }
    let read = sources.iter().filter_map(|source| source.content.as_ref().ok());
    let own: BTreeSet<_> = read.chain([flags]).flat_map(own_files).collect_tree();
    sources.retain(|source| {
        !source.is_found || identity(&source.path).is_none_or(|file| !own.contains(&file))
    });
    let (mut config, mut problems) = (Config::default(), Vec::new());
    for source in sources {
        match source.content {
            Ok(one) => config = config.merge(one),
            Err(mut more) => problems.append(&mut more),
        }
    }
    if problems.is_empty() { Ok(config) } else { Err(problems) }
}

/// The files that the agent writes with this configuration, those that exist.
fn own_files(config: &Config) -> impl Iterator<Item = (u64, u64)> {
    let paths = [&config.tags_file, &config.keyring_file, &config.snapshot_path];
    paths.into_iter().filter_map(|path| identity(Path::new(path)))
}

/// Device and number of a file: it may have several names.
fn identity(path: &Path) -> Option<(u64, u64)> {
    let found = fs::metadata(path).ok()?;
    Some((found.dev(), found.ino()))
}

/// The files that a path of the command line stands for: itself, or the `.json` files in it by name, and then true.
fn files_of(path: &str) -> Result<(Vec<PathBuf>, bool), String> {
    let failed = |what: &str, error: &io::Error| {
        format!("Error reading '{path}': {what} {path}: {}", os_text(error))
    };
    // Not opened: whoever writes to a pipe does so once.
    if !fs::metadata(path).map_err(|error| failed("open", &error))?.is_dir() {
        return Ok((vec![path.into()], false));
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path).map_err(|error| failed("open", &error))? {
        let entry = entry.map_err(|error| failed("readdirent", &error))?;
        let name = entry.file_name();
        let is_file = entry.file_type().is_ok_and(|kind| !kind.is_dir());
        if is_file && is_config_file(&name) {
            files.push(entry.path());
        }
    }
    files.order_by(|a, b| a.file_name().cmp(&b.file_name()));
    Ok((files, true))
}

/// What the last of the files that can be read says of the form of the log, even if the rest of it is wrong.
pub(super) fn log_format(paths: &[String]) -> Option<String> {
    let files = paths.iter().filter_map(|path| files_of(path).ok()).flat_map(|(files, _)| files);
    // Whoever wrote to a pipe has done so.
    let texts = files.filter(|path| path.is_file()).filter_map(|path| read_text(&path).ok());
    let mut said = texts.filter_map(|text| {
        let text = text.to_lowercase();
        let (_, rest) = text.rsplit_once("\"log_format\"")?;
        let value = rest.trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?;
        Some(value.split_once('"')?.0.to_owned())
    });
    said.next_back()
}

fn read_one(path: &Path) -> Result<Config, Vec<String>> {
    let shown = path.display();
    let text = read_text(path).map_err(|error| {
        vec![match error {
            ReadError::Open(error) => {
                format!("Error reading '{shown}': open {shown}: {}", os_text(&error))
            }
            ReadError::Read(error) => {
                format!("Error decoding '{shown}': read {shown}: {}", os_text(&error))
            }
        }]
    })?;
    decode(&text).map_err(|errors| {
        errors.into_iter().map(|error| format!("Error decoding '{shown}': {error}")).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(dir: &Path, name: &str, text: &str) -> String {
        let path = dir.join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    fn read_all(paths: &[String]) -> Result<Config, Vec<String>> {
        read(paths, &Config::default())
    }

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
        let config = read(std::slice::from_ref(&folder), &flags).unwrap();
        assert_eq!((config.node_name.as_str(), config.role.as_str()), ("a", ""));
        // Without the flags nobody says what they are; named as configuration, they are meant as such.
        assert_eq!(read_all(&[folder]).unwrap_err().len(), 2);
        assert!(read(&[keys], &flags).is_err());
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
                format!("Error decoding '{cut}': unexpected EOF (line 1, column 2)"),
            ]
        );
        assert_eq!(
            read_all(&[String::new()]).unwrap_err(),
            ["Error reading '': open : no such file or directory"]
        );
    }
}
