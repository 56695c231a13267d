//! HCL 1: assignments, blocks with labels, lists, heredocs, comments.

use serde_json::Value;

use super::{Cause, Entry, Kind, Node, SyntaxError, literal};

/// Deepest nesting of blocks and lists. Everything that walks the tree recurses this deep.
const DEPTH_MAX: usize = 64;
/// Most values in a document; it bounds the memory of the tree.
const VALUES_MAX: usize = 1_000_000;
/// Bytes of a wrong word that an error quotes.
const QUOTED_MAX: usize = 40;
const LINE_ENDS: [char; 2] = ['\n', '\r'];

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.')
}

pub(super) struct Parser<'a> {
    text: &'a str,
    at: usize,
    values: usize,
    /// The text is HCL, whose strings have more escapes than those of JSON.
    is_hcl: bool,
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0, values: 0, is_hcl: false }
    }

    /// A whole HCL file, which may also be one JSON object.
    pub(super) fn document(mut self) -> Result<Node, SyntaxError> {
        self.space()?;
        if !self.rest().starts_with('{') {
            self.is_hcl = true;
            return Ok(Node { at: 0, kind: Kind::Object(self.entries(0, None)?) });
        }
        self.is_hcl = serde_json::from_str::<serde::de::IgnoredAny>(self.text).is_err();
        let node = self.value(0)?;
        self.space()?;
        if self.rest().is_empty() {
            return Ok(node);
        }
        Err(self.error(self.at, Cause::TrailingText))
    }

    /// A list at the top; the limit on values holds for each item.
    pub(super) fn items(mut self, mut each: impl FnMut(Node)) -> Result<(), SyntaxError> {
        self.space()?;
        let start = self.at;
        if !self.takes('[') {
            return Err(self.error(start, Cause::NotAList));
        }
        while let Some(item) = self.item(0, start)? {
            each(item);
            self.values = 0;
        }
        Ok(())
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn error(&self, at: usize, cause: Cause) -> SyntaxError {
        SyntaxError::at(self.text, at, cause)
    }

    fn takes(&mut self, sign: char) -> bool {
        let comes = self.rest().starts_with(sign);
        if comes {
            self.at += sign.len_utf8();
        }
        comes
    }

    fn take_until(&mut self, ends: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let taken = &rest[..rest.find(ends).unwrap_or(rest.len())];
        self.at += taken.len();
        taken
    }

    /// The rest of the line; its end is skipped.
    fn line(&mut self) -> &'a str {
        let line = self.take_until(|c| LINE_ENDS.contains(&c));
        self.takes('\r');
        self.takes('\n');
        line
    }

    /// Skips blanks, line ends, commas and comments. Text that was copied from a web page has no-break spaces.
    fn space(&mut self) -> Result<(), SyntaxError> {
        loop {
            self.take_until(|c| !matches!(c, ' ' | '\u{a0}' | '\t' | '\r' | '\n' | ','));
            let rest = self.rest();
            if rest.starts_with('#') || rest.starts_with("//") {
                self.line();
            } else if let Some(comment) = rest.strip_prefix("/*") {
                let end = comment.find("*/");
                self.at += end.ok_or_else(|| self.error(self.at, Cause::UnclosedComment))? + 4;
            } else {
                return Ok(());
            }
        }
    }

    /// Counts a value against the limits.
    fn admit(&mut self, depth: usize) -> Result<(), SyntaxError> {
        self.values += 1;
        if depth > DEPTH_MAX {
            return Err(self.error(self.at, Cause::TooDeep(DEPTH_MAX)));
        }
        if self.values > VALUES_MAX {
            return Err(self.error(self.at, Cause::TooManyValues(VALUES_MAX)));
        }
        Ok(())
    }

    /// Entries up to the brace that closes the one at `opened`, or up to the end of the file.
    fn entries(&mut self, depth: usize, opened: Option<usize>) -> Result<Vec<Entry>, SyntaxError> {
        let mut entries = Vec::new();
        loop {
            self.space()?;
            match opened {
                Some(_) if self.takes('}') => return Ok(entries),
                Some(at) if self.rest().is_empty() => {
                    return Err(self.error(at, Cause::Unclosed("block")));
                }
                None if self.rest().is_empty() => return Ok(entries),
                _ => entries.push(self.entry(depth + 1, false)?),
            }
        }
    }

    /// `key = value`, `key { … }`, or `key "label" { … }`, which is `key { label { … } }`.
    fn entry(&mut self, depth: usize, is_label: bool) -> Result<Entry, SyntaxError> {
        let at = self.at;
        let key = self.key()?;
        self.space()?;
        let node =
            if self.rest().starts_with('{') || !is_label && (self.takes('=') || self.takes(':')) {
                self.value(depth)?
            } else if self.rest().starts_with('"') || self.is_bare_label(at) {
                self.admit(depth)?;
                Node { at: self.at, kind: Kind::Object(vec![self.entry(depth + 1, true)?]) }
            } else {
                let key = uwasa_core::text::start(&key, QUOTED_MAX);
                let cause = if is_label {
                    Cause::LabelWithoutBlock(key.to_owned())
                } else {
                    Cause::KeyWithoutValue(key.to_owned())
                };
                return Err(self.error(at, cause));
            };
        Ok(Entry { key, at, node })
    }

    /// Whether a word and a brace follow on the line of the key at `key_at`.
    fn is_bare_label(&self, key_at: usize) -> bool {
        let after = self.rest().trim_start_matches(is_in_word);
        after.len() < self.rest().len()
            && after.trim_start().starts_with('{')
            && !self.text[key_at..self.at].contains(LINE_ENDS)
    }

    fn key(&mut self) -> Result<String, SyntaxError> {
        if self.rest().starts_with('"') {
            return self.string();
        }
        let key = self.take_until(|c| !is_in_word(c));
        if key.is_empty() {
            let found = self.rest().chars().next().unwrap_or(' ');
            return Err(self.error(self.at, Cause::NoKey(found)));
        }
        Ok(key.to_owned())
    }

    pub(super) fn value(&mut self, depth: usize) -> Result<Node, SyntaxError> {
        self.space()?;
        self.admit(depth)?;
        let at = self.at;
        let kind = if self.takes('{') {
            Kind::Object(self.entries(depth, Some(at))?)
        } else if self.takes('[') {
            let mut items = Vec::new();
            while let Some(item) = self.item(depth, at)? {
                items.push(item);
            }
            Kind::List(items)
        } else if self.rest().starts_with('"') {
            Kind::Scalar(self.string()?.into())
        } else if self.rest().starts_with("<<") {
            Kind::Scalar(self.heredoc()?.into())
        } else {
            Kind::Scalar(self.word()?)
        };
        Ok(Node { at, kind })
    }

    /// The next item of the list that begins at `opened`.
    fn item(&mut self, depth: usize, opened: usize) -> Result<Option<Node>, SyntaxError> {
        self.space()?;
        if self.takes(']') {
            return Ok(None);
        }
        if self.rest().is_empty() {
            return Err(self.error(opened, Cause::Unclosed("list")));
        }
        self.value(depth + 1).map(Some)
    }

    fn string(&mut self) -> Result<String, SyntaxError> {
        let (at, rest) = (self.at, self.rest());
        let end = literal::string_end(rest, self.is_hcl)
            .ok_or_else(|| self.error(at, Cause::UnclosedString))?;
        self.at += end + 1;
        serde_json::from_str(&rest[..=end]).or_else(|error| {
            let unquoted = literal::unescape(&rest[1..end]).filter(|_| self.is_hcl);
            unquoted.ok_or_else(|| {
                self.error(at, Cause::InvalidString { reason: super::reason(&error) })
            })
        })
    }

    /// The lines between `<<END` and `END`, each with LF. `<<-END` removes the indentation of the last line.
    fn heredoc(&mut self) -> Result<String, SyntaxError> {
        let at = self.at;
        self.at += "<<".len();
        let is_indented = self.takes('-');
        let anchor = self.line().trim_end();
        let mut lines = Vec::new();
        while !anchor.is_empty() && !self.rest().is_empty() {
            let line = self.line();
            if line.trim() != anchor {
                lines.push(line);
                continue;
            }
            let indent = if is_indented { line.len() - line.trim_start().len() } else { 0 };
            let indent = &line[..indent];
            let lines = lines.iter().map(|line| line.strip_prefix(indent).unwrap_or(line));
            return Ok(lines.flat_map(|line| [line, "\n"]).collect());
        }
        Err(self.error(at, Cause::Unclosed("heredoc")))
    }

    /// A number, `true`, `false` or `null`.
    fn word(&mut self) -> Result<Value, SyntaxError> {
        let at = self.at;
        let word = self.take_until(|c| c.is_ascii_whitespace() || ",]}#/\u{a0}".contains(c));
        serde_json::from_str(word).ok().or_else(|| literal::number(word)).ok_or_else(|| {
            let cause = match uwasa_core::text::start(word, QUOTED_MAX) {
                "" => Cause::NoValue,
                word => Cause::BareWord(word.to_owned()),
            };
            self.error(at, cause)
        })
    }
}
