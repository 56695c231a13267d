//! The rows of a command's output. A command builds one list of them, and the [`Style`] of its reader selects and words them.

/// Who reads the output.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// Perhaps a script, so every released line stays as it is.
    Piped,
    /// A person at a terminal who has asked for all rows with `--verbose`.
    Verbose,
    /// A person at a terminal, who gets only the main rows.
    Brief,
}

/// What a piece of text means, which decides its colour on a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Plain,
    /// A title or an answer.
    Strong,
    /// A heading of a column, or a hint.
    Faint,
    Good,
    Warning,
    Bad,
}

impl Tone {
    pub const fn of_verdict(has_passed: bool) -> Self {
        if has_passed { Self::Good } else { Self::Bad }
    }
}

/// One line, in pieces that each have a tone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Text(pub Vec<(Tone, String)>);

impl Text {
    pub fn toned(tone: Tone, text: impl Into<String>) -> Self {
        Self(vec![(tone, text.into())])
    }

    /// Appends a piece.
    #[must_use]
    pub fn and(mut self, tone: Tone, text: impl Into<String>) -> Self {
        self.0.push((tone, text.into()));
        self
    }

    /// `  PASS  text`, with the word in its tone.
    pub fn status(tone: Tone, word: &str, text: &str) -> Self {
        Self::toned(tone, format!("  {word}")).and(Tone::Plain, format!("  {text}"))
    }

    /// The line without its tones.
    pub fn plain(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect()
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        Self::toned(Tone::Plain, text)
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self::toned(Tone::Plain, text)
    }
}

/// One line of output. It is either part of the answer, or a detail that a terminal shows only with `--verbose`.
#[derive(Clone, Debug)]
pub struct Row {
    is_main: bool,
    in_pipe: Option<Text>,
    on_screen: Option<Text>,
}

impl Row {
    pub fn new(is_main: bool, text: impl Into<Text>) -> Self {
        let text = text.into();
        Self { is_main, in_pipe: Some(text.clone()), on_screen: Some(text) }
    }

    pub fn main(text: impl Into<Text>) -> Self {
        Self::new(true, text)
    }

    pub fn detail(text: impl Into<Text>) -> Self {
        Self::new(false, text)
    }

    /// An empty line. A terminal never shows two of them in a row.
    pub fn blank() -> Self {
        Self::main("")
    }

    /// Words the row differently for a terminal. A pipe keeps the first wording.
    #[must_use]
    pub fn on_screen(self, text: impl Into<Text>) -> Self {
        Self { on_screen: Some(text.into()), ..self }
    }

    /// Leaves the row out of a pipe, as for a heading that scripts do not expect.
    #[must_use]
    pub fn screen_only(self) -> Self {
        Self { in_pipe: None, ..self }
    }

    /// Leaves the row out of a terminal, where another row says the same.
    #[must_use]
    pub fn pipe_only(self) -> Self {
        Self { on_screen: None, ..self }
    }

    /// Makes the row a detail unless `condition` holds.
    #[must_use]
    pub fn main_if(self, condition: bool) -> Self {
        Self { is_main: self.is_main && condition, ..self }
    }
}

impl Style {
    /// The lines that this reader gets.
    pub fn select(self, rows: impl IntoIterator<Item = Row>) -> Vec<Text> {
        let mut lines = Vec::from_iter(rows.into_iter().filter_map(|row| match self {
            Self::Piped => row.in_pipe,
            Self::Verbose => row.on_screen,
            Self::Brief => row.on_screen.filter(|_| row.is_main),
        }));
        if self != Self::Piped {
            lines.dedup_by(|one, other| one.plain().is_empty() && other.plain().is_empty());
        }
        lines
    }

    /// The same as one text without colours.
    pub fn text(self, rows: impl IntoIterator<Item = Row>) -> String {
        Vec::from_iter(self.select(rows).iter().map(Text::plain)).join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reader_gets_its_rows_in_its_wording() {
        let rows = [
            Row::main("heading").screen_only(),
            Row::main("in 0 of 2").on_screen("met in 0 of 2"),
            Row::blank(),
            Row::detail("hash"),
            Row::blank(),
            Row::main("old").pipe_only(),
        ];
        assert_eq!(Style::Piped.text(rows.clone()), "in 0 of 2\n\nhash\n\nold");
        assert_eq!(Style::Verbose.text(rows.clone()), "heading\nmet in 0 of 2\n\nhash\n");
        assert_eq!(Style::Brief.text(rows), "heading\nmet in 0 of 2\n");
    }
}
