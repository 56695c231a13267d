//! The CLI's client for the agent's HTTP API.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;
use uwasa_agent::file::{ReadError, read_text};
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::http::target::{clean, decode, encode};
use uwasa_core::collections::Order as _;

use crate::fetched::StatusError;
use crate::http_client::{self, Fetch, Fetched, Proxy};
use crate::tls::{ClientOptions, TlsClient};

const ADDRESS: &str = "127.0.0.1:8500";
const NO_PROXY: &str = "To reach the agent without a proxy, add its host to NO_PROXY.";

/// Parameters of a request.
pub(super) type Params<'a> = &'a [(&'a str, &'a str)];

/// Why the client cannot be set up.
#[derive(Debug, thiserror::Error)]
pub(super) enum SetupError {
    #[error("the runtime cannot start: {0}")]
    Runtime(std::io::Error),
    #[error("CONSUL_HTTP_SSL cannot be {0:?}: use true or false")]
    Ssl(String),
    #[error("Error loading token file: open {path}: {}", os_text(error))]
    TokenFile { path: String, error: std::io::Error },
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApiError {
    #[error("{0}: a name must not contain '//', or '.' or '..' between slashes")]
    Path(String),
    #[error("{} \"{url}\": {error}{}", http_client::verb(method), remedy(error))]
    Send { method: String, url: String, error: Box<http_client::Error> },
    /// No response to [`Api::stream`].
    #[error("{}{}", .0, remedy(.0))]
    Stream(Box<http_client::Error>),
    #[error(transparent)]
    Status(#[from] StatusError),
    #[error("the response body is incomplete: {0}")]
    Body(hyper::Error),
    #[error("cannot decode the response to {path}: {error}")]
    Decode { path: String, error: serde_json::Error },
    #[error("ACLs hide {0:?}: give the token key:read on it")]
    Hidden(String),
    #[error("the catalog of datacenter {0} has no healthy server to hold a session")]
    NoServerNode(String),
}

/// What to do if no agent was reached. It has its own line, because scripts match the line with Go's text.
fn remedy(error: &http_client::Error) -> String {
    if matches!(error, http_client::Error::Dial(_) | http_client::Error::Unix { .. }) {
        "\nCheck that the agent is running, or name its address with -http-addr or CONSUL_HTTP_ADDR.".to_owned()
    } else if matches!(
        error,
        http_client::Error::ProxyConnect { .. } | http_client::Error::Proxy(_)
    ) {
        format!("\n{NO_PROXY}")
    } else {
        String::new()
    }
}

impl ApiError {
    /// Whether a limit has refused the request, which then had no effect.
    pub(super) const fn is_throttled(&self) -> bool {
        matches!(self, Self::Status(error) if error.status == 429)
    }

    fn send(method: &str, url: &str, error: http_client::Error) -> Self {
        let url = http_client::redacted(url).into_owned();
        Self::Send { method: method.to_owned(), url, error: Box::new(error) }
    }
}

/// An API client.
pub(super) struct Api {
    pub(super) runtime: Runtime,
    /// `http://127.0.0.1:8500`, or `unix:///path:`.
    base: String,
    tls: TlsClient,
    headers: Vec<(String, String)>,
    /// Parameters of every request.
    common: Vec<(&'static str, String)>,
}

fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The base URL for an address.
fn base(address: &str) -> String {
    if let Some(path) = address.strip_prefix("unix://") {
        return format!("unix://{path}:");
    }
    let use_tls = address.starts_with("https://") || switch("CONSUL_HTTP_SSL") == Some(true);
    let host = ["http://", "https://"].into_iter().find_map(|scheme| address.strip_prefix(scheme));
    let scheme = if use_tls { "https" } else { "http" };
    format!("{scheme}://{}", host.unwrap_or(address).trim_end_matches('/'))
}

/// A boolean environment variable, parsed as Go does.
fn switch(name: &str) -> Option<bool> {
    match environment(name)?.as_str() {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// The TLS client. Flags take precedence over the environment.
fn tls_client(flag: impl Fn(&str) -> Option<String>) -> TlsClient {
    let text = |name: &str, variable: &str| {
        flag(name).or_else(|| environment(variable)).unwrap_or_default()
    };
    TlsClient::new(ClientOptions {
        ca_file: ("-ca-file", text("ca-file", "CONSUL_CACERT")),
        ca_path: ("-ca-path", text("ca-path", "CONSUL_CAPATH")),
        certificate: ("-client-cert", text("client-cert", "CONSUL_CLIENT_CERT")),
        key: ("-client-key", text("client-key", "CONSUL_CLIENT_KEY")),
        server_name: text("tls-server-name", "CONSUL_TLS_SERVER_NAME"),
        skip_verify: switch("CONSUL_HTTP_SSL_VERIFY") == Some(false),
        remedy: "name its CA with -ca-file or CONSUL_CACERT",
        ..ClientOptions::default()
    })
}

/// The first token that is not empty: that of `-token`, of the token file, or of `CONSUL_HTTP_TOKEN`.
fn token(flag: impl Fn(&str) -> Option<String>) -> Result<Option<String>, SetupError> {
    let given = |name| flag(name).filter(|value| !value.is_empty());
    if let Some(token) = given("token") {
        return Ok(Some(token));
    }
    if let Some(path) = given("token-file").or_else(|| environment("CONSUL_HTTP_TOKEN_FILE")) {
        let text = read_text(Path::new(&path)).map_err(|error| match error {
            ReadError::Open(error) | ReadError::Read(error) => {
                SetupError::TokenFile { path: path.clone(), error }
            }
        })?;
        if !text.trim().is_empty() {
            return Ok(Some(text.trim().to_owned()));
        }
    }
    Ok(environment("CONSUL_HTTP_TOKEN"))
}

/// The value of `Authorization` for `USER:PASSWORD`, or for `USER` without a password.
fn basic_credentials(account: &str) -> String {
    let (user, password) = account.split_once(':').unwrap_or((account, ""));
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

impl Api {
    /// Reads flags, then the environment.
    ///
    /// # Errors
    /// The address or the file of the token cannot be used.
    pub(super) fn new(flag: impl Fn(&str) -> Option<String>) -> Result<Self, SetupError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(SetupError::Runtime)?;
        if let Some(value) = environment("CONSUL_HTTP_SSL")
            && switch("CONSUL_HTTP_SSL").is_none()
        {
            return Err(SetupError::Ssl(value));
        }
        let address = flag("http-addr").or_else(|| environment("CONSUL_HTTP_ADDR"));
        let token = token(&flag)?.map(|token| ("X-Consul-Token".to_owned(), token));
        let account = environment("CONSUL_HTTP_AUTH")
            .map(|account| ("Authorization".to_owned(), basic_credentials(&account)));
        let mut common = Vec::new();
        common.extend(flag("datacenter").filter(|name| !name.is_empty()).map(|name| ("dc", name)));
        // The agent refuses them by name: a command for another namespace must not act on this one.
        for (name, variable) in [("ns", "CONSUL_NAMESPACE"), ("partition", "CONSUL_PARTITION")] {
            common.extend(environment(variable).filter(|it| it != "default").map(|it| (name, it)));
        }
        common.extend(flag("stale").map(|_| ("stale", String::new())));
        Ok(Self {
            runtime,
            base: base(address.as_deref().unwrap_or(ADDRESS)),
            tls: tls_client(&flag),
            headers: token.into_iter().chain(account).collect(),
            common,
        })
    }

    /// The datacenter of `-datacenter`.
    pub(super) fn datacenter(&self) -> Option<&str> {
        self.common.iter().find(|(name, _)| *name == "dc").map(|(_, value)| value.as_str())
    }

    /// The ACL token; empty if there is none.
    pub(super) fn token(&self) -> &str {
        self.headers.iter().find(|(name, _)| name == "X-Consul-Token").map_or("", |it| &it.1)
    }

    pub(super) fn is_https(&self) -> bool {
        self.base.starts_with("https://")
    }

    /// The URL of a request. Parameters are sorted by name, as errors show them.
    fn url(&self, path: &str, params: Params<'_>) -> String {
        let mut all: Vec<(&str, &str)> =
            self.common.iter().map(|(name, value)| (*name, value.as_str())).collect();
        all.extend(params);
        all.order_by_key(|(name, _)| *name);
        let query: Vec<String> = all
            .iter()
            .map(|(name, value)| format!("{name}={}", encode(value.as_bytes(), true)))
            .collect();
        let (mark, query) =
            if query.is_empty() { ("", String::new()) } else { ("?", query.join("&")) };
        format!("{}{path}{mark}{query}", self.base)
    }

    /// Names the proxy, once, after a failure that may be the proxy's but looks like the agent's. With HTTPS it cannot answer for
    /// the agent.
    fn mention_proxy(&self, status: Result<u16, &http_client::Error>) {
        static NOTE: std::sync::Once = std::sync::Once::new();
        let is_unclear = match status {
            Ok(status) => status >= 400 && !self.is_https(),
            Err(error) => matches!(error, http_client::Error::Http(_)),
        };
        if is_unclear && let Ok(Some(proxy)) = Proxy::of(&self.url("/", &[])) {
            NOTE.call_once(|| {
                crate::console::warn(&format!("The request went through {proxy}. {NO_PROXY}"));
            });
        }
    }

    /// Sends a request and returns the response, whatever its status.
    ///
    /// # Errors
    /// No response arrived, or one about keys is not an agent's.
    pub(super) async fn send(
        &self,
        method: &str,
        path: &str,
        params: Params<'_>,
        body: Bytes,
    ) -> Result<Fetched, ApiError> {
        check_path(method, path)?;
        let url = self.url(path, params);
        let (headers, tls) = (self.headers.clone(), &self.tls);
        let fetch =
            Fetch { method, url: &url, headers, body, follow: true, may_use_proxy: true, tls };
        let response = http_client::fetch(&fetch).await;
        // Only an agent sends an index.
        let status = response.as_ref().map(|it| if it.index.is_some() { 200 } else { it.status });
        self.mention_proxy(status);
        let response = response.map_err(|error| ApiError::send(method, &url, error))?;
        // Otherwise the 404 of a proxy or of another server would mean that there are no keys.
        if response.status == 404 && response.index.is_none() && path.starts_with("/v1/kv/") {
            return Err(StatusError { status: response.status, body: response.body }.into());
        }
        if response.is_filtered {
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                crate::console::warn(
                    &"Results are filtered by ACLs: the token may not read everything",
                )
            });
        }
        Ok(response)
    }

    /// Sends a request that must succeed.
    ///
    /// # Errors
    /// No response arrived, or its status is not 200.
    pub(super) async fn request(
        &self,
        method: &str,
        path: &str,
        params: Params<'_>,
        body: Bytes,
    ) -> Result<Fetched, ApiError> {
        successful(self.send(method, path, params, body).await?)
    }

    /// Gets and decodes a JSON value.
    ///
    /// # Errors
    /// The request failed, or the body has another shape.
    pub(super) async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        params: Params<'_>,
    ) -> Result<T, ApiError> {
        parse(path, &self.request("GET", path, params, Bytes::new()).await?)
    }

    /// Gets a target that has its own query string, whatever the response status.
    ///
    /// # Errors
    /// No response arrived.
    pub(super) async fn target(&self, target: &str) -> Result<Fetched, ApiError> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let pairs: Vec<(&str, String)> = query
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
            .map(|(name, value)| (name, String::from_utf8_lossy(&decode(value)).into_owned()))
            .collect();
        let params: Vec<(&str, &str)> =
            pairs.iter().map(|(name, value)| (*name, value.as_str())).collect();
        self.send("GET", path, &params, Bytes::new()).await
    }

    /// Gets a path that must succeed, and returns the body unread.
    ///
    /// # Errors
    /// No response arrived, or its status is not 200.
    pub(super) async fn stream(
        &self,
        path: &str,
        params: Params<'_>,
    ) -> Result<Incoming, ApiError> {
        let (url, body) = (self.url(path, params), http_client::whole(Bytes::new()));
        let sent = http_client::stream("GET", &url, &self.headers, body, &self.tls).await;
        self.mention_proxy(sent.as_ref().map(|response| response.status().as_u16()));
        let response = sent.map_err(|error| ApiError::Stream(Box::new(error)))?;
        Ok(successful_stream(response).await?.into_body())
    }

    /// Sends a request that must succeed, and streams both bodies.
    ///
    /// # Errors
    /// No response arrived, or its status is not 200.
    pub(super) async fn transfer(
        &self,
        method: &str,
        path: &str,
        body: http_client::Upload,
    ) -> Result<http_client::Streamed, ApiError> {
        let url = self.url(path, &[]);
        let sent = http_client::stream(method, &url, &self.headers, body, &self.tls).await;
        self.mention_proxy(sent.as_ref().map(|response| response.status().as_u16()));
        successful_stream(sent.map_err(|error| ApiError::send(method, &url, error))?).await
    }

    /// The blocking form of [`Api::request`].
    ///
    /// # Errors
    /// See [`Api::request`].
    pub(super) fn request_blocking(
        &self,
        method: &str,
        path: &str,
        params: Params<'_>,
        body: impl Into<Bytes>,
    ) -> Result<Fetched, ApiError> {
        self.runtime.block_on(self.request(method, path, params, body.into()))
    }

    /// The blocking form of [`Api::read`].
    ///
    /// # Errors
    /// See [`Api::read`].
    pub(super) fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        params: Params<'_>,
    ) -> Result<T, ApiError> {
        parse(path, &self.runtime.block_on(self.request("GET", path, params, Bytes::new()))?)
    }
}

/// The agent redirects a path with `//`, `.` or `..` to its clean form. A write would turn into a read there, and `..`
/// leads to other endpoints.
fn check_path(method: &str, path: &str) -> Result<(), ApiError> {
    let climbs = path.split('/').any(|segment| segment == "..");
    if climbs || method != "GET" && clean(path.as_bytes()) != path.as_bytes() {
        return Err(ApiError::Path(path.to_owned()));
    }
    Ok(())
}

/// Refuses every status but 200.
///
/// # Errors
/// The status and the response body.
pub(super) fn successful(response: Fetched) -> Result<Fetched, ApiError> {
    if response.status == 200 {
        return Ok(response);
    }
    Err(StatusError { status: response.status, body: response.body }.into())
}

async fn successful_stream(
    response: http_client::Streamed,
) -> Result<http_client::Streamed, ApiError> {
    let status = response.status().as_u16();
    if status == 200 {
        return Ok(response);
    }
    let body = response.into_body().collect().await.map(|text| text.to_bytes()).unwrap_or_default();
    Err(StatusError { status, body }.into())
}

/// Decodes the JSON response to a request for `path`.
///
/// # Errors
/// The body has another shape.
pub(super) fn parse<T: DeserializeOwned>(path: &str, response: &Fetched) -> Result<T, ApiError> {
    serde_json::from_slice(&response.body)
        .map_err(|error| ApiError::Decode { path: path.to_owned(), error })
}

/// Appends the ID of a service to a path, as one segment: it may be a URL.
pub(super) fn id_path(start: &str, id: &str) -> String {
    format!("{start}{}", encode(id.as_bytes(), true))
}

/// Appends an encoded name to a path. Slashes are kept, because KV keys contain them.
pub(super) fn path(start: &str, name: &str) -> String {
    format!("{start}{}", encode(name.as_bytes(), false))
}
