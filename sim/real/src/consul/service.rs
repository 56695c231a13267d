//! The service instances of a host: one HTTP listener, which answers the agent's health checks as the scenario's faults say.

use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;

use bytes::Bytes;
use http_body_util::Empty;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use uwasa_sim_engine::fact::{Health, HostState, ServerFact};
use uwasa_sim_scenario::{Failure, NodeIndex};

use crate::cluster::Cluster;
use crate::error::Error;
use crate::settings::SERVICE_PORT;

const BACKLOG: u32 = 1_024;

/// The worst way in which an instance fails now.
fn failure(cluster: &Cluster, host: NodeIndex, service: u32) -> Option<Failure> {
    let failures = &cluster.host(host).failures;
    let fails = |how: &Failure| failures.iter().any(|it| (it.1, it.2) == (service, *how));
    [Failure::Exit, Failure::Hang, Failure::Warn].into_iter().find(fails)
}

/// Reports the true health of each instance on a host.
pub(crate) fn report_instances(cluster: &Cluster, host: NodeIndex) {
    let runs = !matches!(cluster.state(host), HostState::Off | HostState::Paused);
    for (service, _) in
        (0..).zip(&cluster.servers().services).filter(|(_, it)| it.on.contains(&host))
    {
        let health = match failure(cluster, host, service) {
            None if runs => Health::Passing,
            Some(Failure::Warn) if runs => Health::Warning,
            _ => Health::Critical,
        };
        cluster.emit(host, ServerFact::Instance { service, health });
    }
}

pub(super) fn listen(cluster: &Cluster, host: NodeIndex) -> io::Result<TcpListener> {
    let socket = cluster.socket(host)?;
    socket.bind((Ipv4Addr::LOCALHOST, SERVICE_PORT).into())?;
    socket.listen(BACKLOG)
}

pub(super) async fn serve(cluster: Rc<Cluster>, host: NodeIndex, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => TokioIo::new(stream),
            Err(error) => return cluster.fail(Error::system("accept a health check")(error)),
        };
        let own = Rc::clone(&cluster);
        let service = service_fn(move |request: hyper::Request<_>| {
            // The path of a node's check is no number.
            let service = request.uri().path().trim_start_matches('/').parse().ok();
            answer(service.and_then(|it| failure(&own, host, it)))
        });
        connections.spawn_local(Builder::new().serve_connection(stream, service));
        while connections.try_join_next().is_some() {}
    }
}

async fn answer(failure: Option<Failure>) -> io::Result<Response<Empty<Bytes>>> {
    let mut response = Response::new(Empty::new());
    match failure {
        None => {}
        Some(Failure::Warn) => *response.status_mut() = StatusCode::TOO_MANY_REQUESTS,
        Some(Failure::Hang) => std::future::pending().await,
        // The connection is closed without an answer.
        Some(_) => return Err(io::ErrorKind::ConnectionAborted.into()),
    }
    Ok(response)
}
