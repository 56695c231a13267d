//! The JSON forms of ACL objects.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use crate::acl::{
    Grants, HIDDEN, NodeIdentity, Policy, Role, ServiceIdentity, TemplatedPolicy, Token,
    format_time, spelling,
};
use crate::store::{AclRow, Acls};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    hash: String,
    create_index: u64,
    modify_index: u64,
}

impl Version {
    fn new<T>(row: &AclRow<T>, content: &impl Serialize) -> Self {
        let hash = BASE64_STANDARD.encode(Sha256::digest(crate::json::write(content, false)));
        Self { hash, create_index: row.create_index, modify_index: row.modify_index }
    }
}

#[derive(Serialize)]
struct Link<'a> {
    #[serde(rename = "ID")]
    id: Uuid,
    #[serde(rename = "Name")]
    name: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct GrantsShape<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    policies: Vec<Link<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    roles: Vec<Link<'a>>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    service_identities: &'a [ServiceIdentity],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    node_identities: &'a [NodeIdentity],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    templated_policies: &'a [TemplatedPolicy],
}

impl<'a> GrantsShape<'a> {
    fn new(acls: &'a Acls, grants: &'a Grants) -> Self {
        let policy = |&id| Some(Link { id, name: &acls.policies.get(id)?.object.name });
        let role = |&id| Some(Link { id, name: &acls.roles.get(id)?.object.name });
        Self {
            policies: grants.policies.iter().filter_map(policy).collect(),
            roles: grants.roles.iter().filter_map(role).collect(),
            service_identities: &grants.services,
            node_identities: &grants.nodes,
            templated_policies: &grants.templates,
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct PolicyShape<'a> {
    #[serde(flatten)]
    link: Link<'a>,
    description: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    rules: Option<String>,
    /// A list has `null` for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    datacenters: Option<Option<&'a [String]>>,
    #[serde(flatten)]
    version: Version,
}

impl<'a> PolicyShape<'a> {
    pub(super) fn new(row: &'a AclRow<Policy>, is_listed: bool) -> Self {
        let Policy { id, name, description, rules, datacenters, .. } = &row.object;
        let datacenters = Some(&datacenters[..]).filter(|names| !names.is_empty());
        Self {
            link: Link { id: *id, name },
            description,
            rules: (!is_listed)
                .then(|| spelling::as_written(rules).unwrap_or_else(|| rules.clone())),
            datacenters: (is_listed || datacenters.is_some()).then_some(datacenters),
            version: Version::new(row, &row.object),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct RoleShape<'a> {
    #[serde(flatten)]
    link: Link<'a>,
    description: &'a str,
    #[serde(flatten)]
    grants: GrantsShape<'a>,
    #[serde(flatten)]
    version: Version,
}

impl<'a> RoleShape<'a> {
    pub(super) fn new(acls: &'a Acls, row: &'a AclRow<Role>) -> Self {
        let Role { id, name, description, grants } = &row.object;
        let (grants, version) = (GrantsShape::new(acls, grants), Version::new(row, &row.object));
        Self { link: Link { id: *id, name }, description, grants, version }
    }
}

/// What a token's form says of its secret.
#[derive(Clone, Copy)]
pub(super) enum Secrecy {
    Shown,
    Hidden,
    Omitted,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TokenShape<'a> {
    #[serde(rename = "AccessorID")]
    accessor: Uuid,
    #[serde(rename = "SecretID", skip_serializing_if = "Option::is_none")]
    secret: Option<&'a str>,
    description: &'a str,
    #[serde(flatten)]
    grants: GrantsShape<'a>,
    local: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    auth_method: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration_time: Option<String>,
    create_time: String,
    #[serde(flatten)]
    version: Version,
}

impl<'a> TokenShape<'a> {
    pub(super) fn new(acls: &'a Acls, row: &'a AclRow<Token>, secrecy: Secrecy) -> Self {
        let token = &row.object;
        Self {
            accessor: token.accessor,
            secret: match secrecy {
                Secrecy::Shown => Some(token.secret.expose()),
                Secrecy::Hidden => Some(HIDDEN),
                Secrecy::Omitted => None,
            },
            description: &token.description,
            grants: GrantsShape::new(acls, &token.grants),
            local: token.is_local,
            auth_method: &token.auth_method,
            expiration_time: token.expires.map(format_time),
            create_time: format_time(token.created),
            // Without the secret, which could be guessed against it.
            version: Version::new(row, &(&token.description, &token.grants, token.is_local)),
        }
    }
}
