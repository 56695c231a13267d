//! Reads and writes of tokens, policies and roles.

use rmpv::Value;
use serde_json::Value as Json;
use uuid::Uuid;
use uwasa_consul_core::acl::{Denied, HIDDEN, Kind, TemplatedPolicy};
use uwasa_consul_core::api::{AclMutation, AclRead, Body, Format, Links, Reference, TokenDraft};
use uwasa_consul_core::store::restore::consul::object::{map, texts, time};
use uwasa_consul_core::store::restore::consul::values::Fields;

use crate::answer::Answer;
use crate::caller::Caller;
use crate::error::Error;
use crate::json;

fn id(id: Option<Uuid>) -> Value {
    id.map(|it| it.to_string()).unwrap_or_default().into()
}

fn named(reference: &Reference, by_id: &'static str, by_name: &'static str) -> Fields {
    vec![match reference {
        Reference::Id(it) => (by_id, it.to_string().into()),
        Reference::Name(name) => (by_name, (**name).into()),
    }]
}

pub(crate) async fn read(
    caller: Caller<'_>,
    wanted: &AclRead,
    format: Format<'_>,
) -> Result<(Answer, Body), Error> {
    let token = |id, kind: &str| {
        ("ACL.TokenRead", "Token", vec![("TokenID", id), ("TokenIDType", kind.into())])
    };
    let (method, result, fields) = match wanted {
        AclRead::Token(it) => token(id(Some(*it)), "accessor"),
        AclRead::OwnToken => token(caller.token.into(), "secret"),
        AclRead::Tokens { policy, role, method, .. } => (
            "ACL.TokenList",
            "Tokens",
            vec![
                ("IncludeGlobal", true.into()),
                ("IncludeLocal", true.into()),
                ("Policy", id(*policy)),
                ("Role", id(*role)),
                ("AuthMethod", method.as_deref().unwrap_or_default().into()),
            ],
        ),
        AclRead::Policy(it) => ("ACL.PolicyRead", "Policy", named(it, "PolicyID", "PolicyName")),
        AclRead::Policies => ("ACL.PolicyList", "Policies", Vec::new()),
        AclRead::Role(it) => ("ACL.RoleRead", "Role", named(it, "RoleID", "RoleName")),
        AclRead::Roles(policy) => ("ACL.RoleList", "Roles", vec![("Policy", id(*policy))]),
        AclRead::Templates(read) => {
            // The server only checks `acl:read`, by a read of the policy that always exists.
            let fields = vec![("PolicyID", id(Some(Uuid::from_u128(1))))];
            return Ok((caller.call("ACL.PolicyRead", fields).await?, read.answer(format)?));
        }
        AclRead::Logins(read) => return super::logins::read(caller, read, format).await,
        AclRead::ExpandedToken(..) => return Err(Error::unsupported("an expanded token")),
        AclRead::Explain { .. } | AclRead::Copy { .. } => {
            return Err(Error::unsupported("this report"));
        }
    };
    let answer = caller.call(method, fields).await?;
    let body = match (wanted, json::typed(&answer.field(result)?)) {
        (AclRead::Tokens { service: Some(name), .. }, all) => {
            let is_linked = |token: &Json| {
                let links = |field: &str| token[field].as_array().into_iter().flatten();
                links("ServiceIdentities").any(|it| it["ServiceName"] == **name)
                    || links("TemplatedPolicies").any(|it| {
                        it["TemplateName"] == "builtin/service"
                            && it["TemplateVariables"]["Name"] == **name
                    })
            };
            format.json(&Vec::from_iter(json::list(all).into_iter().filter(is_linked)))
        }
        (AclRead::Tokens { .. } | AclRead::Policies | AclRead::Roles(_), all) => {
            format.json(&json::list(all))
        }
        (AclRead::Role(_), Json::Null) => Body::Absent,
        (_, Json::Null) => return Err(Denied::UnknownToken.into()),
        (_, object) => format.json(&object),
    };
    Ok((answer, body))
}

pub(crate) async fn write(
    caller: Caller<'_>,
    mutation: &AclMutation,
    format: Format<'_>,
) -> Result<Body, Error> {
    // An older server would ignore the field.
    if mutation.has_templates() && caller.adapter.settings.version < [1, 17, 0] {
        return Err(Error::unsupported("the field TemplatedPolicies"));
    }
    let described = |known, name: &str, description: &str, more: Fields| {
        map([("ID", id(known)), ("Name", name.into()), ("Description", description.into())]
            .into_iter()
            .chain(more))
    };
    let (method, fields) = match mutation {
        AclMutation::Bootstrap(secret) if secret.is_empty() => ("ACL.BootstrapTokens", Vec::new()),
        AclMutation::Bootstrap(_) => return Err(Error::unsupported("the field BootstrapSecret")),
        AclMutation::Policy { id, policy } => {
            let more = vec![
                ("Rules", (*policy.rules).into()),
                ("Datacenters", texts(&policy.datacenters)),
            ];
            (
                "ACL.PolicySet",
                vec![("Policy", described(*id, &policy.name, &policy.description, more))],
            )
        }
        AclMutation::Role { id, name, description, links } => {
            ("ACL.RoleSet", vec![("Role", described(*id, name, description, grants(links)))])
        }
        AclMutation::Token { id, draft } => {
            ("ACL.TokenSet", vec![("ACLToken", token(*id, draft)), ("Create", id.is_none().into())])
        }
        AclMutation::CloneToken { id, description } => {
            let token = map([
                ("AccessorID", id.to_string().into()),
                ("Description", (**description).into()),
            ]);
            ("ACL.TokenClone", vec![("ACLToken", token), ("Create", true.into())])
        }
        AclMutation::Login(write) => return super::logins::write(caller, write, format).await,
        AclMutation::Delete(kind, id) => {
            let (method, field) = match kind {
                Kind::Policy => ("ACL.PolicyDelete", "PolicyID"),
                Kind::Role => ("ACL.RoleDelete", "RoleID"),
                Kind::Token => ("ACL.TokenDelete", "TokenID"),
            };
            return caller
                .call(method, vec![(field, id.to_string().into())])
                .await
                .map(|_| format.json(&true));
        }
    };
    Ok(format.json(&json::typed(&caller.call(method, fields).await?.whole()?)))
}

fn grants(Links { policies, roles, services, nodes, templates }: &Links) -> Fields {
    let links = |all: &[Reference]| all.iter().map(|it| map(named(it, "ID", "Name"))).collect();
    let services = services.iter().map(|it| {
        map([("ServiceName", (*it.service_name).into()), ("Datacenters", texts(&it.datacenters))])
    });
    let nodes = nodes.iter().map(|it| {
        map([("NodeName", (*it.node_name).into()), ("Datacenter", (*it.datacenter).into())])
    });
    let mut fields = vec![
        ("Policies", links(policies)),
        ("Roles", links(roles)),
        ("ServiceIdentities", services.collect()),
        ("NodeIdentities", nodes.collect()),
    ];
    fields.extend(TemplatedPolicy::consul_field(templates));
    fields
}

fn token(id: Option<Uuid>, draft: &TokenDraft) -> Value {
    let secret = Some(draft.secret.expose()).filter(|it| *it != HIDDEN);
    let fields = [
        ("AccessorID", id.map_or_else(|| draft.accessor.clone(), |it| it.to_string()).into()),
        ("SecretID", secret.unwrap_or_default().into()),
        ("Description", (*draft.description).into()),
        ("Local", draft.is_local.unwrap_or(false).into()),
        ("ExpirationTime", draft.expires.map_or(Value::Nil, time)),
        ("AuthMethod", (*draft.auth_method).into()),
        ("ExpirationTTL", draft.ttl.unwrap_or(0).into()),
    ];
    map(grants(&draft.links).into_iter().chain(fields))
}
