//! The configuration of `consul`: HCL and JSON files, merged so that later ones win.

pub mod acl;
pub mod declare;
mod decode;
pub mod definitions;
pub mod error;
pub mod fault;
pub mod file;
pub mod keys;
mod reasons;
mod settings;
pub mod syntax;
pub mod template;
pub mod values;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_consul_core::local::{CheckSpec, ServiceSpec};

use declare::Type;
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
    /// Merges files in their order. Those with `package_defaults` come first, so that the user's win whatever their names are.
    pub fn of_files(files: impl IntoIterator<Item = Self>) -> Self {
        let (mut defaults, mut own) = (Self::default(), Self::default());
        for file in files {
            if file.is_package_defaults() { defaults.merge(file) } else { own.merge(file) }
        }
        defaults.merge(own);
        defaults
    }

    /// Whether these are the settings of a file that the Debian package has written for a new host.
    pub fn is_package_defaults(&self) -> bool {
        self.is(declare::key!("package_defaults"))
    }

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

impl RawConfig {
    /// Whether a key has a value that asks for something: not absent, empty, zero or the default of a switch.
    pub fn asks_for(&self, name: &str, kind: Type) -> bool {
        match kind {
            Type::Text => !self.text(name).is_empty(),
            Type::Switch | Type::Block | Type::Enabled => self.is(name),
            Type::On => self.switches.get(name) == Some(&false),
            Type::Number | Type::Rate => self.number(name) > 0,
            Type::Duration => self.duration(name) > 0,
            Type::List => !self.list(name).is_empty(),
            Type::Map => self.maps.contains_key(name),
        }
    }

    /// Whether a key has the same value in both.
    pub fn agrees_with(&self, other: &Self, name: &str) -> bool {
        self.texts.get(name) == other.texts.get(name)
            && self.switches.get(name) == other.switches.get(name)
            && self.numbers.get(name) == other.numbers.get(name)
            && self.durations.get(name) == other.durations.get(name)
            && self.lists.get(name) == other.lists.get(name)
            && self.maps.get(name) == other.maps.get(name)
    }
}
