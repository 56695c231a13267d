//! Which lines of a snapshot the release that wrote a file did not have.

/// The last line of a file. Raise its number with each entry of [`ADDED`].
pub const MARK: &str = "# figures: 3";

/// The beginnings of the lines that 0.1.4 and 0.1.5 have added.
const ADDED: [&[&str]; 2] = [
    &[
        "flaps:",
        "member events per node:",
        "query acks:",
        "query responses:",
        "split detected:",
        "split merged:",
    ],
    &["never happened,", "split detected: never", "undetected splits:", "unmerged splits:"],
];
/// The invariants that 0.1.4 has added.
const ADDED_INVARIANTS: [&str; 2] = ["isolation", "protocol"];
const NOT_EXERCISED: &str = "invariants not exercised: ";

/// How many entries of [`ADDED`] a file's release had.
#[derive(Clone, Copy)]
pub(super) struct Release(usize);

impl Release {
    /// Files before 0.1.5 have no mark. Every one of 0.1.4 has flaps.
    pub(super) fn of(file: &str) -> Self {
        let value = |key| file.split(['\n', '\r']).find_map(|it| it.trim_start().strip_prefix(key));
        let marked =
            value("# figures:").and_then(|it| it.trim().parse::<usize>().ok()?.checked_sub(1));
        Self(marked.unwrap_or(value("flaps:").is_some().into()))
    }

    pub(super) fn lacks(self, line: &str) -> bool {
        ADDED.iter().skip(self.0).copied().flatten().any(|it| line.starts_with(it))
    }

    /// The line without the invariants that this release did not have.
    pub(super) fn adapt(self, line: String) -> Option<String> {
        let Some(names) = line.strip_prefix(NOT_EXERCISED).filter(|_| self.0 == 0) else {
            return Some(line);
        };
        let names = Vec::from_iter(names.split(", ").filter(|it| !ADDED_INVARIANTS.contains(it)));
        (!names.is_empty()).then(|| format!("{NOT_EXERCISED}{}", names.join(", ")))
    }
}
