//! Logins on a leader's state, with a driver whose signatures are the number of the key.

mod shared_issuers;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine as _};
use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::error::InvalidRule;
use super::{
    Context, Credentials, Decision, Error, Finding, Job, LoginWrite, Logins, Report, Review,
};
use crate::acl::{AuthMethod, BindingRule, Denied, Object, Role, Token};
use crate::entry::{AclChange, AclCommand, LoginChange};
use crate::jwt::{
    Algorithm, FetchError, InvalidJwt, InvalidMethod, Jwt, Material, key_set, key_set_url,
};
use crate::store::{Applied, Snapshot, Store};

/// The time since 1970 at the start, in seconds.
const START: i64 = 1_800_000_000;

struct Leader {
    logins: Logins,
    store: Store,
    now: Instant,
    requests: u64,
    /// The keys that the issuer publishes; `None` while it is down.
    published: Option<Vec<Value>>,
    fetches: usize,
}

fn jwk(key: u8) -> Value {
    let coordinate = BASE64.encode([key; 32]);
    json!({"kty": "EC", "crv": "P-256", "kid": key.to_string(), "x": coordinate, "y": coordinate})
}

fn with(mut object: Value, field: &str, value: impl Into<Value>) -> Value {
    object[field] = value.into();
    object
}

fn jwt_with(header: &Value, claims: &Value, key: u8) -> String {
    let [header, claims] = [header, claims].map(|it| BASE64.encode(it.to_string()));
    format!("{header}.{claims}.{}", BASE64.encode([key]))
}

fn jwt(key: u8, claims: &Value) -> String {
    jwt_with(&json!({"alg": "ES256", "kid": key.to_string()}), claims, key)
}

/// A JWT of the service `web` that lasts for a day.
fn of_web(key: u8) -> String {
    jwt(key, &json!({"app": "Web", "iat": START, "exp": START + 86_400}))
}

fn method(more: &Value) -> AuthMethod {
    let mut config = json!({
        "JWKSURL": "https://issuer/keys", "JWTSupportedAlgs": "ES256",
        "ClaimMappings": {"app": "app", "/a/b": "nested"}, "ListClaimMappings": {"groups": "groups"},
    });
    more.as_object().into_iter().flatten().for_each(|(key, value)| config[key] = value.clone());
    AuthMethod {
        name: "m".into(),
        kind: "jwt".into(),
        config: config.to_string(),
        ..AuthMethod::default()
    }
}

fn review(more: &Value) -> Review {
    Review::new(&serde_json::from_str(&method(more).config).unwrap()).unwrap()
}

fn rule(selector: &str, bind_type: &str, name: &str) -> BindingRule {
    let [method, selector, bind_type, bind_name] =
        ["M", selector, bind_type, name].map(String::from);
    BindingRule { method, selector, bind_type, bind_name, ..BindingRule::default() }
}

fn login(jwt: &str) -> LoginWrite {
    LoginWrite::Login(Credentials { method: "M".into(), bearer: jwt.into(), meta: [].into() })
}

impl Leader {
    /// With the method `m`, and a rule that binds the service in the claim `app`.
    fn new(config: &Value) -> Self {
        let (logins, store) = Default::default();
        let mut leader = Self {
            logins,
            store,
            now: Instant::ZERO,
            requests: 0,
            published: Some(vec![jwk(1)]),
            fetches: 0,
        };
        leader.write(&LoginWrite::PutMethod(method(config))).unwrap();
        leader
            .write(&LoginWrite::CreateRule(rule("app in value", "service", "${ value.app }")))
            .unwrap();
        leader
    }

    fn pass(&mut self, seconds: u64) {
        self.now = self.now.plus_nanos(seconds * SECOND);
    }

    /// Decides on a request until it is refused or proposed.
    fn decide(&mut self, write: &LoginWrite) -> Result<AclChange, Error> {
        (self.requests, self.now) = (self.requests + 1, self.now.plus_nanos(1));
        let request = (self.requests, self.now);
        loop {
            let context = Context {
                acls: self.store.acls(),
                datacenter: "dc1",
                is_primary: true,
                caller: None,
                request,
                now: self.now,
                wall: START.unsigned_abs() * SECOND + self.now.as_nanos(),
                ids: [1_000, 1_000_000].map(|it| Uuid::from_u128(it + u128::from(self.requests))),
            };
            let report = match self.logins.decide(write, &context)? {
                Decision::Propose(change) => return Ok(change),
                Decision::Wait(until, None) => {
                    self.now = until;
                    continue;
                }
                Decision::Wait(_, Some(Job::Load(ticket, _))) => {
                    self.fetches += 1;
                    let set = self.published.iter().map(|keys| json!({"keys": keys}));
                    let keys = set.map(|it| key_set(it.to_string().as_bytes()).unwrap()).next();
                    Report::Loaded(ticket, keys.ok_or("down".to_owned()))
                }
                Decision::Wait(_, Some(Job::Verify(ticket, signed))) => {
                    let signs = |key: &Material| matches!(key, Material::Ec(it) if it[1..2] == signed.signature);
                    Report::Verified(ticket, signed.keys.iter().any(|it| signs(it)))
                }
            };
            assert!(self.logins.on_report(report).contains(&request.0));
        }
    }

    fn apply(&mut self, change: AclChange) -> Applied {
        let command = AclCommand { change, guard: None };
        Applied::Change(self.store.change_acls(self.store.index() + 2, 0, command))
    }

    fn write(&mut self, write: &LoginWrite) -> Result<(), Error> {
        let change = self.decide(write)?;
        assert_eq!(self.apply(change), Applied::Change(Ok(true)));
        Ok(())
    }

    fn log_in(&mut self, jwt: &str) -> Result<Token, Error> {
        let change = self.decide(&login(jwt))?;
        let AclChange::Login(LoginChange::Issue { token, .. }) = change.clone() else {
            panic!("{change:?}")
        };
        assert_eq!(self.apply(change), Applied::Change(Ok(true)));
        Ok(token)
    }
}

/// The verdicts are those of Consul 1.8.7.
#[test]
fn times_have_a_minute_of_slack_and_a_missing_one_is_150_seconds_from_the_other() {
    let mut leader = Leader::new(&json!({}));
    for (times, expected) in [
        (&[("exp", 200)][..], Ok(())),
        (&[("exp", 230)], Err(InvalidJwt::Early(80))),
        (&[("iat", -200)], Ok(())),
        (&[("iat", -220)], Err(InvalidJwt::Expired(70))),
        (&[("iat", -2_000), ("exp", -50)], Ok(())),
        (&[("iat", -2_000), ("exp", -70)], Err(InvalidJwt::Expired(70))),
        (&[("iat", 70), ("nbf", -1), ("exp", 900)], Err(InvalidJwt::Early(70))),
        (&[("iat", -1), ("nbf", 70), ("exp", 900)], Err(InvalidJwt::Early(70))),
        (&[], Err(InvalidJwt::Timeless)),
    ] {
        let mut claims = json!({"app": "web"});
        times.iter().for_each(|(name, offset)| claims[name] = (START + offset).into());
        assert_eq!(
            leader.log_in(&jwt(1, &claims)).map(drop),
            expected.map_err(Error::Jwt),
            "{times:?}"
        );
    }
    let late = jwt(1, &json!({"app": "web", "iat": 1, "exp": START - 500}));
    for (leeway, is_taken) in
        [(json!("10m"), true), (json!(600 * SECOND), true), (json!(600), false)]
    {
        assert_eq!(
            Leader::new(&json!({"clockskewleeway": leeway})).log_in(&late).is_ok(),
            is_taken
        );
    }
}

#[test]
fn an_audience_is_checked_as_a_text_and_as_a_list_and_must_be_bound() {
    for (bound, named, expected) in [
        (json!("a"), json!("a"), Ok(())),
        (json!(["a", "b"]), json!(["c", "b"]), Ok(())),
        (json!("a"), json!(["c"]), Err(InvalidJwt::Audience)),
        (json!("a"), json!([]), Err(InvalidJwt::Audience)),
        (
            Value::Null,
            Value::Null,
            Err(InvalidJwt::Claim("aud".into(), "a text or a list of texts")),
        ),
        (Value::Null, json!("a"), Err(InvalidJwt::UnboundAudience)),
        (Value::Null, json!([]), Ok(())),
    ] {
        let token = jwt(1, &json!({"app": "web", "iat": START, "aud": named, "iss": "i"}));
        let result =
            Leader::new(&json!({"BoundAudiences": bound, "BoundIssuer": "i"})).log_in(&token);
        assert_eq!(result.map(drop), expected.map_err(Error::Jwt), "{bound} {named}");
    }
    let result = Leader::new(&json!({"BoundAudiences": "a"})).log_in(&of_web(1));
    assert_eq!(result, Err(InvalidJwt::Audience.into()));
    let result = Leader::new(&json!({})).log_in(&jwt(1, &json!({"iat": START, "sub": 7})));
    assert_eq!(result, Err(InvalidJwt::Claim("sub".into(), "a text").into()));
    let result = Leader::new(&json!({"BoundIssuer": "i"})).log_in(&of_web(1));
    assert_eq!(result, Err(InvalidJwt::Issuer("BoundIssuer").into()));
}

#[test]
fn the_header_chooses_neither_the_algorithm_nor_the_key() {
    let mut leader =
        Leader::new(&json!({"JWTSupportedAlgs": ["ES256", "RS256", "ES384", "ES512"]}));
    let claims = json!({"app": "web", "iat": START});
    for (header, key, expected) in [
        (json!({"alg": "ES256"}), 1, Ok(())),
        (json!({"alg": "none"}), 1, Err(InvalidJwt::Unsupported("none".into()))),
        (json!({"alg": "HS256"}), 1, Err(InvalidJwt::Unsupported("HS256".into()))),
        (json!({"alg": "ES512"}), 1, Err(InvalidJwt::Unsupported("ES512".into()))),
        (json!({"alg": "RS512"}), 1, Err(InvalidJwt::Algorithm("RS512".into()))),
        (json!({"alg": "ES256", "kid": 1}), 1, Err(InvalidJwt::KeyId)),
        (json!({"alg": "RS256"}), 1, Err(InvalidJwt::Signature)),
        (json!({"alg": "ES384"}), 1, Err(InvalidJwt::Signature)),
        (json!({"alg": "ES256", "jwk": jwk(2)}), 2, Err(InvalidJwt::Signature)),
        (json!({"alg": "ES256", "crit": ["b64"]}), 1, Err(InvalidJwt::Critical)),
    ] {
        let result = leader.log_in(&jwt_with(&header, &claims, key));
        assert_eq!(result.map(drop), expected.map_err(Error::Jwt), "{header}");
    }
}

#[test]
fn a_new_key_works_at_once_and_a_withdrawn_one_ends_within_five_minutes() {
    let mut leader = Leader::new(&json!({}));
    leader.published = Some(vec![jwk(2)]);
    leader.pass(290);
    assert!(leader.log_in(&of_web(1)).is_ok() && leader.fetches == 1);
    leader.pass(10);
    assert_eq!(leader.log_in(&of_web(1)), Err(InvalidJwt::Signature.into()));
    leader.published = Some(vec![jwk(2), jwk(3)]);
    assert!(leader.log_in(&of_web(3)).is_ok());
}

#[test]
fn a_key_ends_also_if_its_issuer_withdraws_it_and_adds_none() {
    let no_key = |why: &str| Error::NoUsableKey("m".into(), why.into());
    for (left, expected) in [
        (vec![jwk(2)], InvalidJwt::Signature.into()),
        (vec![], no_key("the key set is empty")),
        (vec![with(jwk(1), "use", "enc")], no_key("key \"1\" is meant for encryption")),
    ] {
        let mut leader = Leader::new(&json!({}));
        leader.published = Some(vec![jwk(1), jwk(2)]);
        assert!(leader.log_in(&of_web(2)).is_ok() && leader.log_in(&of_web(1)).is_ok());
        leader.published = Some(left);
        leader.pass(300);
        assert_eq!(leader.log_in(&of_web(1)), Err(expected));
    }
}

#[test]
fn a_method_whose_key_set_has_no_usable_key_is_refused_with_the_reason() {
    let short = json!({"kty": "RSA", "e": "AQAB", "n": BASE64.encode([255; 128])});
    for (key, told) in [
        (short, "keys[0] is an RSA key of 1024 bits"),
        (with(jwk(1), "crv", "P-521"), "key \"1\" is of another kind"),
        (with(jwk(1), "alg", "ECDH-ES+A128KW"), "encryption"),
        (with(jwk(1), "alg", "ES384"), "has the alg \"ES384\""),
        (with(jwk(1), "alg", "HS256"), "has the alg \"HS256\""),
        (with(jwk(1), "use", "tls"), "has the use \"tls\""),
        (with(jwk(1), "x", "*"), "has no valid x"),
        (with(jwk(1), "kid", 1), "has no valid kid"),
    ] {
        let (mut leader, write) =
            (Leader::new(&json!({})), LoginWrite::PutMethod(method(&json!({}))));
        leader.published = Some(vec![key.clone()]);
        let error = leader.write(&write).unwrap_err().to_string();
        assert!(error.contains(told), "{error}");
        leader.published = Some(vec![key, jwk(2)]);
        assert_eq!(leader.write(&write), Ok(()), "one usable key is enough");
    }
}

#[test]
fn a_jwt_that_names_a_key_is_not_tried_against_one_without_a_name() {
    let mut leader = Leader::new(&json!({}));
    leader.published = Some(vec![with(jwk(2), "kid", Value::Null)]);
    assert_eq!(leader.log_in(&of_web(2)), Err(InvalidJwt::Signature.into()));
    let claims = json!({"app": "web", "iat": START});
    assert!(leader.log_in(&jwt_with(&json!({"alg": "ES256"}), &claims, 2)).is_ok());
}

#[test]
fn only_a_method_with_discovery_defaults_to_rs256() {
    assert!(Leader::new(&json!({"JWTSupportedAlgs": null})).log_in(&of_web(1)).is_ok());
    let discovered =
        json!({"JWTSupportedAlgs": null, "JWKSURL": null, "OIDCDiscoveryURL": "https://issuer"});
    let refused = Leader::new(&discovered).log_in(&of_web(1));
    assert_eq!(refused, Err(InvalidJwt::Algorithm("ES256".into()).into()));
}

/// The verdicts are those of Consul 1.8.7, except that a missing claim matches every pattern there.
#[test]
fn a_missing_or_null_list_is_empty_and_a_missing_value_satisfies_no_pattern() {
    for (selector, expected) in [
        ("list.groups is empty", true),
        ("list.groups is not empty", false),
        ("not list.groups is empty", false),
        ("list.unmapped is not empty", false),
        ("ops in list.groups", false),
        ("ops not in list.groups", true),
        ("groups in list", false),
        ("value.app == ``", false),
        ("value.app != web", true),
        ("value.app matches `.*`", false),
        ("not (value.app matches `^w` or ops in list.groups)", false),
        ("value.app not matches `^w`", true),
    ] {
        let mut leader = Leader::new(&json!({}));
        leader.write(&LoginWrite::CreateRule(rule(selector, "service", "a"))).unwrap();
        for claims in [json!({"iat": START}), json!({"iat": START, "groups": null, "app": null})] {
            assert_eq!(leader.log_in(&jwt(1, &claims)).is_ok(), expected, "{selector}: {claims}");
        }
    }
}

#[test]
fn an_empty_text_is_no_item_of_a_list() {
    let mut leader = Leader::new(&json!({}));
    leader
        .write(&LoginWrite::CreateRule(rule("list.groups is not empty", "service", "a")))
        .unwrap();
    for (groups, expected) in [(json!(""), false), (json!([""]), false), (json!(["", "ops"]), true)]
    {
        let result = leader.log_in(&jwt(1, &json!({"iat": START, "groups": groups})));
        assert_eq!(result.is_ok(), expected, "{groups}");
    }
}

/// The verdicts without a leeway are those of Consul 1.8.7, which ignores one.
#[test]
fn an_id_token_must_have_an_expiry_and_ends_then_unless_a_leeway_is_set() {
    for (leeway, (name, time), expected) in [
        (0, ("exp", START + 3_600), Ok(())),
        (0, ("exp", START - 20), Err(InvalidJwt::Expired(20))),
        (0, ("iat", START), Err(InvalidJwt::Claim("exp".into(), "a number"))),
        (30 * SECOND, ("exp", START - 20), Ok(())),
    ] {
        let config = json!({"JWKSURL": null, "OIDCDiscoveryURL": "https://issuer", "BoundAudiences": "any", "ClockSkewLeeway": leeway});
        let claims = with(json!({"app": "web", "iss": "https://issuer", "aud": "any"}), name, time);
        let result = Leader::new(&config).log_in(&jwt(1, &claims));
        assert_eq!(result.map(drop), expected.map_err(Error::Jwt), "{claims}");
    }
}

#[test]
fn discovery_without_bound_audiences_refuses_the_id_tokens_of_other_applications() {
    let config = json!({"JWKSURL": null, "OIDCDiscoveryURL": "https://issuer"});
    let claims = json!({"app": "web", "iss": "https://issuer", "aud": "shop", "exp": START + 60});
    let refused = Leader::new(&config).log_in(&jwt(1, &claims));
    assert_eq!(refused, Err(InvalidJwt::UnboundAudience.into()));
    let findings = review(&config).of_settings();
    assert!(matches!(&findings[..], [Finding::Blocks(why)] if why.contains("BoundAudiences")));
    assert_eq!(review(&with(config, "BoundAudiences", "shop")).of_settings(), []);
    assert_eq!(review(&json!({})).of_settings(), []);
}

#[test]
fn a_key_verifies_only_the_algorithm_that_it_names_and_a_migration_says_so() {
    let rsa = json!({"kty": "RSA", "e": "AQAB", "n": BASE64.encode([255; 256])});
    let text = jwt_with(&json!({"alg": "RS256"}), &json!({}), 1);
    let discovered = json!({"JWKSURL": null, "OIDCDiscoveryURL": "https://issuer"});
    for (own, config, is_tried, is_named) in [
        ("", json!({}), true, false),
        ("RS256", json!({}), true, true),
        ("PS256", json!({}), false, true),
        // Consul too accepts only RS256 here.
        ("RS256", discovered.clone(), true, false),
        ("RS512", discovered, false, true),
    ] {
        let keys = json!({"keys": [with(rsa.clone(), "alg", own)]});
        let set = key_set(keys.to_string().as_bytes()).unwrap();
        let signed = Jwt::parse(&text).unwrap().signed(Algorithm::Rs256, &set.keys);
        assert_eq!(signed.is_some(), is_tried, "{own}");
        let findings = review(&with(config, "JWTSupportedAlgs", Value::Null)).of_keys(&set);
        assert_eq!(!findings.is_empty(), is_named, "{own}: {findings:?}");
    }
}

#[test]
fn a_rule_whose_claim_is_no_longer_mapped_fails_the_login() {
    let mut leader = Leader::new(&json!({}));
    leader.write(&LoginWrite::CreateRule(rule("", "service", "a${value.nested}"))).unwrap();
    leader
        .write(&LoginWrite::PutMethod(method(&json!({"ClaimMappings": {"app": "app"}}))))
        .unwrap();
    let error = leader.log_in(&of_web(1)).unwrap_err().to_string();
    assert!(error.contains("${value.nested}"), "{error}");
}

#[test]
fn a_migration_names_what_works_only_under_consul() {
    let verdicts = |listed: Value, keys: Value| {
        let set = key_set(json!({"keys": keys}).to_string().as_bytes()).unwrap();
        let findings = review(&json!({"JWTSupportedAlgs": listed})).of_keys(&set);
        Vec::from_iter(findings.iter().map(|it| matches!(it, Finding::Blocks(_))))
    };
    let unusable = with(jwk(2), "crv", "P-521");
    assert!(verdicts(Value::Null, json!([jwk(1)])).is_empty());
    assert_eq!(verdicts(Value::Null, json!([jwk(1), unusable])), [false]);
    assert_eq!(verdicts(Value::Null, json!([unusable])), [true]);
    assert_eq!(verdicts(json!("ES256"), json!([jwk(1)])), [false]);
    assert_eq!(verdicts(json!("RS256"), json!([jwk(1)])), [true]);
    let of_rule =
        |name| review(&json!({})).of_rule(&json!({"BindType": "service", "BindName": name}));
    assert!(of_rule("${value.app}").is_none() && of_rule("${\"web\"}").is_some());
}

#[test]
fn keys_outlast_an_outage_of_their_issuer_for_an_hour() {
    let mut leader = Leader::new(&json!({}));
    leader.published = None;
    leader.pass(3_500);
    assert!((0..10).all(|_| leader.log_in(&of_web(1)).is_ok()) && leader.fetches == 2);
    let refused = leader.write(&LoginWrite::PutMethod(method(&json!({}))));
    assert_eq!(refused, Err(InvalidMethod::Keys("down".into()).into()));
    leader.pass(100);
    assert_eq!(leader.log_in(&of_web(1)), Err(Error::NoKeys("m".into())));
}

#[test]
fn strangers_cause_one_fetch_a_second_and_a_thousand_logins() {
    let mut leader = Leader::new(&json!({}));
    assert!((0..20).all(|_| leader.log_in(&of_web(9)).is_err()));
    assert_eq!((leader.fetches, leader.now.as_nanos() / SECOND), (21, 20));
    leader.now = Instant::from_nanos(30 * SECOND + MILLISECOND);
    let refusals: Vec<_> = (0..1_001).map(|_| leader.log_in("x").unwrap_err()).collect();
    assert_eq!(refusals[999..], [InvalidJwt::Malformed.into(), Error::Rate]);
    leader.pass(1);
    assert_eq!(leader.log_in(&"x".repeat(40_000)), Err(Error::LargeJwt(40_000)));
}

#[test]
fn every_rule_that_selects_an_identity_binds_and_a_claim_is_only_ever_a_name() {
    let mut leader = Leader::new(&json!({}));
    let role = Role {
        id: Uuid::from_u128(7),
        name: "team-7".into(),
        description: String::new(),
        grants: Default::default(),
    };
    leader.apply(AclChange::Create(Object::Role(role)));
    for rule in [
        rule("ops in list.groups", "role", "team-${value.nested}"),
        rule("ops in list.groups", "role", "absent"),
        rule("value.app matches `^W`", "service", "web"),
        rule(r#"value.nested == "7""#, "node", "n${value.nested}"),
        BindingRule {
            bind_variable: "${value.app}".into(),
            ..rule("7 in list.groups", "templated-policy", "builtin/service")
        },
    ] {
        leader.write(&LoginWrite::CreateRule(rule)).unwrap();
    }
    let claims = json!({"app": "Web", "a": {"b": 7}, "groups": ["ops", 7], "iat": START});
    let grants = leader.log_in(&jwt(1, &claims)).unwrap().grants;
    let expected = json!({
        "roles": [Uuid::from_u128(7)], "services": [{"ServiceName": "web"}], "nodes": [{"NodeName": "n7", "Datacenter": "dc1"}],
        "templates": [{"TemplateName": "builtin/service", "TemplateVariables": {"Name": "web"}}],
    });
    assert_eq!(json!(grants), expected);
    for app in ["*", "a.b", "${value.nested}", "a\" { policy = \"write\" }", "\u{212a}"] {
        let result = leader.log_in(&jwt(1, &json!({"app": app, "iat": START})));
        assert!(matches!(result, Err(Error::BoundName(..))), "{app}");
    }
    let unbound = leader.log_in(&jwt(1, &json!({"groups": "ops", "iat": START})));
    assert!(matches!(unbound, Err(Error::Denied(Denied::Permission(_)))), "{unbound:?}");
}

#[test]
fn invalid_methods_and_rules_are_refused_by_their_field() {
    let mut leader = Leader::new(&json!({}));
    for (config, named) in [
        (json!({"JWKSURL": null, "JWKS_URL": "https://a"}), "JWKS_URL"),
        (json!({"JWKSURL": "unix:///run/a:/keys"}), "JWKSURL"),
        (json!({"JWTValidationPubKeys": "pem"}), "exactly one"),
        (json!({"OIDCDiscoveryCACert": "pem"}), "OIDCDiscoveryCACert"),
        (json!({"jwksurl": "https://b"}), "twice"),
        (json!({"JWTSupportedAlgs": ["ES512"]}), "ES512"),
        (json!({"ClaimMappings": {"a": "x", "b": "x"}}), "two claims"),
    ] {
        let error = leader.write(&LoginWrite::PutMethod(method(&config))).unwrap_err().to_string();
        assert!(error.contains(named), "{error}");
    }
    for (rule, named) in [
        (rule("app == web", "service", "a"), "Selector"),
        (rule(" ", "service", "a"), "white space"),
        (rule("", "token", "a"), "BindType"),
        (rule("", "service", "${list.groups}"), "list.groups"),
        (rule("", "service", "${value.unmapped}"), "unmapped"),
        (rule("", "service", "${lower(value.app)}"), "lower"),
        (rule("", "service", "Web"), "no valid name"),
        (rule("", "templated-policy", "builtin/service"), "BindVars.Name"),
    ] {
        let error = leader.write(&LoginWrite::CreateRule(rule)).unwrap_err().to_string();
        assert!(error.contains(named), "{error}");
    }
    let moved =
        BindingRule { id: Uuid::from_u128(1_002), method: "other".into(), ..rule("", "role", "a") };
    assert_eq!(leader.write(&LoginWrite::UpdateRule(moved)), Err(InvalidRule::OtherMethod.into()));
}

#[test]
fn a_login_has_no_effect_if_its_method_or_its_rule_changes_before_it_in_the_log() {
    for change in [
        LoginWrite::PutMethod(method(&json!({"BoundIssuer": "i"}))),
        LoginWrite::DeleteMethod("m".into()),
        LoginWrite::DeleteRule(Uuid::from_u128(1_002)),
        LoginWrite::UpdateRule(BindingRule {
            id: Uuid::from_u128(1_002),
            ..rule("", "service", "db")
        }),
    ] {
        let mut leader = Leader::new(&json!({}));
        let issue = leader.decide(&login(&of_web(1))).unwrap();
        leader.write(&change).unwrap();
        assert_eq!(leader.apply(issue), Applied::Change(Ok(false)), "{change:?}");
        assert_eq!(leader.store.acls().all_tokens().count(), 1);
    }
}

#[test]
fn a_method_survives_a_snapshot_and_takes_its_rules_and_tokens_along_when_it_is_deleted() {
    let mut leader = Leader::new(&json!({}));
    let token = leader.log_in(&of_web(1)).unwrap();
    let (bytes, index) = (Snapshot::of(&leader.store).encode(), leader.store.index());
    let chunks = crate::store::Chunks::new(leader.store.clone());
    assert!(chunks.map(|it| it.encode()).eq([bytes.clone()]));
    leader.store = Snapshot::decode(&bytes).unwrap().store(index);
    assert_eq!(leader.store.acls().token(token.accessor).map(|row| &row.object), Some(&token));
    leader.write(&LoginWrite::DeleteMethod("M".into())).unwrap();
    let acls = leader.store.acls();
    assert_eq!((acls.logins.all_methods().count(), acls.logins.rules_of(None).count()), (0, 0));
    assert_eq!(acls.all_tokens().count(), 1);
    assert_eq!(acls.changed_after(index), (vec![token.accessor], false));
}

#[test]
fn a_discovery_document_must_be_the_issuers_own_and_keep_to_https() {
    let url = |issuer, named: &str, keys: &str| {
        key_set_url(issuer, json!({"issuer": named, "jwks_uri": keys}).to_string().as_bytes())
    };
    assert_eq!(url("https://a", "https://a", "https://b/k").as_deref(), Ok("https://b/k"));
    assert_eq!(
        url("https://a", "https://b", "https://b/k"),
        Err(FetchError::OtherIssuer("https://b".into()))
    );
    assert_eq!(
        url("https://a", "https://a", "http://a/k?key=secret"),
        Err(FetchError::Scheme("http://a/k".into()))
    );
    assert!(
        url("http://a", "http://a", "http://a/k").is_ok()
            && url("http://a", "http://a", "unix:///k:/").is_err()
    );
}

#[test]
fn a_leeway_goes_to_consul_as_a_number() {
    let fields = method(&json!({"clockskewleeway": "90s"})).consul_fields();
    let (_, config) = fields.iter().find(|(name, _)| *name == "Config").expect("a Config");
    assert_eq!(config["clockskewleeway"].as_u64(), Some(90 * SECOND));
}
