//! A UDP server whose answers come from the address that was asked, as clients demand (RFC 2181, section 4).

#[cfg(target_os = "linux")]
mod batched;
mod portable;

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;

/// Answers the datagrams of one thread or task. It runs within the runtime, and must not block.
pub trait Responder: Send + 'static {
    /// The name of its threads.
    const NAME: &str;
    /// The longest request. A longer one is dropped, or cut to one byte more.
    const BYTES_MAX: usize;

    /// The answer, if there is one now. `later` gives the means to send one afterwards.
    fn respond(
        &mut self,
        request: &[u8],
        peer: IpAddr,
        later: impl FnOnce() -> Reply,
    ) -> Option<Vec<u8>>;
}

/// The way back to a client.
pub struct Reply(Way);

enum Way {
    #[cfg(target_os = "linux")]
    Batched(Arc<UdpSocket>, batched::Route),
    Portable(Arc<tokio::net::UdpSocket>, SocketAddr),
}

impl Reply {
    /// Best effort, as on the network: a full queue takes no answer and holds up nobody.
    pub fn send(&self, answer: &[u8]) {
        match &self.0 {
            #[cfg(target_os = "linux")]
            Way::Batched(socket, route) => route.send(socket, answer),
            Way::Portable(socket, peer) => drop(crate::net::send_now(socket, answer, *peer)),
        }
    }
}

/// Answers datagrams from now on.
pub fn serve<R: Responder>(
    socket: UdpSocket,
    make: impl Fn() -> R + Send + 'static,
) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if uwasa_platform::uses_linux_paths() {
        return batched::serve(socket, make);
    }
    portable::serve(socket, make)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    struct Echo;

    impl Responder for Echo {
        const NAME: &str = "echo";
        const BYTES_MAX: usize = 8;

        fn respond(
            &mut self,
            request: &[u8],
            _: IpAddr,
            later: impl FnOnce() -> Reply,
        ) -> Option<Vec<u8>> {
            if request == b"later" {
                later().send(request);
            }
            (request == b"now").then(|| request.to_vec())
        }
    }

    #[tokio::test]
    async fn both_servers_answer_and_survive_long_datagrams() -> io::Result<()> {
        for (bind, is_portable) in [
            ("127.0.0.1:0", false),
            ("127.0.0.1:0", true),
            ("0.0.0.0:0", false),
            ("0.0.0.0:0", true),
        ] {
            let socket = UdpSocket::bind(bind)?;
            let client = tokio::net::UdpSocket::bind("127.0.0.1:0").await?;
            client.connect(("127.0.0.1", socket.local_addr()?.port())).await?;
            if is_portable {
                portable::serve(socket, || Echo)?;
            } else {
                serve(socket, || Echo)?;
            }
            for request in ["now", "later"] {
                client.send(&[0; 100]).await?;
                client.send(request.as_bytes()).await?;
                let mut answer = [0; 8];
                let length =
                    tokio::time::timeout(Duration::from_secs(60), client.recv(&mut answer))
                        .await??;
                assert_eq!(&answer[..length], request.as_bytes());
            }
        }
        Ok(())
    }
}
