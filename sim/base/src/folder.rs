//! Folders that results go to: tried before the work, and changed as a whole after it.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use thiserror::Error;
use uwasa_platform::fs::rename;

/// What a report needs at least, roughly.
const ROOM: usize = 1 << 20;
/// Where files wait until all of them are written. What a killed run has left there is nobody's.
const WAITING: &str = ".sim-new.part";

/// A file or folder that cannot be written.
#[derive(Debug, Error)]
#[error("cannot write {}: {source}: {}", path.display(), remedy(source))]
pub struct Unwritable {
    /// The file or directory.
    pub path: PathBuf,
    /// The system's reason.
    pub source: io::Error,
}

impl Unwritable {
    pub(crate) fn new(path: &Path, source: io::Error) -> Self {
        Self { path: path.into(), source }
    }
}

/// What to do about it.
pub fn remedy(error: &io::Error) -> &'static str {
    const KNOWN: [(&[ErrorKind], &str); 5] = [
        (
            &[ErrorKind::NotADirectory, ErrorKind::AlreadyExists],
            "a file is in place of a directory; move it, or choose another directory with --out",
        ),
        (
            &[ErrorKind::IsADirectory],
            "a directory is in place of a file; move it, or choose another path with --out",
        ),
        (
            &[ErrorKind::PermissionDenied],
            "change the directory's permissions, or choose another with --out",
        ),
        (&[ErrorKind::ReadOnlyFilesystem], "choose a directory on another disk with --out"),
        (
            &[ErrorKind::StorageFull, ErrorKind::QuotaExceeded, ErrorKind::FileTooLarge],
            "free some space, or choose a directory on another disk with --out",
        ),
    ];
    let known = KNOWN.iter().find(|(kinds, _)| kinds.contains(&error.kind()));
    known.map_or("choose another directory with --out", |(_, remedy)| remedy)
}

/// Makes the folder if it is missing and tries whether a report can be written there, so that nobody computes for an hour
/// to learn that it cannot.
///
/// # Errors
/// [`Unwritable`].
pub fn check(folder: &Path) -> Result<(), Unwritable> {
    fs::create_dir_all(folder).map_err(|error| Unwritable::new(folder, error))?;
    let trial = folder.join(format!(".sim-trial-{}.part", std::process::id()));
    let written = fs::write(&trial, vec![0; ROOM]);
    // A full disk leaves a part of it.
    let removed = fs::remove_file(&trial);
    written.and(removed).map_err(|error| Unwritable::new(folder, error))
}

/// Puts files into a folder, which is made if it is missing, and takes those of an earlier run away that are `stale` and
/// not written anew. After an error the folder holds what it held before; all other files stay as they are.
///
/// # Errors
/// [`Unwritable`].
pub fn exchange(
    folder: &Path,
    files: &[(String, Vec<u8>)],
    stale: &dyn Fn(&str) -> bool,
) -> Result<Vec<PathBuf>, Unwritable> {
    fs::create_dir_all(folder).map_err(|error| Unwritable::new(folder, error))?;
    let waiting = folder.join(WAITING);
    // Most often there is none; if it cannot go, making it anew says so.
    let _none = fs::remove_dir_all(&waiting);
    let done = write_aside(&waiting, files).and_then(|()| swap(folder, &waiting, files, stale));
    // Whatever is left in it is of no use; the next run tries again to remove it.
    let _left = fs::remove_dir_all(&waiting);
    done?;
    Ok(files.iter().map(|(name, _)| folder.join(name)).collect())
}

fn write_aside(waiting: &Path, files: &[(String, Vec<u8>)]) -> Result<(), Unwritable> {
    fs::create_dir(waiting).map_err(|error| Unwritable::new(waiting, error))?;
    for (name, content) in files {
        let path = waiting.join(name);
        fs::write(&path, content).map_err(|error| Unwritable::new(&path, error))?;
    }
    Ok(())
}

/// Renames only, which need no space on the disk; if one fails, those before it are turned back.
fn swap(
    folder: &Path,
    waiting: &Path,
    files: &[(String, Vec<u8>)],
    stale: &dyn Fn(&str) -> bool,
) -> Result<(), Unwritable> {
    let new = |name: &str| files.iter().any(|(written, _)| written == name);
    let mut old = Vec::new();
    for entry in fs::read_dir(folder).map_err(|error| Unwritable::new(folder, error))? {
        let entry = entry.map_err(|error| Unwritable::new(folder, error))?;
        let (name, file) = (entry.file_name(), !entry.path().is_dir());
        let ours = |name: &&str| new(name) || (file && stale(name));
        old.extend(name.to_str().filter(ours).map(str::to_owned));
    }
    let away = old.iter().map(|name| (folder.join(name), waiting.join(format!("{name}.old"))));
    let here = files.iter().map(|(name, _)| (waiting.join(name), folder.join(name)));
    let mut moved: Vec<(PathBuf, PathBuf)> = Vec::new();
    for (from, to) in away.chain(here) {
        // A folder with the name of a picture is the user's.
        let renamed =
            if from.is_dir() { Err(ErrorKind::IsADirectory.into()) } else { rename(&from, &to) };
        if let Err(error) = renamed {
            for (from, to) in moved.iter().rev() {
                rename(to, from).map_err(|error| Unwritable::new(from, error))?;
            }
            let place = if from.starts_with(waiting) { to } else { from };
            return Err(Unwritable::new(&place, error));
        }
        moved.push((from, to));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fresh(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("uwasa-{name}-{}", std::process::id()));
        let _none = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        folder
    }

    fn content(folder: &Path) -> Vec<(String, String)> {
        let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let text = |path: &PathBuf| fs::read_to_string(path).unwrap_or_else(|_| "folder".into());
        let name = |path: &PathBuf| path.file_name().unwrap().to_string_lossy().into_owned();
        let mut all: Vec<_> = entries.map(|path| (name(&path), text(&path))).collect();
        all.sort();
        all
    }

    fn files<const N: usize>(files: [(&str, &str); N]) -> Vec<(String, Vec<u8>)> {
        files.map(|(name, text)| (name.to_owned(), text.into())).into()
    }

    #[test]
    fn a_folder_holds_one_run_and_what_is_the_users() {
        let folder = fresh("exchange");
        fs::write(folder.join("mine.txt"), "m").unwrap();
        let stale = |name: &str| name.ends_with(".svg");
        exchange(&folder, &files([("a.svg", "1"), ("b.svg", "1"), ("c.json", "1")]), &stale)
            .unwrap();
        // What a killed run leaves.
        fs::create_dir(folder.join(WAITING)).unwrap();
        fs::write(folder.join(WAITING).join("a.svg"), "half").unwrap();
        exchange(&folder, &files([("a.svg", "2"), ("c.json", "2")]), &stale).unwrap();
        let left = content(&folder);
        let wanted = [("a.svg", "2"), ("c.json", "2"), ("mine.txt", "m")];
        assert_eq!(left, wanted.map(|(name, text)| (name.to_owned(), text.to_owned())));
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_file_that_cannot_be_exchanged_leaves_the_old_run() {
        let folder = fresh("turned-back");
        let none = |name: &str| name == "old.svg";
        exchange(&folder, &files([("a.svg", "1"), ("old.svg", "1")]), &none).unwrap();
        fs::create_dir(folder.join("z.json")).unwrap();
        let before = content(&folder);
        let error =
            exchange(&folder, &files([("a.svg", "2"), ("z.json", "2")]), &none).unwrap_err();
        assert!(error.to_string().contains("z.json: "), "{error}");
        assert!(error.to_string().contains("a directory is in place of a file"), "{error}");
        assert_eq!(content(&folder), before);
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_file_in_place_of_the_folder_is_named_with_the_remedy() {
        let folder = fresh("in-place");
        fs::write(folder.join("reports"), "x").unwrap();
        for out in ["reports", "reports/small"] {
            let error = check(&folder.join(out)).unwrap_err().to_string();
            assert!(error.contains(out) && error.contains("--out"), "{error}");
        }
        check(&folder.join("new/deeper")).unwrap();
        assert_eq!(content(&folder.join("new/deeper")), []);
        fs::remove_dir_all(&folder).unwrap();
    }
}
