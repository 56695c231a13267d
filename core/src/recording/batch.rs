//! Inputs that are not encoded yet.
//!
//! A quiet agent wakes with cold caches, so that its CPU time depends on how much code an input runs. An input is therefore
//! only copied, and redaction, digest and encoding run for many inputs at once.

use core::net::SocketAddr;

use bytes::Bytes;

use super::entry::{Effect, Entry, Recorded, digest};
use crate::io::Outbox;
use crate::msg::swim::MessageType;
use crate::node::Node;
use crate::time::Instant;
use crate::timers::TimerKind;
use crate::wire::redact::Redactor;

const INPUTS_MAX: usize = 128;
const BYTES_MAX: usize = 16 << 10;
/// About the size of an entry without its messages.
const ENTRY_BYTES: usize = 64;

#[derive(Debug)]
struct Copied {
    at: Instant,
    peer: Option<SocketAddr>,
    /// The messages of a datagram are not in it.
    input: Recorded,
    deadline: Option<(Instant, TimerKind)>,
    /// Where its messages and its effects end.
    ends: (usize, usize),
}

#[derive(Debug, Default)]
pub(super) struct Batch {
    inputs: Vec<Copied>,
    effects: Vec<Effect>,
    /// The messages of datagrams back to back, and the length of each.
    bytes: Vec<u8>,
    lens: Vec<usize>,
}

impl Batch {
    /// Adds a message to the datagram that is pushed next.
    pub(super) fn add_message(&mut self, message: &[u8]) {
        self.bytes.extend_from_slice(message);
        self.lens.push(message.len());
    }

    pub(super) fn push(
        &mut self,
        node: &Node,
        peer: Option<SocketAddr>,
        input: Recorded,
        out: Option<&Outbox>,
    ) {
        self.effects.extend(out.into_iter().flat_map(Outbox::effects).map(Effect::of));
        let ends = (self.lens.len(), self.effects.len());
        self.inputs.push(Copied { at: node.now(), peer, input, deadline: node.deadline(), ends });
    }

    /// Whether it is time to encode. A batch goes into one frame, which in a small ring should have only `frame_bytes`.
    pub(super) fn is_full(&self, frame_bytes: usize) -> bool {
        let (inputs, bytes) = (self.inputs.len(), self.bytes.len());
        inputs >= INPUTS_MAX || bytes >= BYTES_MAX || bytes + inputs * ENTRY_BYTES >= frame_bytes
    }

    /// Appends the entries to `out`, and is empty afterwards.
    pub(super) fn encode(&mut self, redactor: Option<&Redactor>, out: &mut Vec<u8>) {
        let (mut starts, mut rest, mut buffer) = ((0, 0), &self.bytes[..], Vec::new());
        // Gossip delivers an event about eight times, and redacting it takes a hash.
        let mut recent: [Option<(&[u8], Bytes)>; 4] = Default::default();
        for Copied { at, peer, mut input, deadline, ends } in self.inputs.drain(..) {
            if let Recorded::Datagram(messages) = &mut input {
                for len in &self.lens[starts.0..ends.0] {
                    let message;
                    (message, rest) = rest.split_at(*len);
                    let known = recent.iter().flatten().find(|(original, _)| *original == message);
                    messages.push(match (redactor, known) {
                        (_, Some((_, redacted))) => redacted.clone(),
                        (Some(redactor), None)
                            if message.first() == Some(&(MessageType::User as u8)) =>
                        {
                            recent.rotate_right(1);
                            recent[0].insert((message, redactor.message(message, false))).1.clone()
                        }
                        (Some(redactor), None) => redactor.message(message, false),
                        (None, None) => Bytes::copy_from_slice(message),
                    });
                }
            }
            let effects = self.effects[starts.1..ends.1].iter().copied();
            let entry = Entry { at, peer, input, digest: digest(deadline, effects, &mut buffer) };
            rmp_serde::encode::write(out, &entry).expect("plain data is written into memory");
            starts = ends;
        }
        // A push/pull of a large cluster has thousands of effects.
        self.effects.clear();
        self.effects.shrink_to(4 * INPUTS_MAX);
        self.bytes.clear();
        self.lens.clear();
    }
}
