//! The configuration format of `serf`, and the loader of configuration files.
//!
//! It is a crate of its own so that `serf` compiles no catalog. Nothing here is a stable API.

pub mod files;
pub mod go;
pub mod join;
pub mod nearest;
pub mod serf;
