//! Keeps a partition whole when the user changes the number of nodes.
//!
//! A line that is dragged across the picture, and every partition in a link of 0.2.0, lists its hosts. A host on no side would
//! connect the sides, so new hosts join the side of the last host.

use toml_edit::{Array, DocumentMut, Item, Value};

use super::FILE;
use super::limits::admit;

/// The names of the members of the datacenter at position `pool`. `None`: the scenario is invalid for another reason than the
/// hosts that its faults, work and expectations name.
pub(super) fn members(document: &DocumentMut, pool: usize) -> Option<Vec<String>> {
    let strip = |table: &mut Item| {
        let Some(table) = table.as_table_like_mut() else { return };
        for key in ["fault", "work", "expect"] {
            table.remove(key);
        }
    };
    let mut bare = document.clone();
    strip(bare.as_item_mut());
    if let Some(datacenters) = bare.get_mut("datacenter") {
        for index in 0_usize.. {
            let Some(datacenter) = datacenters.get_mut(index) else { break };
            strip(datacenter);
        }
    }
    let spec = admit(&bare.to_string(), FILE.as_ref()).ok()?;
    Some(spec.datacenters.get(pool)?.members().iter().map(|it| it.name.clone()).collect())
}

/// Rewrites each partition among `faults` that listed all hosts `before`, so that it lists all hosts `after`.
pub(super) fn follow(faults: &mut Item, before: &[String], after: &[String]) {
    for index in 0_usize.. {
        let Some(fault) = faults.get_mut(index) else { break };
        let partition = fault.as_table_like_mut().and_then(|it| it.get_mut("partition"));
        let Some(old) = partition.and_then(Item::as_value_mut) else { continue };
        if let Some(mut new) = old.as_array().and_then(|it| resized(it, before, after)) {
            *new.decor_mut() = old.decor().clone();
            *old = new;
        }
    }
}

/// `None` if the partition should stay as it is: it has another form, leaves a host out on purpose, or would lose a side.
fn resized(sides: &Array, before: &[String], after: &[String]) -> Option<Value> {
    let position = |name: &str| before.iter().position(|it| it == name);
    let mut side_of = vec![None; before.len()];
    for (side, selectors) in sides.iter().enumerate() {
        let selectors = selectors.as_array().map_or(vec![selectors], |it| it.iter().collect());
        for selector in selectors {
            let selector = selector.as_str()?;
            let (first, last) = selector.split_once("..").unwrap_or((selector, selector));
            side_of.get_mut(position(first)?..=position(last)?)?.fill(Some(side));
        }
    }
    let side_of: Vec<usize> = side_of.into_iter().collect::<Option<_>>()?;
    let last = *side_of.last()?;
    let hosts =
        Vec::from_iter(after.iter().map(|it| (position(it).map_or(last, |at| side_of[at]), it)));
    let mut new = vec![Array::new(); sides.len()];
    for run in hosts.chunk_by(|one, next| one.0 == next.0) {
        new[run[0].0].push(match run {
            [first, .., last] => format!("{}..{}", first.1, last.1),
            _ => run[0].1.clone(),
        });
    }
    new.iter().all(|it| !it.is_empty()).then(|| Value::from_iter(new))
}
