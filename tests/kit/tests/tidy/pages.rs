//! References between the documentation and the code.

use std::collections::BTreeSet;
use std::path::Path;

use crate::assert_none;
use crate::sources::{ALL, files, read};

#[test]
fn the_map_names_only_what_exists() {
    let mut pages = files("docs", ".md");
    pages.retain(|page| page.starts_with("docs/internals/"));
    pages.push("ARCHITECTURE.md".to_owned());
    let exists = |name: &str| ALL.iter().any(|source| Path::new(&source.path).ends_with(name));
    let mut violations = Vec::new();
    for page in pages {
        let text = read(&page);
        let names = text.split('`').skip(1).step_by(2).filter(|name| name.ends_with(".rs"));
        let missing = names.flat_map(expand).filter(|name| !name.contains('*') && !exists(name));
        violations.extend(missing.map(|name| format!("{page}: {name}")));
    }
    assert_none("no such file", violations);
}

/// Expands `a/{b,c}.rs` to `a/b.rs` and `a/c.rs`.
fn expand(name: &str) -> Vec<String> {
    let (Some(open), Some(close)) = (name.find('{'), name.find('}')) else {
        return vec![name.to_owned()];
    };
    let (head, tail) = (&name[..open], &name[close + 1..]);
    name[open + 1..close].split(',').map(|middle| format!("{head}{middle}{tail}")).collect()
}

#[test]
fn citations_of_the_protocol_name_its_headings() {
    let protocol = read("docs/protocol.md");
    let headings = headings(&protocol);
    let violations = ALL.iter().filter(|source| source.path.contains("/src/")).flat_map(|source| {
        let wrong = wrong_citations(&read(&source.path), &headings);
        wrong.into_iter().map(|heading| format!("{}: {heading:?}", source.path))
    });
    assert_none("no such heading in docs/protocol.md", violations);
}

/// The headings of a Markdown page. They must be unique, or a citation would be ambiguous.
fn headings(page: &str) -> BTreeSet<&str> {
    let mut found = BTreeSet::new();
    for line in page.lines().filter(|line| line.starts_with('#')) {
        let heading = line.trim_start_matches('#').trim();
        assert!(found.insert(heading), "{heading}: two headings");
    }
    found
}

/// The unknown headings that comments cite as `docs/protocol.md, "Heading"`, possibly across lines. A citation without
/// a heading yields an empty string.
fn wrong_citations(text: &str, headings: &BTreeSet<&str>) -> Vec<String> {
    let comments: Vec<&str> = text
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("//"))
        .map(|line| line.trim_start_matches(['/', '!']).trim())
        .collect();
    let cited = |rest: &str| {
        let (heading, _) = rest.strip_prefix(", \"")?.split_once('"')?;
        Some(heading.to_owned())
    };
    let citations = comments.join(" ");
    citations
        .split("docs/protocol.md")
        .skip(1)
        .map(|rest| cited(rest).unwrap_or_default())
        .filter(|heading| !headings.contains(heading.as_str()))
        .collect()
}

#[test]
fn citations_of_what_is_no_heading_are_found() {
    let headings = headings("# Protocol\n\nNo # heading.\n\n## Event pipeline\n");
    let right = "//! docs/protocol.md, \"Protocol\".\n    /// As told (docs/protocol.md, \"Event\n    /// pipeline\").";
    assert_eq!(wrong_citations(right, &headings), [""; 0]);
    let wrong = "// docs/protocol.md, \"Events\"; docs/protocol.md,\n// \"No # heading.\", docs/protocol.md";
    assert_eq!(wrong_citations(wrong, &headings), ["Events", "No # heading.", ""]);
}
