//! Reads of auth methods and binding rules, their JSON forms, and the replies to refused logins.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::acl::{AuthMethod, BindingRule};
use crate::api::{Body, Error, Format};
use crate::login;
use crate::store::{AclRow, Acls};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum LoginRead {
    Method(String),
    Methods,
    Rule(Uuid),
    /// Those of this auth method, or all.
    Rules(Option<String>),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct MethodShape<'a> {
    name: &'a str,
    r#type: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    display_name: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    description: &'a str,
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "Option::is_none")]
    max_token_ttl: Option<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    token_locality: &'a str,
    /// A list leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    config: Option<Value>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> MethodShape<'a> {
    pub(super) fn new(row: &'a AclRow<AuthMethod>, is_listed: bool) -> Self {
        let method = &row.object;
        let ttl = i64::try_from(method.max_token_ttl).ok().filter(|it| *it > 0);
        Self {
            name: &method.name,
            r#type: &method.kind,
            display_name: &method.display_name,
            description: &method.description,
            max_token_ttl: ttl.map(uwasa_core::duration::format),
            token_locality: &method.token_locality,
            config: (!is_listed).then(|| serde_json::from_str(&method.config).unwrap_or_default()),
            create_index: row.create_index,
            modify_index: row.modify_index,
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct RuleShape<'a> {
    #[serde(rename = "ID")]
    id: Uuid,
    description: &'a str,
    auth_method: &'a str,
    selector: &'a str,
    bind_type: &'a str,
    bind_name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    bind_vars: Option<Value>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> RuleShape<'a> {
    pub(super) fn new(row: &'a AclRow<BindingRule>) -> Self {
        let rule = &row.object;
        Self {
            id: rule.id,
            description: &rule.description,
            auth_method: &rule.method,
            selector: &rule.selector,
            bind_type: &rule.bind_type,
            bind_name: &rule.bind_name,
            bind_vars: (!rule.bind_variable.is_empty())
                .then(|| json!({"Name": rule.bind_variable})),
            create_index: row.create_index,
            modify_index: row.modify_index,
        }
    }
}

impl LoginRead {
    pub(super) fn answer(&self, acls: &Acls, format: Format<'_>) -> Body {
        let tables = &acls.logins;
        let found = match self {
            Self::Method(name) => {
                tables.method(name).map(|row| format.json(&MethodShape::new(row, false)))
            }
            Self::Methods => {
                let all = tables.all_methods().map(|row| MethodShape::new(row, true));
                Some(format.json(&Vec::from_iter(all)))
            }
            Self::Rule(id) => tables.rule(*id).map(|row| format.json(&RuleShape::new(row))),
            Self::Rules(method) => {
                let all = tables.rules_of(method.as_deref()).map(RuleShape::new);
                Some(format.json(&Vec::from_iter(all)))
            }
        };
        found.unwrap_or(Body::Absent)
    }
}

impl From<login::Error> for Error {
    fn from(error: login::Error) -> Self {
        use login::Error::{
            BoundName, Denied, Jwt, LargeJwt, LargeMeta, Method, NoKeys, NoUsableKey, Rate, Rule,
            Timeout,
        };
        let kind = match error {
            Denied(_) => Self::Forbidden,
            Method(_) | Rule(_) => Self::Invalid,
            LargeJwt(_) | LargeMeta(_) => Self::TooLarge,
            Rate => Self::Busy,
            // Consul answers 500 to a JWT that it refuses.
            Jwt(_) | BoundName(..) | NoKeys(_) | NoUsableKey(..) | Timeout => Self::Failed,
        };
        kind(error.to_string())
    }
}
