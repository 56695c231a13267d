//! The functions of address templates.

use std::cmp::Ordering;
use std::net::IpAddr;

use ipnet::IpNet;
use regex::RegexBuilder;

use uwasa_core::collections::Order as _;

use super::{Address, Cause};

/// Bytes of a compiled regular expression.
const REGEX_BYTES_MAX: usize = 256 << 10;
const RFC_NETWORKS: [(&str, &[&str]); 3] = [
    ("1918", &["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]),
    ("4193", &["fc00::/7"]),
    ("6598", &["100.64.0.0/10"]),
];

type Test = Box<dyn Fn(&Address) -> bool>;

/// What passes through a pipe.
enum Value<'a> {
    Start,
    Addresses(Vec<&'a Address>),
    Text(String),
}

fn invalid(function: &'static str, argument: &str, expected: &'static str) -> Cause {
    Cause::Argument { function, argument: argument.to_owned(), expected }
}

pub(super) fn run(commands: &[Vec<String>], machine: &[Address]) -> Result<String, Cause> {
    let mut value = Value::Start;
    for command in commands {
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        value = match value {
            Value::Start => source(&words, machine)?,
            Value::Addresses(all) => step(&words, all)?,
            Value::Text(_) => return Err(Cause::Function(words.join(" "))),
        };
    }
    if let Value::Text(text) = value { Ok(text) } else { Err(Cause::Interfaces) }
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

fn is_forwardable(address: &Address) -> bool {
    let ip = address.ip();
    !ip.is_loopback() && !ip.is_unspecified() && !ip.is_multicast() && !is_link_local(ip)
}

/// The first function of a pipe.
fn source<'a>(words: &[&str], machine: &'a [Address]) -> Result<Value<'a>, Cause> {
    let usable = |test: &dyn Fn(&Address) -> bool, order| {
        sorted(
            machine.iter().filter(|it| it.is_up && is_forwardable(it) && test(it)).collect(),
            order,
        )
    };
    let scoped = |name: &str| {
        usable(&|it| it.is_private == name.starts_with("GetPrivate"), "default,type,size")
    };
    let text = |all: Vec<&'a Address>, name: &str| {
        joined(
            all.into_iter().take(if name.ends_with('s') { usize::MAX } else { 1 }),
            "address",
            " ",
        )
    };
    match *words {
        ["GetAllInterfaces"] => Ok(Value::Addresses(machine.iter().collect())),
        ["GetDefaultInterfaces"] => {
            Ok(Value::Addresses(machine.iter().filter(|it| it.is_default).collect()))
        }
        [name @ ("GetPrivateInterfaces" | "GetPublicInterfaces")] => {
            scoped(name).map(Value::Addresses)
        }
        [name @ ("GetPrivateIP" | "GetPrivateIPs" | "GetPublicIP" | "GetPublicIPs")] => {
            text(scoped(name)?, name)
        }
        [name @ ("GetInterfaceIP" | "GetInterfaceIPs"), interface] => {
            text(usable(&selector("name", interface)?, "type,size")?, name)
        }
        _ => Err(Cause::Function(words.join(" "))),
    }
}

/// Any later function.
fn step<'a>(words: &[&str], mut all: Vec<&'a Address>) -> Result<Value<'a>, Cause> {
    match *words {
        [name @ ("include" | "exclude"), kind, value] => {
            let test = selector(kind, value)?;
            all.retain(|it| test(it) == (name == "include"));
        }
        ["sort", order] => all = sorted(all, order)?,
        ["limit", count] => {
            all.truncate(count.parse().map_err(|_| invalid("limit", count, "a number"))?)
        }
        ["offset", count] => {
            let offset: isize = count.parse().map_err(|_| invalid("offset", count, "a number"))?;
            let length = all.len();
            all.drain(
                ..if offset < 0 {
                    length.saturating_add_signed(offset)
                } else {
                    offset.unsigned_abs().min(length)
                },
            );
        }
        ["unique", name] => {
            let read = attribute(name)?;
            all.dedup_by_key(|it| read(it));
        }
        ["attr", name] => return joined(all.into_iter().take(1), name, ""),
        ["join", name, separator] => return joined(all.into_iter(), name, separator),
        _ => return Err(Cause::Function(words.join(" "))),
    }
    Ok(Value::Addresses(all))
}

fn attribute(name: &str) -> Result<fn(&Address) -> String, Cause> {
    match &*name.to_ascii_lowercase() {
        "address" => Ok(|it| it.ip().to_string()),
        "name" => Ok(|it| it.interface.clone()),
        "network" => Ok(|it| it.network.network().to_string()),
        _ => Err(invalid("attr", name, "address, name or network")),
    }
}

fn joined<'a>(
    all: impl Iterator<Item = &'a Address>,
    name: &str,
    separator: &str,
) -> Result<Value<'a>, Cause> {
    Ok(Value::Text(all.map(attribute(name)?).collect::<Vec<_>>().join(separator)))
}

fn sorted<'a>(mut all: Vec<&'a Address>, order: &str) -> Result<Vec<&'a Address>, Cause> {
    // The sort is stable, so the first criterion is applied last.
    for word in order.rsplit(',').map(str::trim) {
        let compare: fn(&Address, &Address) -> Ordering = match &*word
            .trim_start_matches(['+', '-'])
            .to_ascii_lowercase()
        {
            "address" => |a, b| a.ip().cmp(&b.ip()),
            "default" => |a, b| b.is_default.cmp(&a.is_default),
            "name" => |a, b| a.interface.cmp(&b.interface),
            "private" => |a, b| b.is_private.cmp(&a.is_private),
            "size" => |a, b| {
                (a.ip().is_ipv6(), a.network.prefix_len())
                    .cmp(&(b.ip().is_ipv6(), b.network.prefix_len()))
            },
            "type" => |a, b| a.ip().is_ipv6().cmp(&b.ip().is_ipv6()),
            _ => {
                return Err(invalid("sort", word, "address, default, name, private, size or type"));
            }
        };
        all.order_by(|a, b| if word.starts_with('-') { compare(b, a) } else { compare(a, b) });
    }
    Ok(all)
}

fn within(networks: &[&str]) -> Option<Test> {
    let parse =
        |text: &&str| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    let networks: Vec<IpNet> = networks.iter().map(parse).collect::<Option<_>>()?;
    Some(Box::new(move |it| networks.iter().any(|network| network.contains(&it.ip()))))
}

fn flag(name: &str) -> Option<Test> {
    let test: fn(&Address) -> bool = match name {
        "up" => |it| it.is_up,
        "down" => |it| !it.is_up,
        "loopback" => |it| it.ip().is_loopback(),
        "forwardable" | "global unicast" => is_forwardable,
        "link-local unicast" => |it| is_link_local(it.ip()),
        _ => return None,
    };
    Some(Box::new(test))
}

/// The test of `include` and `exclude`. Of values with `|` between them any must match, but all flags.
fn selector(kind: &str, value: &str) -> Result<Test, Cause> {
    let (kind, lower) = (kind.to_ascii_lowercase(), value.to_ascii_lowercase());
    let each = |test: &dyn Fn(&str) -> Option<Test>, expected| -> Result<Test, Cause> {
        let tests: Option<Vec<Test>> = lower.split('|').map(|part| test(part.trim())).collect();
        let (tests, needs_all) = (
            tests.ok_or_else(|| invalid("include or exclude", value, expected))?,
            kind.starts_with("flag"),
        );
        Ok(Box::new(move |it| {
            if needs_all {
                tests.iter().all(|test| test(it))
            } else {
                tests.iter().any(|test| test(it))
            }
        }))
    };
    match &*kind {
        "name" | "address" => {
            let pattern = RegexBuilder::new(value).size_limit(REGEX_BYTES_MAX).build();
            let (pattern, read) = (
                pattern.map_err(|_| invalid("a selector", value, "a regular expression"))?,
                attribute(&kind)?,
            );
            Ok(Box::new(move |it| pattern.is_match(&read(it))))
        }
        "network" => each(&|text| within(&[text]), "a network such as 10.0.0.0/8"),
        "rfc" | "rfcs" => each(
            &|text| within(RFC_NETWORKS.iter().find(|(number, _)| *number == text)?.1),
            "1918, 4193 or 6598",
        ),
        "flag" | "flags" => {
            each(&flag, "up, down, loopback, forwardable, global unicast or link-local unicast")
        }
        "size" => each(
            &|text| {
                text.parse()
                    .ok()
                    .map(|size: u8| -> Test { Box::new(move |it| it.network.prefix_len() == size) })
            },
            "a prefix length",
        ),
        "type" => each(
            &|text| {
                within(
                    &[["0.0.0.0/0", "::/0"][["ipv4", "ipv6"].iter().position(|it| *it == text)?]],
                )
            },
            "IPv4 or IPv6",
        ),
        _ => Err(invalid(
            "include or exclude",
            &kind,
            "address, flags, name, network, rfc, size or type",
        )),
    }
}
