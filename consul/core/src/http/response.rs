//! HTTP responses, and their conversion from and to the replies of servers.

use bytes::Bytes;
use serde::Serialize;

use crate::acl::Denied;
use crate::api::{Body, Error, QueryMeta, Reply};
use crate::json;

const INDEX: &str = "X-Consul-Index";
const KNOWN_LEADER: &str = "X-Consul-Knownleader";
const FILTERED: &str = "X-Consul-Results-Filtered-By-ACLs";
const LAST_CONTACT: &str = "X-Consul-Lastcontact";

/// An HTTP response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// Headers other than those that every response has.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Bytes,
}

/// The content type of JSON.
const JSON: &str = "application/json";
/// The content type of plain text and errors.
const TEXT: &str = "text/plain; charset=utf-8";

impl Response {
    /// A response without a body.
    #[must_use]
    pub fn empty(status: u16) -> Self {
        Self { status, headers: Vec::new(), body: Bytes::new() }
    }

    /// A plain-text response, such as an error.
    #[must_use]
    pub fn text(status: u16, text: impl Into<String>) -> Self {
        let headers = vec![("Content-Type", TEXT.to_owned())];
        Self { status, headers, body: Bytes::from(text.into()) }
    }

    /// A JSON response with status 200.
    #[must_use]
    pub fn json<T: Serialize>(value: &T, pretty: bool) -> Self {
        let headers = vec![("Content-Type", JSON.to_owned())];
        Self { status: 200, headers, body: json::write(value, pretty).into() }
    }

    /// Adds a header.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Says that ACLs have hidden rows, if they have.
    #[must_use]
    pub fn filtered(self, is_filtered: bool) -> Self {
        if is_filtered { self.with(FILTERED, "true") } else { self }
    }

    /// Adds the headers of a read.
    #[must_use]
    pub fn with_index(self, index: u64, meta: QueryMeta) -> Self {
        self.with(INDEX, index.to_string())
            .with(KNOWN_LEADER, if meta.has_leader { "true" } else { "false" })
            .with(LAST_CONTACT, meta.last_contact.to_string())
    }
}

impl From<Error> for Response {
    fn from(error: Error) -> Self {
        match error {
            Error::Invalid(text) => Self::text(400, text),
            Error::Forbidden(text) => Self::text(403, text),
            Error::NotFound(text) => Self::text(404, text),
            Error::TooLarge(text) => Self::text(413, text),
            Error::Busy(text) => Self::text(429, text),
            Error::Failed(text) => Self::text(500, text),
            Error::Disabled => Self::text(401, error.to_string()),
        }
    }
}

impl From<Denied> for Response {
    fn from(denied: Denied) -> Self {
        Error::from(denied).into()
    }
}

impl From<Reply> for Response {
    fn from(Reply { result, read, is_filtered }: Reply) -> Self {
        // Room for the headers of a read.
        let start = |status, body| Self { status, headers: Vec::with_capacity(8), body };
        let json = |status, body| start(status, body).with("Content-Type", JSON);
        let response = match result {
            Ok(Body::Empty) => Self::empty(200),
            Ok(Body::Json(body)) => json(200, body),
            Ok(Body::Value(body)) => start(200, body)
                .with("Content-Type", "text/plain")
                .with("X-Content-Type-Options", "nosniff")
                .with("Content-Security-Policy", "sandbox"),
            Ok(Body::Absent) => Self::empty(404),
            Ok(Body::RolledBack(body)) => json(409, body),
            Ok(Body::Unhealthy(body)) => json(429, body),
            Err(error) => error.into(),
        };
        let response = response.filtered(is_filtered);
        match read {
            Some((index, meta)) => response.with_index(index, meta),
            None => response,
        }
    }
}

/// The reply that an HTTP response stands for. Servers of the first release send such responses on the server port.
#[must_use]
pub fn reply_of(status: u16, headers: &[(String, String)], body: Bytes) -> Reply {
    let header = |name| headers.iter().find(|(known, _)| known == name).map(|(_, value)| &**value);
    let text = || String::from_utf8_lossy(&body).into_owned();
    let result = match (status, header("Content-Type")) {
        (200, None) => Ok(Body::Empty),
        (200, Some(JSON)) => Ok(Body::Json(body)),
        (200, Some(_)) => Ok(Body::Value(body)),
        (404, None) => Ok(Body::Absent),
        (409, _) => Ok(Body::RolledBack(body)),
        (429, Some(JSON)) => Ok(Body::Unhealthy(body)),
        (400, _) => Err(Error::Invalid(text())),
        (403, _) => Err(Error::Forbidden(text())),
        (404, _) => Err(Error::NotFound(text())),
        (413, _) => Err(Error::TooLarge(text())),
        (429, _) => Err(Error::Busy(text())),
        _ => Err(Error::Failed(text())),
    };
    let number = |name| header(name).and_then(|text| text.parse().ok());
    let meta = QueryMeta {
        has_leader: header(KNOWN_LEADER) == Some("true"),
        last_contact: number(LAST_CONTACT).unwrap_or(0),
    };
    let mut reply = Reply::from(result);
    reply.read = number(INDEX).map(|index| (index, meta));
    reply
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reply_survives_a_tunnelled_http_response() {
        let (bytes, text) = (|| Bytes::from_static(b"[1]"), || "why".to_owned());
        let bodies =
            [Body::Json, Body::Value, Body::RolledBack, Body::Unhealthy].map(|body| body(bytes()));
        let bodies =
            bodies.into_iter().chain([Body::Empty, Body::Absent, Body::Value(Bytes::new())]);
        let errors = [
            Error::Invalid,
            Error::Forbidden,
            Error::NotFound,
            Error::TooLarge,
            Error::Busy,
            Error::Failed,
        ];
        for result in bodies.map(Ok).chain(errors.map(|error| Err(error(text())))) {
            for read in [None, Some((7, QueryMeta { has_leader: true, last_contact: 3 }))] {
                let reply = Reply { result: result.clone(), read, is_filtered: false };
                let Response { status, headers, body } = reply.clone().into();
                let headers: Vec<_> =
                    headers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
                assert_eq!(reply_of(status, &headers, body), reply);
            }
        }
    }
}
