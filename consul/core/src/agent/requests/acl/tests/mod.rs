//! Revoked rights stay revoked, and nobody acts with another's token.

mod borrowing;
mod revocation;
mod sizes;
mod templates;
mod withdrawal;

const WEB: &str = r#"service "web" { policy = "write" }"#;
