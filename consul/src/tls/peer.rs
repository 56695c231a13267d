//! The authenticated identity of a connection's peer. It is kept to verify the connection again after a reload.

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CommonState, ProtocolVersion};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// A client of the HTTPS port.
    HttpsClient,
    /// A client of the server port.
    RpcClient,
    /// A client of the server port that is itself a server.
    RaftPeer,
    /// A server that this agent has dialled.
    RpcServer,
}

/// The result of a TLS handshake.
#[derive(Clone, Debug)]
pub(super) struct Handshake {
    /// Empty if the peer presented no certificate.
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) is_tls13: bool,
    /// A reload verifies the chain as of this time: an expiry closes no connection, with or without a reload.
    pub(super) at: UnixTime,
}

/// The other end of a connection. The constructors take the TLS state of the connection; `None` if it is plain.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(super) role: Role,
    pub(super) handshake: Option<Handshake>,
    /// The datacenter of a dialled server, if it is another one.
    pub(super) foreign: Option<String>,
}

impl Peer {
    fn new(role: Role, connection: Option<&CommonState>) -> Self {
        let handshake = connection.map(|connection| Handshake {
            chain: connection.peer_certificates().unwrap_or_default().to_vec(),
            is_tls13: connection.protocol_version() == Some(ProtocolVersion::TLSv1_3),
            at: UnixTime::now(),
        });
        Self { role, handshake, foreign: None }
    }

    pub(crate) fn https_client(connection: &CommonState) -> Self {
        Self::new(Role::HttpsClient, Some(connection))
    }

    pub(crate) fn rpc_client(connection: Option<&CommonState>) -> Self {
        Self::new(Role::RpcClient, connection)
    }

    pub(crate) fn rpc_server(connection: Option<&CommonState>, foreign: Option<String>) -> Self {
        Self { foreign, ..Self::new(Role::RpcServer, connection) }
    }

    /// The same client of the server port, once it has introduced itself as a server.
    pub(crate) fn as_server(&self) -> Self {
        Self { role: Role::RaftPeer, ..self.clone() }
    }
}
