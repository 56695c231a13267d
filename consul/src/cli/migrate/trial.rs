//! Tries the reads of a client at Consul's servers, with the TLS settings of this host.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::timeout;
use uwasa_agent::go::errors::os_text;
use uwasa_consul_adapter::try_reads;
use uwasa_consul_core::agent::ConsulServer;
use uwasa_consul_core::api;
use uwasa_consul_core::rpc::Hello;

use super::Report;
use crate::cli::call::Call;
use crate::config::Config;
use crate::console::one_line;
use crate::rpc::consul::{open, untested};
use crate::{auto_encrypt, tls};

/// The status of a live member.
pub(super) const ALIVE: u8 = 1;
/// For all reads at one server.
const TIMEOUT: Duration = Duration::from_secs(30);

type Reads = Vec<(String, Option<api::Error>)>;

/// What an entry of `/v1/agent/members` says, if it is one of Consul's servers.
pub(super) fn consul_server(member: &Value) -> Option<ConsulServer> {
    let tags = member["Tags"].as_object()?.iter();
    ConsulServer::of(&tags.filter_map(|(name, value)| Some((&**name, value.as_str()?))).collect())
}

/// Whether a member is a live client of Consul. Newer ones lack the tag `acls`, and Uwasa's have neither tag.
fn is_consul_client(member: &Value) -> bool {
    let tags = &member["Tags"];
    member["Status"] == ALIVE
        && tags["role"] == "node"
        && ["acls", "segment"].iter().any(|name| tags[name].is_string())
}

fn target(member: &Value) -> Option<(&str, (SocketAddr, ConsulServer))> {
    let (ip, port) =
        (member["Addr"].as_str()?.parse().ok()?, member["Tags"]["port"].as_str()?.parse().ok()?);
    Some((member["Name"].as_str()?, (SocketAddr::new(ip, port), consul_server(member)?)))
}

impl Report {
    pub(super) fn try_servers(&mut self, call: &Call, config: &Config) {
        // Other steps report these failures.
        let members: Vec<Value> = call.api.get("/v1/agent/members", &[]).unwrap_or_default();
        let clients = members.iter().filter(|it| is_consul_client(it)).count();
        if config.server && clients > 0 {
            self.works.push(format!("with a warning: clients that still run Consul ({clients}) cannot use Uwasa's servers: move them first"));
        }
        if tls::Settings::read(config).is_err() {
            return;
        }
        let trials = members.iter().filter(|it| it["Status"] == ALIVE).filter_map(|member| {
            let ((name, server), mut own) = (target(member)?, Hello::default());
            // A flag of the agent may name the datacenter.
            (own.name, own.datacenter) = (config.node.clone(), member["Tags"]["dc"].as_str()?.to_owned());
            let reads = async move {
                let tls = auto_encrypt::settings_for_trial(config, server.0).await?;
                let opened = open(&tls, server, (&own, Ipv4Addr::UNSPECIFIED.into())).await?;
                tokio::select! {
                    error = opened.broken => Err(error),
                    reads = timeout(TIMEOUT, try_reads(&opened.adapter, name, call.api.token())) => Ok(reads?),
                }
            };
            Some(async move { (one_line(name), server, reads.await) })
        });
        for (name, (addr, server), reads) in call.api.runtime.block_on(join_all(trials)) {
            self.works.extend(untested(&name, server).map(|it| format!("with a warning: {it}")));
            self.reads(&format!("server {name} at {addr}"), reads);
        }
    }

    fn reads(&mut self, server: &str, reads: io::Result<Reads>) {
        let reads = match reads {
            Ok(reads) => reads,
            Err(error) => {
                let why = tls::refusal(&error).unwrap_or_else(|| os_text(&error));
                return self.block(format_args!("this host cannot call {server}: {why}"));
            }
        };
        let failed = reads.iter().filter_map(|(what, error)| {
            Some(format!("{what}: {}", one_line(&error.as_ref()?.to_string())))
        });
        match &failed.collect::<Vec<_>>()[..] {
            [] => self
                .works
                .push(format!("{} kinds of reads at {server}; no write was tried", reads.len())),
            failed => self.block(format_args!("reads fail at {server}\n{}", failed.join("\n"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_client_of_a_newer_consul_is_known_without_the_tag_acls() {
        let found = [
            (1, "node", "segment"),
            (1, "node", "acls"),
            (1, "node", "build"),
            (3, "node", "segment"),
            (1, "consul", "segment"),
        ]
        .map(|(status, role, tag)| json!({"Status": status, "Tags": {"role": role, tag: ""}}));
        assert_eq!(
            found.each_ref().map(super::is_consul_client),
            [true, true, false, false, false]
        );
    }
}
