//! Parses and classifies domain names.

use std::net::IpAddr;

use hickory_proto::rr::Name;

use super::Settings;

/// The zone that a queried name belongs to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum NameKind {
    /// Our zone, with the labels before the domain in lower case.
    Zone(Vec<String>),
    /// A reverse lookup; `None` if the address is incomplete.
    Reverse(Option<IpAddr>),
    /// Any other zone.
    Other,
}

impl NameKind {
    pub(super) fn new(name: &Name, settings: &Settings) -> Self {
        let lower = |label| String::from_utf8_lossy(label).to_ascii_lowercase();
        let mut labels: Vec<String> = name.iter().map(lower).collect();
        if let Some(length) = domain_length(name, settings) {
            labels.truncate(labels.len() - length);
            return Self::Zone(labels);
        }
        let ends = |wanted: [&str; 2]| {
            let last = labels.iter().rev().zip(wanted.iter().rev());
            labels.len() >= 2
                && last.take(2).all(|(label, wanted)| label.eq_ignore_ascii_case(wanted))
        };
        if ends(["in-addr", "arpa"]) || ends(["ip6", "arpa"]) {
            return Self::Reverse(address(&labels));
        }
        Self::Other
    }
}

/// How many labels at the end of a name are `domain` or `alt_domain`; the longer counts if one lies inside the other.
fn domain_length(name: &Name, settings: &Settings) -> Option<usize> {
    let length = |domain: &str| {
        let (mut labels, mut length) = (name.iter().rev(), 0);
        for wanted in domain.rsplit('.').filter(|label| !label.is_empty()) {
            labels.next().filter(|label| label.eq_ignore_ascii_case(wanted.as_bytes()))?;
            length += 1;
        }
        (length > 0).then_some(length)
    };
    length(&settings.domain).max(length(&settings.alt_domain))
}

/// Whether the catalog is the authority for a name.
pub(super) fn is_in_zone(name: &Name, settings: &Settings) -> bool {
    domain_length(name, settings).is_some()
}

/// The address that a reverse name stands for.
fn address(labels: &[String]) -> Option<IpAddr> {
    let parts = &labels[..labels.len().checked_sub(2)?];
    match parts.len() {
        4 => {
            let mut octets = [0; 4];
            for (octet, label) in octets.iter_mut().rev().zip(parts) {
                *octet = label.parse().ok()?;
            }
            Some(octets.into())
        }
        32 => {
            let digits: String = parts.iter().rev().map(String::as_str).collect();
            (digits.len() == 32)
                .then(|| u128::from_str_radix(&digits, 16).ok())?
                .map(|bits| std::net::Ipv6Addr::from(bits).into())
        }
        _ => None,
    }
}

/// Parses a name; `None` if it is not valid in DNS.
pub(super) fn parse(text: &str) -> Option<Name> {
    let labels = text.split('.').filter(|label| !label.is_empty()).map(str::as_bytes);
    let mut name = Name::from_labels(labels).ok()?;
    name.set_fqdn(true);
    Some(name)
}
