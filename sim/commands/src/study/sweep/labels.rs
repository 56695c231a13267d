//! What the pictures of a sweep call its axes and their values.

use std::str::FromStr;

use super::grid::{Axis, Grid};

/// A value that is longer loses the words that all values of its axis share.
const LONG: usize = 24;

/// `--label KEY=TEXT`: the name of an axis.
#[derive(Clone, Debug)]
pub(crate) struct Label {
    pub(super) key: String,
    pub(super) text: String,
}

impl FromStr for Label {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=').map(|(key, text)| (key.trim(), text.trim())) {
            Some((key, text)) if !key.is_empty() && !text.is_empty() => {
                Ok(Self { key: key.into(), text: text.replace(char::is_control, " ") })
            }
            _ => Err("write key=text, as in 'network.loss=packet loss'".into()),
        }
    }
}

/// The axes that have several values, with their labels in place of keys and values.
pub(super) fn labelled(grid: &Grid, labels: &[Label]) -> Grid {
    let axis = |it: &Axis| Axis {
        key: labels
            .iter()
            .rfind(|label| label.key == it.key)
            .map_or(&it.key, |it| &it.text)
            .clone(),
        values: readable(&it.values),
    };
    Grid(grid.0.iter().filter(|it| it.values.len() > 1).map(axis).collect())
}

/// Drops quotes. Long values keep the words in which they differ, so that a picture does not cut those off.
fn readable(values: &[String]) -> Vec<String> {
    let plain = Vec::from_iter(values.iter().map(|it| it.replace(['"', '\''], "")));
    if plain.iter().all(|it| it.chars().count() <= LONG) {
        return plain;
    }
    let ends_part = [',', '{', '['];
    let parts =
        Vec::from_iter(plain.iter().map(|it| Vec::from_iter(it.split_inclusive(ends_part))));
    let (first, fewest) = (&parts[0], parts.iter().map(Vec::len).min().unwrap_or(0));
    let head = (0..fewest.saturating_sub(1))
        .take_while(|at| parts.iter().all(|it| it[*at] == first[*at]))
        .count();
    let tail = (1..fewest.saturating_sub(head))
        .take_while(|at| parts.iter().all(|it| it[it.len() - at] == first[first.len() - at]))
        .count();
    let dots = |dropped: usize| if dropped > 0 { "…" } else { "" };
    let short = |it: &Vec<&str>| {
        format!("{}{}{}", dots(head), it[head..it.len() - tail].concat().trim(), dots(tail))
    };
    parts.iter().map(short).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_keep_the_part_in_which_they_differ() {
        let shown = |values: [&str; 2]| readable(&values.map(String::from));
        assert_eq!(shown(["'10s'", "\"20s\""]), ["10s", "20s"]);
        assert_eq!(
            shown([
                "{ at = '5s', for = '10s', partition = 'a' }",
                "{ at = '5s', for = '120s', partition = 'a' }"
            ]),
            ["…for = 10s,…", "…for = 120s,…"]
        );
        assert_eq!(shown(["''", "a-value-of-more-than-24-letters"])[0], "");
    }
}
