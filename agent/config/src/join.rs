//! Entries of join lists that name a program: `exec=COMMAND` and `provider=…`. Their arguments may be credentials.

use std::fmt::{self, Display};

const EXEC: &str = "exec=";
const PROVIDER: &str = "provider=";

/// An entry that is no address. `Display` and `Debug` leave out its arguments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lookup<'a> {
    /// The command after `exec=`.
    Exec(&'a str),
    /// The whole entry: settings for HashiCorp's `discover`.
    Provider(&'a str),
    /// Settings with neither keyword. As a host name, a misspelled entry would get into the log.
    Unknown,
}

impl<'a> Lookup<'a> {
    /// `None` for an address or a host name.
    #[must_use]
    pub fn parse(entry: &'a str) -> Option<Self> {
        let entry = entry.trim();
        if let Some(command) = entry.strip_prefix(EXEC) {
            Some(Self::Exec(command))
        } else if entry.contains(PROVIDER) {
            Some(Self::Provider(entry))
        } else {
            // Only the node name of `NAME/ADDRESS` may have a `=`.
            let host = entry.split_once('/').map_or(entry, |it| it.1);
            let is_settings =
                host.contains('=') || entry.contains('=') && entry.contains(char::is_whitespace);
            (is_settings && !entry.contains("{{")).then_some(Self::Unknown)
        }
    }

    /// The program and its arguments; empty if the entry names none.
    #[must_use]
    pub fn command(self) -> Vec<String> {
        match self {
            Self::Exec(command) => command.split_whitespace().map(str::to_owned).collect(),
            Self::Provider(entry) => {
                let words = ["discover", "-q", "addrs"].into_iter().chain(settings(entry));
                words.map(str::to_owned).collect()
            }
            Self::Unknown => Vec::new(),
        }
    }
}

impl Display for Lookup<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (keyword, name) = match *self {
            Self::Exec(command) => (EXEC, command.split_whitespace().next()),
            Self::Provider(entry) => {
                (PROVIDER, settings(entry).find_map(|it| it.strip_prefix(PROVIDER)))
            }
            Self::Unknown => ("…=", None),
        };
        // As in `exec=TOKEN=secret program`, or in settings with commas between them.
        write!(f, "{keyword}{}", name.filter(|it| !it.contains('=')).unwrap_or("…"))
    }
}

impl fmt::Debug for Lookup<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// Splits at blanks outside double quotes. Quotes and backslashes stay: they belong to the syntax of `discover`.
fn settings(entry: &str) -> impl Iterator<Item = &str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_separator = move |c: char| {
        is_quoted ^= c == '"' && !is_escaped;
        is_escaped = is_quoted && c == '\\' && !is_escaped;
        c.is_whitespace() && !is_quoted
    };
    entry.split(is_separator).filter(|it| !it.is_empty())
}

/// A join list as messages may show it.
#[must_use]
pub fn redacted(list: &[String]) -> Vec<String> {
    list.iter()
        .map(|it| Lookup::parse(it).map_or_else(|| it.clone(), |it| it.to_string()))
        .collect()
}

/// Whether a misplaced value may hold such an entry, so that an error must not quote it.
#[must_use]
pub fn mentions_lookup(text: &str) -> bool {
    text.contains(EXEC) || text.contains(PROVIDER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_give_a_command_and_are_shown_without_arguments() {
        for (entry, shown, command) in [
            ("exec=/bin/seeds  $KEY;a", "exec=/bin/seeds", "/bin/seeds|$KEY;a"),
            ("exec=list provider=aws", "exec=list", "list|provider=aws"),
            ("exec=KEY=hush list", "exec=…", "KEY=hush|list"),
            ("exec=", "exec=…", ""),
            ("key=hush provider=aws", "provider=aws", "discover|-q|addrs|key=hush|provider=aws"),
            ("provider=aws,key=hush", "provider=…", "discover|-q|addrs|provider=aws,key=hush"),
            (
                r#"provider=x a="\" b" c=d"#,
                "provider=x",
                r#"discover|-q|addrs|provider=x|a="\" b"|c=d"#,
            ),
            ("Provider=aws key=hush", "…=…", ""),
            ("Provider=aws,key=hush", "…=…", ""),
        ] {
            let lookup = Lookup::parse(entry).expect(entry);
            assert_eq!((&*lookup.to_string(), &*lookup.command().join("|")), (shown, command));
        }
        for address in ["10.0.0.1", "[::1]:1", "exec.example", "a=b/10.0.0.1"] {
            assert_eq!(Lookup::parse(address), None);
        }
    }
}
