//! Rules without a selector, for issuers that sign for everybody.

use super::*;

fn create_open_rule(leader: &mut Leader) -> Result<(), Error> {
    leader.write(&LoginWrite::CreateRule(rule("", "service", "deploy")))
}

#[test]
fn a_rule_without_a_selector_is_refused_only_for_a_shared_issuer() {
    const GITHUB: &str = "https://token.actions.githubusercontent.com";
    for (config, is_shared) in [
        (json!({"BoundIssuer": "https://gitlab.com"}), true),
        (json!({"BoundIssuer": "gitlab.com"}), true),
        (json!({"JWKSURL": "https://GitLab.com/oauth/discovery/keys"}), true),
        (json!({"JWKSURL": "", "OIDCDiscoveryURL": format!("{GITHUB}/")}), true),
        (
            json!({"JWKSURL": format!("{GITHUB}/.well-known/jwks"), "BoundIssuer": format!("{GITHUB}/shop")}),
            false,
        ),
        (json!({"JWKSURL": "https://gitlab.com.example/keys"}), false),
        (json!({"BoundIssuer": "https://gitlab.example.com"}), false),
    ] {
        let created = create_open_rule(&mut Leader::new(&config));
        let is_refused = matches!(created, Err(Error::Rule(InvalidRule::SharedIssuer(_))));
        assert_eq!((is_refused, created.is_ok()), (is_shared, !is_shared), "{config}");
        let finding = review(&config).of_rule(&json!({"BindType": "role", "BindName": "deploy"}));
        assert_eq!(matches!(finding, Some(Finding::Blocks(_))), is_shared, "{config}");
    }
}

#[test]
fn an_existing_rule_without_a_selector_gives_nothing_to_a_jwt_of_a_shared_issuer() {
    let mut leader = Leader::new(&json!({}));
    create_open_rule(&mut leader).unwrap();
    let services = |leader: &mut Leader, issuer: &str, app: Value| {
        let token = leader.log_in(&jwt(1, &json!({"iss": issuer, "app": app, "iat": START})));
        token.map(|it| it.grants.services.len()).map_err(|error| error.to_string())
    };
    assert_eq!(services(&mut leader, "https://nomad.example", Value::Null), Ok(1));
    // The method first names no issuer, and then the shared one.
    for config in [json!({}), json!({"BoundIssuer": "https://gitlab.com"})] {
        leader.write(&LoginWrite::PutMethod(method(&config))).unwrap();
        let refusal = services(&mut leader, "https://gitlab.com", Value::Null).unwrap_err();
        assert!(refusal.contains("gitlab.com signs JWTs for all its users"), "{refusal}");
        assert_eq!(services(&mut leader, "https://gitlab.com", json!("web")), Ok(1));
    }
}
