//! `?expanded`: a token with the content of its roles and policies.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uwasa_core::collections::CollectTree as _;

use super::shape::{PolicyShape, RoleShape, Secrecy, TokenShape};
use super::template::preview;
use crate::acl::{DefaultPolicy, Token};
use crate::store::{AclRow, Acls};

/// The server that answers, and its settings. That server fills it in.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Resolver {
    pub(crate) node: String,
    pub(crate) default_policy: DefaultPolicy,
    pub(crate) down_policy: String,
}

pub(super) fn shape(
    acls: &Acls,
    row: &AclRow<Token>,
    secrecy: Secrecy,
    resolver: &Resolver,
) -> Value {
    let grants = &row.object.grants;
    let roles = || grants.roles.iter().filter_map(|id| acls.roles.get(*id));
    let of_roles = roles().flat_map(|row| &row.object.grants.policies);
    let ids: BTreeSet<_> = grants.policies.iter().chain(of_roles).collect_tree();
    let policies = ids.into_iter().filter_map(|id| acls.policies.get(*id));
    let of_roles = roles().flat_map(|row| &row.object.grants.templates);
    let templates: BTreeSet<_> = grants.templates.iter().chain(of_roles).collect_tree();
    let mut token = json!(TokenShape::new(acls, row, secrecy));
    token["ExpandedPolicies"] = policies
        .map(|row| json!(PolicyShape::new(row, false)))
        .chain(templates.into_iter().map(preview))
        .collect();
    token["ExpandedRoles"] = roles().map(|row| json!(RoleShape::new(acls, row))).collect();
    token["AgentACLDefaultPolicy"] = json!(resolver.default_policy);
    token["AgentACLDownPolicy"] = json!(resolver.down_policy);
    token["ResolvedByAgent"] = json!(resolver.node);
    token
}
