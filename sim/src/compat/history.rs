//! The released module `history`.

pub use uwasa_sim_engine::results::history::{Document, History, LIMIT, document, leaders};
