//! Derives a command's clap definition, help text and manual section from the table.

use std::fmt::Write as _;

use uwasa_agent::manual;

use super::Kind::{Duration, List, Number, On, Switch, Text};
use super::{CLIENT, Command, Flag};
use crate::config::flag_keys;

impl Command {
    fn all_flags(&self) -> impl Iterator<Item = &'static Flag> {
        self.flags.iter().chain(if self.uses_api { CLIENT } else { &[] })
    }

    /// Whether it has this flag.
    pub(in crate::cli) fn has(&self, name: &str) -> bool {
        self.all_flags().any(|flag| flag.0 == name)
    }

    /// Whether it takes arguments after its flags.
    pub(in crate::cli) fn takes_args(&self) -> bool {
        !self.args.is_empty()
    }

    /// The agent's other flags, with the keys of the configuration that they set.
    fn more_flags(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let all = (self.name == "agent").then(flag_keys).into_iter().flatten();
        all.filter(move |(flag, _)| !self.has(flag))
    }

    /// The command's section of the manual.
    pub(super) fn described(&self) -> manual::Command {
        let flag = |name: &str, what: String| manual::Flag { name: name.to_owned(), what };
        let flags = self.all_flags().map(|Flag(name, _, what)| flag(name, (*what).to_owned()));
        let more = self.more_flags().map(|(name, key)| flag(name, format!("Sets {key}")));
        let flags = flags.chain(more).collect();
        manual::Command { name: self.name, what: self.what, help: self.help(), flags }
    }

    /// Its flags for clap.
    pub(in crate::cli) fn clap(&self) -> clap::Command {
        clap::Command::new(self.name).args(self.all_flags().map(|flag| flag.1.clap(flag.0)))
    }

    /// The command's help text.
    pub(in crate::cli) fn help(&self) -> String {
        let flags = |title: &str, flags: &[Flag]| -> String {
            if flags.is_empty() {
                return String::new();
            }
            let lines = flags.iter().map(|Flag(name, kind, what)| {
                let value = match kind {
                    Switch | On => "",
                    Duration => "=<duration>",
                    Number => "=<number>",
                    Text(_) | List => "=<text>",
                };
                format!("\n  -{name}{value}\n      {what}")
            });
            format!("\n\n{title}:{}", lines.collect::<String>())
        };
        let args = if self.args.is_empty() { String::new() } else { format!(" {}", self.args) };
        let more = self.more_flags().fold(String::new(), |mut more, (flag, key)| {
            if more.is_empty() {
                more.push_str(
                    "\n\nFlags that set a configuration key, see docs/consul/configuration.md:",
                );
            }
            let _ = write!(more, "\n  -{flag:<31}{key}");
            more
        });
        let client = if self.uses_api { CLIENT } else { &[] };
        format!(
            "Usage: consul {} [flags]{args}\n\n  {}.{}{}{more}",
            self.name,
            self.what,
            flags("Flags", self.flags),
            flags("HTTP API flags", client)
        )
    }
}
