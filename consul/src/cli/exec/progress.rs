//! What the nodes of one `exec` have reported, and the lines that it makes.

use std::collections::{BTreeMap, HashSet};

use uwasa_agent::go::base64;
use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;

use crate::watch::Pair;

/// A longer line is printed in parts.
const LINE_MAX: usize = 1 << 20;
/// Printed output is deleted once it has so many entries or bytes.
const PRINTED_KEYS_MAX: usize = 64;
const PRINTED_BYTES_MAX: usize = 256 << 10;
/// What nodes are promised: an entry is deleted once so many bytes after it have been printed.
pub(super) const WINDOW: usize = 2 * PRINTED_BYTES_MAX;

#[derive(Default)]
struct Node {
    /// The output after its last line break; `None` if there is nothing left to print.
    line: Option<Vec<u8>>,
    /// Whether its exit code was 0, once it has reported one.
    succeeded: Option<bool>,
}

/// The state of all nodes that have acknowledged.
pub(super) struct Progress<'a> {
    /// The prefix of all keys.
    tree: &'a str,
    verbose: bool,
    nodes: BTreeMap<String, Node>,
    seen: HashSet<String>,
    /// Keys of output that is no longer needed, and its size.
    printed: Vec<String>,
    printed_bytes: usize,
}

impl<'a> Progress<'a> {
    pub(super) fn new(tree: &'a str, verbose: bool) -> Self {
        let (nodes, seen) = (BTreeMap::new(), HashSet::new());
        Self { tree, verbose, nodes, seen, printed: Vec::new(), printed_bytes: 0 }
    }

    /// Takes the entries under the tree. Gives the text to print, or `None` if no entry is new.
    pub(super) fn read(&mut self, mut rows: Vec<Pair>) -> Option<Vec<u8>> {
        rows.retain(|row| !self.seen.contains(&row.key));
        // By key, `exit` would come before `out`, and `out/100000` before `out/99999`.
        rows.order_by_key(|row| row.create_index);
        let mut text = None;
        for row in rows {
            let Some((name, kind)) = row.key.strip_prefix(self.tree).and_then(split) else {
                continue;
            };
            let value =
                base64::decode(row.value.as_deref().unwrap_or_default()).unwrap_or_default();
            let (text, label) = (text.get_or_insert_with(Vec::new), shown(name, ""));
            let node = self.nodes.entry(name.to_owned()).or_default();
            match kind {
                Kind::Ack if self.verbose => {
                    text.extend(format!("==> {label}: acknowledged\n").bytes())
                }
                Kind::Ack => {}
                Kind::Output => {
                    node.output(&label, &value, text);
                    self.printed.push(row.key.clone());
                    self.printed_bytes += value.len();
                }
                Kind::Exit => {
                    node.flush(&label, text);
                    node.succeeded = Some(value == b"0");
                    let code = String::from_utf8_lossy(&value);
                    let code = shown(&code, "");
                    text.extend(format!("==> {label}: finished with exit code {code}\n").bytes());
                }
            }
            self.seen.insert(row.key);
        }
        text
    }

    /// The keys of printed output, once there is enough of it to be worth deleting.
    pub(super) fn take_printed(&mut self) -> Vec<String> {
        if self.printed.len() < PRINTED_KEYS_MAX && self.printed_bytes < PRINTED_BYTES_MAX {
            return Vec::new();
        }
        self.printed_bytes = 0;
        std::mem::take(&mut self.printed)
    }

    /// The last, incomplete lines of nodes that have not finished.
    pub(super) fn flush(&mut self) -> Vec<u8> {
        let mut text = Vec::new();
        self.nodes.iter_mut().for_each(|(name, node)| node.flush(&shown(name, ""), &mut text));
        text
    }

    /// Nodes that have acknowledged and reported no exit code.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = &str> {
        let nodes = self.nodes.iter();
        nodes.filter(|(_, node)| node.succeeded.is_none()).map(|(name, _)| name.as_str())
    }

    pub(super) fn summary(&self) -> String {
        let acknowledged = self.nodes.len();
        let completed = acknowledged - self.unfinished().count();
        format!("{completed} / {acknowledged} node(s) completed / acknowledged")
    }

    /// Whether every node that has acknowledged has reported exit code 0.
    pub(super) fn succeeded(&self) -> bool {
        self.nodes.values().all(|node| node.succeeded == Some(true))
    }
}

enum Kind {
    Ack,
    Output,
    Exit,
}

/// The node and the kind of a key under the tree. A node's name may contain slashes.
fn split(key: &str) -> Option<(&str, Kind)> {
    match key.rsplit_once('/')? {
        (node, "ack") => Some((node, Kind::Ack)),
        (node, "exit") => Some((node, Kind::Exit)),
        (rest, _) => Some((rest.strip_suffix("/out")?, Kind::Output)),
    }
}

impl Node {
    /// Prints the lines that a chunk completes. An empty chunk is a heartbeat: it shows the line that has begun.
    fn output(&mut self, label: &str, chunk: &[u8], text: &mut Vec<u8>) {
        if !chunk.is_empty() {
            for (number, part) in chunk.split(|&byte| byte == b'\n').enumerate() {
                if number > 0 {
                    self.flush(label, text);
                }
                self.line.get_or_insert_default().extend_from_slice(part);
            }
        }
        let limit = if chunk.is_empty() { 0 } else { LINE_MAX };
        if self.line.as_ref().is_some_and(|line| line.len() > limit) {
            self.flush(label, text);
        }
    }

    fn flush(&mut self, label: &str, text: &mut Vec<u8>) {
        if let Some(line) = self.line.take() {
            let colon: &[u8] = if line.is_empty() { b":" } else { b": " };
            for part in [b"    ", label.as_bytes(), colon, &line, b"\n"] {
                text.extend_from_slice(part);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries that were written in this order, as the KV store lists them.
    fn rows(written: &[(&str, &[u8])]) -> Vec<Pair> {
        let row = |(&(key, value), index): (&(&str, &[u8]), u64)| Pair {
            key: format!("t/{key}"),
            create_index: index,
            modify_index: index,
            lock_index: 1,
            flags: 0,
            value: Some(base64::encode(value)),
            session: String::new(),
        };
        let mut rows: Vec<Pair> = written.iter().zip(1..).map(row).collect();
        rows.sort_by(|left, right| left.key.cmp(&right.key));
        rows
    }

    #[test]
    fn lines_are_printed_whole_once_and_before_the_exit_code() {
        let rows = rows(&[
            ("job", b"{}"),
            ("n/ack", b""),
            ("n/out/99999", b"one\ntw"),
            ("n/out/100000", b"o \xff\x1b[1m\n"),
            ("n/exit", b"0"),
        ]);
        let mut progress = Progress::new("t/", false);
        let text =
            b"    n: one\n    n: two \xff\x1b[1m\n    n:\n==> n: finished with exit code 0\n";
        assert_eq!(progress.read(rows.clone()), Some(text.to_vec()));
        assert_eq!(progress.read(rows), None);
        assert!(progress.succeeded());
    }

    #[test]
    fn a_node_without_exit_code_is_a_failure() {
        let mut progress = Progress::new("t/", false);
        let written: [(&str, &[u8]); 5] = [
            ("a/ack", b""),
            ("a/exit", b"0"),
            ("rack/b/ack", b""),
            ("rack/b/out/00000", b"working"),
            ("rack/b/out/00001", b""),
        ];
        let text = progress.read(rows(&written)).expect("new entries");
        assert!(text.ends_with(b"    rack/b: working\n"));
        assert_eq!(progress.summary(), "1 / 2 node(s) completed / acknowledged");
        assert_eq!(progress.unfinished().collect::<Vec<_>>(), ["rack/b"]);
        assert!(!progress.succeeded());
    }

    #[test]
    fn names_and_exit_codes_carry_no_control_characters() {
        let written: [(&str, &[u8]); 3] =
            [("\x1b[2J\n/ack", b""), ("\x1b[2J\n/out/00000", b"x"), ("\x1b[2J\n/exit", b"\x07")];
        let text = Progress::new("t/", true).read(rows(&written)).expect("new entries");
        let name = r"\u001b[2J\n";
        let want = format!(
            "==> {name}: acknowledged\n    {name}: x\n==> {name}: finished with exit code \\u0007\n"
        );
        assert_eq!(String::from_utf8_lossy(&text), want);
    }
}
