//! Finds the position in a file of a dotted path, as errors name it.

use super::{Kind, Node};

/// The offset of the key at a path such as `services.check.ttl` or `tags[2]`. `indexes` says which item of each list of
/// blocks the path goes through.
pub(in crate::consul) fn locate(root: &Node, path: &str, indexes: &[usize]) -> Option<usize> {
    walk(root, root.at, path, indexes)
}

fn walk(node: &Node, at: usize, path: &str, indexes: &[usize]) -> Option<usize> {
    if path.is_empty() {
        return Some(at);
    }
    let subscript = path.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    match (&node.kind, subscript) {
        (Kind::Scalar(_), _) => None,
        (Kind::List(items), Some((index, rest))) => {
            let item = items.get(index.parse::<usize>().ok()?)?;
            walk(item, item.at, rest, indexes)
        }
        (Kind::List(items), None) => {
            let (index, inner) = indexes.split_first()?;
            let item = items.get(*index)?;
            walk(item, item.at, path, inner)
        }
        (Kind::Object(entries), Some((key, rest))) => {
            let entry = entries.iter().find(|entry| entry.key == key.trim_matches('"'))?;
            walk(&entry.node, entry.at, rest, indexes)
        }
        (Kind::Object(entries), None) => {
            let path = path.strip_prefix('.').unwrap_or(path);
            entries.iter().find_map(|entry| {
                let (key, rest) = path.split_at_checked(entry.key.len())?;
                let is_named = key.eq_ignore_ascii_case(&entry.key)
                    && (rest.is_empty() || rest.starts_with(['.', '[']));
                is_named.then(|| walk(&entry.node, entry.at, rest, indexes))?
            })
        }
    }
}
