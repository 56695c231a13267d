//! A handler's command line, and the form in which logs, metrics and `info` show it.

use std::fmt;

/// What is shown in place of a value that may be a secret.
const HIDDEN: &str = "<hidden>";

/// A command line for the shell.
///
/// It is displayed without its secrets: `WEBHOOK_URL=https://chat/T0 hook.sh` becomes `WEBHOOK_URL=<hidden> hook.sh`. These are hidden:
///
/// - whatever follows `=` or `://` in a word;
/// - the word after an option, as in `-u me:password`, unless it is another option or an absolute path.
///
/// A command line without such words is displayed unchanged, as by Serf.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Script(Box<str>);

impl Script {
    /// Takes the command line as the shell gets it.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }

    /// The whole command line, with its secrets.
    pub(crate) fn text(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut quoting, mut follows_option) = (Quoting::default(), false);
        for (at, word) in self.0.split(|c| quoting.ends_word(c)).enumerate() {
            let after = |mark: &str| word.find(mark).map(|at| at + mark.len());
            let is_value = follows_option && !word.starts_with(['-', '/']);
            let shown =
                if is_value { Some(0) } else { after("=").into_iter().chain(after("://")).min() };
            let (shown, secret) = word.split_at(shown.unwrap_or(word.len()));
            let separator = if at == 0 { "" } else { " " };
            write!(f, "{separator}{shown}{}", if secret.is_empty() { "" } else { HIDDEN })?;
            if !word.is_empty() {
                let name = word.strip_prefix('-').unwrap_or_default().trim_start_matches('-');
                follows_option = name.starts_with(char::is_alphabetic) && !name.contains('=');
            }
        }
        Ok(())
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
    follows_dollar: bool,
}

impl Quoting {
    /// Reads the next character, and returns whether it separates two words.
    fn ends_word(&mut self, c: char) -> bool {
        let follows_dollar = std::mem::replace(&mut self.follows_dollar, c == '$');
        if std::mem::take(&mut self.is_escaped) {
            return false;
        }
        match (self.closers.last().copied(), c) {
            (Some(closer), _) if c == closer => drop(self.closers.pop()),
            (Some('\''), _) | (Some('"'), '\'') => {}
            (_, '\\') => self.is_escaped = true,
            (_, '"' | '\'' | '`') => self.closers.push(c),
            (inside, '(') if follows_dollar || inside == Some(')') => self.closers.push(')'),
            (_, '{') if follows_dollar => self.closers.push('}'),
            (inside, _) => return inside.is_none() && c.is_ascii_whitespace(),
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_urls_are_hidden() {
        for (text, shown) in [
            ("URL=https://chat/hush hook.sh", "URL=<hidden> hook.sh"),
            ("A=hush B='hush hush' C=\"it's hush\" x", "A=<hidden> B=<hidden> C=<hidden> x"),
            (r#"A=hush\ hush B="a\" hush" x"#, "A=<hidden> B=<hidden> x"),
            ("A=$(echo \"a )\" hush) B=`echo hush` x", "A=<hidden> B=<hidden> x"),
            ("A=${B:-a hush} x", "A=<hidden> x"),
            ("export A=hush; env B=hush x", "export A=<hidden> env B=<hidden> x"),
            ("x --token=hush -v", "x --token=<hidden> -v"),
            ("curl -d @- https://me:hush@chat/hush", "curl -d <hidden> https://<hidden>"),
            ("curl -s -H 'Authorization: hush' -u  me:hush", "curl -s -H <hidden> -u  <hidden>"),
            ("sh -c 'A=hush x' y", "sh -c <hidden> y"),
            ("A='unclosed hush", "A=<hidden>"),
            ("噂=噂噂 x", "噂=<hidden> x"),
        ] {
            assert_eq!(Script::new(text).to_string(), shown);
        }
    }

    #[test]
    fn other_command_lines_are_shown_as_serf_shows_them() {
        for text in [
            "/etc/serf/x.sh",
            "echo hi",
            "sh -e /x.sh",
            "kill -9 $$",
            "A= x",
            "[ \"$A\" = b ] && x 'a  b'",
            "",
        ] {
            assert_eq!(Script::new(text).to_string(), text);
        }
    }
}
