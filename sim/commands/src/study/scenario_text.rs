//! Writes the parts of scenario files that commands generate.

use toml::{Table, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// `key = value` on a line of its own. A list of tables gets a line for each table.
pub(super) fn pair(key: &str, value: impl Into<Value>) -> String {
    let value = value.into();
    match value.as_array().map(Vec::as_slice) {
        Some(tables @ [Value::Table(_), _, ..]) => {
            let lines = String::from_iter(tables.iter().map(|it| format!("  {},\n", inline(it))));
            format!("{key} = [\n{lines}]\n")
        }
        _ => format!("{key} = {}\n", inline(&value)),
    }
}

/// The keys that say where or when something happens come first, because a reader looks for them.
fn inline(value: &Value) -> String {
    const FIRST: [&str; 6] = ["at", "for", "name", "nodes", "from", "to"];
    let Some(table) = value.as_table().filter(|it| FIRST.iter().any(|key| it.contains_key(*key)))
    else {
        return match value.as_array() {
            Some(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
            None => value.to_string(),
        };
    };
    let first = FIRST.iter().filter_map(|key| table.get_key_value(*key));
    let others = table.iter().filter(|(key, _)| !FIRST.contains(&key.as_str()));
    let pairs = first.chain(others).map(|(key, value)| {
        // A table of one pair quotes the key if TOML needs that.
        let alone = Value::from(Table::from_iter([(key.clone(), value.clone())])).to_string();
        alone[2..alone.len() - 2].to_owned()
    });
    format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
}

pub(super) fn table<const N: usize>(pairs: [(&str, Value); N]) -> Value {
    Table::from_iter(pairs.map(|(key, value)| (key.to_owned(), value))).into()
}

pub(super) fn integer(count: usize) -> Value {
    i64::try_from(count).unwrap_or(i64::MAX).into()
}

/// `len` letters in place of a user's text. Gossip is compressed, so they must not repeat as `xxx` would. Each `seed` gives others.
pub(super) fn stand_in(len: usize, seed: usize) -> String {
    const LETTERS: &[u8; 16] = b"bcdfghjklmnpqrst";
    let letter = |at: u64| xxh3_64_with_seed(&at.to_le_bytes(), seed as u64).to_le_bytes()[0];
    (0..).take(len).map(|at| char::from(LETTERS[usize::from(letter(at)) % LETTERS.len()])).collect()
}

/// Selects the hosts with these ascending indexes, as in `["host1", "host4..host9"]`.
pub(super) fn selector(hosts: &[usize], name: &dyn Fn(usize) -> String) -> Value {
    let range = |run: &[usize]| match run {
        [first, .., last] => format!("{}..{}", name(*first), name(*last)),
        _ => name(run[0]),
    };
    Vec::from_iter(hosts.chunk_by(|one, next| one + 1 == *next).map(range)).into()
}

/// `count` of the items at even distances, or all of them if there are no more.
pub(super) fn evenly<T>(items: &[T], count: usize) -> impl Iterator<Item = &T> {
    let count = count.min(items.len());
    (0..count).map(move |at| &items[at * items.len() / count])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_survives_as_a_key_and_as_a_value() {
        let odd = "a\"'\\ }, b = #\u{202e}";
        let one = table([("name", odd.into()), (odd, table([("at", odd.into())]))]);
        let list = Value::from(vec![one.clone(), one]);
        assert_eq!(pair("list", list.clone()).parse::<Table>().unwrap()["list"], list);
    }

    #[test]
    fn neighbours_become_a_range() {
        let selected = selector(&[0, 2, 3, 4, 7], &|at| format!("h{at}"));
        assert_eq!(pair("nodes", selected), "nodes = [\"h0\", \"h2..h4\", \"h7\"]\n");
    }
}
