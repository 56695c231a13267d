//! The settings that a snapshot lists in comments. They never make it differ, but they explain why its figures do.

use std::collections::BTreeMap;

use uwasa_core::text::shown;

use super::{SCENARIO, normalized};

const SETTING: &str = "# setting: ";
/// Most changes that are listed for one scenario.
const LISTED_MAX: usize = 20;

/// The comments for one scenario.
pub(super) fn comments(settings: &[(String, String)], seeds: &[u64]) -> String {
    let seeds = match seeds {
        [first, .., last] if seeds.iter().copied().eq(*first..=*last) => {
            format!("\"{first}..{last}\"")
        }
        _ => format!("{seeds:?}"),
    };
    let line = |(key, value): &(String, String)| {
        format!("  {SETTING}{} = {}\n", shown(key, ""), shown(value, ""))
    };
    settings.iter().chain([&("seeds".into(), seeds)]).map(line).collect()
}

/// The name and the settings of each scenario in a snapshot.
#[derive(PartialEq, Eq)]
pub(super) struct Settings(Vec<(String, BTreeMap<String, String>)>);

impl Settings {
    pub(super) fn read(text: &str) -> Self {
        let mut all = Vec::new();
        for line in normalized(text) {
            if let Some(name) = line.strip_prefix(SCENARIO) {
                all.push((name.to_owned(), BTreeMap::new()));
            } else if let Some((key, value)) =
                line.strip_prefix(SETTING).and_then(|it| it.split_once(" = "))
                && let Some((_, settings)) = all.last_mut()
            {
                settings.insert(key.to_owned(), value.to_owned());
            }
        }
        Self(all)
    }

    /// Sentences that say how the settings of `new` differ from these.
    pub(super) fn changes(&self, new: &Self) -> Vec<String> {
        let mut unpaired = Vec::from_iter(&self.0);
        let mut lines = Vec::new();
        for (name, new) in &new.0 {
            // With `--no-report`, two scenarios of one command may have the same name.
            let Some(index) = unpaired.iter().position(|it| it.0 == *name) else { continue };
            let (_, old) = unpaired.remove(index);
            if old.is_empty() {
                return vec!["the file lists no settings to compare; --bless adds them".into()];
            }
            let changed = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
            let changed = changed.map(|(key, value)| {
                format!("  {key} = {value} (was {})", old.get(key).map_or("not set", |it| it))
            });
            let removed = old.iter().filter(|(key, _)| !new.contains_key(*key));
            let mut all =
                changed.chain(removed.map(|(key, was)| format!("  {key} is not set (was {was})")));
            let listed = Vec::from_iter(all.by_ref().take(LISTED_MAX));
            if !listed.is_empty() {
                lines.push(format!("changed settings of {name}:"));
                lines.extend(listed);
                lines.extend(
                    Some(all.count()).filter(|it| *it > 0).map(|it| format!("  and {it} more")),
                );
            }
        }
        if lines.is_empty() && unpaired.len() < self.0.len() {
            lines.push("no setting has changed".into());
        }
        lines
    }
}
