//! The gossip tags of the agents. They make a member as heavy as a real one; simulated agents read roles and ids from the hosts.

use uuid::Builder;
use uwasa_consul_core::agent::VERSION;
use uwasa_consul_core::agent::pools::{self, Announcement, ServerAnnouncement};
use uwasa_core::tags::Tags;
use uwasa_sim_scenario::{NodeIndex, Servers};
use xxhash_rust::xxh3::xxh3_128;

use super::host::Host;

/// As long as a real release number. That one would change trace hashes and users' snapshot files with every release.
const RELEASE: &str = "0.0.0";
/// The default ports of `consul`.
const SERVER_PORT: u16 = 8_300;
const WAN_PORT: u16 = 8_302;

/// The tags of the next agent on this host; `None`: it runs no agent.
pub(super) fn of(hosts: &[Host], host: NodeIndex, plan: &Servers) -> Option<Tags> {
    let it = hosts.get(host as usize)?;
    let datacenter = &it.context.datacenter;
    // A real id is random, so it hardly compresses. Each renewal gets another, or a tag that came back would hide a change of role.
    let bits = xxh3_128(format!("{datacenter} {host} {}", it.renewals).as_bytes());
    let node_id = Builder::from_random_bytes(bits.to_be_bytes()).into_uuid().to_string();
    let server = it.is_server.then(|| ServerAnnouncement {
        bootstrap_expect: it.overrides.bootstrap_expect.unwrap_or(plan.bootstrap_expect) as usize,
        port: SERVER_PORT,
        wan_port: WAN_PORT,
        wan_address: None,
    });
    Some(pools::tags(&Announcement {
        datacenter,
        node_id: &node_id,
        version: VERSION,
        release: RELEASE,
        server,
    }))
}
