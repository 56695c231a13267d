//! Stand-ins for gossip keys, so that a scenario and its `--set` values can be shared.
//!
//! A stand-in has the length of its key. Equal keys stay equal, and different ones different, so a run takes the same course.
//! Only its trace hash differs.

use crate::document::{self, Item, Value};
use crate::problem::Problems;
use crate::settings::key_bytes;
use crate::source::Source;

/// Where a scenario has gossip keys: the table or block, and the key in it.
const SECRETS: [[&str; 2]; 4] =
    [["config", "encrypt"], ["work", "key"], ["rekey", "keys"], ["keys", "primary"]];

#[derive(Default)]
pub(crate) struct StandIns {
    /// The keys so far. The position of a key is the number of its stand-in.
    keys: Vec<Vec<u8>>,
    /// For each key that was replaced, the `--set` value that does the same.
    changes: Vec<String>,
    /// Whether any key has become another one.
    pub(crate) have_changed_a_key: bool,
}

impl StandIns {
    /// Replaces the keys of a whole scenario.
    pub(crate) fn replace_in(root: &mut Item) -> Self {
        let mut all = Self::default();
        all.replace(root, ["", ""], "");
        all
    }

    /// `place` has the last two keys of `path`, which leads to `item`.
    fn replace(&mut self, item: &mut Item, place: [&str; 2], path: &str) {
        match &mut item.value {
            Value::String(text) if SECRETS.contains(&place) => {
                let Some(key) = key_bytes(text) else { return };
                let number = self.keys.iter().position(|it| *it == key).unwrap_or(self.keys.len());
                *text = format!("{number:0digits$x}", digits = 2 * key.len());
                self.have_changed_a_key |= key_bytes(text).as_ref() != Some(&key);
                self.keys.extend((number == self.keys.len()).then_some(key));
                self.changes.push(format!("{}=\"{text}\"", path.trim_start_matches('.')));
            }
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.replace(item, place, &format!("{path}[{index}]"));
                }
            }
            Value::Table(entries) => {
                for it in entries {
                    self.replace(&mut it.item, [place[1], &it.key], &format!("{path}.{}", it.key));
                }
            }
            Value::String(_)
            | Value::Integer(_)
            | Value::Float(_)
            | Value::Bool(_)
            | Value::Other(_) => {}
        }
    }

    /// A `--set` value without keys is returned as it is.
    fn replace_in_set(&mut self, set: &str) -> String {
        let Some((path, place, mut item)) = document::split_set(set) else { return set.into() };
        let before = self.changes.len();
        self.replace(&mut item, place, path);
        if self.changes.len() == before { set.into() } else { format!("{path}={}", item.inline()) }
    }
}

impl Source<'_> {
    /// The `--set` values with which the file runs on stand-ins alone: one for each key in the file, and then [`Self::sets`].
    pub fn sets_with_stand_ins(self) -> Vec<String> {
        let root = document::read(self.text, &mut Problems::new(self.file, &[]));
        let mut all = root.map(|mut it| StandIns::replace_in(&mut it)).unwrap_or_default();
        let of_file = all.changes.clone();
        of_file.into_iter().chain(self.sets.iter().map(|it| all.replace_in_set(it))).collect()
    }

    /// Whether a `--set` value has a key that is not itself a stand-in.
    pub fn has_key_in_sets(self) -> bool {
        let mut all = StandIns::default();
        self.sets.iter().for_each(|it| drop(all.replace_in_set(it)));
        all.keys.iter().any(|key| key.iter().rev().skip(2).any(|byte| *byte != 0))
    }

    /// The `--set` values as outputs show them. Keys in the file may have to equal those in the values, so either all keys have
    /// stand-ins or none.
    pub fn shown_sets(self) -> Vec<String> {
        if self.has_key_in_sets() { self.sets_with_stand_ins() } else { self.sets.to_vec() }
    }
}

/// Whether any word of a text, such as one in a comment, could be a gossip key.
pub(crate) fn may_have_key(text: &str) -> bool {
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && it != '+' && it != '/';
    text.split(is_separator).any(|word| key_bytes(word).is_some())
}
