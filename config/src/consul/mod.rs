//! The configuration of `consul`: HCL and JSON files, merged so that later ones win.

pub mod acl;
pub mod declare;
mod decode;
pub mod definitions;
pub mod error;
pub mod file;
pub mod keys;
mod settings;
pub mod syntax;
pub mod values;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_catalog::local::{CheckSpec, ServiceSpec};

pub use decode::DEFINITION_KEYS;

/// The merged settings of files and flags, before validation. An absent key is unset.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RawConfig {
    pub texts: BTreeMap<&'static str, String>,
    pub switches: BTreeMap<&'static str, bool>,
    pub numbers: BTreeMap<&'static str, i64>,
    /// In nanoseconds.
    pub durations: BTreeMap<&'static str, i64>,
    pub lists: BTreeMap<&'static str, Vec<String>>,
    pub maps: BTreeMap<&'static str, BTreeMap<String, String>>,
    /// DNS TTLs in seconds, by service name.
    pub service_ttl: BTreeMap<String, u32>,
    pub services: Vec<ServiceSpec>,
    pub checks: Vec<CheckSpec>,
    pub watches: Vec<serde_json::Value>,
    /// Keys of service definitions that have no effect.
    pub ignored: BTreeSet<&'static str>,
}

impl RawConfig {
    /// Merges a later source: single values are replaced, lists and maps are extended.
    pub fn merge(&mut self, later: Self) {
        self.texts.extend(later.texts);
        self.switches.extend(later.switches);
        self.numbers.extend(later.numbers);
        self.durations.extend(later.durations);
        for (name, list) in later.lists {
            self.lists.entry(name).or_default().extend(list);
        }
        for (name, map) in later.maps {
            self.maps.entry(name).or_default().extend(map);
        }
        self.service_ttl.extend(later.service_ttl);
        self.services.extend(later.services);
        self.checks.extend(later.checks);
        self.watches.extend(later.watches);
        self.ignored.extend(later.ignored);
    }

    /// Whether a file or flag sets this key.
    pub fn has(&self, name: &str) -> bool {
        !self.agrees_with(&Self::default(), name)
    }

    /// Unsets the declared keys that `keep` rejects.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.texts.retain(|name, _| keep(name));
        self.switches.retain(|name, _| keep(name));
        self.numbers.retain(|name, _| keep(name));
        self.durations.retain(|name, _| keep(name));
        self.lists.retain(|name, _| keep(name));
        self.maps.retain(|name, _| keep(name));
    }

    pub fn text(&self, name: &str) -> &str {
        self.texts.get(name).map_or("", String::as_str)
    }

    pub fn is(&self, name: &str) -> bool {
        self.switches.get(name).copied().unwrap_or(false)
    }

    pub fn number(&self, name: &str) -> i64 {
        self.numbers.get(name).copied().unwrap_or(0)
    }

    pub fn duration(&self, name: &str) -> i64 {
        self.durations.get(name).copied().unwrap_or(0)
    }

    pub fn list(&self, name: &str) -> &[String] {
        self.lists.get(name).map_or(&[], Vec::as_slice)
    }
}
