//! Loads the configuration from the command line and its files.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use uwasa_agent::file::{ReadError, read_text};
use uwasa_config::consul::file::{self, File};
use uwasa_core::collections::Order as _;

use super::declare::key;
use super::error::{ConfigError, LoadError, SHOWN_MAX, Summary};
use super::{Config, RawConfig, Warning, flags, rules, tls_conflicts};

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
    let (mut raw, mut warnings) = read_all(&line.paths, &format)?;
    for text in &line.fragments {
        let file = file::parse(text, true)
            .map_err(|error| ConfigError::Parse { path: "-hcl".into(), error })?;
        raw.merge(file.raw);
    }
    raw.merge(line.raw);
    let config = rules::check(raw, &mut warnings)?;
    Ok(Loaded { config, warnings })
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
    let (mut raw, mut warnings) = read_all(paths, format)?;
    raw.texts.entry(key!("data_dir")).or_insert_with(|| data_dir.to_owned());
    let config = rules::check(raw, &mut warnings)?;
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
    for path in paths {
        for path in files(Path::new(path), "", warnings)? {
            let File { value, raw, is_blank, .. } = read(&path, "", warnings)?;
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
                    _ => warnings
                        .push(Warning::NotAService { path: path.clone(), key: name.clone() }),
                }
            }
        }
    }
    Ok(found)
}

fn read_all(paths: &[String], format: &str) -> Result<(RawConfig, Vec<Warning>), ConfigError> {
    let (mut raw, mut warnings) = (RawConfig::default(), Vec::new());
    for path in paths {
        for path in files(Path::new(path), format, &mut warnings)? {
            raw.merge(read(&path, format, &mut warnings)?.raw);
        }
    }
    Ok((raw, warnings))
}

/// Reads a file in `format`; if that is empty, in the format of its name, or else as JSON.
fn read(path: &Path, format: &str, warnings: &mut Vec<Warning>) -> Result<File, ConfigError> {
    let text = read_text(path).map_err(|(ReadError::Open(error) | ReadError::Read(error))| {
        ConfigError::Read { path: path.to_owned(), error }
    })?;
    let is_hcl = format == "hcl" || format.is_empty() && file::format_of(path) == Some("hcl");
    let file = file::parse(&text, is_hcl)
        .map_err(|error| ConfigError::Parse { path: path.to_owned(), error })?;
    let repeated = file.repeated.iter().cloned();
    warnings.extend(repeated.map(|(key, position)| Warning::RepeatedKey {
        path: path.to_owned(),
        key,
        position,
    }));
    Ok(file)
}

/// The files of a directory in the order of their names, or the file itself.
fn files(
    path: &Path,
    format: &str,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<PathBuf>, ConfigError> {
    let failed = |error| ConfigError::Open { path: path.to_owned(), error };
    if !fs::metadata(path).map_err(failed)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(path).map_err(failed)? {
        let file = entry.map_err(failed)?.path();
        if file.is_dir() {
            continue;
        }
        if !format.is_empty() || file::format_of(&file).is_some() {
            found.push(file);
        } else {
            warnings.push(Warning::SkippedFile(file));
        }
    }
    found.order();
    Ok(found)
}
