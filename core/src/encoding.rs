//! The encoding of files that people write: UTF-8, or UTF-16 as some editors save it.

/// The text that `bytes` are, without a byte-order mark.
///
/// # Errors
///
/// Bytes of another encoding, with its name if they tell it, and what to do.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    match *bytes.as_slice() {
        [0xef, 0xbb, 0xbf, ref rest @ ..] => utf8(rest.into()),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(other("UTF-32")),
        [0xff, 0xfe, ref rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, ref rest @ ..] => utf16(rest, u16::from_be_bytes),
        // Every file that is read begins with ASCII, which shows how wide a character is.
        [1..=255, 0, 0, 0, ..] | [0, 0, 0, 1..=255, ..] => Err(other("UTF-32")),
        [1..=255, 0, ..] => utf16(&bytes, u16::from_le_bytes),
        [0, 1..=255, ..] => utf16(&bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    }
}

fn other(encoding: &str) -> String {
    format!("the text is {encoding}: save the file as UTF-8")
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units = pairs.iter().copied().map(unit);
    let text: Result<String, _> = char::decode_utf16(units).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => Err(other("damaged UTF-16")),
    }
}

fn utf8(bytes: Vec<u8>) -> Result<String, String> {
    String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let bytes = error.as_bytes();
        let (byte, place) = (bytes.get(at).copied().unwrap_or_default(), position(bytes, at));
        format!(
            "byte 0x{byte:02x} is not UTF-8 ({place}): the text may be Latin-1 or Windows-1252, save the file as UTF-8"
        )
    })
}

/// Where the byte `at` lies, for people: lines and characters from 1.
#[must_use]
pub fn position(bytes: &[u8], at: usize) -> String {
    let before = bytes.get(..at).unwrap_or(bytes);
    let line = before.iter().filter(|&&byte| byte == b'\n').count() + 1;
    let start = before.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1);
    // Every character has one byte that continues none.
    let column = before[start..].iter().filter(|&&byte| byte & 0xc0 != 0x80).count() + 1;
    format!("line {line}, column {column}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "{\"node_name\": \"噂é😀\"}\r\n";

    #[test]
    fn text_is_read_as_editors_save_it() {
        let little: Vec<u8> = TEXT.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = TEXT.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let marked = |mark: &[u8], text: &[u8]| [mark, text].concat();
        for bytes in [
            TEXT.into(),
            marked(b"\xef\xbb\xbf", TEXT.as_bytes()),
            marked(b"\xff\xfe", &little),
            marked(b"\xfe\xff", &big),
            little.clone(),
            big.clone(),
        ] {
            assert_eq!(decode(bytes).as_deref(), Ok(TEXT));
        }
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
        assert_eq!(decode(b"\xff\xfe".into()).as_deref(), Ok(""));
    }

    #[test]
    fn another_encoding_is_refused_by_its_name() {
        let latin1 = b"{\n  \"tags\": {\"ort\": \"K\xf6ln\"}\n}";
        assert_eq!(
            decode(latin1.into()).unwrap_err(),
            "byte 0xf6 is not UTF-8 (line 2, column 21): the text may be Latin-1 or Windows-1252, save the file as UTF-8"
        );
        let wide: Vec<u8> = TEXT.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
        let told = "the text is UTF-32: save the file as UTF-8";
        assert_eq!(decode(wide.clone()).unwrap_err(), told);
        assert_eq!(decode([b"\xff\xfe\0\0", &*wide].concat()).unwrap_err(), told);
        let cut = [b"\xff\xfe", &b"{\0}"[..]].concat();
        assert_eq!(decode(cut).unwrap_err(), "the text is damaged UTF-16: save the file as UTF-8");
    }

    #[test]
    fn positions_count_characters() {
        let text = "é\n噂x".as_bytes();
        assert_eq!(position(text, 0), "line 1, column 1");
        assert_eq!(position(text, text.len() - 1), "line 2, column 2");
        assert_eq!(position(text, text.len()), "line 2, column 3");
    }
}
