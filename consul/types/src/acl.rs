//! The ACL policies of an agent's configuration.

use serde::{Deserialize, Serialize};

/// `acl.default_policy`: what holds where no rule applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DefaultPolicy {
    /// Everything but `acl` is allowed.
    #[default]
    Allow,
    /// Nothing is allowed.
    Deny,
}

/// `acl.down_policy`: what holds when a token cannot be looked up.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum DownPolicy {
    /// A cached token keeps its rights; any other is refused.
    #[default]
    ExtendCache,
    /// The same, and a cached token never waits for its refresh.
    AsyncCache,
    /// Everything is refused.
    Deny,
    /// Everything but `acl` is allowed.
    Allow,
}

impl DownPolicy {
    /// As in a configuration file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ExtendCache => "extend-cache",
            Self::AsyncCache => "async-cache",
            Self::Deny => "deny",
            Self::Allow => "allow",
        }
    }
}
