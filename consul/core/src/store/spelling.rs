//! Finds the ids of services and checks in any case. The tables compare them exactly, as all releases do when they apply the log.

use imbl::OrdMap;

use super::Store;
use crate::entry::folded;

impl Store {
    /// The stored id of an instance, if `id` means it and differs from it.
    pub(crate) fn service_spelling(&self, node: &str, id: &str) -> Option<&String> {
        other_spelling(&self.services.rows, node, id)
    }

    /// The same for a check.
    pub(crate) fn check_spelling(&self, node: &str, id: &str) -> Option<&String> {
        other_spelling(&self.checks.rows, node, id)
    }
}

/// The one id on a node that equals `id` but for case. Where there are several, each is found only by its own spelling.
///
/// A node may have very many rows, so this seeks from one possible spelling to the next.
fn other_spelling<'a, T>(
    rows: &'a OrdMap<(String, String), T>,
    node: &str,
    id: &str,
) -> Option<&'a String> {
    let mut cursor = (folded(node), id.to_owned());
    if id.is_empty() || rows.contains_key(&cursor) {
        return None;
    }
    let letters: Vec<_> = id.chars().map(cases).collect();
    let (mut found, mut next) = (None, spelling_after(&letters, ""));
    while let Some(spelling) = next {
        cursor.1 = spelling;
        let row = rows.get_next(&cursor).filter(|((on, _), _)| *on == cursor.0);
        let Some(((_, stored), _)) = row else { break };
        if stored.chars().map(cases).eq(letters.iter().copied()) && found.replace(stored).is_some()
        {
            return None;
        }
        next = spelling_after(&letters, stored);
    }
    found
}

/// Both cases of a letter, in order.
fn cases(letter: char) -> [char; 2] {
    let only = |all: &mut dyn Iterator<Item = char>| all.next().filter(|_| all.next().is_none());
    let upper = only(&mut letter.to_uppercase()).unwrap_or(letter);
    let lower = only(&mut letter.to_lowercase()).unwrap_or(letter);
    [upper.min(lower), upper.max(lower)]
}

/// The first spelling that sorts after `bound`.
fn spelling_after(letters: &[[char; 2]], bound: &str) -> Option<String> {
    let bound: Vec<char> = bound.chars().take(letters.len()).collect();
    let shared = letters.iter().zip(&bound).take_while(|(cases, it)| cases.contains(it)).count();
    (0..=shared).rev().find_map(|at| {
        let higher = letters.get(at)?.iter().find(|it| Some(*it) > bound.get(at))?;
        let rest = letters[at + 1..].iter().map(|[first, _]| first);
        Some(bound[..at].iter().chain([higher]).chain(rest).collect())
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn seeking_finds_what_a_scan_finds(
            keys in prop::collection::vec(("[mno]", "[aAäÄ_]{0,3}"), 0..80), id in "[aAäÄ_]{1,3}",
        ) {
            let rows: OrdMap<(String, String), ()> = keys.into_iter().map(|key| (key, ())).collect();
            let all: Vec<_> = rows.keys().filter(|it| it.0 == "n" && folded(&it.1) == folded(&id)).collect();
            let expected = all.first().map(|it| &it.1).filter(|it| all.len() == 1 && **it != id);
            prop_assert_eq!(other_spelling(&rows, "N", &id), expected);
        }
    }
}
