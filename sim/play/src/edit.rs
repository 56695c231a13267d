//! Writes the user's actions into the text of a scenario. Its comments and layout stay.

use serde_json::Value as Json;
use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, Key, TableLike, Value};
use uwasa_sim_scenario::parse_duration;

use super::{list, sides, string};

const PATH_MAX: usize = 8;

/// Each edit has a `path` of keys and positions, and one of `set`, `add` and `end`.
pub(super) fn apply(text: &str, edits: &[Json]) -> Result<String, String> {
    // The scenario's parser has the better messages for syntax errors.
    let (Ok(mut document), [_, ..]) = (text.parse::<DocumentMut>(), edits) else {
        return Ok(text.to_owned());
    };
    for edit in edits {
        let misfit = || format!("the scenario has no place for {}: edit its text", edit["path"]);
        let (last, parents) = list(edit, "path").split_last().ok_or_else(misfit)?;
        let key = last.as_str().filter(|_| parents.len() < PATH_MAX).ok_or_else(misfit)?;
        let pool =
            parents.get(1).and_then(Json::as_u64).and_then(|it| it.try_into().ok()).unwrap_or(0);
        let before = (key == "nodes").then(|| sides::members(&document, pool)).flatten();
        let parent = parents.iter().try_fold(document.as_item_mut(), child).ok_or_else(misfit)?;
        let value = |key| {
            string(edit, key)?.parse::<Value>().map_err(|it| format!("{last}: {}", it.message()))
        };
        let done = if edit["set"].is_string() {
            set(parent, key, value("set")?)
        } else if edit["add"].is_string() {
            add(parent, key, value("add")?)
        } else {
            end(parent, key, list(edit, "end"), string(edit, "at")?)
        };
        done.ok_or_else(misfit)?;
        if let Some(before) = before
            && let Some(after) = sides::members(&document, pool)
            && let Some(parent) = parents.iter().try_fold(document.as_item_mut(), child)
            && let Some(faults) = parent.as_table_like_mut().and_then(|it| it.get_mut("fault"))
        {
            sides::follow(faults, &before, &after);
        }
    }
    Ok(document.to_string())
}

/// Creates a table that is missing.
fn child<'a>(parent: &'a mut Item, step: &Json) -> Option<&'a mut Item> {
    let Some(key) = step.as_str() else {
        return parent.get_mut(usize::try_from(step.as_u64()?).ok()?);
    };
    if parent.get(key).is_none() {
        set(parent, key, InlineTable::new().into())?;
    }
    parent.get_mut(key)
}

fn set(parent: &mut Item, key: &str, mut value: Value) -> Option<()> {
    let table = parent.as_table_like_mut()?;
    match table.get_mut(key) {
        Some(old) if key == "nodes" && old.is_table_like() => return set(old, "count", value),
        Some(Item::Value(old)) => {
            *value.decor_mut() = old.decor().clone();
            *old = value;
        }
        _ => {
            value.decor_mut().clear();
            table.insert(key, value.into());
            // The former last value has a space behind it, which would now precede a comma.
            if let Some(inline) =
                parent.as_inline_table_mut().filter(|it| !it.to_string().trim().contains('\n'))
            {
                inline.fmt();
            }
        }
    }
    Some(())
}

/// Appends, because the phases of a cycle are seeded by the position of its block.
fn add(parent: &mut Item, key: &str, block: Value) -> Option<()> {
    let Value::InlineTable(mut block) = block else { return None };
    block.decor_mut().clear();
    if parent.get(key).is_none() {
        match parent.as_table_mut() {
            Some(table) => table[key] = ArrayOfTables::new().into(),
            None => set(parent, key, Array::new().into())?,
        }
    }
    let blocks = parent.get_mut(key)?;
    match blocks.as_array_of_tables_mut() {
        Some(blocks) => blocks.push(block.into_table()),
        None => blocks.as_array_mut()?.push(block),
    }
    Some(())
}

/// Keeps the comments of a key that has a line of its own.
fn rename(block: &mut Item, old: &str, new: &str) {
    if let Some(table) = block.as_table_mut()
        && let Some((key, value)) = table.remove_entry(old)
    {
        table.insert_formatted(&Key::new(new).with_leaf_decor(key.leaf_decor().clone()), value);
    }
}

/// Ends the faults of these kinds that are in force at `at`.
fn end(parent: &mut Item, key: &str, kinds: &[Json], at: &str) -> Option<()> {
    let now = parse_duration(at).ok()?;
    let is_in_force = |block: &dyn TableLike| {
        let time = |key| parse_duration(block.get(key)?.as_str()?).ok();
        let until = time("until").or_else(|| time("at")?.checked_add(time("for")?));
        kinds.iter().filter_map(Json::as_str).any(|kind| block.contains_key(kind))
            && time("at").is_some_and(|start| start < now)
            && until.is_none_or(|until| now < until)
    };
    let Some(blocks) = parent.as_table_like_mut()?.get_mut(key) else { return Some(()) };
    for index in 0_usize.. {
        let Some(block) = blocks.get_mut(index) else { break };
        if is_in_force(block.as_table_like()?) {
            rename(block, "for", "until");
            block.as_table_like_mut()?.remove("for");
            set(block, "until", at.into())?;
        }
    }
    Some(())
}
