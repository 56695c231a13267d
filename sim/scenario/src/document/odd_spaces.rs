//! Finds the characters that look like spaces but are none to TOML. Text that was copied from a web page or a chat has them.

use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use super::SYNTAX_SHOWN;
use crate::problem::{Lines, Problems};

fn name_of(c: char) -> Option<&'static str> {
    match c {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("no-break space"),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => Some("zero-width space"),
        _ => (c.is_whitespace() && !c.is_ascii()).then_some("typographic space"),
    }
}

/// Reports the first odd space of each line, outside strings and comments. Returns whether there is any. The parser's own errors
/// about such a text mislead: they ask for quotes, or call a key invalid.
pub(super) fn report(text: &str, lines: &Lines, problems: &mut Problems<'_>) -> bool {
    let (mut shown, mut is_new_line) = (0, true);
    for token in Source::new(text).lex() {
        is_new_line |= token.kind() == TokenKind::Newline;
        if token.kind() != TokenKind::Atom || !is_new_line || shown == SYNTAX_SHOWN {
            continue;
        }
        let start = token.span().start();
        let mut chars = text[start..token.span().end()].char_indices();
        if let Some((at, c, name)) = chars.find_map(|(at, c)| Some((at, c, name_of(c)?))) {
            let code = u32::from(c);
            let problem = format!(
                "not valid TOML: this is a {name} (U+{code:04X}): replace all of them by ordinary spaces"
            );
            problems.add(lines.place(text, start + at), "", problem);
            (shown, is_new_line) = (shown + 1, false);
        }
    }
    shown > 0
}
