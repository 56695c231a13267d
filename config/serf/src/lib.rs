//! The configuration format of `serf`, and the loader of configuration files.
//!
//! It is a crate of its own so that `serf` compiles no catalog. Nothing here is a stable API.

#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod go;
#[doc(hidden)]
pub mod join;
#[doc(hidden)]
pub mod nearest;
#[doc(hidden)]
pub mod serf;
