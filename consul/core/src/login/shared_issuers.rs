//! Public services that sign JWTs for all their users, each of whom chooses the audience.
//!
//! With such an issuer, only a selector keeps strangers out. The leader decides on that before it proposes an entry, so servers of
//! releases with different lists still apply the same entries.

use crate::jwt::{Config, KeySource};

/// Their values of `iss`, without the scheme. A longer path names one customer, as that of an enterprise on GitHub does.
const SHARED: [&str; 18] = [
    "accounts.google.com",
    "agent.buildkite.com",
    "api.pulumi.com/oidc",
    "app.eu.terraform.io",
    "app.terraform.io",
    "gitlab.com",
    "identity.depot.dev",
    "login.app.env0.com",
    "oidc.codefresh.io",
    "oidc.modal.com",
    "oidc.vercel.com",
    "proidc.upbound.io",
    "sandboxes.cloud",
    "scalr.io",
    "studio.datachain.ai/api",
    "token.actions.githubusercontent.com",
    "tokens.cloud.shisho.dev",
    "vstoken.actions.githubusercontent.com",
];

/// A URL without its scheme and its last slash, in lower case.
fn normalized(url: &str) -> String {
    url.split_once("://").map_or(url, |(_, rest)| rest).trim_end_matches('/').to_ascii_lowercase()
}

/// The shared issuer that this value of `iss` names.
pub(super) fn named(issuer: &str) -> Option<&'static str> {
    let issuer = normalized(issuer);
    SHARED.into_iter().find(|it| *it == issuer)
}

/// The shared issuer whose JWTs a method accepts, if its settings show that.
pub(super) fn of_method(config: &Config) -> Option<&'static str> {
    match &config.source {
        KeySource::Discovery { url, .. } => named(url),
        KeySource::KeySet { url, .. } if config.issuer.is_empty() => {
            let url = normalized(url);
            SHARED
                .into_iter()
                .find(|it| url.strip_prefix(it).is_some_and(|path| path.starts_with('/')))
        }
        KeySource::KeySet { .. } | KeySource::Pem(_) => named(&config.issuer),
    }
}
