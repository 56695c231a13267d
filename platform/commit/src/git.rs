//! Reads `.git` directly, so that a build needs no Git installation.

use std::fs;
use std::path::{Path, PathBuf};

/// Identifies the root of Uwasa's source tree.
const OWN_MANIFEST: &str = "platform/commit/Cargo.toml";

/// The commit that is checked out in the source tree around `package`. Adds to `inputs` the files that change with it.
pub(crate) fn head(package: &Path, inputs: &mut Vec<PathBuf>) -> Option<String> {
    // A `.git` further up belongs to another project, in which a source archive was unpacked.
    let root = package.ancestors().find(|dir| dir.join(OWN_MANIFEST).is_file())?;
    let mut git = root.join(".git");
    if !git.is_dir() {
        // In a linked worktree or a submodule, `.git` is a file that names the directory.
        git = root.join(read(git, inputs)?.strip_prefix("gitdir: ")?);
    }
    let head = read(git.join("HEAD"), inputs)?;
    let commit = match head.strip_prefix("ref: ") {
        Some(name) => resolve(&git, name, inputs)?,
        None => head,
    };
    // SHA-1 or SHA-256.
    let is_hash = matches!(commit.len(), 40 | 64) && commit.bytes().all(|b| b.is_ascii_hexdigit());
    is_hash.then_some(commit)
}

fn resolve(git: &Path, name: &str, inputs: &mut Vec<PathBuf>) -> Option<String> {
    // A linked worktree has its own HEAD and shares the branches.
    let common = read(git.join("commondir"), inputs).map_or(git.to_owned(), |dir| git.join(dir));
    read(common.join(name), inputs).or_else(|| {
        // A commit on a packed ref creates a loose one. A file that is absent cannot be tracked, but the reflog grows too.
        inputs.extend(Some(git.join("logs/HEAD")).filter(|log| log.is_file()));
        let packed = read(common.join("packed-refs"), inputs)?;
        let mut refs = packed.lines().filter_map(|line| line.split_once(' '));
        refs.find(|(_, it)| *it == name).map(|(hash, _)| hash.to_owned())
    })
}

fn read(path: PathBuf, inputs: &mut Vec<PathBuf>) -> Option<String> {
    let bytes = fs::read(&path).ok()?;
    inputs.push(path);
    // The name of some other branch in `packed-refs` need not be UTF-8.
    Some(String::from_utf8_lossy(&bytes).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    const B: &str = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    const ON_MAIN: (&str, &str) = ("uwasa/.git/HEAD", "ref: refs/heads/main");

    /// The commit and the tracked files of a source tree in `uwasa/`.
    fn lookup(files: &[(&str, &str)]) -> (Option<String>, Vec<PathBuf>) {
        let dir = tempfile::tempdir().unwrap();
        let manifest = format!("uwasa/{OWN_MANIFEST}");
        for (name, text) in files.iter().chain(&[(manifest.as_str(), "")]) {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text.replace("$DIR", dir.path().to_str().unwrap()) + "\n").unwrap();
        }
        let mut inputs = Vec::new();
        let commit = head(&dir.path().join("uwasa/sim/commands"), &mut inputs);
        let relative = inputs.iter().map(|path| path.strip_prefix(&dir).unwrap().to_owned());
        (commit, relative.collect())
    }

    fn found(commit: &str, inputs: &[&str]) -> (Option<String>, Vec<PathBuf>) {
        (Some(commit.into()), inputs.iter().map(|it| Path::new("uwasa/.git").join(it)).collect())
    }

    #[test]
    fn a_loose_ref_wins_over_a_packed_one() {
        let packed = format!("{B} refs/heads/main");
        let files =
            [ON_MAIN, ("uwasa/.git/refs/heads/main", A), ("uwasa/.git/packed-refs", &packed)];
        assert_eq!(lookup(&files), found(A, &["HEAD", "refs/heads/main"]));
    }

    #[test]
    fn a_packed_ref_matches_by_its_whole_name_and_tracks_the_reflog() {
        let packed = format!(
            "# pack-refs with: peeled\n{B} refs/a/refs/heads/main\n^{B}\n{A} refs/heads/main"
        );
        let files = [ON_MAIN, ("uwasa/.git/packed-refs", &packed), ("uwasa/.git/logs/HEAD", "")];
        assert_eq!(lookup(&files), found(A, &["HEAD", "logs/HEAD", "packed-refs"]));
        assert_eq!(lookup(&files[..2]), found(A, &["HEAD", "packed-refs"]));
    }

    #[test]
    fn a_detached_head_is_the_commit() {
        assert_eq!(lookup(&[("uwasa/.git/HEAD", A)]), found(A, &["HEAD"]));
    }

    #[test]
    fn a_linked_worktree_has_its_own_head_and_the_common_refs() {
        for link in ["gitdir: $DIR/main/.git/worktrees/w", "gitdir: ../main/.git/worktrees/w"] {
            let (commit, _) = lookup(&[
                ("uwasa/.git", link),
                ("main/.git/HEAD", B),
                ("main/.git/refs/heads/topic", A),
                ("main/.git/worktrees/w/HEAD", "ref: refs/heads/topic"),
                ("main/.git/worktrees/w/commondir", "../.."),
            ]);
            assert_eq!(commit.as_deref(), Some(A), "{link}");
        }
    }

    #[test]
    fn an_archive_has_no_commit_even_inside_another_repository() {
        assert_eq!(lookup(&[]), (None, Vec::new()));
        assert_eq!(lookup(&[(".git/HEAD", A)]), (None, Vec::new()));
    }

    #[test]
    fn an_unborn_branch_or_a_damaged_repository_has_no_commit() {
        assert_eq!(lookup(&[ON_MAIN]).0, None);
        assert_eq!(lookup(&[("uwasa/.git/HEAD", "not a hash")]).0, None);
        assert_eq!(lookup(&[("uwasa/.git", "gitdir: /moved/away")]).0, None);
    }
}
