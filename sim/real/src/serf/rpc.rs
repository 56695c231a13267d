//! A client of Serf's RPC: msgpack objects on one TCP connection. docs/agent/rpc.md describes the protocol.

use std::io;

use rmpv::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use uwasa_sim_scenario::NodeIndex;

use crate::cluster::Cluster;

const PORT: u16 = 7_373;

pub(super) struct Connection {
    stream: TcpStream,
    received: Vec<u8>,
    last_seq: u64,
}

pub(super) fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::Map(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
}

/// Go's codec writes text and bytes alike, so a field of either kind is read as bytes.
pub(super) fn bytes<'a>(object: &'a Value, field: &str) -> &'a [u8] {
    object[field].as_slice().unwrap_or_default()
}

pub(super) fn text(object: &Value, field: &str) -> String {
    String::from_utf8_lossy(bytes(object, field)).into_owned()
}

impl Connection {
    pub(super) async fn open(cluster: &Cluster, host: NodeIndex) -> io::Result<Self> {
        let mut this =
            Self { stream: cluster.connect(host, PORT).await?, received: Vec::new(), last_seq: 0 };
        this.call("handshake", object([("Version", 1.into())])).await?;
        Ok(this)
    }

    /// A nil body is left out.
    pub(super) async fn send(&mut self, command: &str, body: Value) -> io::Result<()> {
        self.last_seq += 1;
        let mut bytes = Vec::new();
        for value in [object([("Command", command.into()), ("Seq", self.last_seq.into())]), body] {
            if !value.is_nil() {
                rmpv::encode::write_value(&mut bytes, &value)?;
            }
        }
        self.stream.write_all(&bytes).await
    }

    /// The next header or body. Cancelling it loses nothing.
    pub(super) async fn receive(&mut self) -> io::Result<Value> {
        loop {
            let mut rest = &self.received[..];
            match rmpv::decode::read_value(&mut rest) {
                Ok(value) => {
                    self.received.drain(..self.received.len() - rest.len());
                    return Ok(value);
                }
                Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                    return Err(error.into());
                }
                Err(_) if self.stream.read_buf(&mut self.received).await? == 0 => {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                Err(_) => {}
            }
        }
    }

    /// Sends a request, and waits for the header of its response. The agent's refusal is an error of the kind `Other`.
    pub(super) async fn call(&mut self, command: &str, body: Value) -> io::Result<()> {
        self.send(command, body).await?;
        let error = text(&self.receive().await?, "Error");
        if error.is_empty() { Ok(()) } else { Err(io::Error::other(error)) }
    }
}
