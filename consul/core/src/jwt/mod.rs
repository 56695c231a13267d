//! JSON Web Tokens: the settings of an auth method, the keys of its issuer, and the checks of one token.
//!
//! The driver verifies signatures, because the library for that does not build for WebAssembly without a C compiler.

mod config;
mod error;
mod key_set;
mod keys;
mod token;

pub(crate) use config::{Config, write_leeways_as_numbers};
pub(crate) use error::{InvalidJwt, InvalidMethod};
pub use key_set::{FetchError, KeySet, key_set, key_set_url, without_query};
pub use keys::{Algorithm, Key, KeySource, Material, Signed, Unusable};
pub(crate) use token::Jwt;

/// The only type of auth method that can log in.
pub const TYPE: &str = "jwt";
