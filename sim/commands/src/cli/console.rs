//! The one writer to standard output and standard error.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal as _, Write};

use uwasa_core::text::shown;
use uwasa_sim_report::terminal::{Row, Style};
use uwasa_sim_scenario::Spec;

use super::wrap::wrap;
use super::{Exit, paint};

/// Standard output and standard error. A reader that goes away (`sim list | head -1`) ends the output, not the run.
pub struct Console {
    out: BufWriter<io::StdoutLock<'static>>,
    state: Output,
    /// The columns of the terminal; `None` if the output goes elsewhere.
    width: Option<usize>,
    has_colour: bool,
    /// The notes on retired keys that were printed. A command may load one file several times.
    retired_notes: BTreeSet<String>,
}

enum Output {
    Open,
    Closed,
    Broken(io::Error),
}

#[cfg(not(target_arch = "wasm32"))]
fn terminal_width() -> Option<usize> {
    uwasa_platform::terminal::size().map(|(_, columns)| columns)
}

#[cfg(target_arch = "wasm32")]
const fn terminal_width() -> Option<usize> {
    None
}

/// Whether standard output is a terminal that shows colours, and the user has not declined them: <https://no-color.org>.
#[cfg(not(target_arch = "wasm32"))]
fn has_colour() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty())
        && std::env::var_os("TERM").is_none_or(|it| it != "dumb")
        && uwasa_platform::terminal::stdout_is_screen()
}

#[cfg(target_arch = "wasm32")]
const fn has_colour() -> bool {
    false
}

impl Console {
    pub(crate) fn new() -> Self {
        Self {
            out: BufWriter::new(io::stdout().lock()),
            state: Output::Open,
            width: terminal_width(),
            has_colour: has_colour(),
            retired_notes: BTreeSet::new(),
        }
    }

    /// One line on standard output, whatever the text holds.
    pub fn line(&mut self, text: impl AsRef<str>) {
        self.raw(&shown(text.as_ref().trim_end(), ""));
    }

    /// A line for people. A terminal gets it broken between words; a script gets it whole.
    pub(crate) fn prose(&mut self, text: impl AsRef<str>) {
        let text = shown(text.as_ref().trim_end(), "");
        wrap(&text, self.width.unwrap_or(usize::MAX)).iter().for_each(|line| self.raw(line));
    }

    /// The output of a command. A pipe gets every row, and a terminal the main ones unless `verbose` is set.
    pub(crate) fn rows(&mut self, rows: impl IntoIterator<Item = Row>, verbose: bool) {
        let style = match (io::stdout().is_terminal(), verbose) {
            (false, _) => Style::Piped,
            (true, true) => Style::Verbose,
            (true, false) => Style::Brief,
        };
        for text in style.select(rows) {
            let lines = paint::lines(&text, self.width.unwrap_or(usize::MAX), self.has_colour);
            lines.iter().for_each(|line| self.raw(line));
        }
    }

    /// Says once, on standard error, that a scenario names retired keys.
    pub(crate) fn note_retired_keys(&mut self, spec: &Spec) {
        if let Some(note) = spec.retired_keys_note()
            && self.retired_notes.insert(note.clone())
        {
            self.error(note);
        }
    }

    pub(crate) const fn width(&self) -> Option<usize> {
        self.width
    }

    /// A text of several lines on standard output. What users wrote in it must not break lines of its own.
    pub fn lines(&mut self, text: &str) {
        text.lines().for_each(|line| self.line(line));
    }

    /// JSON on standard output, as it is.
    pub fn json(&mut self, document: impl Display) {
        self.raw(&document.to_string());
    }

    fn raw(&mut self, line: &str) {
        if let Output::Open = self.state {
            let written = writeln!(self.out, "{line}");
            self.note(written);
        }
    }

    /// Shows what was written so far.
    pub fn flush(&mut self) {
        if let Output::Open = self.state {
            let flushed = self.out.flush();
            self.note(flushed);
        }
    }

    /// One line on standard error, after everything on standard output.
    pub fn error(&mut self, text: impl AsRef<str>) {
        self.flush();
        let width = self.width.filter(|_| io::stderr().is_terminal()).unwrap_or(usize::MAX);
        for line in wrap(&shown(text.as_ref(), ""), width) {
            // A closed standard error cannot be reported.
            let _closed = writeln!(io::stderr().lock(), "{line}");
        }
    }

    /// A text of several lines on standard error, as `lines`.
    pub fn errors(&mut self, text: &str) {
        text.lines().for_each(|line| self.error(line));
    }

    fn note(&mut self, result: io::Result<()>) {
        match result {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.state = Output::Closed,
            Err(error) => self.state = Output::Broken(error),
        }
    }

    pub(crate) fn finish(mut self) -> Exit {
        self.flush();
        let state = std::mem::replace(&mut self.state, Output::Closed);
        // What a broken pipe left in the buffer must not be written again on drop.
        let (_out, _unwritten) = self.out.into_parts();
        match state {
            Output::Open | Output::Closed => Exit::Met,
            Output::Broken(error) => {
                let _closed = writeln!(io::stderr().lock(), "standard output failed: {error}");
                Exit::Failed
            }
        }
    }
}
