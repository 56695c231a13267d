//! Reads the conclusions of a recording.

use super::ring::{self, Frame, Header, RecordingError};
use crate::why::{Account, Conclusions, Dated};

/// The decoders of formats 2 and 3. Their callers are inlined, so they are compiled only into the programs that read recordings.
type Decode<T> = fn(&[u8]) -> Result<T, rmp_serde::decode::Error>;

/// A flight recording.
#[derive(Debug)]
pub struct Recording<'a> {
    file: &'a [u8],
    header: Header,
    frames: Vec<Frame<'a>>,
}

impl<'a> Recording<'a> {
    /// Finds the intact frames of a file.
    ///
    /// # Errors
    /// [`RecordingError`] if it is not a recording, has a newer format, or has no intact frame.
    #[inline]
    pub fn read(file: &'a [u8]) -> Result<Self, RecordingError> {
        let (header, frames) = ring::read(file)?;
        if frames.is_empty() {
            return Err(RecordingError::Blank);
        }
        Ok(Self { file, header, frames })
    }

    /// The version of its format.
    #[inline]
    #[must_use]
    pub fn version(&self) -> u32 {
        self.header.version
    }

    /// Whether the file ends inside a frame: it was copied in part, or during a write.
    #[inline]
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        ring::is_truncated(self.file, self.header.id)
    }

    /// The number of places at which frames are lost or damaged.
    #[inline]
    #[must_use]
    pub fn gaps(&self) -> usize {
        self.frames.array_windows().filter(|[one, next]| !one.precedes(next)).count()
    }

    /// Formats 1 and 2: the Unix time in nanoseconds at which the node's clock showed zero.
    #[inline]
    #[must_use]
    pub fn origin_unix_nanos(&self) -> u64 {
        self.header.origin_unix_nanos
    }

    /// Whether it holds keys and payloads, which only formats 1 and 2 can.
    #[inline]
    #[must_use]
    pub fn has_secrets(&self) -> bool {
        self.header.has_secrets
    }

    /// The release number and the start of the commit of the last agent that wrote it; `None` for format 1.
    #[inline]
    #[must_use]
    pub fn build(&self) -> Option<String> {
        let build = String::from_utf8_lossy(&self.header.build);
        (self.version() > 1).then(|| build.trim_end_matches('\0').to_owned())
    }

    /// The decompressed frames, oldest first. The flag marks the checkpoints of formats 1 and 2.
    #[inline]
    pub fn bodies(&self) -> impl Iterator<Item = Result<(bool, Vec<u8>), RecordingError>> {
        self.frames.iter().map(|frame| Ok((frame.lists_members(), frame.body()?)))
    }

    /// Reads the conclusions into `account`.
    ///
    /// # Errors
    /// [`RecordingError`] if no frame has conclusions that this build can use. Those of format 1 have none.
    #[inline]
    pub fn conclude(&self, mut account: Account) -> Result<Account, RecordingError> {
        match self.version() {
            1 => return Err(RecordingError::Version(1)),
            2 => self.read_format_2(&mut account, |body| rmp_serde::from_slice(body))?,
            _ => self.read_format_3(&mut account, |body| rmp_serde::from_slice(body))?,
        }
        Ok(account)
    }

    #[inline]
    fn read_format_3(
        &self,
        account: &mut Account,
        decode: Decode<Dated>,
    ) -> Result<(), RecordingError> {
        let add = |frame: &Frame<'_>| {
            let dated = decode(&frame.body()?).map_err(|error| frame.corrupt(error))?;
            account.add(dated, frame.lists_members()).ok_or_else(|| frame.corrupt(NO_OBSERVER))
        };
        // After a rollback, the frames of a later release lie between those that this one can read.
        self.frames.iter().map(add).fold(Err(RecordingError::Blank), Result::or)
    }

    /// A frame of format 2 uses the ids of the checkpoint before it, so it is useless if a frame between the two is missing.
    #[inline]
    fn read_format_2(
        &self,
        account: &mut Account,
        decode: Decode<Conclusions>,
    ) -> Result<(), RecordingError> {
        let chains = self.frames.chunk_by(|one, next| one.precedes(next) && !next.lists_members());
        let mut outcome = Err(RecordingError::NoCheckpoint);
        for frame in chains.filter(|chain| chain[0].lists_members()).flatten() {
            // The conclusions follow their length. The decoder stops at their end, before the node's state or inputs.
            let conclusions = decode(frame.body()?.get(4..).unwrap_or_default());
            let conclusions = conclusions.map_err(|error| frame.corrupt(error))?;
            account
                .add_of_format_2(conclusions, frame.lists_members(), self.origin_unix_nanos())
                .ok_or_else(|| frame.corrupt(NO_OBSERVER))?;
            outcome = Ok(());
        }
        outcome
    }
}

const NO_OBSERVER: &str = "it does not name the recorded node";
