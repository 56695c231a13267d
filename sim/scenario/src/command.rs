//! The `sim` commands that outputs print for the user to paste. The terminal, the pages, JSON and JUnit all build them here.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};
use uwasa_core::text::shown;
use uwasa_sim_base::shell_word;

use crate::document;
use crate::source::{Source, seeds_value};

/// A command line. It is displayed as one line, quoted for the shell, and has no gossip key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    words: Vec<String>,
    /// Whether keys were replaced, so that the command gives other trace hashes than the run that it repeats.
    pub has_stand_ins: bool,
}

impl Command {
    pub fn verb(verb: &str) -> Self {
        Self { words: vec!["sim".into(), verb.into()], has_stand_ins: false }
    }

    /// `sim VERB FILE`.
    pub fn new(verb: &str, file: &Path) -> Self {
        Self::verb(verb).file(file)
    }

    /// The command on a scenario with all its changes. They include those that stand for the files of `--config-file`.
    pub fn of(verb: &str, source: Source<'_>) -> Self {
        Self::new(verb, source.file).sets("--set", source)
    }

    #[must_use]
    pub fn file(mut self, file: &Path) -> Self {
        let file = file.display().to_string();
        self.words.push(if file.starts_with('-') { format!("./{file}") } else { file });
        self
    }

    #[must_use]
    pub fn flag(mut self, name: &str, value: impl fmt::Display) -> Self {
        self.words.extend([name.into(), value.to_string()]);
        self
    }

    /// A flag without a value, if it is on.
    #[must_use]
    pub fn switch(mut self, name: &str, is_on: bool) -> Self {
        self.words.extend(is_on.then(|| name.into()));
        self
    }

    /// The flag `name` for each change of a scenario.
    #[must_use]
    pub fn sets(mut self, name: &str, source: Source<'_>) -> Self {
        self.has_stand_ins |= source.has_key_in_sets();
        source.shown_sets().iter().fold(self, |command, it| command.flag(name, one_line(it)))
    }

    /// `--seeds` takes only a range, so other seeds are a change of the scenario.
    #[must_use]
    pub fn seeds(self, seeds: &[u64]) -> Self {
        match seeds_value(seeds) {
            list if list.starts_with('[') => self.flag("--set", format!("seeds={list}")),
            range => self.flag("--seeds", range.trim_matches('"')),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.words.iter().map(|it| shell_word(it))).join(" "))
    }
}

/// Outputs escape line breaks and other control characters, which a shell would not turn back. TOML does, in a string.
pub fn one_line(set: &str) -> String {
    match document::split_set(set) {
        Some((path, _, item)) if shown(set, "") != set => format!("{path}={}", item.inline()),
        Some(_) | None => set.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";

    fn command(text: &str, sets: &[&str]) -> Command {
        let sets = Vec::from_iter(sets.iter().map(|it| (*it).to_owned()));
        Command::of("run", Source { text, file: Path::new("-my file.toml"), sets: &sets })
    }

    #[test]
    fn seeds_are_a_count_a_range_or_a_list() {
        let flags = |seeds: &[u64]| command("", &[]).seeds(seeds).words[3..].join(" ");
        assert_eq!(flags(&[1, 2, 3]), "--seeds 3");
        assert_eq!(flags(&[5]), "--seeds 5..5");
        assert_eq!(flags(&[9, 2]), "--set seeds=[9, 2]");
    }

    #[cfg_attr(windows, ignore = "needs Unix: quoting for sh")]
    #[test]
    fn a_command_is_one_line_that_survives_a_shell() {
        assert_eq!(
            command("", &["fault[0].at=5s", "work=[\n{ event = 'a' },\n]", "title=a\nb"])
                .to_string(),
            r#"sim run './-my file.toml' --set 'fault[0].at=5s' --set 'work=[{ event = "a" }]' --set 'title="a\nb"'"#
        );
    }

    #[test]
    fn a_key_in_a_change_has_the_stand_in_of_the_same_key_in_the_file() {
        let text = format!("work = [{{ key = '{}' }}, {{ key = '{KEY}' }}]", "f".repeat(32));
        assert_eq!(command(&text, &["nodes=3"]).words[3..], ["--set", "nodes=3"]);
        let replaced = command(&text, &[&format!("config.encrypt[0]={KEY}")]);
        let sets = [("work[0].key", 0), ("work[1].key", 1), ("config.encrypt[0]", 1)];
        let sets = sets.map(|(path, number)| format!("--set {path}=\"{number:032}\""));
        assert_eq!((replaced.words[3..].join(" "), replaced.has_stand_ins), (sets.join(" "), true));
        assert!(!command(&text, &[&format!("config.encrypt={:032}", 0)]).has_stand_ins);
    }
}
