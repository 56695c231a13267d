//! Fits the Markdown tables of a sweep into a terminal: a table that is too wide becomes several.

use super::table::{ROUTE, RUNS, ZONE, aligned};

/// Each part of a table repeats the columns that say which row it is. A map has up to `axes` - 1 of those.
pub(crate) fn fold(markdown: &str, axes: usize, width: usize) -> Vec<String> {
    let lines = Vec::from_iter(markdown.lines());
    let mut folded = Vec::new();
    for block in lines.chunk_by(|one, other| one.starts_with('|') && other.starts_with('|')) {
        if block.len() < 2 || block.iter().all(|it| it.chars().count() <= width) {
            folded.extend(block.iter().map(|it| (*it).to_owned()));
        } else {
            folded.extend(parts(block, axes, width).join("\n").lines().map(str::to_owned));
        }
    }
    folded
}

fn parts(lines: &[&str], axes: usize, width: usize) -> Vec<String> {
    let cells = |line: &&str| {
        let inner = line.strip_prefix("| ").and_then(|it| it.strip_suffix(" |")).unwrap_or(line);
        Vec::from_iter(inner.split(" | ").map(|it| it.trim().replace("\\|", "|")))
    };
    // The second line is the rule below the headings.
    let rows = Vec::from_iter(lines[..1].iter().chain(&lines[2..]).map(cells));
    if rows.iter().any(|it| it.len() != rows[0].len()) {
        return vec![lines.join("\n")];
    }
    let named = rows[0].iter().enumerate().find_map(|(at, it)| match it.as_str() {
        RUNS => Some(at),
        ZONE | ROUTE => Some(at + 1),
        _ => None,
    });
    let keys = named.unwrap_or(axes.saturating_sub(1)).min(rows[0].len());
    let part = |from: usize, to: usize| {
        aligned(&Vec::from_iter(rows.iter().map(|it| [&it[..keys], &it[from..to]].concat())))
    };
    let fits = |text: String| text.lines().all(|it| it.chars().count() <= width);
    let (mut parts, mut from) = (Vec::new(), keys);
    while from < rows[0].len() {
        let to = (from + 2..=rows[0].len()).take_while(|to| fits(part(from, *to))).last();
        parts.push(part(from, to.unwrap_or(from + 1)));
        from = to.unwrap_or(from + 1);
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_table_becomes_several_that_repeat_the_axes() {
        let table = [["loss", "runs", "held", "flaps"], ["0.1", "4", "3", "a|b"]];
        let text = aligned(&table.map(|it| it.map(String::from).to_vec())) + "\nA note.";
        assert_eq!(fold(&text, 1, 40).join("\n"), text);
        let folded = [
            "| loss | runs | held |",
            "|-----:|-----:|-----:|",
            "|  0.1 |    4 |    3 |",
            "",
            "| loss | flaps |",
            "|-----:|------:|",
            "|  0.1 |  a\\|b |",
            "",
            "A note.",
        ];
        assert_eq!(fold(&text, 1, 22), folded);
    }

    #[test]
    fn a_line_break_in_a_value_does_not_split_its_row() {
        let table = [["sides", "runs", "held"], ["[1,\n2]", "4", "3"]];
        let text = aligned(&table.map(|it| it.map(String::from).to_vec()));
        assert!(fold(&text, 1, 20).contains(&"| [1, 2] |    3 |".to_owned()), "{text}");
    }
}
