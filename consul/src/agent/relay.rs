//! Asks a server to act in its gossip pools: a client asks a server of its datacenter, and that one a server of another.
//!
//! The server port may have no TLS, and these calls carry gossip keys and remote commands. So each hop is encrypted with the
//! key of the pool that both ends are in, and only a holder of that key is served.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uwasa_consul_core::acl::{Resource, Right, Secret};
use uwasa_consul_core::agent::ClusterError;
use uwasa_consul_core::agent::keyring::KeyOp;
use uwasa_consul_core::http::Event;
use uwasa_consul_core::rpc::{GossipCall, RpcRequest, RpcResponse};
use uwasa_core::rng::Rng;
use uwasa_core::wire::seal::Sealer;

use super::RunningAgent;
use crate::rng;

/// Associated data, so that no gossip packet passes for a call, and no call for a response.
const CALL: &[u8] = b"uwasa gossip call to ";
const RESPONSE: &[u8] = b"uwasa gossip response to ";
/// The encryption version without padding.
const VERSION: u8 = 1;

/// What the server does. The serde names are the wire format.
#[derive(Serialize, Deserialize)]
pub(crate) enum Call {
    /// Broadcasts a user event in its LAN pool.
    Fire { name: String, payload: Bytes },
    /// Runs a keyring operation in all pools of all datacenters.
    Keyring(KeyOp),
    /// Runs one in its LAN pool.
    LanKeys(KeyOp),
    /// Reads the coordinates of the WAN pool.
    Coordinates,
}

/// The prefix of a user event's name in gossip.
pub(super) const EVENT_PREFIX: &str = "consul:event:";

impl Call {
    /// The right that it needs; `None` if it is public.
    pub(crate) fn need(&self) -> Option<Right<'_>> {
        Some(match self {
            // Other names are no user events, and may be Serf's own. An agent of an earlier release does not reserve the claim's.
            Self::Fire { name, .. } => name
                .strip_prefix(EVENT_PREFIX)
                .filter(|name| *name != Event::CLAIM)
                .map_or(Resource::Acl.write(""), |name| Resource::Event.write(name)),
            Self::Keyring(KeyOp::List) | Self::LanKeys(KeyOp::List) => Resource::Keyring.read(""),
            Self::Keyring(_) | Self::LanKeys(_) => Resource::Keyring.write(""),
            Self::Coordinates => return None,
        })
    }
}

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(
        "the call cannot be decrypted: both agents need the same gossip key, see keyring -list -local-only"
    )]
    Key,
    #[error("gossip has stopped")]
    Stopped,
    #[error("the call cannot be decoded: {0}")]
    Encoding(#[from] serde_json::Error),
}

impl RelayError {
    pub(crate) fn lacks_server(&self) -> bool {
        matches!(self, Self::Cluster(error) if error.lacks_server())
    }
}

/// The two ends of one hop.
#[derive(Clone, Copy)]
pub(crate) struct Hop<'a> {
    pub(crate) agent: &'a RunningAgent,
    /// They are servers of two datacenters.
    pub(crate) is_wan: bool,
}

impl Hop<'_> {
    /// Read for each message, because the call may have changed the keys.
    async fn sealer(self) -> Result<Sealer, RelayError> {
        let gossip = &self.agent.gossip;
        let pool = if self.is_wan {
            gossip.wan().ok_or(ClusterError::NoPath)?
        } else {
            gossip.lan.clone()
        };
        Ok(Sealer::new(&pool.keyring().await.ok_or(RelayError::Stopped)?))
    }

    async fn seal(self, aad: [&[u8]; 2], value: &impl Serialize) -> Result<Bytes, RelayError> {
        let (sealer, plain) = (self.sealer().await?, serde_json::to_vec(value)?);
        if !sealer.is_enabled() {
            return Ok(plain.into());
        }
        let mut sealed = Vec::new();
        sealer.seal(VERSION, &mut Rng::from_seed(rng::bytes()), aad, &plain, &mut sealed);
        Ok(sealed.into())
    }

    async fn open<T: DeserializeOwned>(
        self,
        aad: [&[u8]; 2],
        sealed: &[u8],
    ) -> Result<T, RelayError> {
        let (sealer, mut plain) = (self.sealer().await?, Vec::new());
        if sealer.is_enabled() {
            sealer.open(sealed, aad, &mut plain).map_err(|_| RelayError::Key)?;
        } else if sealed.first() == Some(&VERSION) {
            return Err(RelayError::Key);
        }
        Ok(serde_json::from_slice(if sealer.is_enabled() { &plain } else { sealed })?)
    }

    /// Decrypts a call that has arrived.
    ///
    /// # Errors
    /// Its sender has another key.
    pub(crate) async fn receive(self, call: &GossipCall) -> Result<Call, RelayError> {
        self.open([CALL, call.datacenter.as_bytes()], &call.payload).await
    }

    /// Encrypts its result.
    ///
    /// # Errors
    /// The pool has stopped.
    pub(crate) async fn respond(
        self,
        call: &GossipCall,
        result: &impl Serialize,
    ) -> Result<Bytes, RelayError> {
        self.seal([RESPONSE, &call.payload], result).await
    }
}

/// Has a server of this datacenter make a call. On a server, it is another datacenter; on a client, an empty name means the
/// own.
///
/// # Errors
/// No server there has carried it out, or its outcome is unknown.
pub(crate) async fn send<T: DeserializeOwned>(
    agent: &RunningAgent,
    datacenter: &str,
    call: &Call,
    token: &Secret,
) -> Result<T, RelayError> {
    let hop = Hop { agent, is_wan: agent.config.server };
    let payload = hop.seal([CALL, datacenter.as_bytes()], call).await?;
    let request = GossipCall::new(datacenter, !matches!(call, Call::Fire { .. }), payload.clone());
    let response = agent
        .driver
        .submit(RpcRequest::with_token(RpcRequest::Gossip(request), token))
        .await?
        .render();
    if let RpcResponse::Gossip(sealed) = response {
        return hop.open([RESPONSE, &payload], &sealed).await;
    }
    Err(ClusterError::of_response(response).into())
}
