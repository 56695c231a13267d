//! The document of one datacenter: its block on top of the file's top-level keys.

use super::super::document::{Entry, Item, Value};

/// Keys that only the top of the file has.
pub(super) const SHARED: [&str; 7] =
    ["title", "description", "seeds", crate::draws::KEY, "duration", "wan", "acl"];
/// Lists to which a datacenter adds its own blocks. It replaces any other list.
const EXTENDED: [&str; 7] = ["service", "work", "fault", "expect", "link", "node", "unchecked"];

fn entries(item: &Item) -> &[Entry] {
    if let Value::Table(entries) = &item.value { entries } else { &[] }
}

pub(super) fn items(item: Option<&Item>) -> &[Item] {
    if let Some(Value::Array(items)) = item.map(|it| &it.value) { items } else { &[] }
}

pub(super) fn datacenter(root: &Item, index: usize) -> Option<Item> {
    let block = items(root.get("datacenter")).get(index)?;
    let defaults = entries(root).iter().filter(|it| !["datacenter", "wan"].contains(&&*it.key));
    let mut merged = Item { place: block.place, value: Value::Table(defaults.cloned().collect()) };
    for entry in entries(block).iter().filter(|it| it.key != "name") {
        overlay(&mut merged, entry);
    }
    Some(merged)
}

/// Puts an entry into a table. Tables are merged key by key, and `nodes = 5` or `servers = 5` sets the count of one.
pub(super) fn overlay(table: &mut Item, entry: &Entry) {
    let Value::Table(entries) = &mut table.value else { return };
    let Some(old) = entries.iter_mut().find(|it| it.key == entry.key) else {
        return entries.push(entry.clone());
    };
    let has_count = ["nodes", "servers"].contains(&&*entry.key);
    if has_count
        && matches!((&old.item.value, &entry.item.value), (Value::Integer(_), Value::Table(_)))
    {
        old.item.value = Value::Table(vec![Entry { key: "count".into(), ..old.clone() }]);
    }
    match (&mut old.item.value, &entry.item.value) {
        (Value::Array(all), Value::Array(more)) if EXTENDED.contains(&&*entry.key) => {
            all.extend_from_slice(more)
        }
        // A distribution or a start plan means something only as a whole.
        (Value::Table(_), Value::Table(more))
            if !["latency", "sync", "start"].contains(&&*entry.key) =>
        {
            more.iter().for_each(|entry| overlay(&mut old.item, entry));
        }
        (Value::Table(_), Value::Integer(_)) if has_count => {
            overlay(&mut old.item, &Entry { key: "count".into(), ..entry.clone() });
        }
        _ => *old = entry.clone(),
    }
}

/// The keys in the datacenter `name` that clients name with `datacenter`, wherever they run.
pub(super) fn keys_used_in(root: &Item, name: &str) -> Vec<String> {
    let owners = std::iter::once(root).chain(items(root.get("datacenter")));
    let blocks = owners.flat_map(|owner| items(owner.get("work")));
    let blocks = blocks.filter(|block| block.get("datacenter").and_then(Item::text) == Some(name));
    let keys = blocks.flat_map(|block| [block.get("put"), block.get("read")]).flatten();
    let keys = keys.flat_map(|keys| std::iter::once(keys).chain(items(Some(keys))));
    keys.filter_map(Item::text).map(str::to_owned).collect()
}
