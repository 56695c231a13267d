//! Breaks a line between words, so that a terminal does not break it within one.

/// A column that has less room than this is not continued below itself.
const COLUMN_MIN: usize = 14;
/// These stay with the number before them.
const UNITS: [&str; 4] = ["s", "ms", "%", "B/s"];

/// The parts of `line`. They continue below the start of its last column, or else a little to the right of its own start.
pub(super) fn wrap(line: &str, width: usize) -> Vec<String> {
    let letters = Vec::from_iter(line.chars());
    if letters.len() <= width || has_command(line) {
        return vec![line.into()];
    }
    let starts_column = |at: &usize| letters[at - 2..*at] == [' '; 2] && letters[*at] != ' ';
    let column = (2..=width.saturating_sub(COLUMN_MIN)).rfind(starts_column);
    let start = letters.iter().take_while(|it| **it == ' ').count();
    let indent = match column {
        Some(column) if column == start && start == 2 => 4,
        Some(column) => column,
        None => 0,
    };
    let (head, rest) = letters.split_at(column.unwrap_or(0));
    let (mut parts, mut part) = (Vec::new(), String::from_iter(head));
    let mut is_fresh = true;
    for word in words(&String::from_iter(rest)) {
        if !is_fresh && part.chars().count() + 1 + word.chars().count() > width {
            parts.push(std::mem::replace(&mut part, " ".repeat(indent)).trim_end().to_owned());
            is_fresh = true;
        }
        if is_fresh {
            // A long word, such as a path, moves to the left as far as it must to stay whole.
            if part.trim().is_empty() {
                part.truncate(width.saturating_sub(word.chars().count()));
            }
        } else {
            part.push(' ');
        }
        part += &word;
        is_fresh &= word.is_empty();
    }
    parts.push(part);
    parts
}

/// Whether the line is a label and a command, which stays on one line so that it can be copied.
fn has_command(line: &str) -> bool {
    let rest = line.split_once(':').map_or("", |(_, rest)| rest.trim_start());
    ["sim replay ", "sim run "].iter().any(|it| rest.starts_with(it))
}

fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in text.split(' ') {
        let is_unit = UNITS.contains(&word.trim_end_matches([',', ';', '.', ':', ')']));
        match words.last_mut() {
            Some(number) if is_unit && number.ends_with(|it: char| it.is_ascii_digit()) => {
                number.push(' ');
                number.push_str(word);
            }
            _ => words.push(word.into()),
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_continues_below_its_last_column_and_keeps_units_with_their_numbers() {
        let line = "  flaps    the median is 12.5 s, and the worst is 20 s";
        assert_eq!(wrap(line, 80), [line]);
        assert_eq!(
            wrap(line, 30),
            ["  flaps    the median is", "           12.5 s, and the", "           worst is 20 s"]
        );
        assert_eq!(wrap("one two three", 8), ["one two", "three"]);
    }

    #[test]
    fn neither_a_long_word_nor_a_command_is_broken() {
        let path = "a/very/long/path/to/report.html";
        assert_eq!(
            wrap(&format!("  note    see {path}"), 32),
            ["  note    see", &format!(" {path}")]
        );
        let command = "  replay: sim replay scenarios/52-nodes.toml --seed 17";
        assert_eq!(wrap(command, 30), [command]);
        let real = "  replay: sim run zone-cut --seeds 1 --real /usr/bin/serf";
        assert_eq!(wrap(real, 30), [real]);
    }
}
