//! The remedies for a configuration that Serf's checks refuse.

use std::path::Path;

use super::Config;
use super::interface::Interfaces;
use crate::handlers::Handler;
use crate::hint::Hint;
use crate::keyring_file::{self, is_key};

pub(crate) fn hints(config: &Config, interfaces: &Interfaces) -> Vec<Hint> {
    let mut hints = Vec::new();
    if config.event_handlers.iter().any(|spec| Handler::parse(1, spec).is_err()) {
        hints.push(Hint::EventType);
    }
    for name in [&config.interface, &config.mdns.interface] {
        if !name.is_empty() && interfaces.get(name).is_none() {
            let known = interfaces.all().map(|(it, _)| it.name.clone()).collect();
            hints.push(Hint::Interface { name: name.clone(), known });
        }
    }
    if !config.encrypt_key.is_empty() && !is_key(&config.encrypt_key) {
        hints.push(Hint::Key);
    }
    // A pipe can be read only once.
    let keyring = Path::new(&config.keyring_file);
    if keyring.is_file() && keyring_file::read(keyring).is_err() {
        hints.push(Hint::KeyringFile);
    }
    hints
}
