//! The decisions of `auto_encrypt`: when the CA is created, when a client asks for a certificate, and what a server grants.

mod grant;
mod keeper;
mod renewal;
#[cfg(test)]
mod tests;

pub use grant::{
    Admission, CA_NAME_PREFIX, InvalidHost, LIFETIME, Names, Refusal, authorize, check_host,
    client_uri, is_client_uri,
};
pub use keeper::Keeper;
pub use renewal::{Clocks, Renewal};
