//! One type for all connections, so that hyper and rustls are compiled once.

use tokio::io::{AsyncRead, AsyncWrite};

/// A TCP or Unix connection, with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}
