//! Address templates, such as `{{ GetInterfaceIP "eth0" }}`: a pipe of functions over the machine's addresses.

mod functions;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use ipnet::IpNet;
use thiserror::Error;
use uwasa_agent_config::join::Lookup;

use super::RawConfig;
use super::declare::key;
use super::fault::Fault;

/// Longest value with templates.
const BYTES_MAX: usize = 4_096;

/// The keys that take one address.
pub const SINGLE: [&str; 9] = [
    key!("bind_addr"),
    key!("advertise_addr"),
    key!("advertise_addr_wan"),
    key!("advertise_addr_ipv4"),
    key!("advertise_addr_ipv6"),
    key!("advertise_addr_wan_ipv4"),
    key!("advertise_addr_wan_ipv6"),
    key!("serf_lan"),
    key!("serf_wan"),
];
/// Those that take several with blanks between them, and lists of them.
const SEVERAL: [&str; 4] =
    [key!("client_addr"), key!("addresses.dns"), key!("addresses.http"), key!("addresses.https")];
const LISTS: [&str; 5] = [
    key!("start_join"),
    key!("start_join_wan"),
    key!("retry_join"),
    key!("retry_join_wan"),
    key!("recursors"),
];

/// One address of an interface of the machine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Address {
    pub interface: String,
    pub network: IpNet,
    pub is_up: bool,
    /// Its interface has the default route.
    pub is_default: bool,
    pub is_private: bool,
}

impl Address {
    fn ip(&self) -> IpAddr {
        self.network.addr()
    }
}

/// A template that gives no usable address.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("{key} cannot be {value:?}: {cause}")]
pub struct TemplateError {
    key: &'static str,
    value: String,
    cause: Cause,
}

impl TemplateError {
    /// The problem for the log.
    pub const fn fault(&self) -> Fault {
        Fault::of_key(self.key, "the template gives no usable address")
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Cause {
    #[error("a value with templates may have at most {BYTES_MAX} bytes")]
    TooLong,
    #[error("a template or a string in it is not closed")]
    Unclosed,
    #[error(
        "{0:?} is no supported function here: see the address templates in docs/consul/configuration.md"
    )]
    Function(String),
    #[error("{function} does not take {argument:?}: use {expected}")]
    Argument { function: &'static str, argument: String, expected: &'static str },
    #[error("the template gives interfaces: end it with | attr \"address\"")]
    Interfaces,
    #[error("no address of this machine matches; it has {0}")]
    NoAddress(String),
    #[error(
        "it gives the addresses {0}, and one is needed: add | limit 1, or select by name or network"
    )]
    Several(String),
}

/// Replaces the templates in all addresses. `machine` is called only if there is a template.
///
/// # Errors
/// The first value whose templates are invalid, or give too few or too many addresses.
pub fn expand(
    raw: &mut RawConfig,
    machine: impl FnOnce() -> Vec<Address>,
) -> Result<(), TemplateError> {
    let machine = std::cell::LazyCell::new(machine);
    let addresses = |key, value: &str| {
        let found = evaluate(value, &machine).and_then(|text| {
            match text.split_whitespace().collect::<Vec<_>>()[..] {
                [] => Err(Cause::NoAddress(describe(&machine))),
                [_, _, ..] if SINGLE.contains(&key) => Err(Cause::Several(text.trim().to_owned())),
                ref words => Ok(words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>()),
            }
        });
        found.map_err(|cause| TemplateError {
            key,
            value: uwasa_core::text::start(value, 200).to_owned(),
            cause,
        })
    };
    for key in SINGLE.into_iter().chain(SEVERAL) {
        if let Some(value) = raw.texts.get_mut(key).filter(|value| value.contains("{{")) {
            *value = addresses(key, value)?.join(" ");
        }
    }
    for key in LISTS {
        let Some(list) = raw.lists.get_mut(key) else { continue };
        for value in std::mem::take(list) {
            // Braces in a program's arguments are its own, and an error would quote its credentials.
            let is_template = value.contains("{{") && Lookup::parse(&value).is_none();
            list.extend(if is_template { addresses(key, &value)? } else { vec![value] });
        }
    }
    Ok(())
}

fn describe(machine: &[Address]) -> String {
    let shown: Vec<_> =
        machine.iter().take(16).map(|it| format!("{} on {}", it.network, it.interface)).collect();
    if shown.is_empty() { "none".to_owned() } else { shown.join(", ") }
}

/// A text with each `{{ … }}` replaced by its result.
///
/// # Errors
/// A template is invalid.
pub fn evaluate(mut text: &str, machine: &[Address]) -> Result<String, Cause> {
    if text.len() > BYTES_MAX {
        return Err(Cause::TooLong);
    }
    let mut out = String::new();
    while let Some((before, rest)) = text.split_once("{{") {
        let trimmed = rest.strip_prefix("- ");
        out.push_str(if trimmed.is_some() { before.trim_end() } else { before });
        let commands;
        (commands, text) = pipe(trimmed.unwrap_or(rest))?;
        out.push_str(&functions::run(&commands, machine)?);
    }
    Ok(out + text)
}

/// The commands of a template, each a function with its arguments, and the text after its end.
fn pipe(mut rest: &str) -> Result<(Vec<Vec<String>>, &str), Cause> {
    let (mut commands, mut words) = (Vec::new(), Vec::new());
    loop {
        rest = rest.trim_start();
        if let Some(after) =
            rest.strip_prefix("}}").or(rest.strip_prefix("-}}").map(str::trim_start))
        {
            commands.push(words);
            return Ok((commands, after));
        } else if let Some(after) = rest.strip_prefix('|') {
            commands.push(std::mem::take(&mut words));
            rest = after;
        } else {
            let word;
            (word, rest) = next_word(rest).ok_or(Cause::Unclosed)?;
            words.push(word);
        }
    }
}

/// A bare word, or a string in double quotes or backquotes.
fn next_word(text: &str) -> Option<(String, &str)> {
    if let Some(raw) = text.strip_prefix('`') {
        return raw.split_once('`').map(|(word, rest)| (word.to_owned(), rest));
    }
    if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
        return Some((strings.next()?.ok()?, &text[strings.byte_offset()..]));
    }
    let end =
        text.find(|c: char| c.is_whitespace() || "|}\"`".contains(c)).filter(|end| *end > 0)?;
    Some((text[..end].to_owned(), &text[end..]))
}
