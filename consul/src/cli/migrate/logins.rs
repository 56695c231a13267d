//! Whether the logins that work under Consul will work after the move.

use serde_json::Value;
use uwasa_consul_core::jwt;
use uwasa_consul_core::login::{Finding, Review};

use super::Report;
use crate::cli::call::Call;
use crate::cli::error::{CliError, Context as _, QUERYING};
use crate::console::one_line;
use crate::issuer;

/// Reviews the settings, the keys and the binding rules of a method of type `jwt`. It fetches the keys as a leader would.
fn review(call: &Call, name: &str) -> Result<Vec<Finding>, CliError> {
    let method: Value =
        call.api.get(&format!("/v1/acl/auth-method/{name}"), &[]).context(QUERYING)?;
    let review = match Review::new(&method["Config"]) {
        Ok(review) => review,
        Err(why) => return Ok(vec![Finding::Blocks(why)]),
    };
    let mut findings = review.of_settings();
    findings.extend(match call.api.runtime.block_on(issuer::load(review.source())) {
        Ok(keys) => review.of_keys(&keys),
        Err(why) => vec![Finding::Blocks(format!(
            "its keys cannot be loaded from this host: {why}. If only the servers reach the issuer, run this check on one, with its proxy variables"
        ))],
    });
    let rules: Vec<Value> =
        call.api.get("/v1/acl/binding-rules", &[("authmethod", name)]).context(QUERYING)?;
    findings.extend(rules.iter().filter_map(|rule| review.of_rule(rule)));
    Ok(findings)
}

impl Report {
    /// `saved`: how many auth methods the backup has. Consul 1.8.7 saves only its first one, and its backup shows no trace of a
    /// later one without rules.
    pub(super) fn auth_methods(&mut self, call: &Call, saved: usize) -> Result<(), CliError> {
        let methods: Vec<Value> = call.api.get("/v1/acl/auth-methods", &[]).context(QUERYING)?;
        for (at, method) in methods.iter().enumerate() {
            let (name, is_supported) = (&method["Name"], method["Type"] == jwt::TYPE);
            if at >= saved {
                let remedy = if is_supported {
                    "create it again after the restore"
                } else {
                    "its type is not supported"
                };
                self.block(format_args!("Consul's backup lacks auth method {name}: {remedy}"));
            }
            if !is_supported {
                continue;
            }
            for finding in review(call, name.as_str().unwrap_or_default())? {
                match finding {
                    Finding::Blocks(why) => {
                        self.block(format_args!("auth method {name}: {}", one_line(&why)))
                    }
                    Finding::Warns(why) => self
                        .works
                        .push(format!("with a warning: auth method {name}: {}", one_line(&why))),
                }
            }
        }
        Ok(())
    }
}
