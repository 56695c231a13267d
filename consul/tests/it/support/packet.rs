//! DNS queries, and a decoder for responses that is independent of the agent's.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Ipv6Addr, TcpStream, UdpSocket};
use std::time::Duration;

use serde_json::{Value, json};
use uwasa_testkit::wait::DEADLINE;

const PORT: u16 = 8600;

/// Sends a query, and returns the response.
pub(crate) fn exchange(ip: Ipv4Addr, query: &[u8], by_tcp: bool) -> std::io::Result<Vec<u8>> {
    if by_tcp {
        let mut stream = TcpStream::connect((ip, PORT))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.write_all(
            &[&u16::try_from(query.len()).expect("it is short").to_be_bytes(), query].concat(),
        )?;
        let mut length = [0; 2];
        stream.read_exact(&mut length)?;
        let mut answer = vec![0; usize::from(u16::from_be_bytes(length))];
        stream.read_exact(&mut answer)?;
        return Ok(answer);
    }
    let from = if ip.is_loopback() { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    let socket = UdpSocket::bind((from, 0))?;
    socket.set_read_timeout(Some(Duration::from_secs(10)))?;
    socket.send_to(query, (ip, PORT))?;
    let mut answer = vec![0; 65_535];
    let length = socket.recv(&mut answer)?;
    answer.truncate(length);
    Ok(answer)
}

pub(crate) fn labels(name: &str) -> Vec<u8> {
    let mut out = Vec::new();
    for label in name.split('.').filter(|label| !label.is_empty()) {
        out.push(u8::try_from(label.len()).expect("a short label"));
        out.extend(label.as_bytes());
    }
    out.push(0);
    out
}

/// Encodes a query for a record type.
pub(crate) fn question(name: &str, kind: u16) -> Vec<u8> {
    let head = [0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    [&head, &*labels(name), &kind.to_be_bytes(), &[0, 1]].concat()
}

fn kind(number: u16) -> String {
    let known = [
        (1, "A"),
        (2, "NS"),
        (5, "CNAME"),
        (6, "SOA"),
        (12, "PTR"),
        (15, "MX"),
        (16, "TXT"),
        (28, "AAAA"),
        (33, "SRV"),
        (35, "NAPTR"),
        (41, "OPT"),
        (65, "HTTPS"),
        (252, "AXFR"),
        (255, "ANY"),
        (257, "CAA"),
    ];
    known
        .iter()
        .find(|(known, _)| *known == number)
        .map_or_else(|| number.to_string(), |(_, name)| (*name).to_owned())
}

fn class(number: u16) -> String {
    if number == 1 { "IN".to_owned() } else { number.to_string() }
}

struct Packet<'a>(&'a [u8]);

impl Packet<'_> {
    fn u16(&self, at: usize) -> u16 {
        u16::from_be_bytes([self.0[at], self.0[at + 1]])
    }

    fn u32(&self, at: usize) -> u32 {
        u32::from(self.u16(at)) << 16 | u32::from(self.u16(at + 2))
    }

    /// Returns the name at an offset, and the offset after it.
    fn name(&self, mut at: usize) -> (String, usize) {
        let (mut name, mut end) = (String::new(), None);
        loop {
            match self.0[at] {
                0 => break,
                mark @ 192.. => {
                    end = end.or(Some(at + 2));
                    at = usize::from(mark & 63) << 8 | usize::from(self.0[at + 1]);
                }
                length => {
                    let start = at + 1;
                    at = start + usize::from(length);
                    name += &String::from_utf8_lossy(&self.0[start..at]);
                    name.push('.');
                }
            }
        }
        let name = if name.is_empty() { ".".to_owned() } else { name };
        (name, end.unwrap_or(at + 1))
    }

    fn data(&self, kind: &str, at: usize, size: usize) -> String {
        let raw = &self.0[at..at + size];
        match kind {
            "A" => Ipv4Addr::from(<[u8; 4]>::try_from(raw).expect("four bytes")).to_string(),
            "AAAA" => Ipv6Addr::from(<[u8; 16]>::try_from(raw).expect("sixteen bytes")).to_string(),
            "NS" | "CNAME" | "PTR" => self.name(at).0,
            "SRV" => format!(
                "{} {} {} {}",
                self.u16(at),
                self.u16(at + 2),
                self.u16(at + 4),
                self.name(at + 6).0
            ),
            "SOA" => {
                let (server, next) = self.name(at);
                let (mail, next) = self.name(next);
                // The serial is a timestamp, so it is not compared.
                let numbers: Vec<String> =
                    (1..5).map(|number| self.u32(next + 4 * number).to_string()).collect();
                format!("{server} {mail} <serial> {}", numbers.join(" "))
            }
            "TXT" => {
                let (mut texts, mut rest) = (Vec::new(), raw);
                while let [length, after @ ..] = rest {
                    let (text, after) = after.split_at(usize::from(*length));
                    texts.push(format!("\"{}\"", String::from_utf8_lossy(text)));
                    rest = after;
                }
                texts.join(" ")
            }
            _ => raw.iter().map(|byte| format!("{byte:02x}")).collect(),
        }
    }

    fn decode(&self) -> Value {
        let flags = self.u16(2);
        let bit = |at: u16| flags >> at & 1;
        let codes = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];
        let code = codes
            .get(usize::from(flags & 15))
            .map_or_else(|| (flags & 15).to_string(), |code| (*code).to_owned());
        let mut out = json!({
            "size": self.0.len(), "id": self.u16(0), "qr": bit(15), "opcode": flags >> 11 & 15, "aa": bit(10), "tc": bit(9),
            "rd": bit(8), "ra": bit(7), "z": bit(6), "ad": bit(5), "cd": bit(4), "rcode": code,
        });
        let mut at = 12;
        let mut questions = Vec::new();
        for _ in 0..self.u16(4) {
            let (name, next) = self.name(at);
            questions.push(format!(
                "{name} {} {}",
                class(self.u16(next + 2)),
                kind(self.u16(next))
            ));
            at = next + 4;
        }
        out["question"] = json!(questions);
        for (section, count) in [("answer", 6), ("authority", 8), ("additional", 10)] {
            let mut records = Vec::new();
            for _ in 0..self.u16(count) {
                let (owner, next) = self.name(at);
                let (kind, size) = (kind(self.u16(next)), usize::from(self.u16(next + 8)));
                let data = self.data(&kind, next + 10, size);
                records.push(if kind == "OPT" {
                    json!({"type": "OPT", "udp_size": self.u16(next + 2), "flags": self.u32(next + 4) & 0xffff, "options": data})
                } else {
                    json!({"name": owner, "type": kind, "class": class(self.u16(next + 2)), "ttl": self.u32(next + 4), "data": data})
                });
                at = next + 10 + size;
            }
            out[section] = json!(records);
        }
        out
    }
}

/// Decodes a response into JSON.
pub(crate) fn decode(packet: &[u8]) -> Value {
    Packet(packet).decode()
}
