//! A handler's command line, and the name by which logs, metrics and `info` know it.

use std::fmt;
use std::hash::{Hash, Hasher};

/// A command line for the shell.
///
/// Any argument or setting may be a secret, so only the handler's position and its program are displayed. If the second handler is
/// `TOKEN=secret notify.sh -psecret`, its name is `2:notify.sh`.
///
/// Scripts with the same command line are equal at any position, so that waiting events and repeats survive a reload that moves them.
#[derive(Clone, Eq)]
pub struct Script {
    text: Box<str>,
    position: Option<usize>,
}

impl Script {
    /// Takes the command line as the shell gets it.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self { text: text.into(), position: None }
    }

    /// The script of the handler at this position in the configuration, counted from 1.
    pub(crate) fn at(position: usize, text: &str) -> Self {
        Self { position: Some(position), ..Self::new(text) }
    }

    pub(crate) fn position(&self) -> Option<usize> {
        self.position
    }

    /// The whole command line, with its secrets.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

/// The first word of a command line that is not `NAME=value`.
pub(super) fn program(line: &str) -> &str {
    // A malformed name counts too, because the value may still be a secret.
    let is_setting = |word: &str| word.split_once('=').is_some_and(|(name, _)| !name.contains('/'));
    let mut quoting = Quoting::default();
    let mut words = line.split(|c| quoting.ends_word(c)).map(|it| it.trim_start_matches("\\\n"));
    words.find(|word| !word.is_empty() && !is_setting(word)).unwrap_or_default()
}

impl PartialEq for Script {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Hash for Script {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(position) = self.position {
            write!(f, "{position}:")?;
        }
        f.write_str(program(&self.text))
    }
}

impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Follows the shell's quotes and substitutions far enough to tell where a word ends.
#[derive(Default)]
struct Quoting {
    /// The characters that close the open quotes and substitutions, the innermost last.
    closers: Vec<char>,
    is_escaped: bool,
    previous: char,
}

impl Quoting {
    /// Reads the next character, and returns whether it separates two words.
    fn ends_word(&mut self, c: char) -> bool {
        let previous = std::mem::replace(&mut self.previous, c);
        if std::mem::take(&mut self.is_escaped) {
            return false;
        }
        match (self.closers.last().copied(), c) {
            (Some(closer), _) if c == closer => drop(self.closers.pop()),
            (Some('\''), _) | (Some('"'), '\'') => {}
            (_, '\\') => self.is_escaped = true,
            (_, '"' | '\'' | '`') => self.closers.push(c),
            (_, '(') if previous == '$' => self.closers.push(')'),
            (Some(')'), '(') => self.closers.push(')'),
            // Bash reads `NAME=(a b)` as one setting.
            (None, '(') if previous == '=' => self.closers.push(')'),
            (_, '{') if previous == '$' => self.closers.push('}'),
            (Some(_), _) => {}
            (None, _) => return c.is_ascii_whitespace() || ";&|<>()".contains(c),
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_neither_settings_nor_arguments() {
        for (text, program) in [
            ("/etc/serf/x.sh", "/etc/serf/x.sh"),
            (" mysql -phush hush", "mysql"),
            ("URL=https://chat/hush hook.sh", "hook.sh"),
            ("A=hush B='hush hush' C=\"it's hush\" x", "x"),
            (r#"A=hush\ hush B="a\" hush" x"#, "x"),
            ("A=$(echo \"a )\" hush) B=`echo hush` x", "x"),
            ("A=${B:-a hush} B=(a hush) x", "x"),
            ("A=hush;mysql -phush", "mysql"),
            ("MY-TOKEN=hush x", "x"),
            ("A=hush \\\n  x", "x"),
            ("(A=hush x)", "x"),
            ("x<<<hush", "x"),
            ("export A=hush; x", "export"),
            ("/opt/a=b/x hush", "/opt/a=b/x"),
            ("'/opt/噂 x/y' hush", "'/opt/噂 x/y'"),
            ("A='unclosed hush", ""),
        ] {
            assert_eq!(Script::new(text).to_string(), program);
            assert_eq!(Script::at(2, text).to_string(), format!("2:{program}"));
        }
    }
}
