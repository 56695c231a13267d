//! What the log says about an invalid configuration: the file, the line, the key and the kind of problem.
//!
//! Any token with `agent:read` can read the log, and any value may be a secret in the wrong place. So a [`Fault`] takes only texts of
//! this program, paths of configuration files and names of keys. The errors themselves quote values, for those who may read the files.

use std::fmt;
use std::path::{Path, PathBuf};

use super::RawConfig;
use super::syntax::{self, Cause, Node, Position, SyntaxError};

/// The problem of a key about which no more can be said without its value.
pub const INVALID: &str = "the value is invalid";
/// The same for a service, a check or a watch.
pub const INVALID_DEFINITION: &str = "the definition is invalid";

/// A kind of definition, of which the files may have many.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Definition {
    Service,
    Check,
    Watch,
}

impl Definition {
    /// The key of a single definition, and that of a list.
    const fn keys(self) -> [&'static str; 2] {
        match self {
            Self::Service => ["service", "services"],
            Self::Check => ["check", "checks"],
            Self::Watch => ["watches", "watches"],
        }
    }

    const fn count_in(self, raw: &RawConfig) -> usize {
        match self {
            Self::Service => raw.services.len(),
            Self::Check => raw.checks.len(),
            Self::Watch => raw.watches.len(),
        }
    }

    /// The offset of the definition with this index in one file. A single definition counts before those of the list.
    fn offset_in(self, root: &Node, index: usize) -> Option<usize> {
        let [one, list] = self.keys();
        let single = if one == list { None } else { syntax::locate(root, one, &[]) };
        match index.checked_sub(usize::from(single.is_some())) {
            Some(index) => syntax::locate(root, &format!("{list}[{index}]"), &[]),
            None => single,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Subject {
    /// The fault is not about a key.
    None,
    Key(&'static str),
    /// A key as a file spells it.
    Written(String),
    /// The definition with this index in the merged configuration.
    Definition(Definition, usize),
}

/// One problem of a configuration, without any of its values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fault {
    /// A list or a map may be spread over several files.
    places: Vec<(PathBuf, Option<Position>)>,
    subject: Subject,
    problem: &'static str,
}

/// A valid file, in which [`Fault::locate`] searches.
pub struct Document {
    pub(super) path: PathBuf,
    pub(super) text: String,
    pub(super) root: Node,
    pub(super) raw: RawConfig,
}

impl Fault {
    /// A problem that has no key.
    pub const fn new(problem: &'static str) -> Self {
        Self { places: Vec::new(), subject: Subject::None, problem }
    }

    /// A problem of a key of the merged configuration.
    pub const fn of_key(key: &'static str, problem: &'static str) -> Self {
        Self { places: Vec::new(), subject: Subject::Key(key), problem }
    }

    /// A problem of the definition with this index in the merged configuration.
    pub const fn of_definition(kind: Definition, index: usize, problem: &'static str) -> Self {
        Self { places: Vec::new(), subject: Subject::Definition(kind, index), problem }
    }

    /// A problem of a whole configuration file.
    pub fn of_file(path: &Path, problem: &'static str) -> Self {
        Self { places: vec![(path.to_owned(), None)], subject: Subject::None, problem }
    }

    /// A problem of a key in a file. The name ends where it no longer has the form of a key: at a map's entry, or at a value that
    /// stands in the place of a key.
    pub(super) fn of_field(
        file: &Path,
        position: Option<Position>,
        field: &str,
        problem: &'static str,
    ) -> Self {
        let is_name =
            |part: &&str| part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let field = field.split_once('[').map_or(field, |(map, _)| map);
        let name = Vec::from_iter(field.split('.').take_while(is_name)).join(".");
        let subject = if name.is_empty() { Subject::None } else { Subject::Written(name) };
        Self { places: vec![(file.to_owned(), position)], subject, problem }
    }

    pub(super) fn of_syntax(file: &Path, error: &SyntaxError) -> Self {
        let SyntaxError::At { cause, position } = error else {
            return Self::of_file(file, "the file ends too early");
        };
        let problem = match cause {
            Cause::UnexpectedEnd | Cause::Unclosed(_) | Cause::UnclosedComment => {
                "the file ends too early"
            }
            Cause::JsonComment => "JSON has no comments",
            Cause::TrailingComma => "trailing comma",
            Cause::TooDeep(_) | Cause::TooManyValues(_) => "the file is too large or too deep",
            Cause::UnclosedString | Cause::InvalidString { .. } => "this string is invalid",
            Cause::NoValue | Cause::BareWord(_) => "expected a value: strings need double quotes",
            Cause::JsonCharacter { .. }
            | Cause::Json { .. }
            | Cause::TrailingText
            | Cause::NotAList
            | Cause::NoKey(_)
            | Cause::KeyWithoutValue(_)
            | Cause::LabelWithoutBlock(_) => "syntax error",
        };
        Self::of_field(file, Some(*position), "", problem)
    }

    /// Finds the file and the line of a problem of the merged configuration. A key that only a flag sets has none.
    pub fn locate(&mut self, documents: &[Document]) {
        // This is the order of `RawConfig::of_files`.
        let (defaults, own): (Vec<_>, Vec<_>) =
            documents.iter().partition(|document| document.raw.is_package_defaults());
        let mut earlier = 0;
        for Document { path, text, root, raw } in defaults.into_iter().chain(own) {
            let offset = match self.subject {
                Subject::Key(key) if raw.has(key) => {
                    if !raw.lists.contains_key(key) && !raw.maps.contains_key(key) {
                        self.places.clear();
                    }
                    syntax::locate(root, key, &[])
                }
                Subject::Definition(kind, index) => {
                    let first = earlier;
                    earlier += kind.count_in(raw);
                    if !(first..earlier).contains(&index) {
                        continue;
                    }
                    kind.offset_in(root, index - first)
                }
                Subject::None | Subject::Key(_) | Subject::Written(_) => continue,
            };
            self.places.push((path.clone(), offset.map(|at| Position::of(text, at))));
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (path, position)) in self.places.iter().enumerate() {
            write!(f, "{}", path.display())?;
            if let Some(position) = position {
                write!(f, " ({position})")?;
            }
            f.write_str(if at + 1 < self.places.len() { " or " } else { ": " })?;
        }
        match &self.subject {
            Subject::None => {}
            Subject::Key(key) => write!(f, "{key}: ")?,
            Subject::Written(key) => write!(f, "{key}: ")?,
            Subject::Definition(kind, _) => write!(f, "{}: ", kind.keys()[0])?,
        }
        f.write_str(self.problem)
    }
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;

    #[test]
    fn the_fault_of_a_file_has_its_line_and_key_and_no_value() {
        for (text, expected) in [
            ("\nacl_token = hush", "a (line 2, column 13): expected a value"),
            ("acl_token \"hush\"", "a (line 1, column"),
            ("acl_token = [\"hush\"]", "a (line 1, column 1): acl_token: the value is invalid"),
            ("check { ttl = \"hush\" }", "check.ttl: the value is invalid"),
            ("check { header { \"Key: hush\" = 1 } }", "check.header: the value is invalid"),
            (
                "service { prot = \"hush\" }",
                "(line 1, column 11): service.prot: the key is unknown",
            ),
            ("acl { tokens { \"1-hush\" = \"agent\" } }", "acl.tokens: the key is unknown"),
        ] {
            let faults = file::parse(text, true).expect_err(text).faults(Path::new("a"));
            let line = faults[0].to_string();
            assert!(line.contains(expected) && !line.contains("hush"), "{line}");
        }
    }

    #[test]
    fn a_fault_of_the_merged_configuration_is_found_in_its_file() {
        let documents = [
            ("a", "log_level = \"a\"\nservice { name = \"s\" }\nrecursors = [\"a\"]"),
            ("b", "service { name = \"s\" }\nservice { name = \"s\" }\nlog_level = \"b\""),
            ("c", "recursors = [\"c\"]"),
        ]
        .map(|(path, text)| file::document(path.into(), text.into(), true).expect("valid"));
        let service = |index| Fault::of_definition(Definition::Service, index, "bad");
        for (mut fault, expected) in [
            (Fault::of_key("log_level", "bad"), "b (line 3, column 1): log_level: bad"),
            (Fault::of_key("recursors", "bad"), "a (line 3, column 1) or c (line 1, column 1): "),
            (Fault::of_key("bind_addr", "bad"), "bind_addr: bad"),
            (service(0), "a (line 2, column 1): service: bad"),
            (service(2), "b (line 2, "),
        ] {
            fault.locate(&documents);
            assert!(fault.to_string().starts_with(expected), "{fault}");
        }
    }
}
