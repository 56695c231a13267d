//! Logins, auth methods and binding rules. Consul's servers fetch the keys and verify the JWT.

use rmpv::Value;
use serde_json::Value as Json;
use uwasa_consul_core::api::{Body, Format, LoginRead};
use uwasa_consul_core::login::LoginWrite;
use uwasa_consul_core::store::restore::consul::object::{map, text_map};
use uwasa_consul_core::store::restore::consul::to_json;
use uwasa_core::duration;

use crate::answer::Answer;
use crate::caller::Caller;
use crate::error::Error;
use crate::json;

/// Fields that are left out while they are unset.
const OPTIONAL: [&str; 6] = [
    "DisplayName",
    "MaxTokenTTL",
    "TokenLocality",
    "TokenNameFormat",
    "NamespaceRules",
    "BindVars",
];

/// An auth method or a binding rule as the HTTP API shows it. The keys of `Config` are the user's, so [`json::typed`] does not fit.
fn shape(object: &Value) -> Json {
    let Json::Object(mut fields) = to_json(object) else { return Json::Null };
    let is_method = fields.contains_key("Type");
    fields.retain(|name, value| {
        let is_optional = OPTIONAL.contains(&&**name) || is_method && name == "Description";
        !is_optional || !(value.is_null() || *value == "" || *value == 0)
    });
    if let Some(ttl) = fields.get_mut("MaxTokenTTL") {
        *ttl = ttl.as_i64().map_or_else(|| ttl.take(), |nanos| duration::format(nanos).into());
    }
    fields.into()
}

pub(super) async fn read(
    caller: Caller<'_>,
    wanted: &LoginRead,
    format: Format<'_>,
) -> Result<(Answer, Body), Error> {
    let (method, result, fields) = match wanted {
        LoginRead::Method(name) => {
            ("ACL.AuthMethodRead", "AuthMethod", vec![("AuthMethodName", (**name).into())])
        }
        LoginRead::Methods => ("ACL.AuthMethodList", "AuthMethods", Vec::new()),
        LoginRead::Rule(id) => {
            ("ACL.BindingRuleRead", "BindingRule", vec![("BindingRuleID", id.to_string().into())])
        }
        LoginRead::Rules(of) => (
            "ACL.BindingRuleList",
            "BindingRules",
            vec![("AuthMethod", of.as_deref().unwrap_or_default().into())],
        ),
    };
    let answer = caller.call(method, fields).await?;
    let found = answer.field(result)?;
    let body = match wanted {
        LoginRead::Methods | LoginRead::Rules(_) => {
            format.json(&Vec::from_iter(found.as_array().into_iter().flatten().map(shape)))
        }
        LoginRead::Method(_) | LoginRead::Rule(_) if found.is_nil() => Body::Absent,
        LoginRead::Method(_) | LoginRead::Rule(_) => format.json(&shape(&found)),
    };
    Ok((answer, body))
}

pub(super) async fn write(
    caller: Caller<'_>,
    write: &LoginWrite,
    format: Format<'_>,
) -> Result<Body, Error> {
    let (method, fields) = match write {
        LoginWrite::Login(it) => {
            let fields = [
                ("AuthMethod", (*it.method).into()),
                ("BearerToken", it.bearer.expose().into()),
                ("Meta", text_map(&it.meta)),
            ];
            // Consul refuses a login that carries a token.
            let answer = Caller { token: "", ..caller }
                .call("ACL.Login", vec![("Auth", map(fields))])
                .await?;
            return Ok(format.json(&json::typed(&answer.whole()?)));
        }
        LoginWrite::Logout => ("ACL.Logout", Vec::new()),
        LoginWrite::PutMethod(it) => {
            ("ACL.AuthMethodSet", vec![("AuthMethod", map(it.consul_fields()))])
        }
        LoginWrite::DeleteMethod(name) => {
            ("ACL.AuthMethodDelete", vec![("AuthMethodName", (**name).into())])
        }
        LoginWrite::CreateRule(it) | LoginWrite::UpdateRule(it) => {
            // An older server would ignore the field.
            if !it.bind_variable.is_empty() && caller.adapter.settings.version < [1, 17, 0] {
                return Err(Error::unsupported("the field BindVars"));
            }
            ("ACL.BindingRuleSet", vec![("BindingRule", map(it.consul_fields()))])
        }
        LoginWrite::DeleteRule(id) => {
            ("ACL.BindingRuleDelete", vec![("BindingRuleID", id.to_string().into())])
        }
    };
    let result = caller.call(method, fields).await?.whole()?;
    Ok(if result.is_map() { format.json(&shape(&result)) } else { format.json(&true) })
}
