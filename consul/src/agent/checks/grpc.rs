//! gRPC checks: one call of `grpc.health.v1.Health/Check` over HTTP/2. Its two messages have one field each.

use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http2;
use hyper::header::HeaderMap;
use hyper_util::rt::{TokioExecutor, TokioIo};
use uwasa_agent::task;
use uwasa_consul_core::entry::PASSING;
use uwasa_consul_core::http::target::decode;
use uwasa_consul_core::local::{Diagnosis, Outcome};

use super::{Tls, USER_AGENT, failed};
use crate::http_client::{self, DialError};
use crate::stream::Stream;
use crate::tls::TlsError;

/// Largest response that is read.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// `HealthCheckResponse.ServingStatus`.
const STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
const SERVING: u64 = 1;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("invalid address: {0}")]
    Address(#[from] hyper::http::Error),
    #[error("{} (check the port and grpc_use_tls)", http_client::describe(.0))]
    Http2(#[from] hyper::Error),
    #[error("the response is not that of a gRPC health service (HTTP status {0})")]
    NotGrpc(u16),
    #[error("rpc error: code = {code} desc = {message}")]
    Rpc { code: String, message: String },
    #[error("serving status: {0}")]
    NotServing(&'static str),
    #[error("no answer within {0:?}")]
    Timeout(Duration),
}

impl Error {
    fn diagnosis(&self) -> Diagnosis {
        match self {
            Self::Dial(error) => error.diagnosis(),
            Self::Tls(error) => error.diagnosis(),
            Self::Address(_) => Diagnosis::Other("the address is invalid"),
            Self::Http2(_) => Diagnosis::Other("HTTP/2 has failed"),
            Self::NotGrpc(_) => Diagnosis::Other("the target is no gRPC health service"),
            Self::Rpc { .. } => Diagnosis::Other("the gRPC call has returned an error"),
            Self::NotServing(status) => Diagnosis::Other(status),
            Self::Timeout(_) => Diagnosis::Timeout,
        }
    }
}

/// `target` is `host:port` for the whole server, or `host:port/service`.
pub(super) async fn run(target: &str, tls: Option<Tls<'_>>, limit: Duration) -> Outcome {
    let checked = tokio::time::timeout(limit, check(target, tls)).await;
    match checked.unwrap_or(Err(Error::Timeout(limit))) {
        Ok(()) => Outcome::new(PASSING, format!("gRPC check {target}: success")),
        Err(error) => failed(error.diagnosis(), format!("gRPC check {target}: {error}")),
    }
}

async fn check(target: &str, tls: Option<Tls<'_>>) -> Result<(), Error> {
    let (address, service) = target.split_once('/').unwrap_or((target, ""));
    let stream = http_client::connect(address).await?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    let host = if address.starts_with(':') { "localhost" } else { "" };
    let request =
        hyper::Request::post(format!("{scheme}://{host}{address}/grpc.health.v1.Health/Check"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("user-agent", USER_AGENT)
            .body(Full::new(encode(service)))?;
    match tls {
        Some(tls) => call(Box::new(tls.connect(address, &["h2"], stream).await?), request).await,
        None => call(Box::new(stream), request).await,
    }
}

async fn call(stream: Box<dyn Stream>, request: hyper::Request<Full<Bytes>>) -> Result<(), Error> {
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    // It ends with `sender`, and its errors show in the response.
    task::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let not_grpc = || Error::NotGrpc(head.status.as_u16());
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(|_| not_grpc())?;
    // A failed call may have its status in the headers, and no trailers.
    rpc_status(body.trailers().unwrap_or(&head.headers)).ok_or_else(not_grpc)??;
    match serving_status(&body.to_bytes()).ok_or_else(not_grpc)? {
        SERVING => Ok(()),
        other => {
            let name = usize::try_from(other).ok().and_then(|at| STATUSES.get(at));
            Err(Error::NotServing(name.unwrap_or(&STATUSES[0])))
        }
    }
}

fn rpc_status(headers: &HeaderMap) -> Option<Result<(), Error>> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let code = match text("grpc-status")? {
        "0" => return Some(Ok(())),
        "5" => "NotFound",
        "7" => "PermissionDenied",
        "12" => "Unimplemented",
        "14" => "Unavailable",
        "16" => "Unauthenticated",
        other => other,
    };
    let message = decode(text("grpc-message").unwrap_or_default());
    let message = String::from_utf8_lossy(&message).into_owned();
    Some(Err(Error::Rpc { code: code.to_owned(), message }))
}

/// A framed `HealthCheckRequest { string service = 1; }`.
fn encode(service: &str) -> Bytes {
    let (mut message, mut length) = (vec![0x0a], service.len());
    while length >= 0x80 {
        message.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    message.push(length.to_le_bytes()[0]);
    message.extend(service.as_bytes());
    let mut frame = vec![0];
    frame.put_uint(message.len() as u64, 4);
    frame.extend(message);
    frame.into()
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(10).position(|byte| *byte < 0x80)?;
    let digits = bytes.split_off(..=last)?;
    Some(digits.iter().rev().fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
}

/// The field of a framed `HealthCheckResponse { ServingStatus status = 1; }`. Unknown fields are skipped.
fn serving_status(frame: &[u8]) -> Option<u64> {
    let ([0, length @ ..], rest) = frame.split_first_chunk::<5>()? else { return None };
    let mut message = rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
    let mut status = 0;
    while !message.is_empty() {
        let key = varint(&mut message)?;
        let skipped = match key & 7 {
            0 => {
                let value = varint(&mut message)?;
                status = if key >> 3 == 1 { value } else { status };
                0
            }
            1 => 8,
            2 => usize::try_from(varint(&mut message)?).ok()?,
            5 => 4,
            _ => return None,
        };
        message = message.get(skipped..)?;
    }
    Some(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_service_name_has_a_length_of_two_bytes() {
        assert_eq!(&encode("ab")[..], b"\0\0\0\0\x04\x0a\x02ab");
        assert_eq!(encode(&"x".repeat(300))[..8], *b"\0\0\0\x01\x2f\x0a\xac\x02");
    }

    #[test]
    fn the_status_is_found_among_unknown_fields_and_not_in_garbage() {
        assert_eq!(serving_status(b"\0\0\0\0\0"), Some(0));
        assert_eq!(serving_status(b"\0\0\0\0\x08\x12\x02\x08\x02\x08\x01\x18\x03"), Some(SERVING));
        for garbage in [&b""[..], b"\0\0\0\0\x02\x08", b"\x01\0\0\0\x02\x08\x01", b"<html>"] {
            assert_eq!(serving_status(garbage), None, "{garbage:?}");
        }
    }
}
