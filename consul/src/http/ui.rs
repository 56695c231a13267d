//! The web UI.

use bytes::Bytes;
use uwasa_catalog::http::Response;

const PAGE: &str = include_str!("../../assets/page.html");

/// The UI's page, or 404 if it is disabled.
pub(crate) fn show(enabled: bool) -> Response {
    if !enabled {
        return Response::empty(404);
    }
    Response { status: 200, headers: Vec::new(), body: Bytes::from_static(PAGE.as_bytes()) }
        .with("Content-Type", "text/html; charset=utf-8")
        .with("Content-Security-Policy", "default-src 'self'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; frame-ancestors 'none'")
}
