//! One connection to an HTTP server: requests as they stand, answers counted in bytes.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use uwasa_testkit::wait::poll_every;

use crate::failure::Failure;

/// How long an answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(120);
/// What is read at once.
const PIECE_BYTES: usize = 64 * 1024;
/// Between two attempts to connect.
const RETRY_EVERY: Duration = Duration::from_micros(500);
/// The header that says how long a body is.
const LENGTH: &[u8] = b"content-length:";

/// A connection that stays.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: BufReader<TcpStream>,
    address: SocketAddr,
    /// What has come of the answer.
    buffer: Vec<u8>,
    body: usize,
}

/// A request without what every client would add.
pub(crate) fn request(method: &str, target: &str, body: &[u8]) -> Vec<u8> {
    let length = match method {
        "GET" => String::new(),
        _ => format!("Content-Length: {}\r\n", body.len()),
    };
    [format!("{method} {target} HTTP/1.1\r\nHost: x\r\n{length}\r\n").as_bytes(), body].concat()
}

/// The same with an ACL token.
pub(crate) fn request_as(token: &str, method: &str, target: &str, body: &[u8]) -> Vec<u8> {
    let mut bytes = request(method, target, body);
    let at = find(&bytes, b"Host:").unwrap_or_default();
    bytes.splice(at..at, format!("X-Consul-Token: {token}\r\n").into_bytes());
    bytes
}

impl Connection {
    /// Connects; the server may still be starting.
    pub(crate) fn open(address: SocketAddr, within: Duration) -> Result<Self, Failure> {
        let what = || Failure::system(format!("connecting to {address}"));
        let stream =
            poll_every(RETRY_EVERY, within, || TcpStream::connect(address)).map_err(what())?;
        stream.set_nodelay(true).map_err(what())?;
        stream.set_read_timeout(Some(ANSWER_WITHIN)).map_err(what())?;
        let stream = BufReader::with_capacity(PIECE_BYTES, stream);
        Ok(Self { stream, address, buffer: Vec::new(), body: 0 })
    }

    /// Sends a request without waiting for its answer.
    pub(crate) fn send(&mut self, request: &[u8]) -> Result<(), Failure> {
        let what = Failure::system(format!("asking {}", self.address));
        self.stream.get_mut().write_all(request).map_err(what)
    }

    /// Sends a request and reads the answer; its status.
    pub(crate) fn ask(&mut self, request: &[u8]) -> Result<u16, Failure> {
        self.send(request)?;
        self.answer()
    }

    /// Sends a request that must succeed.
    pub(crate) fn does(&mut self, request: &[u8]) -> Result<(), Failure> {
        self.send(request)?;
        self.succeeds()
    }

    /// Reads the answer to a request that must succeed.
    pub(crate) fn succeeds(&mut self) -> Result<(), Failure> {
        match self.answer()? {
            200 => Ok(()),
            status => {
                let body = String::from_utf8_lossy(self.body()).trim().to_owned();
                Err(self.wrong(format!("status {status}: {body}")))
            }
        }
    }

    /// Reads an answer; its status.
    pub(crate) fn answer(&mut self) -> Result<u16, Failure> {
        self.buffer.clear();
        let head = loop {
            if let Some(at) = find(&self.buffer, b"\r\n\r\n") {
                break at + 4;
            }
            self.more()?;
        };
        self.body = head;
        // What this takes is taken from the server: nothing is copied.
        let said = &self.buffer[..head];
        let status = said.split(|byte| *byte == b' ').nth(1).and_then(number);
        let no_status = || self.wrong(format!("no status: {}", String::from_utf8_lossy(said)));
        let status = status.ok_or_else(no_status)?;
        let status = u16::try_from(status).map_err(|_| no_status())?;
        let length = said.split(|byte| *byte == b'\n').find_map(|line| {
            let (name, value) = line.split_at_checked(LENGTH.len())?;
            name.eq_ignore_ascii_case(LENGTH).then(|| number(value.trim_ascii()))?
        });
        match length {
            Some(length) => {
                while self.buffer.len() < head + length {
                    self.more()?;
                }
            }
            // In chunks; the last one is empty.
            None => {
                while !self.buffer.ends_with(b"\r\n0\r\n\r\n") {
                    self.more()?;
                }
            }
        }
        Ok(status)
    }

    /// The body of the last answer.
    pub(crate) fn body(&self) -> &[u8] {
        &self.buffer[self.body..]
    }

    /// A header of the last answer; its name in small letters.
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        let head = String::from_utf8_lossy(&self.buffer[..self.body]).to_ascii_lowercase();
        let line = head.split("\r\n").find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        line.map(str::to_owned)
    }

    fn wrong(&self, what: String) -> Failure {
        Failure::Answer { agent: self.address.to_string(), what }
    }

    fn more(&mut self) -> Result<(), Failure> {
        let what = |error| Failure::system(format!("an answer of {}", self.address))(error);
        let piece = self.stream.fill_buf().map_err(what)?;
        if piece.is_empty() {
            return Err(what(io::ErrorKind::UnexpectedEof.into()));
        }
        self.buffer.extend_from_slice(piece);
        let count = piece.len();
        self.stream.consume(count);
        Ok(())
    }
}

fn number(digits: &[u8]) -> Option<usize> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

fn find(bytes: &[u8], mark: &[u8]) -> Option<usize> {
    bytes.windows(mark.len()).position(|window| window == mark)
}
