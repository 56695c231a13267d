//! Judges the answers of recursors.

use hickory_proto::op::{Header, Message, MessageType, Query, ResponseCode};
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};

/// What a message from a recursor is worth.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The client gets it.
    Final,
    /// The next recursor is asked. The client gets this FORMERR if none does better: it then asks again without EDNS.
    Fallback,
    /// The next recursor is asked.
    Failed(ResponseCode),
    /// It is no answer to the question, and may be forged.
    Mismatch,
}

impl Verdict {
    /// Compares `answer` with `question` (RFC 5452). Errors may lack the question section.
    #[must_use]
    pub fn of(question: &[u8], answer: &[u8]) -> Self {
        let (Some((asked, queries)), Some((header, echoed))) = (head(question), head(answer))
        else {
            return Self::Mismatch;
        };
        let code = header.metadata.response_code;
        let is_bare =
            echoed.is_empty() && (code != ResponseCode::NoError || header.metadata.truncation);
        let matches = header.metadata.id == asked.metadata.id
            && header.metadata.message_type == MessageType::Response
            && (echoed == queries || is_bare);
        if !matches {
            Self::Mismatch
        } else if matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) {
            Self::Final
        } else if code == ResponseCode::FormErr {
            Self::Fallback
        } else {
            Self::Failed(code)
        }
    }
}

/// The header and the question section of a message.
fn head(message: &[u8]) -> Option<(Header, Vec<Query>)> {
    let mut decoder = BinDecoder::new(message);
    let header = Header::read(&mut decoder).ok()?;
    let queries = Message::read_queries(&mut decoder, header.counts.queries.min(1).into()).ok()?;
    Some((header, queries))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message with this id and these flags that asks for the address of a name of one letter.
    fn message(id: u8, flags: [u8; 2], name: u8) -> Vec<u8> {
        [&[0, id][..], &flags, &[0, 1, 0, 0, 0, 0, 0, 0, 1, name, 0, 0, 1, 0, 1]].concat()
    }

    #[test]
    fn only_a_response_with_the_id_and_the_question_counts() {
        let question = message(7, [0, 0], b'a');
        for (answer, verdict) in [
            (message(7, [0x80, 0], b'a'), Verdict::Final),
            (message(7, [0x80, 3], b'a'), Verdict::Final),
            (message(7, [0x80, 1], b'a'), Verdict::Fallback),
            (message(7, [0x80, 5], b'a'), Verdict::Failed(ResponseCode::Refused)),
            (message(8, [0x80, 0], b'a'), Verdict::Mismatch),
            (message(7, [0x80, 0], b'b'), Verdict::Mismatch),
            (question.clone(), Verdict::Mismatch),
            (vec![0, 7], Verdict::Mismatch),
        ] {
            assert_eq!(Verdict::of(&question, &answer), verdict, "{answer:?}");
        }
    }
}
