//! docs/protocol.md, "Encryption": no two messages have the same nonce.

use uwasa_core::msg::swim::MessageType;
use uwasa_sim_engine::check::Map;

use super::Verdict;
use super::step::{Effect, Step};

/// Bounds the memory of a long run.
const KEPT_MAX: usize = 4_096;
/// The type and the length before the encrypted part of a stream.
const STREAM_HEADER: usize = 5;

/// The recent nonces of a process, each with the tag of its message.
#[derive(Default)]
pub(super) struct Nonces(Map<[u8; 12], [u8; 16]>);

impl Nonces {
    pub(super) fn check(&mut self, step: &Step<'_>) -> Verdict {
        if step.node.keyring().primary().is_none() || !step.config.verify_outgoing {
            return Ok(());
        }
        if self.0.len() >= KEPT_MAX {
            self.0.clear();
        }
        for effect in step.outputs.effects.iter().flatten() {
            let (bytes, header) = match effect {
                Effect::Datagram(index) => (&step.outputs.datagrams[*index].bytes, 0),
                Effect::Send(_, bytes) => (bytes, STREAM_HEADER),
                _ => continue,
            };
            let has_label = bytes.first() == Some(&(MessageType::Label as u8));
            let label = if has_label { 2 + step.config.label.len() } else { 0 };
            let nonce = bytes.get(label + header + 1..).and_then(<[u8]>::first_chunk);
            let Some((nonce, tag)) = nonce.zip(bytes.last_chunk()) else { continue };
            ensure!(
                self.0.insert(*nonce, *tag).is_none_or(|it| it == *tag),
                "encrypts two messages with one nonce"
            );
        }
        Ok(())
    }
}
