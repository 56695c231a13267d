//! Reads the memory limits of Linux's control groups, in both of their versions.

use std::fs;
use std::path::{Path, PathBuf};

use super::field;

/// A limit of this process's control group, or of a group above it.
#[derive(Clone, Debug)]
pub struct Limit {
    /// The most that the group may take.
    pub bytes: u64,
    /// What the group takes now, without the cache of files that the system can drop.
    pub taken: u64,
    /// The system slows a group down that exceeds this limit, and does not end it.
    pub only_throttles: bool,
    /// The file that has the limit.
    pub file: PathBuf,
}

/// The names of a controller's files.
struct Files {
    limits: &'static [&'static str],
    taken: &'static str,
    /// The line of `memory.stat` with the cache that the system can drop.
    cache: &'static str,
}

const THROTTLING_LIMIT: &str = "memory.high";
const VERSION_1: Files = Files {
    limits: &["memory.limit_in_bytes"],
    taken: "memory.usage_in_bytes",
    cache: "total_inactive_file ",
};
const VERSION_2: Files = Files {
    limits: &["memory.max", THROTTLING_LIMIT],
    taken: "memory.current",
    cache: "inactive_file ",
};

/// The limits of this process's control group and of all above it. Other systems have none.
#[must_use]
pub fn limits() -> Vec<Limit> {
    if crate::uses_linux_paths() { limits_below(Path::new("/")) } else { Vec::new() }
}

/// The same, from the files below `root`.
pub(super) fn limits_below(root: &Path) -> Vec<Limit> {
    let read =
        |file: &str| fs::read_to_string(root.join("proc/self").join(file)).unwrap_or_default();
    let (own, mounts) = (read("cgroup"), read("mountinfo"));
    let mut found = Vec::new();
    for line in own.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(group)) = (parts.next(), parts.next()) else { continue };
        let (kind, files) = match controllers {
            "" => ("cgroup2", &VERSION_2),
            list if list.split(',').any(|it| it == "memory") => ("cgroup", &VERSION_1),
            _ => continue,
        };
        // The first mount that shows the own group, or else the first of all.
        let mounted = mounts.lines().filter_map(|line| mount(line, kind));
        let mounted = mounted.min_by_key(|(top, _)| !Path::new(group).starts_with(top));
        let Some((top, point)) = mounted else { continue };
        // A container may see only its own part of the tree, under the name that the host has for it.
        let inside = Path::new(group).strip_prefix(top).unwrap_or(Path::new(""));
        let point = root.join(point.trim_start_matches('/'));
        for folder in inside.ancestors() {
            found.extend(limits_in(root, &point.join(folder), files));
        }
    }
    found
}

/// Which part of the tree a mount shows, and where, if it is one of the control groups that matter here.
fn mount<'a>(line: &'a str, kind: &str) -> Option<(&'a str, &'a str)> {
    let (place, about) = line.split_once(" - ")?;
    let mut about = about.split(' ');
    let right = about.next() == Some(kind)
        && (kind == "cgroup2" || about.nth(1)?.split(',').any(|option| option == "memory"));
    let mut place = place.split(' ').skip(3);
    right.then_some((place.next()?, place.next()?))
}

fn limits_in(root: &Path, folder: &Path, files: &Files) -> Vec<Limit> {
    let taken = field(&folder.join(files.taken), "").unwrap_or(0);
    let cache = field(&folder.join("memory.stat"), files.cache).unwrap_or(0);
    let limit = |name: &&str| {
        let file = folder.join(name);
        Some(Limit {
            // `max`, which is no number, stands for no limit.
            bytes: field(&file, "")?,
            taken: taken.saturating_sub(cache),
            only_throttles: *name == THROTTLING_LIMIT,
            file: PathBuf::from("/").join(file.strip_prefix(root).unwrap_or(&file)),
        })
    };
    files.limits.iter().filter_map(limit).collect()
}
