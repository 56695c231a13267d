//! ACLs on real agents.

mod calls;
mod commands;
mod issuer;
mod lifecycle;
mod logins;
mod newer;
mod request_log;
mod tokens;
mod walk;

use serde_json::{Value, json};

use crate::support::agent::{Agent, Response};
use crate::support::cluster::Cluster;

/// The secret of the management token.
pub(super) const ROOT: &str = "root-secret";
pub(super) const NONE: Value = Value::Null;

/// Switches ACLs on with `deny`, for the next start.
pub(super) fn enable(agent: &mut Agent) {
    agent.token = ROOT;
    agent.config["acl"] =
        json!({"enabled": true, "default_policy": "deny", "tokens": {"agent": ROOT}});
    if agent.config["server"] == true {
        agent.config["acl"]["tokens"] = json!({"initial_management": ROOT});
    }
}

/// A running cluster under `deny`. `adjust` changes the configuration of each agent.
fn cluster(servers: usize, clients: usize, adjust: impl Fn(&mut Value)) -> Cluster {
    let mut cluster = Cluster::prepared(servers, clients);
    for agent in &mut cluster.agents {
        enable(agent);
        agent.config["performance"]["raft_multiplier"] = json!(if servers > 1 { 10 } else { 1 });
        adjust(&mut agent.config);
    }
    cluster.start();
    cluster.settled();
    cluster
}

pub(super) fn ok(response: &Response) -> Value {
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

pub(super) struct Token {
    pub(super) accessor: String,
    pub(super) secret: String,
}

impl Token {
    /// Creates one with a policy of its own.
    pub(super) fn new(agent: &Agent, name: &str, rules: &str) -> Self {
        ok(&agent.put("/v1/acl/policy", &json!({"Name": name, "Rules": rules})));
        Self::of(agent, &json!({"Policies": [{"Name": name}]}))
    }

    pub(super) fn of(agent: &Agent, body: &Value) -> Self {
        let token = ok(&agent.put("/v1/acl/token", body));
        let [accessor, secret] =
            ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap().to_owned());
        Self { accessor, secret }
    }

    pub(super) fn delete(&self, agent: &Agent) {
        ok(&agent.send("DELETE", &format!("/v1/acl/token/{}", self.accessor), &NONE));
    }

    pub(super) fn get(&self, agent: &Agent, target: &str) -> Response {
        agent.send_as(&self.secret, "GET", target, &NONE)
    }
}
