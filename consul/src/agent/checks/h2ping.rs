//! H2PING checks: the server must answer an HTTP/2 ping.

use std::time::Duration;

use uwasa_consul_core::entry::PASSING;
use uwasa_consul_core::local::{Diagnosis, Outcome};

use super::{Tls, failed};
use crate::http_client::{self, DialError};
use crate::stream::Stream;
use crate::tls::TlsError;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("{0} (check the port and h2ping_use_tls)")]
    Http2(#[from] h2::Error),
    #[error("the server has closed the connection (check the port and h2ping_use_tls)")]
    Closed,
    #[error("no answer within {0:?}")]
    Timeout(Duration),
}

impl Error {
    fn diagnosis(&self) -> Diagnosis {
        match self {
            Self::Dial(error) => error.diagnosis(),
            Self::Tls(error) => error.diagnosis(),
            Self::Http2(_) | Self::Closed => Diagnosis::Other("HTTP/2 has failed"),
            Self::Timeout(_) => Diagnosis::Timeout,
        }
    }
}

pub(super) async fn run(address: &str, tls: Option<Tls<'_>>, limit: Duration) -> Outcome {
    let check = async {
        let stream = http_client::connect(address).await?;
        match tls {
            Some(tls) => ping(Box::new(tls.connect(address, &["h2"], stream).await?)).await,
            None => ping(Box::new(stream)).await,
        }
    };
    match tokio::time::timeout(limit, check).await.unwrap_or(Err(Error::Timeout(limit))) {
        Ok(()) => Outcome::new(PASSING, "HTTP2 ping was successful".to_owned()),
        Err(error) => failed(error.diagnosis(), format!("HTTP2 ping {address}: {error}")),
    }
}

async fn ping(stream: Box<dyn Stream>) -> Result<(), Error> {
    // Without its sender the connection would close.
    let (_sender, mut connection) = h2::client::handshake(stream).await?;
    let mut pings = connection.ping_pong().ok_or(Error::Closed)?;
    tokio::select! {
        biased;
        pong = pings.ping(h2::Ping::opaque()) => Ok(pong.map(drop)?),
        ended = &mut connection => Err(ended.map_or_else(Error::from, |()| Error::Closed)),
    }
}
