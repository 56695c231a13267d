//! `acl`: finds, shows and deletes ACL objects.

pub(super) mod edit;
pub(super) mod logins;
mod show;
pub(super) mod template;
pub(super) mod verdicts;

use serde_json::{Value, json};
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::syntax::SyntaxError;

use super::api::{ApiError, parse, path};
use super::call::{Call, CommandResult};
use super::error::Context as _;
use super::{say, text};
use crate::fetched::StatusError;
use show::Printer;

const ID_LENGTH: usize = 36;
const ANONYMOUS: &str = "00000000-0000-0000-0000-000000000002";

/// Why an `acl` command fails. No message quotes what may be a secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum AclError {
    #[error("-format cannot be {0:?}: use pretty or json")]
    Format(String),
    #[error("Must specify the -id parameter")]
    NoId,
    #[error("Must specify the -id or -name parameter")]
    NoIdOrName,
    #[error("Missing require '-name' flag")]
    NoName,
    #[error("Missing required '-{0}' flag")]
    Missing(&'static str),
    #[error("-config is not JSON: {0}; to read a file, write -config=@FILE")]
    Config(serde_json::Error),
    #[error("No such {} ID with this prefix: see acl {} list", .0.name(), .0.name())]
    UnknownPrefix(Kind),
    #[error("No such {}: see acl {} list", .0.name(), .0.name())]
    NotFound(Kind),
    #[error("Partial {} ID is not unique: give more of it", .0.name())]
    AmbiguousPrefix(Kind),
    #[error("Cannot create a {} without links: use -policy-name, -templated-policy, -service-identity or -node-identity", .0.name())]
    NoLinks(Kind),
    #[error("Malformed -node-identity argument {0:?}: write it as NAME:DATACENTER")]
    NodeIdentity(String),
    #[error("Malformed -var argument {0:?}: give each variable once, as in name:web")]
    Variable(String),
    #[error("Give -{0} once, with its -var flags; for several templated policies, use -{1}")]
    OneTemplate(String, String),
    #[error("Must specify exactly one templated policy, with -name or -file")]
    OnePreview,
    #[error("Cannot both append and replace templated policies: use one kind of flag")]
    AppendAndReplace,
    #[error("Cannot parse {0}: {1}")]
    TemplateSyntax(String, SyntaxError),
    #[error(
        "{0} must have only blocks such as: TemplatedPolicy \"builtin/service\" {{ Name = \"web\" }}"
    )]
    TemplateFile(String),
    #[error("Must specify a token kind and a secret; an empty secret clears the token")]
    AgentTokenArguments,
    #[error(
        "Unknown token kind: use default, agent, recovery, replication, dns or config_file_service_registration"
    )]
    AgentTokenKind,
    #[error("Must specify a right and at most one name, as in: key:write app/a")]
    Right,
    #[error("Failed to {action} {}: {error}", kind.name())]
    Request { action: &'static str, kind: Kind, error: ApiError },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Token,
    Policy,
    Role,
    AuthMethod,
    BindingRule,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Token => "token",
            Self::Policy => "policy",
            Self::Role => "role",
            Self::AuthMethod => "auth-method",
            Self::BindingRule => "binding-rule",
        }
    }

    const fn id_field(self) -> &'static str {
        match self {
            Self::Token => "AccessorID",
            Self::AuthMethod => "Name",
            Self::Policy | Self::Role | Self::BindingRule => "ID",
        }
    }

    /// Sends a request to `/v1/acl/KIND` followed by `rest`.
    fn request(
        self,
        call: &Call,
        (action, method): (&'static str, &str),
        rest: &str,
        body: Option<&Value>,
    ) -> Result<Value, AclError> {
        let path = path(&format!("/v1/acl/{}", self.name()), rest);
        let response = call.api.request_blocking(
            method,
            &path,
            &[],
            body.map(Value::to_string).unwrap_or_default(),
        );
        response.and_then(|response| parse(&path, &response)).map_err(|error| AclError::Request {
            action,
            kind: self,
            error,
        })
    }

    fn all(self, call: &Call) -> Result<Vec<Value>, AclError> {
        let path = match self {
            Self::Token => "/v1/acl/tokens",
            Self::Policy => "/v1/acl/policies",
            Self::Role => "/v1/acl/roles",
            Self::AuthMethod => "/v1/acl/auth-methods",
            Self::BindingRule => "/v1/acl/binding-rules",
        };
        call.api.get(path, &[]).map_err(|error| AclError::Request {
            action: "list every",
            kind: self,
            error,
        })
    }

    /// The whole id that begins with `prefix`.
    fn complete(self, call: &Call, prefix: &str) -> Result<String, AclError> {
        if self == Self::Token && prefix == "anonymous" {
            return Ok(ANONYMOUS.to_owned());
        }
        if prefix.len() == ID_LENGTH {
            return Ok(prefix.to_owned());
        }
        let all = self.all(call)?;
        let mut ids = all
            .iter()
            .filter_map(|it| it[self.id_field()].as_str())
            .filter(|id| id.starts_with(prefix));
        match (ids.next(), ids.next()) {
            (Some(id), None) => Ok(id.to_owned()),
            (None, _) => Err(AclError::UnknownPrefix(self)),
            (Some(_), Some(_)) => Err(AclError::AmbiguousPrefix(self)),
        }
    }

    /// The id that `-id` or `-accessor-id` names.
    fn given_id(self, call: &Call) -> Result<Option<String>, AclError> {
        let flags: &[&str] = match self {
            Self::Token => &["id", "accessor-id"],
            Self::AuthMethod => &[],
            Self::Policy | Self::Role | Self::BindingRule => &["id"],
        };
        let prefix = flags.iter().map(|flag| call.text(flag)).find(|prefix| !prefix.is_empty());
        prefix.map(|prefix| self.complete(call, prefix)).transpose()
    }

    /// Deletes an object, and says so under its `title`. The servers refuse an unknown token. For an unknown object of another
    /// kind they answer that it is gone, so that scripts can repeat their cleanup, and only a read tells the difference.
    fn delete(self, call: &Call, title: &str, id: &str) -> CommandResult {
        let rest = format!("/{id}");
        // The read of an unknown policy gets 403. If the caller's token is the cause of that, the deletion fails too.
        let is_absent = self != Self::Token
            && matches!(
                self.request(call, ("read", "GET"), &rest, None),
                Err(AclError::Request {
                    error: ApiError::Status(StatusError { status: 403 | 404, .. }),
                    ..
                })
            );
        self.request(call, ("delete", "DELETE"), &rest, None)?;
        if is_absent {
            say(&format!("{title} not found: see acl {} list", self.name()));
        } else {
            say(&format!("{title} {id:?} deleted successfully"));
        }
        Ok(0)
    }

    /// The object that the flags name.
    fn find(self, call: &Call) -> Result<Value, AclError> {
        let rest = match self.given_id(call)? {
            Some(id) => format!("/{id}"),
            None if matches!(self, Self::Token | Self::BindingRule) => return Err(AclError::NoId),
            None if self == Self::AuthMethod => match call.text("name") {
                "" => return Err(AclError::Missing("name")),
                name => format!("/{name}"),
            },
            None if call.text("name").is_empty() => return Err(AclError::NoIdOrName),
            None => format!("/name/{}", call.text("name")),
        };
        // The API answers 403 for a token or policy that does not exist, and an empty 404 for the others.
        self.request(call, ("read", "GET"), &rest, None).map_err(|error| {
            let is_absent = matches!(
                &error,
                AclError::Request { error: ApiError::Status(StatusError { status: 404, .. }), .. }
            );
            if is_absent { AclError::NotFound(self) } else { error }
        })
    }
}

pub(super) fn read(call: &Call, kind: Kind) -> CommandResult {
    let printer = Printer::new(call, call.is("meta"))?;
    let is_own = kind == Kind::Token && call.is("self");
    let object =
        if is_own { kind.request(call, ("read", "GET"), "/self", None)? } else { kind.find(call)? };
    if kind == Kind::Token && call.is("expanded") {
        let path = path("/v1/acl/token/", object["AccessorID"].as_str().unwrap_or_default());
        let token = call.api.get(&path, &[("expanded", "true")]);
        printer.expanded(&token.map_err(|error| AclError::Request {
            action: "expand",
            kind,
            error,
        })?);
    } else {
        printer.one(kind, &object);
    }
    Ok(0)
}

pub(super) fn list(call: &Call, kind: Kind) -> CommandResult {
    Printer::new(call, call.is("meta"))?.many(kind, &kind.all(call)?);
    Ok(0)
}

pub(super) fn delete(call: &Call, kind: Kind) -> CommandResult {
    let id = match kind.given_id(call)? {
        Some(id) => id,
        None => kind.find(call)?["ID"].as_str().unwrap_or_default().to_owned(),
    };
    kind.delete(call, &format!("{kind:?}"), &id)
}

pub(super) fn bootstrap(call: &Call) -> CommandResult {
    let printer = Printer::new(call, false)?;
    let secret = match call.optional()? {
        "" => String::new(),
        "-" => text::decoded("-")?,
        file => text::decoded(&format!("@{file}"))?,
    };
    let (path, body) = ("/v1/acl/bootstrap", json!({"BootstrapSecret": secret.trim()}).to_string());
    let response = call.api.request_blocking("PUT", path, &[], body);
    printer.one(
        Kind::Token,
        &response.and_then(|it| parse(path, &it)).context("Failed ACL bootstrapping")?,
    );
    Ok(0)
}

pub(super) fn set_agent_token(call: &Call) -> CommandResult {
    let [name, secret] = call.args.as_slice() else {
        return Err(AclError::AgentTokenArguments.into());
    };
    let kind = if matches!(name.as_str(), "master" | "recovery") {
        Some(TokenKind::Recovery)
    } else {
        TokenKind::named(name)
    };
    let path = path("/v1/agent/token/", kind.ok_or(AclError::AgentTokenKind)?.name());
    let body = json!({"Token": text::decoded(secret)?.trim()}).to_string();
    call.api.request_blocking("PUT", &path, &[], body).context("Error setting token")?;
    say(&format!("ACL token {name:?} set successfully"));
    Ok(0)
}
