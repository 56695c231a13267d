//! `login` and `logout`.

use std::io::{self, Write as _};
use std::path::Path;

use serde_json::{Map, Value, json};
use uwasa_agent::go::errors::os_text;
use uwasa_platform_runtime::files::restrict;

use super::api::parse;
use super::call::{Call, CommandResult};
use super::error::Context as _;
use super::text;

/// Why a login is not tried, or its token is not stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoginError {
    #[error("Missing required '-{0}' flag")]
    Missing(&'static str),
    #[error("-type cannot be {0:?}: only jwt is supported")]
    Type(String),
    #[error("No bearer token found in {0}")]
    NoBearer(String),
    #[error("Error writing token to file sink {}: {}", .0, os_text(.1))]
    Sink(String, io::Error),
}

pub(super) fn login(call: &Call) -> CommandResult {
    let required =
        |flag| Some(call.text(flag)).filter(|it| !it.is_empty()).ok_or(LoginError::Missing(flag));
    let (method, sink) = (required("method")?, required("token-sink-file")?);
    let source = required("bearer-token-file")?;
    if !matches!(call.text("type"), "" | uwasa_consul_core::jwt::TYPE) {
        return Err(LoginError::Type(call.text("type").to_owned()).into());
    }
    let bearer = text::decoded(&format!("@{source}"))?;
    let bearer = bearer.trim();
    if bearer.is_empty() {
        return Err(LoginError::NoBearer(source.to_owned()).into());
    }
    let meta: Map<_, _> =
        call.pairs("meta")?.into_iter().map(|(key, it)| (key.to_owned(), it.into())).collect();
    // Before the login, so that a wrong path leaves no token behind. Only its owner can read such a file.
    let failed = |error| LoginError::Sink(sink.to_owned(), error);
    if Path::new(sink).is_dir() {
        return Err(failed(io::ErrorKind::IsADirectory.into()).into());
    }
    let directory = Path::new(sink).parent().filter(|it| !it.as_os_str().is_empty());
    // The error would name the temporary file.
    let mut file = tempfile::NamedTempFile::new_in(directory.unwrap_or(Path::new(".")))
        .map_err(|error| failed(error.kind().into()))?;
    restrict(file.path(), 0o600).map_err(failed)?;
    let (path, body) =
        ("/v1/acl/login", json!({"AuthMethod": method, "BearerToken": bearer, "Meta": meta}));
    let response = call.api.request_blocking("POST", path, &[], body.to_string());
    let token: Value = response.and_then(|it| parse(path, &it)).context("Error logging in")?;
    file.write_all(token["SecretID"].as_str().unwrap_or_default().as_bytes()).map_err(failed)?;
    uwasa_platform::fs::sync(file.as_file()).map_err(failed)?;
    file.persist(sink).map_err(|it| failed(it.error))?;
    Ok(0)
}

pub(super) fn logout(call: &Call) -> CommandResult {
    let response = call.api.request_blocking("POST", "/v1/acl/logout", &[], String::new());
    response.context("Error destroying token")?;
    Ok(0)
}
