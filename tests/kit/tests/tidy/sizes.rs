//! The number of methods of the largest types, which may shrink but not grow.

use crate::assert_none;
use crate::paths::is_word;
use crate::sources::production_in;
use crate::style::declares_function;

/// Each type, the paths that hold its methods, and how many it may have. Do not raise a limit: give the new code a type of its
/// own that is handed what it reads, as `Views` in `consul/core` is.
const METHODS_MAX: [(&str, &[&str], usize); 6] = [
    ("Agent", &["consul/core/src/"], 66),
    ("Requests", &["consul/core/src/agent/"], 137),
    ("Node", &["core/src/"], 195),
    ("Serf", &["core/src/"], 181),
    ("Process", &["sim/lab/model/"], 184),
    ("Cluster", &["sim/servers/src/"], 186),
];

#[test]
fn large_types_do_not_grow() {
    let violations = METHODS_MAX.into_iter().filter_map(|(name, paths, limit)| {
        let count: usize = production_in(paths).map(|source| methods(&source.code, name)).sum();
        assert!(count > 0, "{name} has no methods in {paths:?}: it was renamed or moved");
        (count > limit).then(|| format!("{name} has {count} methods, and its limit is {limit}"))
    });
    assert_none("move the new methods to a type of their own", violations);
}

/// The type whose `impl` block begins in this line.
pub(crate) fn implemented_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| rest.starts_with([' ', '<']))?;
    let target = match rest.rsplit_once(" for ") {
        Some((_, target)) => target,
        None if rest.starts_with('<') => rest.split_once("> ")?.1,
        None => rest.trim_start(),
    };
    target.split(['<', ' ']).next()?.rsplit("::").next()
}

/// Counts the functions in the type's `impl` blocks, and the free functions that have a parameter of the type.
fn methods(code: &str, name: &str) -> usize {
    let lines = Vec::from_iter(code.lines());
    let (mut count, mut is_inside) = (0, false);
    for (at, line) in lines.iter().enumerate() {
        let indent = line.len() - line.trim_start().len();
        if line.starts_with("impl") || *line == "}" {
            is_inside = implemented_type(line) == Some(name) && !line.ends_with('}');
        } else if declares_function(line) {
            let is_method = indent == 4 && is_inside;
            count += usize::from(is_method || indent == 0 && has_parameter(&lines[at..], name));
        }
    }
    count
}

/// Whether the function that begins in the first line takes the type, by value or by reference.
fn has_parameter(lines: &[&str], name: &str) -> bool {
    let end = lines.iter().position(|line| line.ends_with('{')).unwrap_or(0);
    let signature = lines[..=end].concat();
    signature.split(": ").skip(1).any(|rest| {
        let mut words = rest.split(|c| !is_word(c) && !matches!(c, '\'' | ':'));
        let is_type = |word: &&str| !matches!(*word, "" | "mut") && !word.starts_with('\'');
        words.find(is_type).and_then(|path| path.rsplit("::").next()) == Some(name)
    })
}

#[test]
fn methods_and_free_functions_are_counted() {
    for (code, expected) in [
        ("impl Node {\n    fn a() {\n    }\n\n    pub(in crate::b) const fn b() {\n    }\n}", 2),
        ("impl<'a> Node<'a> {\n    fn a() {\n    }\n}", 1),
        ("impl Debug for super::Node {\n    fn fmt() {\n    }\n}", 1),
        ("impl From<Node> for NodeId {\n    fn from(node: Node) {\n    }\n}", 0),
        ("fn a(id: u8, node: &mut Node) {\n}", 1),
        ("pub fn a<'a>(\n    node: &'a Node,\n) -> u8 {\n}", 1),
        ("fn a(node: &mut super::Node) {\n}", 1),
        ("fn a(id: NodeId) -> Node {\n    let node: Node;\n}", 0),
    ] {
        assert_eq!(methods(code, "Node"), expected, "{code}");
    }
}
