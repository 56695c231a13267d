//! Auth methods and binding rules. Their serde names are the format of the log and of snapshots, from protocol level 9.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// An issuer of identities that this datacenter trusts.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct AuthMethod {
    pub name: String,
    /// The field `Type`. Only a backup of Consul can bring another one than `jwt`.
    pub kind: String,
    pub display_name: String,
    pub description: String,
    /// The lifetime of its tokens in nanoseconds; 0 if they never expire.
    pub max_token_ttl: u64,
    /// `global`, `local`, or empty for `local`.
    pub token_locality: String,
    /// A JSON object, with its keys as they were written.
    pub config: String,
}

/// Which identities of an auth method get which grant.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct BindingRule {
    /// Nil in a request that creates the rule.
    pub id: Uuid,
    pub description: String,
    /// The name of the auth method, in any case.
    pub method: String,
    pub selector: String,
    pub bind_type: String,
    pub bind_name: String,
    /// `BindVars.Name`, the variable of a templated policy.
    pub bind_variable: String,
}
