//! The history of the state: the snapshots and WAL segments that a server still has, and every state that they yield.
//!
//! With a [`Retention`], compaction moves its files to `server/history/` instead of deleting them. Recovery never reads
//! that folder. [`read`] replays it together with the live files, [`changes`] and [`keys_before`] follow one KV prefix
//! through that replay, and a [`Plan`] says which writes bring earlier keys back.

mod clocks;
mod keys;
mod listing;
mod plan;
mod point;
mod reader;
mod retention;

pub use keys::{Change, Effect, Item, Rows, Token, changes, rows_of};
pub(super) use listing::{FOLDER, of_former_log};
pub use plan::{Action, Batch, Listed, Plan, Skip, Step};
pub use point::{Earlier, Point, keys_before};
pub use reader::{Entry, Event, HistoryError, read};
pub use retention::Retention;
pub(crate) use retention::{Retainer, folder_with_files};
