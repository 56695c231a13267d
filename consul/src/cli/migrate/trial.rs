//! Tries the reads of a client at Consul's servers, with the TLS files of this host.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::timeout;
use uwasa_agent::go::errors::os_text;
use uwasa_catalog::agent::ConsulServer;
use uwasa_catalog::api;
use uwasa_catalog::rpc::Hello;
use uwasa_consul_adapter::try_reads;

use super::Report;
use crate::cli::call::Call;
use crate::config::Config;
use crate::console::one_line;
use crate::rpc::consul::{open, untested};
use crate::tls;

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

fn target(member: &Value) -> Option<(&str, (SocketAddr, ConsulServer))> {
    let (ip, port) =
        (member["Addr"].as_str()?.parse().ok()?, member["Tags"]["port"].as_str()?.parse().ok()?);
    Some((member["Name"].as_str()?, (SocketAddr::new(ip, port), consul_server(member)?)))
}

impl Report {
    pub(super) fn try_servers(&mut self, call: &Call, config: &Config) {
        // Other steps report these failures.
        let Ok(tls) = tls::Settings::read(config) else { return };
        let members: Vec<Value> = call.api.get("/v1/agent/members", &[]).unwrap_or_default();
        let is_consul_client = |it: &&Value| {
            it["Status"] == ALIVE && it["Tags"]["role"] == "node" && it["Tags"]["acls"].is_string()
        };
        let clients = members.iter().filter(is_consul_client).count();
        if config.server && clients > 0 {
            self.works.push(format!("with a warning: clients that still run Consul ({clients}) cannot use Uwasa's servers: move them first"));
        }
        let trials = members.iter().filter(|it| it["Status"] == ALIVE).filter_map(|member| {
            let ((name, server), tls, mut own) = (target(member)?, &tls, Hello::default());
            // A flag of the agent may name the datacenter.
            (own.name, own.datacenter) = (config.node.clone(), member["Tags"]["dc"].as_str()?.to_owned());
            let reads = async move {
                let opened = open(tls, server, (&own, Ipv4Addr::UNSPECIFIED.into())).await?;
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
