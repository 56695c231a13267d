//! The file of a scenario: its text, or what to do if there is none. A name alone is enough: `52-nodes` is the file of that
//! name here or in the folder for scenarios, or else the scenario that is built in.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use uwasa_core::text::shown;
use uwasa_sim_base::input::{self, InputError};

use super::Library;
use super::problem::{ScenarioErrors, closest};

/// Where scenarios are by custom.
pub const FOLDER: &str = "scenarios";

impl Library {
    /// Reads the text of a scenario, which is named by its file or by its name alone.
    ///
    /// # Errors
    /// One message with the reason and the remedy.
    pub fn read(&self, file: &Path) -> Result<String, ScenarioErrors> {
        by_name(file, self).unwrap_or_else(|| input::text(file)).map_err(|error| {
            let remedy = match &error {
                InputError::System(error) if error.kind() == ErrorKind::NotFound => {
                    instead(file, self)
                }
                InputError::Folder => {
                    format!("; sim list {} shows the scenarios in it", file.display())
                }
                InputError::System(_)
                | InputError::Long(_)
                | InputError::Silent(_)
                | InputError::Encoding(_) => String::new(),
            };
            let message = format!("{}: cannot be read: {error}{remedy}", file.display());
            ScenarioErrors { file: file.to_owned(), messages: vec![shown(&message, "").into()] }
        })
    }
}

/// The text of a scenario that is called by its name alone; `None`: it is not, or there is none. Files beside the user go
/// before what is built in.
fn by_name(file: &Path, library: &Library) -> Option<Result<String, InputError>> {
    let name = file.to_str().filter(|name| !name.contains(['/', '\\', '.']))?;
    if file.exists() && !file.is_dir() {
        return None;
    }
    let toml = format!("{name}.toml");
    let beside = [PathBuf::from(&toml), Path::new(FOLDER).join(&toml)];
    match beside.iter().find(|path| path.exists()) {
        Some(path) => Some(input::text(path)),
        None => library.text(name).map(|text| Ok(text.into())),
    }
}

/// What to name instead of a file that is not there.
fn instead(file: &Path, library: &Library) -> String {
    let here = file.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    let stem = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let files = [here, Path::new(FOLDER)]
        .into_iter()
        .flat_map(|folder| std::fs::read_dir(folder).into_iter().flatten().flatten())
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
    let files: Vec<(String, PathBuf)> = files
        .map(|path| (stem(&path), path))
        .chain(library.names().map(|name| (name.into(), name.into())))
        .collect();
    let near = closest(&stem(file), files.iter().map(|(name, _)| name.as_str()));
    if let Some((_, path)) = near.and_then(|near| files.iter().find(|(name, _)| name == near)) {
        return format!("; did you mean {}?", path.strip_prefix(".").unwrap_or(path).display());
    }
    match files
        .first()
        .and_then(|(_, path)| path.parent())
        .filter(|folder| *folder != Path::new(""))
    {
        Some(folder) => format!("; sim list {} shows the available scenarios", folder.display()),
        None => "; sim list shows the built-in scenarios".into(),
    }
}
