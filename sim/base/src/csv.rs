//! The fields of CSV files (RFC 4180) that people open in a spreadsheet.

use uwasa_core::text::shown;

/// A field that stays text. It gets a leading apostrophe if a spreadsheet would take it for a formula, a number or a date.
pub fn text(text: &str) -> String {
    let text = shown(text, "");
    let start = text.trim_start();
    let is_formula = start.starts_with(['=', '+', '-', '@']);
    let is_numeric = start.contains(|it: char| it.is_ascii_digit())
        && start.chars().all(|it| it.is_ascii_digit() || ".,-+/:eE".contains(it));
    let text = if is_formula || is_numeric { format!("'{text}") } else { text.into_owned() };
    // Spreadsheets in some locales split at a semicolon.
    if text.contains([',', ';', '"']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

/// A field with at most six decimals, which is empty if the number is not finite.
pub fn number(value: f64) -> String {
    if value.is_finite() { crate::trimmed(value, 6) } else { String::new() }
}

/// A value that the user has written: a number as it is, and anything else as [`text`].
pub fn written(value: &str) -> String {
    if value.parse::<f64>().is_ok_and(f64::is_finite) { value.into() } else { text(value) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_no_formula_number_or_date() {
        let all =
            ["=1+1", " @a", "-x", "007", "1-2", "1e5", "a;=b", "=\"a\",b", "95 % of all", "e"];
        assert_eq!(
            all.map(text).join("|"),
            r#"'=1+1|' @a|'-x|'007|'1-2|'1e5|"a;=b"|"'=""a"",b"|95 % of all|e"#
        );
        assert!(!text("\ta\r\n=b").contains(['\t', '\r', '\n']));
    }

    #[test]
    fn numbers_stay_numbers() {
        assert_eq!([12_345.5, 100.0, 0.0, f64::INFINITY].map(number), ["12345.5", "100", "0", ""]);
        assert_eq!(["-5", "0.1", "20s", "-5s"].map(written), ["-5", "0.1", "20s", "'-5s"]);
    }
}
