//! ACLs: rules, the objects that carry them, and the one [`Authorizer`] that judges every request.
//!
//! The state store judges changes when it applies them, so what a rule means is part of the log's format.

mod audit;
mod authorizer;
mod login;
pub(crate) mod names;
mod object;
mod parse;
pub(crate) mod read_only;
mod reserved;
mod right;
mod rule_set;
mod secret;
pub(crate) mod spelling;
mod template;
#[cfg(test)]
pub(crate) mod tests;

pub use audit::{Audit, Finding};
pub(crate) use authorizer::RulesId;
pub use authorizer::{Authorizer, DefaultPolicy, Denied, Identity};
pub(crate) use authorizer::{Explanation, Subject};
pub use login::{AuthMethod, BindingRule};
pub use object::ANONYMOUS_SECRET;
pub(crate) use object::{
    ANONYMOUS, GLOBAL_MANAGEMENT, GLOBAL_READ_ONLY, Grants, Object, Role, Token, parse_time,
};
pub use object::{Kind, NodeIdentity, Policy, ServiceIdentity, format_time};
pub use parse::{RuleError, parse_rules};
pub use right::{Access, Resource, Right};
pub use rule_set::Rule;
pub(crate) use rule_set::{Level, RuleSet};
pub use secret::{HIDDEN, Secret};
pub use template::TemplatedPolicy;
pub(crate) use template::{TEMPLATES, Template};
