//! What Consul's ACL API has gained after 1.8.

use serde_json::json;

use super::{NONE, Token, cluster, ok};

#[test]
fn the_read_only_policy_can_be_linked_at_once_and_shows_in_an_expanded_token() {
    const NAME: &str = "builtin/global-read-only";
    const TARGET: &str = "/v1/acl/policy/00000000-0000-0000-0000-000000000002";
    let cluster = cluster(1, 1, |_| {});
    let agent = &cluster.agents[1];
    let mut policy = agent.get(&format!("/v1/acl/policy/name/{NAME}"));
    ok(&agent.put("/v1/acl/role", &json!({"Name": "audit", "Policies": [{"Name": NAME}]})));
    let token = Token::of(agent, &json!({"Roles": [{"Name": "audit"}]}));
    let refused = agent.send_as(&token.secret, "PUT", "/v1/kv/a", &NONE);
    assert_eq!((token.get(agent, "/v1/kv/a").status, refused.status), (404, 403));
    assert_eq!(refused.header("X-Consul-Default-ACL-Policy"), Some("deny"));

    let target = format!("/v1/acl/token/{}?expanded=true", token.accessor);
    assert_eq!(agent.send_as("", "GET", &target, &NONE).status, 403);
    let expanded = ok(&token.get(agent, &target));
    assert_eq!(expanded["ExpandedPolicies"][0]["Rules"], policy["Rules"]);
    assert_eq!(expanded["ExpandedRoles"][0]["Name"], "audit");
    assert_eq!(
        ["SecretID", "AgentACLDefaultPolicy", "AgentACLDownPolicy", "ResolvedByAgent"]
            .map(|it| &expanded[it]),
        ["<hidden>", "deny", "extend-cache", cluster.agents[0].name()]
    );

    ok(&agent.put(TARGET, &policy));
    policy["Rules"] = json!(r#"acl = "write""#);
    assert_eq!(
        [agent.put(TARGET, &policy).status, agent.send("DELETE", TARGET, &NONE).status],
        [400; 2]
    );
}
