//! The text of a scenario as reports show it: above the file what the command line changed.

/// Stands before each change.
const CHANGED: &str = "# changed on the command line: --set ";
/// Begins the text of one datacenter, whose position follows. The whole file stands below.
const DATACENTER: &str = "# this part of the run is datacenter[";

/// The file, and above it what the command line changed, so that a report tells the whole story.
pub(super) fn shown(text: &str, sets: &[String]) -> String {
    let mut shown = String::new();
    for set in sets {
        shown.push_str(CHANGED);
        // A change is one line, and a text in it means the same.
        shown.push_str(&set.replace('\r', "\\r").replace('\n', "\\n"));
        shown.push('\n');
    }
    if text.starts_with(CHANGED) || text.starts_with(DATACENTER) {
        // It was copied from a report: these are no changes of this run.
        shown.push('\n');
    }
    shown.push_str(text);
    shown
}

/// The text of the datacenter at this position in a file that is `shown` so.
pub(super) fn of_datacenter(index: usize, shown: &str) -> String {
    format!("{DATACENTER}{index}]\n{shown}")
}

/// The position of the datacenter that a text stands for, and the rest of it.
pub(super) fn datacenter(text: &str) -> Option<(usize, &str)> {
    let (index, rest) = text.strip_prefix(DATACENTER)?.split_once("]\n")?;
    Some((index.parse().ok()?, rest))
}

/// The changes, and the text of the file.
pub(super) fn changes(shown: &str) -> (Vec<String>, &str) {
    let (mut sets, mut rest) = (Vec::new(), datacenter(shown).map_or(shown, |(_, rest)| rest));
    while let Some((set, after)) = rest.strip_prefix(CHANGED).and_then(|rest| rest.split_once('\n'))
    {
        sets.push(set.to_owned());
        rest = after;
    }
    (sets, rest)
}
