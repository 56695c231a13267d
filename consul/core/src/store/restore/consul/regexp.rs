//! Translates the regular expression of a query template for Consul, which compiles it with Go's library during a restore.

use std::ops::Range;

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{
    AssertionKind, Ast, ClassSet, ClassSetItem, Flags, GroupKind, HexLiteralKind, Literal,
    LiteralKind, RepetitionKind, RepetitionRange, Span,
};

/// Go's limit for the product of nested repeat counts.
const REPEATS_MAX: u32 = 1_000;

/// The expression in Go's syntax; `None` if it needs a feature that Go lacks.
pub(super) fn for_go(text: &str) -> Option<String> {
    let mut translator = Translator { text, edits: Vec::new() };
    translator.expression(&Parser::new().parse(text).ok()?, REPEATS_MAX)?;
    let mut out = text.to_owned();
    translator.edits.into_iter().rev().for_each(|(range, new)| out.replace_range(range, &new));
    Some(out)
}

struct Translator<'a> {
    text: &'a str,
    /// Replacements, from left to right.
    edits: Vec<(Range<usize>, String)>,
}

fn range(span: &Span) -> Range<usize> {
    span.start.offset..span.end.offset
}

impl Translator<'_> {
    fn expression(&mut self, ast: &Ast, repeats: u32) -> Option<()> {
        match ast {
            Ast::Empty(_) | Ast::Dot(_) | Ast::ClassPerl(_) => {}
            Ast::ClassUnicode(_) => return None,
            Ast::Flags(set) => self.flags(&set.flags)?,
            Ast::Literal(literal) => self.literal(literal),
            Ast::Assertion(assertion) => {
                use AssertionKind::{
                    EndLine, EndText, NotWordBoundary, StartLine, StartText, WordBoundary,
                };
                matches!(
                    assertion.kind,
                    StartLine | EndLine | StartText | EndText | WordBoundary | NotWordBoundary
                )
                .then_some(())?;
            }
            Ast::ClassBracketed(class) => {
                let ClassSet::Item(item) = &class.kind else { return None };
                self.class_item(item)?;
            }
            Ast::Repetition(repetition) => {
                use RepetitionRange::{AtLeast, Bounded, Exactly};
                (!matches!(*repetition.ast, Ast::Repetition(_))).then_some(())?;
                let RepetitionKind::Range(counts) = &repetition.op.kind else {
                    return self.expression(&repetition.ast, repeats);
                };
                // Go takes counts with spaces or leading zeros for literal text.
                let (most, counts) = match *counts {
                    Exactly(count) => (count, count.to_string()),
                    AtLeast(least) => (least, format!("{least},")),
                    Bounded(least, most) => (most, format!("{least},{most}")),
                };
                (most <= repeats).then_some(())?;
                self.expression(&repetition.ast, repeats / most.max(1))?;
                let lazy = if repetition.greedy { "" } else { "?" };
                self.edits.push((range(&repetition.op.span), format!("{{{counts}}}{lazy}")));
            }
            Ast::Group(group) => {
                match &group.kind {
                    GroupKind::CaptureIndex(_) => {}
                    GroupKind::NonCapturing(flags) => self.flags(flags)?,
                    GroupKind::CaptureName { name, .. } => {
                        // Templates refer to groups by number, so a name that Go refuses can go.
                        let is_word =
                            name.name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
                        let opening =
                            if is_word { format!("(?P<{}>", name.name) } else { "(".to_owned() };
                        self.edits
                            .push((group.span.start.offset..name.span.end.offset + 1, opening));
                    }
                }
                self.expression(&group.ast, repeats)?;
            }
            Ast::Alternation(all) => {
                all.asts.iter().try_for_each(|it| self.expression(it, repeats))?
            }
            Ast::Concat(all) => all.asts.iter().try_for_each(|it| self.expression(it, repeats))?,
        }
        Some(())
    }

    fn flags(&self, flags: &Flags) -> Option<()> {
        self.text[range(&flags.span)].chars().all(|flag| "imsU-".contains(flag)).then_some(())
    }

    fn literal(&mut self, literal: &Literal) {
        if let LiteralKind::HexFixed(kind) | LiteralKind::HexBrace(kind) = &literal.kind
            && *kind != HexLiteralKind::X
        {
            self.edits.push((range(&literal.span), format!("\\x{{{:x}}}", u32::from(literal.c))));
        }
    }

    fn class_item(&mut self, item: &ClassSetItem) -> Option<()> {
        match item {
            ClassSetItem::Empty(_) | ClassSetItem::Ascii(_) | ClassSetItem::Perl(_) => {}
            ClassSetItem::Unicode(_) | ClassSetItem::Bracketed(_) => return None,
            ClassSetItem::Literal(literal) => self.literal(literal),
            ClassSetItem::Range(ends) => {
                [&ends.start, &ends.end].into_iter().for_each(|end| self.literal(end))
            }
            ClassSetItem::Union(all) => {
                for (at, item) in all.items.iter().enumerate() {
                    // Go would read the hyphen of `[]-a]` or `[--a]` as a range.
                    if at == 1
                        && all.items.len() > 2
                        && self.text[range(item.span())].starts_with('-')
                        && matches!(all.items[0], ClassSetItem::Literal(_))
                    {
                        return None;
                    }
                    self.class_item(item)?;
                }
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::for_go;

    #[test]
    fn syntax_that_go_lacks_is_translated_or_refused() {
        let common = r"(?i)^geo-(?P<a>.*?)-([^\-a-z[:digit:]]{1,3}?)\(?<n>$";
        for (ours, theirs) in
            [(common, common), (r"(?<n>a(?<b.c>\u0041)){1, 02}", r"(?P<n>a(\x{41})){1,2}")]
        {
            assert_eq!(for_go(ours).as_deref(), Some(theirs));
        }
        for ours in ["(?x)a", "a**", "(a{40}){40}", "[a&&b]", "[a[b]]", r"\<a", "[]-!]"] {
            assert_eq!(for_go(ours), None, "{ours}");
        }
    }
}
