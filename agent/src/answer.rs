//! One answer to a query out of the outputs of several handlers, and its truncation to a size.
//!
//! An asker takes one datagram from each member. What is left out is therefore said in the payload, which every asker shows.

use uwasa_core::collections::Order as _;

/// The outputs that make up an answer, in order.
#[derive(Default, Debug)]
pub(crate) struct Answer {
    parts: Vec<Part>,
}

#[derive(Debug)]
struct Part {
    /// The last bytes of the output.
    tail: Vec<u8>,
    /// How many it had in all.
    written: usize,
}

impl Answer {
    /// Adds an output of `written` bytes that ends with `tail`. An empty one is no answer.
    pub(crate) fn push(&mut self, tail: Vec<u8>, written: usize) {
        if !tail.is_empty() {
            self.parts.push(Part { tail, written });
        }
    }

    /// Adds the note that so many handlers were not waited for.
    pub(crate) fn push_unfinished(&mut self, handlers: usize) {
        let plural = if handlers == 1 { "" } else { "s" };
        let note = format!("[incomplete: {handlers} more handler{plural} had not finished]\n");
        let written = note.len();
        self.push(note.into_bytes(), written);
    }

    /// Whether there is nothing to send.
    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// The payload, of at most `room` bytes. Each output begins on a line of its own. Short outputs stay whole, and long
    /// ones share the remaining room evenly.
    pub(crate) fn payload(&self, room: usize) -> Vec<u8> {
        let Some((_, before_last)) = self.parts.split_last() else { return Vec::new() };
        let line_ends = before_last.iter().filter(|part| !part.tail.ends_with(b"\n")).count();
        let mut left = room.saturating_sub(line_ends);
        let mut by_length: Vec<_> = self.parts.iter().enumerate().collect();
        by_length.order_by_key(|(_, part)| part.written);
        let mut texts = vec![Vec::new(); self.parts.len()];
        for (done, (place, part)) in by_length.into_iter().enumerate() {
            texts[place] = part.within(left / (self.parts.len() - done));
            left -= texts[place].len();
        }
        let mut payload = Vec::new();
        for text in texts {
            if payload.last().is_some_and(|&last| last != b'\n') {
                payload.push(b'\n');
            }
            payload.extend(text);
        }
        // Only where there is not even room for the notes.
        payload.truncate(room);
        payload
    }
}

impl Part {
    /// The output if it fits `room` bytes, else a note and its end.
    fn within(&self, room: usize) -> Vec<u8> {
        if self.written <= room.min(self.tail.len()) {
            return self.tail.clone();
        }
        let mut text = format!("[too long: {} bytes, start cut off]\n", self.written).into_bytes();
        text.truncate(room);
        let end = &self.tail[self.tail.len().saturating_sub(room - text.len())..];
        // Text does not begin in the middle of a UTF-8 character.
        let continuation = end.iter().take(3).take_while(|&&byte| byte & 0xc0 == 0x80).count();
        text.extend_from_slice(&end[continuation..]);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload(outputs: &[&str], room: usize) -> String {
        let mut answer = Answer::default();
        for output in outputs {
            answer.push(output.as_bytes().to_vec(), output.len());
        }
        String::from_utf8(answer.payload(room)).unwrap()
    }

    #[test]
    fn outputs_that_fit_are_joined_by_lines() {
        assert_eq!(payload(&["one"], 3), "one");
        assert_eq!(payload(&["one", "", "two\n", "three"], 13), "one\ntwo\nthree");
    }

    #[test]
    fn a_long_output_does_not_displace_a_short_one() {
        let long = "x".repeat(500);
        let cut = format!("[too long: 500 bytes, start cut off]\n{}", "x".repeat(57));
        assert_eq!(payload(&["short", &long], 100), format!("short\n{cut}"));
        assert_eq!(payload(&[&long, "short"], 100), format!("{cut}\nshort"));
        assert_eq!(payload(&[&long, &long], 189), format!("{cut}\n{cut}"));
    }

    #[test]
    fn output_that_was_not_kept_is_noted_even_if_the_rest_fits() {
        let mut answer = Answer::default();
        answer.push(b"end".to_vec(), 9_000);
        assert_eq!(answer.payload(usize::MAX), b"[too long: 9000 bytes, start cut off]\nend");
    }

    #[test]
    fn every_room_is_kept_to_and_no_character_is_split() {
        let long = "\u{1f600}".repeat(60);
        for room in 0..600 {
            for outputs in [&[&*long][..], &[&long, "ok\n", &long]] {
                assert!(payload(outputs, room).len() <= room);
            }
        }
    }
}
