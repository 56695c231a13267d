//! Loads the configuration from the command line and its files.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use uwasa_agent::file::{ReadError, read_text};
use uwasa_consul_config::consul::file::{self, File};
use uwasa_consul_config::files::{self, Select, Source, Unread};
use uwasa_consul_core::fields::Fields;

use super::declare::key;
use super::error::{ConfigError, LoadError, SHOWN_MAX, Summary};
use super::fault::Fault;
use super::{Config, RawConfig, Warning, flags, package, rules, tls_conflicts};

/// A configuration and its warnings.
#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) config: Config,
    pub(crate) warnings: Vec<Warning>,
}

/// Reads flags and files.
///
/// # Errors
/// [`LoadError`].
pub(crate) fn load(args: &[String]) -> Result<Loaded, LoadError> {
    let line = flags::read(args)?;
    let format = line.raw.text(key!("config_format")).to_owned();
    check_format(&format)?;
    let mut warnings = Vec::new();
    let files = read_all(&line.paths, &format, &mut warnings)?;
    let mut later = RawConfig::default();
    for text in &line.fragments {
        let file = file::parse(text, true)
            .map_err(|error| ConfigError::Parse { path: "-hcl".into(), error })?;
        later.merge(file.raw);
    }
    later.merge(line.raw);
    let config = build(files, later, &mut warnings)?;
    Ok(Loaded { config, warnings })
}

/// Merges the files and the settings that override them, and checks the result.
fn build(
    mut files: Vec<(PathBuf, RawConfig)>,
    mut later: RawConfig,
    warnings: &mut Vec<Warning>,
) -> Result<Config, ConfigError> {
    package::ignore_empty_keys(files.iter_mut().map(|(_, raw)| raw).chain([&mut later]).collect());
    let overridden = package::overridden(&files);
    let has_package_key = package::supplies_key(files.iter().map(|(_, raw)| raw).chain([&later]));
    let mut raw = RawConfig::of_files(files.into_iter().map(|(_, raw)| raw));
    raw.merge(later);
    let mut config = Config { has_package_key, ..rules::check(raw, warnings)? };
    config.notes.extend(overridden);
    Ok(config)
}

/// The files and directories that the command line names, and which files of those directories are configuration.
pub(crate) fn named_paths(args: &[String]) -> Option<(Vec<String>, Select)> {
    let line = flags::read(args).ok()?;
    Some((line.paths, selection(line.raw.text(key!("config_format")))))
}

/// Adds the files and lines to the faults of a configuration, for which it reads the files again.
pub(crate) fn locate(args: &[String], faults: &mut [Fault]) {
    let Ok(line) = flags::read(args) else { return };
    let format = line.raw.text(key!("config_format"));
    // A pipe can be read only once.
    let read = |path: &Path| if path.is_file() { read_text(path) } else { Ok(String::new()) };
    let mut documents = Vec::new();
    for Source { path, text, .. } in files::load(&line.paths, selection(format), read) {
        let is_hcl = is_hcl(&path, format);
        documents.extend(text.ok().and_then(|text| file::document(path, text, is_hcl)));
    }
    for fault in faults {
        fault.locate(&documents);
    }
}

fn is_hcl(path: &Path, format: &str) -> bool {
    format == "hcl" || format.is_empty() && file::format_of(path) == Some("hcl")
}

/// Checks the value of `-config-format`. If it is empty, each file's extension decides.
///
/// # Errors
/// There is no such format.
pub(crate) fn check_format(format: &str) -> Result<(), ConfigError> {
    if matches!(format, "" | "hcl" | "json") {
        return Ok(());
    }
    Err(ConfigError::Format)
}

/// Loads only files, as `validate` does. A non-empty `format` overrides their extensions. `data_dir` holds if they have none.
///
/// # Errors
/// A file or a value is invalid.
pub(crate) fn load_files(
    paths: &[String],
    format: &str,
    data_dir: &str,
) -> Result<Loaded, ConfigError> {
    let mut warnings = Vec::new();
    let files = read_all(paths, format, &mut warnings)?;
    let mut later = RawConfig::default();
    if !files.iter().any(|(_, raw)| raw.has(key!("data_dir"))) {
        later.texts.insert(key!("data_dir"), data_dir.to_owned());
    }
    let config = build(files, later, &mut warnings)?;
    // Consul's `validate` accepts these, and scripts go by its exit status.
    let definitions = rules::definition_errors(&config.raw).take(SHOWN_MAX);
    warnings.extend(definitions.map(Warning::Definition));
    let conflicts = tls_conflicts(&config);
    if !conflicts.is_empty() {
        return Err(ConfigError::Tls(Summary::new(conflicts)));
    }
    Ok(Loaded { config, warnings })
}

/// The services that files define, as they are written. All files are checked first; what they hold besides services is
/// named in `warnings`.
///
/// # Errors
/// What is wrong.
pub(crate) fn services(
    paths: &[String],
    warnings: &mut Vec<Warning>,
) -> Result<Vec<Map<String, Value>>, ConfigError> {
    let mut found = Vec::new();
    for source in sources(paths, "") {
        let path = source.path.clone();
        let Some(File { value, raw, is_blank, .. }) = parse(source, "", warnings)? else {
            continue;
        };
        let errors: Vec<_> = rules::service_errors(&raw).collect();
        if !errors.is_empty() {
            return Err(ConfigError::Services { path, errors: Summary::new(errors) });
        }
        warnings.extend(is_blank.then(|| Warning::EmptyFile(path.clone())));
        warnings.extend(super::notes::of_services(&raw));
        for (name, value) in value.as_object().into_iter().flatten() {
            match (name.to_lowercase().as_str(), value) {
                ("services", Value::Array(all)) => {
                    found.extend(all.iter().filter_map(Value::as_object).cloned());
                }
                ("service", Value::Object(one)) => found.push(one.clone()),
                (_, Value::Null) => {}
                _ => warnings.push(Warning::NotAService { path: path.clone(), key: name.clone() }),
            }
        }
    }
    Ok(found)
}

/// Passes the top-level block `name` of each file to `read`, and skips all other settings. Returns whether a file has the block.
///
/// # Errors
/// A file cannot be read, its block is invalid, or it has one of `inner_keys` outside the block.
pub(crate) fn read_blocks(
    paths: &[String],
    name: &str,
    inner_keys: &[&str],
    warnings: &mut Vec<Warning>,
    mut read: impl FnMut(&mut Fields),
) -> Result<bool, ConfigError> {
    let mut is_found = false;
    for Source { path, text, .. } in sources(paths, "") {
        let Some(text) = readable(&path, text)? else { continue };
        let is_hcl = file::format_of(&path) == Some("hcl");
        let repeated = file::parse_block(&text, is_hcl, name, inner_keys, &mut read)
            .map_err(|error| ConfigError::Parse { path: path.clone(), error })?;
        is_found |= repeated.is_some();
        for (key, position) in repeated.into_iter().flatten() {
            warnings.push(Warning::RepeatedKey { path: path.clone(), key, position });
        }
    }
    Ok(is_found)
}

/// The settings of each file.
fn read_all(
    paths: &[String],
    format: &str,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<(PathBuf, RawConfig)>, ConfigError> {
    let mut files = Vec::new();
    for source in sources(paths, format) {
        let path = source.path.clone();
        files.extend(parse(source, format, warnings)?.map(|file| (path, file.raw)));
    }
    Ok(files)
}

fn sources(paths: &[String], format: &str) -> impl Iterator<Item = Source<ReadError>> {
    files::load(paths, selection(format), read_text)
}

/// With a `format`, every file of a directory is configuration, whatever its name.
fn selection(format: &str) -> Select {
    match format {
        "" => Select::Matching(|path| file::format_of(path).is_some()),
        _ => Select::Matching(|_| true),
    }
}

/// Parses a file in `format`; if that is empty, in the format of its name, or else as JSON. `None` if it is skipped.
fn parse(
    Source { path, text, .. }: Source<ReadError>,
    format: &str,
    warnings: &mut Vec<Warning>,
) -> Result<Option<File>, ConfigError> {
    let Some(text) = readable(&path, text)? else {
        warnings.push(Warning::SkippedFile(path));
        return Ok(None);
    };
    let file = file::parse(&text, is_hcl(&path, format))
        .map_err(|error| ConfigError::Parse { path: path.clone(), error })?;
    for (key, position) in file.repeated.iter().cloned() {
        warnings.push(Warning::RepeatedKey { path: path.clone(), key, position });
    }
    Ok(Some(file))
}

/// The text of a file, or `None` if the file is in a directory and is no configuration.
fn readable(
    path: &Path,
    text: Result<String, Unread<ReadError>>,
) -> Result<Option<String>, ConfigError> {
    let path = path.to_owned();
    match text {
        Ok(text) => Ok(Some(text)),
        Err(Unread::Skipped) => Ok(None),
        Err(Unread::Open(error) | Unread::List(error)) => Err(ConfigError::Open { path, error }),
        Err(Unread::Read(ReadError::Open(error) | ReadError::Read(error))) => {
            Err(ConfigError::Read { path, error })
        }
    }
}
