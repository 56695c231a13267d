//! `/v1/acl/` and `/v1/agent/token/`.

use uuid::Uuid;

use super::body::{default_tenancy, unsupported};
use super::{AgentRequest, Ask, Outcome, Response, TokenKind, target};
use crate::acl::{
    Access, HIDDEN, Kind, NodeIdentity, Policy, Resource, ServiceIdentity, TemplatedPolicy,
    parse_time,
};
use crate::api::{
    AclMutation, AclRead, AclWrite, Links, Operation, Query, Reference, Resolver, TemplateRead,
    TokenDraft,
};
use crate::fields::Fields;

const NO_LEGACY: &str = "there are no legacy tokens; link a policy to the token";

pub(super) fn bad(text: impl std::fmt::Display) -> Response {
    Response::text(400, format!("Bad request: {text}"))
}

/// The text is not quoted, because a secret in the place of an accessor is a common mistake.
pub(super) fn id(what: &str, text: &str) -> Result<Uuid, Response> {
    let id = Uuid::try_parse(text).ok().filter(|_| text.len() == 36);
    id.ok_or_else(|| bad(format_args!("{what} must be a UUID of 36 characters")))
}

impl Ask<'_> {
    pub(super) fn read_acl(&self, read: AclRead) -> Outcome {
        self.read(Query::Acl(Box::new(read)))
    }

    pub(super) fn write_acl(&self, mutation: AclMutation) -> Outcome {
        self.request(Operation::Acl(AclWrite(Box::new(mutation))))
    }

    fn id_param(&self, name: &str) -> Result<Option<Uuid>, Response> {
        self.given(name).map(|text| id(&format!("?{name}"), &text)).transpose()
    }

    /// Reads an object, which may have been read from the API before.
    pub(super) fn object<T>(&self, read: impl FnOnce(&mut Fields) -> T) -> Result<T, Response> {
        self.fields(true, |fields| {
            for shown in ["hash", "create_index", "modify_index", "create_time"] {
                fields.take(shown);
            }
            default_tenancy(fields);
            read(fields)
        })
    }

    /// The id of the object to update; `None` for a new one. `given` is the id in the body.
    fn target(&self, kind: Kind, given: &str) -> Result<Option<Uuid>, Response> {
        match (self.name().as_str(), given) {
            ("", "") => Ok(None),
            ("", _) if kind == Kind::Token => Ok(None),
            ("", _) => Err(bad(format_args!("Cannot specify the ID when creating a new {kind:?}"))),
            (path, given) if given.is_empty() || given.eq_ignore_ascii_case(path) => {
                id("The ID", path).map(Some)
            }
            _ => Err(bad(format_args!("{kind:?} ID in URL and payload do not match"))),
        }
    }
}

fn references(fields: &mut Fields, name: &str) -> Vec<Reference> {
    fields.inners(name, |link| {
        let (id, name) = (link.text_or_empty("id"), link.text_or_empty("name"));
        if id.is_empty() {
            return Reference::Name(name);
        }
        Reference::Id(id.parse().unwrap_or_else(|_| {
            link.wrong("ID", "is not a UUID: use Name for a name");
            Uuid::nil()
        }))
    })
}

fn template_link(fields: &mut Fields) -> TemplatedPolicy {
    // Consul shows it, and the name says the same.
    fields.take("template_id");
    let name = fields.inner("template_variables", |it| it.text_or_empty("name"));
    TemplatedPolicy::new(
        fields.text_or_empty("template_name"),
        name.unwrap_or_default(),
        fields.texts("datacenters"),
    )
}

fn links(fields: &mut Fields) -> Links {
    Links {
        policies: references(fields, "policies"),
        roles: Vec::new(),
        services: fields.inners("service_identities", |it| ServiceIdentity {
            service_name: it.text_or_empty("service_name"),
            datacenters: it.texts("datacenters"),
        }),
        nodes: fields.inners("node_identities", |it| NodeIdentity {
            node_name: it.text_or_empty("node_name"),
            datacenter: it.text_or_empty("datacenter"),
        }),
        templates: fields.inners("templated_policies", template_link),
    }
}

fn draft(fields: &mut Fields) -> TokenDraft {
    for (name, remedy) in [("Rules", NO_LEGACY), ("Legacy", NO_LEGACY), ("Name", "use Description")]
    {
        unsupported(fields, name, remedy);
    }
    let expires = fields.text("expiration_time").and_then(|text| {
        let time = parse_time(&text);
        if time.is_none() {
            fields.wrong("ExpirationTime", "is not a time as in 2030-01-31T12:00:00Z");
        }
        time
    });
    TokenDraft {
        accessor: fields.text_or_empty("accessor_id"),
        secret: fields.text_or_empty("secret_id").into(),
        description: fields.text_or_empty("description"),
        links: Links { roles: references(fields, "roles"), ..links(fields) },
        is_local: fields.boolean("local"),
        expires: expires.filter(|time| *time > 0),
        ttl: fields.duration("expiration_ttl").filter(|ttl| *ttl != 0),
        auth_method: fields.text_or_empty("auth_method"),
    }
}

pub(super) fn bootstrap(ask: &mut Ask<'_>) -> Outcome {
    let read = |fields: &mut Fields| fields.text_or_empty("bootstrap_secret");
    let secret =
        if ask.body.trim_ascii().is_empty() { String::new() } else { ask.fields(true, read)? };
    ask.write_acl(AclMutation::Bootstrap(secret.into()))
}

pub(super) fn token(ask: &mut Ask<'_>) -> Outcome {
    let name = ask.name();
    if super::agent::switch(ask, "expanded") {
        if ask.method != "GET" || name == "self" {
            return Err(bad("?expanded is for reading a token by its AccessorID"));
        }
        return ask
            .read_acl(AclRead::ExpandedToken(id("The AccessorID", &name)?, Resolver::default()));
    }
    match (ask.method, name.strip_suffix("/clone")) {
        ("PUT", Some(source)) => {
            let description = if ask.body.trim_ascii().is_empty() {
                String::new()
            } else {
                ask.object(draft)?.description
            };
            ask.write_acl(AclMutation::CloneToken {
                id: id("The AccessorID", source)?,
                description,
            })
        }
        ("PUT", None) => {
            let draft = ask.object(draft)?;
            ask.write_acl(AclMutation::Token {
                id: ask.target(Kind::Token, &draft.accessor)?,
                draft,
            })
        }
        ("GET", _) if name == "self" => ask.read_acl(AclRead::OwnToken),
        ("GET", _) => ask.read_acl(AclRead::Token(id("The AccessorID", &name)?)),
        _ => ask.write_acl(AclMutation::Delete(Kind::Token, id("The AccessorID", &name)?)),
    }
}

pub(super) fn tokens(ask: &mut Ask<'_>) -> Outcome {
    let (policy, role) = (ask.id_param("policy")?, ask.id_param("role")?);
    let (service, method) = (ask.given("servicename"), ask.given("authmethod"));
    ask.read_acl(AclRead::Tokens { policy, role, service, method })
}

pub(super) fn policy(ask: &mut Ask<'_>) -> Outcome {
    match ask.method {
        "GET" => ask.read_acl(AclRead::Policy(Reference::Id(id("The ID", &ask.name())?))),
        "PUT" => {
            let (given, policy) = ask.object(|fields| {
                let [given, name, description, rules] =
                    ["id", "name", "description", "rules"].map(|name| fields.text_or_empty(name));
                let datacenters = fields.texts("datacenters");
                (given, Policy { name, description, rules, datacenters, ..Policy::default() })
            })?;
            ask.write_acl(AclMutation::Policy { id: ask.target(Kind::Policy, &given)?, policy })
        }
        _ => ask.write_acl(AclMutation::Delete(Kind::Policy, id("The ID", &ask.name())?)),
    }
}

/// Go's client escapes the slash of a name such as `builtin/global-read-only` twice. No valid name has a `%` of its own.
fn unescaped(name: String) -> String {
    if name.contains('%') {
        String::from_utf8_lossy(&target::decode(&name)).into_owned()
    } else {
        name
    }
}

pub(super) fn policy_by_name(ask: &mut Ask<'_>) -> Outcome {
    ask.read_acl(AclRead::Policy(Reference::Name(unescaped(ask.name_or("Missing policy Name")?))))
}

pub(super) fn policies(ask: &mut Ask<'_>) -> Outcome {
    ask.read_acl(AclRead::Policies)
}

pub(super) fn role(ask: &mut Ask<'_>) -> Outcome {
    match ask.method {
        "GET" => ask.read_acl(AclRead::Role(Reference::Id(id("The ID", &ask.name())?))),
        "PUT" => {
            let ([given, name, description], links) = ask.object(|fields| {
                (
                    ["id", "name", "description"].map(|name| fields.text_or_empty(name)),
                    links(fields),
                )
            })?;
            ask.write_acl(AclMutation::Role {
                id: ask.target(Kind::Role, &given)?,
                name,
                description,
                links,
            })
        }
        _ => ask.write_acl(AclMutation::Delete(Kind::Role, id("The ID", &ask.name())?)),
    }
}

pub(super) fn role_by_name(ask: &mut Ask<'_>) -> Outcome {
    ask.read_acl(AclRead::Role(Reference::Name(ask.name_or("Missing role Name")?)))
}

pub(super) fn roles(ask: &mut Ask<'_>) -> Outcome {
    ask.read_acl(AclRead::Roles(ask.id_param("policy")?))
}

pub(super) fn templates(ask: &mut Ask<'_>) -> Outcome {
    ask.read_acl(AclRead::Templates(TemplateRead::All))
}

pub(super) fn template_by_name(ask: &mut Ask<'_>) -> Outcome {
    ask.read_acl(AclRead::Templates(TemplateRead::Named(unescaped(ask.name()))))
}

pub(super) fn preview_template(ask: &mut Ask<'_>) -> Outcome {
    let read = |fields: &mut Fields| fields.text_or_empty("name");
    let name = if ask.body.trim_ascii().is_empty() { String::new() } else { ask.object(read)? };
    let link = TemplatedPolicy::new(unescaped(ask.name()), name, Vec::new());
    ask.read_acl(AclRead::Templates(TemplateRead::Preview(link)))
}

pub(super) fn explain(ask: &mut Ask<'_>) -> Outcome {
    let [resource, access, name] =
        ["resource", "access", "name"].map(|it| ask.given(it).unwrap_or_default());
    let kinds = || Resource::ALL.map(|(_, name)| name).join(", ");
    let resource = Resource::named(&resource)
        .ok_or_else(|| bad(format_args!("{resource:?} is no resource: use one of {}", kinds())))?;
    let access = Access::named(&access)
        .ok_or_else(|| bad(format_args!("{access:?} is no access: use read, list or write")))?;
    ask.read_acl(AclRead::Explain { accessor: ask.id_param("accessor")?, resource, access, name })
}

pub(super) fn set_agent_token(ask: &mut Ask<'_>) -> Outcome {
    let token = ask.fields(true, |fields| fields.text_or_empty("token"))?;
    let name = ask.name();
    let kind = TokenKind::named(&name)
        .ok_or_else(|| Response::text(404, format!("Token {name:?} is unknown")))?;
    if token == HIDDEN {
        return Err(bad(format_args!(
            "{HIDDEN} is not a token: read the secret with acl = \"write\""
        )));
    }
    ask.agent(AgentRequest::SetToken(kind, token.into()))
}

/// The rest of `/v1/acl/`, which is refused by name.
pub(super) fn other(ask: &mut Ask<'_>) -> Outcome {
    Err(match ask.name().split('/').next().unwrap_or_default() {
        "create" | "update" | "destroy" | "info" | "clone" | "list" | "rules" => Response::text(
            410,
            "Legacy ACL tokens are not supported: use /v1/acl/token and /v1/acl/policy",
        ),
        "oidc" => {
            Response::text(501, "Logins by OIDC are not supported: use an auth method of type jwt")
        }
        _ => Response::empty(404),
    })
}
