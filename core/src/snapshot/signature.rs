//! Whether HashiCorp's program has started on a snapshot after Uwasa.
//!
//! Both programs append their own `alive` line at each start. A signing [`Journal`](super::Journal) puts a comment before that line,
//! and into each compacted file. Go's agent ignores the comment, and drops it when it compacts the file.

const SIGNATURE: &str = "# Uwasa runs as ";

/// Appends the signature of the member `name`.
pub(super) fn write(name: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(format!("{SIGNATURE}{}\n", name.replace('\n', " ")).as_bytes());
}

/// The lines that accept all earlier starts in a file, when they are appended to it.
#[must_use]
pub fn acceptance(name: &str) -> Vec<u8> {
    let mut lines = Vec::new();
    write(name, &mut lines);
    // A signature also covers the next line, which must not be the start of another program.
    lines.extend_from_slice(b"#\n");
    lines
}

/// Whether a program that does not sign has started on this file after the last one that does.
#[must_use]
pub fn has_unsigned_start(file: &[u8]) -> bool {
    let (mut signer, mut is_covered, mut is_unsigned) = (None, false, false);
    let text = String::from_utf8_lossy(file);
    for line in text.split_inclusive('\n').filter_map(|it| it.strip_suffix('\n')) {
        let signed = line.strip_prefix(SIGNATURE);
        if signed.is_some() {
            (signer, is_unsigned) = (signed, false);
        } else if let Some((name, _)) =
            line.strip_prefix("alive: ").and_then(|it| it.rsplit_once(' '))
        {
            is_unsigned |= !is_covered && signer.is_none_or(|it| it == name);
        }
        is_covered = signed.is_some();
    }
    is_unsigned
}
