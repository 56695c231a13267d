//! Colours for the lines of a terminal.

use uwasa_core::text::shown;
use uwasa_sim_report::terminal::{Text, Tone};

use super::wrap::wrap;

/// The parameters of the escape sequence "select graphic rendition". These colours follow the user's palette.
const fn rendition(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain => "0",
        Tone::Strong => "0;1",
        Tone::Faint => "0;2",
        Tone::Good => "0;1;32",
        Tone::Warning => "0;1;33",
        Tone::Bad => "0;1;31",
    }
}

/// Breaks `text` between words. The only escape sequences in the result are those of its tones.
pub(super) fn lines(text: &Text, width: usize, has_colour: bool) -> Vec<String> {
    let safe = Text(text.0.iter().map(|(tone, it)| (*tone, shown(it, "").into_owned())).collect());
    let lines = wrap(safe.plain().trim_end(), width);
    if !has_colour {
        return lines;
    }
    // Wrapping changes only spaces, so the other characters keep their order.
    let letters = safe.0.iter().flat_map(|(tone, it)| it.chars().map(move |it| (*tone, it)));
    let mut tones = letters.filter(|(_, letter)| *letter != ' ').map(|(tone, _)| tone);
    let paint = |line: &String| {
        let (mut painted, mut spaces, mut current) = (String::new(), 0, Tone::Plain);
        for letter in line.chars() {
            if letter == ' ' {
                spaces += 1;
                continue;
            }
            let tone = tones.next().unwrap_or(Tone::Plain);
            let gap = " ".repeat(std::mem::take(&mut spaces));
            if tone == current {
                painted += &gap;
            } else if tone == Tone::Plain {
                painted += &format!("{}{gap}", escape(tone));
            } else {
                painted += &format!("{gap}{}", escape(tone));
            }
            painted.push(letter);
            current = tone;
        }
        if current == Tone::Plain { painted } else { painted + &escape(Tone::Plain) }
    };
    lines.iter().map(paint).collect()
}

fn escape(tone: Tone) -> String {
    format!("\u{1b}[{}m", rendition(tone))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colour_continues_on_the_next_line_and_takes_no_room() {
        let text = Text::from("a ").and(Tone::Bad, "bb cc").and(Tone::Plain, " d");
        assert_eq!(lines(&text, 4, false), ["a bb", "cc d"]);
        assert_eq!(lines(&text, 4, true), ["a \x1b[0;1;31mbb\x1b[0m", "\x1b[0;1;31mcc\x1b[0m d"]);
    }

    #[test]
    fn an_escape_sequence_in_a_title_stays_text() {
        let text = Text::toned(Tone::Strong, "\x1b[2J");
        assert_eq!(lines(&text, 80, true), ["\x1b[0;1m\\u001b[2J\x1b[0m"]);
    }
}
