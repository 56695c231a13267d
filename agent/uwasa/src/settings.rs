//! The gossip settings by name, and the keyring file.

use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use uwasa_app::Error;
use uwasa_core::config::settings::{Kind, LIFEGUARD, RETIRED, SETTINGS, Setting, Value};
use uwasa_core::config::{Options, StateRules};
use uwasa_core::duration;
use uwasa_core::keyring::{KEYS_MAX, Key, Keyring};

/// Settings of scenarios, and the methods of the builder that stand for them.
const METHODS: [(&str, &str); 4] = [
    ("snapshot", "snapshot"),
    ("keyring_file", "keyring_file"),
    ("preset", "profile"),
    ("encrypt", "key"),
];
const KEYRING_BYTES_MAX: u64 = 1 << 20;

pub(crate) fn invalid(field: &'static str, reason: impl fmt::Display) -> Error {
    Error::Invalid { field, reason: reason.to_string() }
}

pub(crate) fn put(
    name: &str,
    text: &str,
    options: &mut Options,
    rules: &mut StateRules,
) -> Result<(), Error> {
    let wrong = |wanted: &str| invalid("setting", format!("{name} is {text:?}: give {wanted}"));
    if let Some((_, method)) = METHODS.iter().find(|it| it.0 == name) {
        return Err(invalid("setting", format!("{name} is set with Builder::{method}")));
    }
    match (name, Setting::named(name)) {
        ("label", _) => options.label = text.into(),
        ("cidrs_allowed", _) => {
            let all: Result<_, _> = text.split(',').map(|it| it.trim().parse()).collect();
            options.cidrs_allowed =
                all.map_err(|_| wrong("networks such as 10.0.0.0/8,fd00::/8"))?;
        }
        ("lifeguard", _) => LIFEGUARD.iter().try_for_each(|it| put(it, text, options, rules))?,
        ("rules", _) => {
            *rules = match text {
                "uwasa" => StateRules::default(),
                "serf" => StateRules::serf(),
                _ => return Err(wrong("uwasa or serf")),
            }
        }
        (_, Some(setting)) => {
            setting.put(value(setting.kind(), text).map_err(|it| wrong(&it))?, options, rules)
        }
        _ if RETIRED.contains(&name) => {
            tracing::warn!("the setting {name} is retired and ignored: leave it out");
        }
        (_, None) => {
            let names = Vec::from_iter(SETTINGS.iter().map(|it| it.name)).join(", ");
            return Err(invalid(
                "setting",
                format!("{name:?} is none of label, cidrs_allowed, lifeguard, rules, {names}"),
            ));
        }
    }
    Ok(())
}

/// The error says what is wanted.
fn value(kind: Kind, text: &str) -> Result<Value, String> {
    match kind {
        Kind::Duration => {
            let nanos = duration::parse(text).ok().and_then(|it| u64::try_from(it).ok());
            Ok(Value::Duration(Duration::from_nanos(nanos.ok_or("a duration such as 500ms")?)))
        }
        Kind::Number(max) => {
            let number = text.parse().ok().filter(|it| *it <= u64::from(max));
            number.map(Value::Number).ok_or_else(|| format!("a number from 0 to {max}"))
        }
        Kind::Bytes => {
            text.parse().map(Value::Number).map_err(|_| "a number of bytes, without a unit".into())
        }
        Kind::Switch => text.parse().map(Value::Switch).map_err(|_| "true or false".into()),
    }
}

pub(crate) fn key(text: &str) -> Option<Key> {
    STANDARD.decode(text.trim()).ok().and_then(|it| Key::new(&it).ok())
}

/// `None` stands for an invalid key.
pub(crate) fn keyring(keys: &[Option<Key>]) -> Result<Keyring, Error> {
    if keys.len() > KEYS_MAX {
        return Err(invalid("keys", format!("there are more than {KEYS_MAX}: remove old ones")));
    }
    let mut keyring = Keyring::default();
    for (number, key) in (1..).zip(keys) {
        let reason =
            || format!("key {number} is not 16, 24 or 32 bytes in base64: `serf keygen` makes one");
        keyring.install(key.clone().ok_or_else(|| invalid("key", reason()))?);
    }
    Ok(keyring)
}

/// The keys in a keyring file, or `first` if there is no file yet. No JSON parser is needed for a list of strings in base64.
pub(crate) fn read_keyring(path: &Path, first: Keyring) -> Result<Keyring, Error> {
    let refusal = |reason| invalid("keyring file", format!("{} {reason}", path.display()));
    let failed = |error| Error::File { path: path.into(), error };
    let bytes = match path.metadata() {
        Ok(found) if found.is_file() && found.len() <= KEYRING_BYTES_MAX => {
            std::fs::read(path).map_err(failed)?
        }
        Ok(_) => Vec::new(),
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        Err(_) if first.is_enabled() => return Ok(first),
        Err(_) => return Err(refusal("does not exist: give the first key with Builder::key")),
    };
    // The programs' decoder, which also reads UTF-16, would add five crates to every embedding application.
    let text = String::from_utf8_lossy(&bytes).replace("\\/", "/");
    let list = text
        .trim_start_matches('\u{feff}')
        .trim()
        .strip_prefix('[')
        .and_then(|it| it.strip_suffix(']'));
    let keys = list
        .unwrap_or_default()
        .split(',')
        .map(|it| key(it.trim().strip_prefix('"')?.strip_suffix('"')?));
    keyring(&Vec::from_iter(keys))
        .map_err(|_| refusal("is not a JSON list of keys in base64: copy that of another member, or remove it to start from Builder::key"))
}
