//! Opens a connection between agents, in plain TCP or with TLS, as the settings of both sides require.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::frame::{self, HANDSHAKE_TIMEOUT};
use crate::stream::Stream;
use crate::tls::{Peer, Settings, refused};

/// The first byte of a TLS handshake. A plain connection begins with the greeting, which has another one.
const TLS_HANDSHAKE: u8 = 0x16;

/// Connects to a server, with TLS if outgoing TLS is configured. `foreign` names its datacenter, if that is another one.
pub(crate) async fn connect(
    settings: &Settings,
    addr: SocketAddr,
    foreign: Option<String>,
) -> io::Result<(Box<dyn Stream>, Peer)> {
    connect_with(settings, addr, foreign, &[]).await
}

/// The same for one of Consul's servers in this datacenter.
pub(crate) async fn connect_to_consul(
    settings: &Settings,
    addr: SocketAddr,
) -> io::Result<(Box<dyn Stream>, Peer)> {
    connect_with(settings, addr, None, &[uwasa_consul_adapter::TLS_BYTE]).await
}

/// The same for a request of a certificate, to a server of either kind.
pub(crate) async fn connect_to_signer(
    settings: &Settings,
    addr: SocketAddr,
) -> io::Result<Box<dyn Stream>> {
    // A reload may have switched TLS off, and the request has a token.
    settings.outgoing.as_ref().ok_or_else(|| refused("TLS is off: restart the agent"))?;
    match connect_with(settings, addr, None, &[uwasa_consul_adapter::sign::FIRST_BYTE]).await {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied || is_not_tls(&error) => {
            Err(refused(
                "the server hangs up: it is at its rate limit, too old, or lacks auto_encrypt.allow_tls or cert_file",
            ))
        }
        result => Ok(result?.0),
    }
}

fn is_not_tls(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|it| it.downcast_ref()),
        Some(rustls::Error::InvalidMessage(_))
    )
}

async fn connect_with(
    settings: &Settings,
    addr: SocketAddr,
    foreign: Option<String>,
    before_tls: &[u8],
) -> io::Result<(Box<dyn Stream>, Peer)> {
    let mut stream = timeout(HANDSHAKE_TIMEOUT, TcpStream::connect(addr)).await??;
    frame::prepare(&stream)?;
    let outgoing =
        settings.outgoing_to(foreign.as_deref()).map_err(|error| refused(&error.to_string()))?;
    let Some(outgoing) = outgoing else {
        return Ok((Box::new(stream), Peer::rpc_server(None, foreign)));
    };
    stream.write_all(before_tls).await?;
    let connector = TlsConnector::from(outgoing);
    let stream =
        timeout(HANDSHAKE_TIMEOUT, connector.connect(ServerName::from(addr.ip()), stream)).await?;
    let hangs_up = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
    match stream {
        Ok(stream) => {
            let peer = Peer::rpc_server(Some(stream.get_ref().1), foreign);
            Ok((Box::new(stream), peer))
        }
        Err(error) if hangs_up.contains(&error.kind()) => {
            Err(refused("it hangs up when it is called by TLS: set cert_file and key_file there"))
        }
        Err(error) => Err(error),
    }
}

/// An accepted connection.
pub(super) struct Incoming {
    pub(super) stream: Box<dyn Stream>,
    pub(super) peer: Peer,
}

/// Peeks at the first byte of a connection.
pub(super) async fn first_byte(stream: &TcpStream) -> io::Result<u8> {
    frame::prepare(stream)?;
    let mut first = [0];
    if timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut first)).await?? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(first[0])
}

/// Accepts a connection. Its first byte tells TLS from plain TCP.
pub(super) async fn accept(
    settings: &Settings,
    mut stream: TcpStream,
    first: u8,
) -> io::Result<Incoming> {
    match &settings.incoming {
        Some(incoming) if first == TLS_HANDSHAKE => {
            let acceptor = TlsAcceptor::from(Arc::clone(incoming));
            let stream = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await??;
            let peer = Peer::rpc_client(Some(stream.get_ref().1));
            Ok(Incoming { stream: Box::new(stream), peer })
        }
        Some(_) if settings.verifies() => {
            let why =
                "this server takes TLS only: set verify_outgoing, ca_file, cert_file and key_file";
            frame::refuse(&mut stream, why).await;
            Err(refused(
                "it does not speak TLS, which verify_incoming asks for: set verify_outgoing there",
            ))
        }
        None if first == TLS_HANDSHAKE => Err(refused(
            "it speaks TLS, and this server has no certificate: set cert_file and key_file here",
        )),
        _ => Ok(Incoming { stream: Box::new(stream), peer: Peer::rpc_client(None) }),
    }
}
