//! What an abridged message says about its encryption, so that its wire bytes can be built later.
//!
//! ```text
//! u8 length of the key; 0: not encrypted | key | nonce, if there is a key
//! ```

use crate::keyring::{Key, Keyring};
use crate::node::Node;
use crate::wire::packet::PacketRules;
use crate::wire::seal::{NONCE_BYTES, Sealer};

/// The key and the nonce of a message; `None`: it is not encrypted.
#[derive(Clone, Copy)]
pub(super) struct Envelope<'a>(pub(super) Option<(&'a [u8], [u8; NONCE_BYTES])>);

impl<'a> Envelope<'a> {
    /// Splits the envelope off the front of `bytes`.
    #[inline]
    pub(super) fn read(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (&len, rest) = bytes.split_first()?;
        if len == 0 {
            return Some((Self(None), rest));
        }
        let (key, rest) = rest.split_at_checked(len.into())?;
        let (nonce, rest) = rest.split_first_chunk()?;
        Some((Self(Some((key, *nonce))), rest))
    }

    /// Whether a receiver with these rules is sure to accept the label and the encryption. If not, it must get the wire bytes, and
    /// decide by them.
    #[inline]
    pub(super) fn is_surely_opened(self, rules: &PacketRules<'_>) -> bool {
        rules.check_label(rules.label.as_bytes()).is_ok()
            && match self.0 {
                Some((key, _)) => rules.sealer.keys().any(|it| it == key),
                None => !(rules.sealer.is_enabled() && rules.verify_incoming),
            }
    }

    /// A sealer that encrypts as the sender's did.
    pub(super) fn sealer(self) -> Sealer {
        let key = self.0.and_then(|(key, _)| Key::new(key).ok());
        Sealer::new(&key.map(Keyring::with_primary).unwrap_or_default())
    }
}

impl Node {
    /// Appends the envelope of a message that leaves now. It draws the nonce as encryption would.
    pub(super) fn write_envelope(&mut self, out: &mut Vec<u8>) {
        let Some(key) = self.sealer.keys().next().filter(|_| self.rules().seals()) else {
            return out.push(0);
        };
        let mut nonce = [0; NONCE_BYTES];
        self.nonces.as_deref_mut().unwrap_or(&mut self.rng).fill(&mut nonce);
        out.push(u8::try_from(key.len()).expect("a key has at most 32 bytes"));
        out.extend_from_slice(key);
        out.extend_from_slice(&nonce);
    }
}
