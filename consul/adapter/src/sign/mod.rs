//! `AutoEncrypt.Sign`, the one call of a client without a certificate. Uwasa's servers take it in Consul's form.

mod fuzz;
pub mod x509;

use bytes::Bytes;
use rmpv::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::store::restore::consul::object::map;

use crate::answer::Answer;
use crate::connection::Transport;
use crate::error::Error;
use crate::wire::{self, Scanner};
pub use fuzz::fuzz_request;

/// Precedes a TLS handshake without a client certificate.
pub const FIRST_BYTE: u8 = 7;
const METHOD: &str = "AutoEncrypt.Sign";
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// Consul's reply repeats its `ca_file`, which may be a system's bundle.
const REPLY_BYTES_MAX: usize = 4 << 20;

/// What a client sends.
pub struct Request {
    /// Its agent token.
    pub token: Secret,
    /// In PEM.
    pub csr: String,
}

/// What it gets.
#[derive(Default, Debug)]
pub struct Signed {
    /// The certificate and its intermediates, in PEM.
    pub chain: String,
    /// The id of the CA.
    pub root: String,
    /// The server's `verify_server_hostname`, which the client takes over. `None`: the reply lacks that field.
    pub verifies_server_name: Option<bool>,
}

/// Makes the call.
///
/// # Errors
/// The server refuses it, or the connection breaks.
pub async fn call(
    transport: &mut dyn Transport,
    datacenter: &str,
    request: &Request,
) -> Result<Signed, Error> {
    send(transport, datacenter, request).await?;
    let (header, result) = read(transport, REPLY_BYTES_MAX).await?;
    let (error, mut signed) = (header.text("Error")?, Signed::default());
    if !error.is_empty() {
        return Err(Error::of_server(&error));
    }
    result.each("IssuedCert", &mut |it| signed.chain = it.text("CertPEM"))?;
    result.each("ConnectCARoots", &mut |it| signed.root = it.text("ActiveRootID"))?;
    signed.verifies_server_name =
        result.field("VerifyServerHostname").ok().and_then(|it| it.as_bool());
    Ok(signed)
}

async fn send(
    transport: &mut dyn Transport,
    datacenter: &str,
    request: &Request,
) -> std::io::Result<()> {
    let (token, csr) = (request.token.expose().into(), (*request.csr).into());
    let arguments = map([("Datacenter", datacenter.into()), ("Token", token), ("CSR", csr)]);
    write(transport, &map([("Seq", 1.into()), ("ServiceMethod", METHOD.into())]), &arguments).await
}

/// Reads the call and its sequence number.
///
/// # Errors
/// It is another call, malformed or too large.
pub async fn receive(transport: &mut dyn Transport) -> Result<(u64, Request), Error> {
    let (header, arguments) = read(transport, REQUEST_BYTES_MAX).await?;
    if header.text("ServiceMethod")? != METHOD {
        return Err(Error::malformed("it names another method"));
    }
    let request = Request { token: arguments.text("Token")?.into(), csr: arguments.text("CSR")? };
    Ok((header.number("Seq"), request))
}

/// Sends the result, or the text of an error.
///
/// # Errors
/// The connection breaks.
pub async fn reply(
    transport: &mut dyn Transport,
    number: u64,
    result: Result<&Signed, &str>,
) -> std::io::Result<()> {
    let error = result.err().unwrap_or_default().into();
    let header = map([("Seq", number.into()), ("ServiceMethod", METHOD.into()), ("Error", error)]);
    let fields = result.into_iter().flat_map(|Signed { chain, root, verifies_server_name }| {
        [
            ("IssuedCert", map([("CertPEM", (**chain).into())])),
            ("ConnectCARoots", map([("ActiveRootID", (**root).into())])),
            ("VerifyServerHostname", verifies_server_name.map_or(Value::Nil, Value::from)),
        ]
    });
    let body = map(fields);
    write(transport, &header, &body).await
}

async fn write(transport: &mut dyn Transport, header: &Value, body: &Value) -> std::io::Result<()> {
    let mut bytes = Vec::new();
    wire::encode(header, &mut bytes);
    wire::encode(body, &mut bytes);
    transport.write_all(&bytes).await?;
    transport.flush().await
}

async fn read(transport: &mut dyn Transport, limit: usize) -> Result<(Answer, Answer), Error> {
    let (mut bytes, mut scanner) = (Vec::with_capacity(2_048), Scanner::new(2));
    let mut limited = transport.take(limit as u64);
    while scanner.scan(&bytes)?.is_none() {
        if limited.read_buf(&mut bytes).await? == 0 {
            return Err(wire::cut_off());
        }
    }
    let header = wire::take(&mut &bytes[..])?.len();
    let mut body = Bytes::from(bytes);
    Ok((Answer::new(body.split_to(header))?, Answer::new(body)?))
}
