//! `/v1/acl/login` and `logout`, and the auth methods and binding rules.

use serde_json::Value;

use super::acl::{bad, id};
use super::body::unsupported;
use super::{Ask, Outcome};
use crate::acl::{AuthMethod, BindingRule};
use crate::api::{AclMutation, AclRead, LoginRead};
use crate::fields::Fields;
use crate::login::{Credentials, LoginWrite};

impl Ask<'_> {
    fn read_logins(&self, read: LoginRead) -> Outcome {
        self.read_acl(AclRead::Logins(read))
    }

    fn write_logins(&self, write: LoginWrite) -> Outcome {
        self.write_acl(AclMutation::Login(write))
    }
}

pub(super) fn login(ask: &mut Ask<'_>) -> Outcome {
    let credentials = ask.object(|fields| Credentials {
        method: fields.text_or_empty("auth_method"),
        bearer: fields.text_or_empty("bearer_token").into(),
        meta: fields.map("meta"),
    })?;
    ask.write_logins(LoginWrite::Login(credentials))
}

pub(super) fn logout(ask: &mut Ask<'_>) -> Outcome {
    ask.write_logins(LoginWrite::Logout)
}

fn read_method(fields: &mut Fields) -> AuthMethod {
    unsupported(fields, "NamespaceRules", "there are no namespaces");
    unsupported(fields, "TokenNameFormat", "tokens have no name; pass Meta at the login");
    let ttl = fields.duration("max_token_ttl").unwrap_or(0);
    if ttl < 0 {
        fields.wrong("MaxTokenTTL", "is negative: use 1m to 24h, or leave it out");
    }
    AuthMethod {
        name: fields.text_or_empty("name"),
        kind: fields.text_or_empty("type"),
        display_name: fields.text_or_empty("display_name"),
        description: fields.text_or_empty("description"),
        max_token_ttl: ttl.unsigned_abs(),
        token_locality: fields.text_or_empty("token_locality"),
        config: Value::from(fields.object("config").unwrap_or_default()).to_string(),
    }
}

pub(super) fn method(ask: &mut Ask<'_>) -> Outcome {
    let named = || ask.name_or("Missing auth method name");
    match ask.method {
        "GET" => ask.read_logins(LoginRead::Method(named()?)),
        "PUT" => {
            let (mut method, name) = (ask.object(read_method)?, ask.name());
            if method.name.is_empty() {
                method.name = name;
            } else if !name.is_empty() && name != method.name {
                return Err(bad("AuthMethod Name in URL and payload do not match"));
            }
            ask.write_logins(LoginWrite::PutMethod(method))
        }
        _ => ask.write_logins(LoginWrite::DeleteMethod(named()?)),
    }
}

pub(super) fn methods(ask: &mut Ask<'_>) -> Outcome {
    ask.read_logins(LoginRead::Methods)
}

/// A rule without its id, and the id that the body gives.
fn read_rule(fields: &mut Fields) -> (BindingRule, String) {
    let variable = fields.inner("bind_vars", |it| it.text_or_empty("name"));
    let rule = BindingRule {
        description: fields.text_or_empty("description"),
        method: fields.text_or_empty("auth_method"),
        selector: fields.text_or_empty("selector"),
        bind_type: fields.text_or_empty("bind_type"),
        bind_name: fields.text_or_empty("bind_name"),
        bind_variable: variable.unwrap_or_default(),
        ..BindingRule::default()
    };
    (rule, fields.text_or_empty("id"))
}

pub(super) fn rule(ask: &mut Ask<'_>) -> Outcome {
    let path = ask.name();
    match ask.method {
        "GET" => ask.read_logins(LoginRead::Rule(id("The ID", &path)?)),
        "PUT" => match ask.object(read_rule)? {
            (rule, given) if path.is_empty() && given.is_empty() => {
                ask.write_logins(LoginWrite::CreateRule(rule))
            }
            _ if path.is_empty() => {
                Err(bad("Cannot specify the ID when creating a new BindingRule"))
            }
            (rule, given) if given.is_empty() || given.eq_ignore_ascii_case(&path) => {
                let rule = BindingRule { id: id("The ID", &path)?, ..rule };
                ask.write_logins(LoginWrite::UpdateRule(rule))
            }
            _ => Err(bad("BindingRule ID in URL and payload do not match")),
        },
        _ => ask.write_logins(LoginWrite::DeleteRule(id("The ID", &path)?)),
    }
}

pub(super) fn rules(ask: &mut Ask<'_>) -> Outcome {
    ask.read_logins(LoginRead::Rules(ask.given("authmethod")))
}
