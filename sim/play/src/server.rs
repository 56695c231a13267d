//! Serves the page in `sim/web/` and its engine on loopback.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender};

use oxhttp::model::{Body, HeaderName, Method, Request, Response};
use uwasa_sim_scenario::Library;

use super::Player;
use super::limits::{REQUEST_BYTES_MAX, admit};

macro_rules! assets {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../../web/", $name)))),*] };
}

const ASSETS: &[(&str, &str)] = assets!(
    "index.html" "style.css" "icon.svg" "actions.js" "cluster.js" "course.js" "dom.js" "editor.js" "engine.js" "inputs.js"
    "layout.js" "link.js" "main.js" "menu.js" "panels.js" "plot.js" "session.js" "tape.js" "transport.js"
);
/// `index.html` has the rest of the policy, so that it holds on a static site too.
const POLICY: &str = "default-src 'self'; frame-ancestors 'none'";
const CONNECTIONS_MAX: usize = 128;
/// Longer than browsers keep an idle connection, so it frees only leaked ones.
const IDLE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(600);
const TIMING: HeaderName = HeaderName::from_static("server-timing");
const TEXT: &str = "text/plain";

/// A request for the engine, and where its answer goes.
type Call = (Vec<u8>, Sender<String>);

/// The text of a scenario that the page can run.
pub fn load(library: &Library, file: &Path) -> Result<String, String> {
    let text = library.read(file).map_err(|errors| errors.to_string())?;
    admit(&text, file).map(|_| text)
}

/// Serves the page's files on threads of its own, and queues the requests for the engine.
pub struct Server {
    pub port: u16,
    calls: Receiver<Call>,
}

impl Server {
    /// Port 0 takes a free one.
    pub fn listen(port: u16) -> io::Result<Self> {
        let (engine, calls) = mpsc::channel();
        // `oxhttp` does not tell which port it got.
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?.local_addr()?;
        let server = oxhttp::Server::new(move |request| respond(request, &engine))
            .with_global_timeout(IDLE_TIMEOUT);
        server.bind(address).with_max_concurrent_connections(CONNECTIONS_MAX).spawn()?;
        Ok(Self { port: address.port(), calls })
    }

    /// Answers the requests on this thread, for as long as the listener lives. A player that panics is replaced.
    pub fn run(self, new_player: &dyn Fn() -> Player) {
        let mut player = new_player();
        for (request, reply) in self.calls {
            match catch_unwind(AssertUnwindSafe(|| player.answer(&request))) {
                Ok(answer) => drop(reply.send(answer)),
                Err(_) => player = new_player(),
            }
        }
    }
}

fn respond(request: &mut Request<Body>, engine: &Sender<Call>) -> Response<Body> {
    let header = |name| request.headers().get(name).map(|it| it.to_str().unwrap_or_default());
    let host = header("host").unwrap_or_default();
    // Against DNS rebinding. The port is free, because a tunnel may change it.
    if !matches!(host.rsplit_once(':').map_or(host, |it| it.0), "127.0.0.1" | "localhost") {
        return response(403, TEXT, "Host must be 127.0.0.1 or localhost".into());
    }
    let is_read = request.method() == Method::GET;
    if !header("origin").map_or(is_read, |origin| origin.strip_prefix("http://") == Some(host)) {
        return response(403, TEXT, "Origin must be this server".into());
    }
    match request.uri().path() {
        "/engine" if request.method() == Method::POST => call(request.body_mut(), engine),
        "/" if is_read => asset("index.html"),
        path if is_read => asset(path.trim_start_matches('/')),
        _ => response(405, TEXT, "method not allowed".into()),
    }
}

fn call(body: &mut Body, engine: &Sender<Call>) -> Response<Body> {
    let mut request = Vec::new();
    match body.take(REQUEST_BYTES_MAX as u64 + 1).read_to_end(&mut request) {
        Ok(0..=REQUEST_BYTES_MAX) => {}
        Ok(_) => {
            return response(
                413,
                TEXT,
                "the scenario is too large for the page: use `sim run`".into(),
            );
        }
        Err(error) => return response(400, TEXT, error.to_string().into()),
    }
    let (reply, answer) = mpsc::channel();
    let began = std::time::Instant::now();
    match engine.send((request, reply)).ok().and_then(|()| answer.recv().ok()) {
        Some(answer) => {
            let mut response = response(200, "application/json", answer.into());
            // The page sizes its slices by this time, because a slow link must not shrink them.
            let timing = format!("engine;dur={:.3}", 1e3 * began.elapsed().as_secs_f64());
            response.headers_mut().extend(timing.parse().ok().map(|it| (TIMING, it)));
            response
        }
        None => response(500, TEXT, "the engine has failed: see the output of `sim play`".into()),
    }
}

fn asset(name: &str) -> Response<Body> {
    let Some((_, content)) = ASSETS.iter().find(|(known, _)| *known == name) else {
        return response(404, TEXT, "not found".into());
    };
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html",
        Some("css") => "text/css",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript",
    };
    response(200, kind, (*content).into())
}

fn response(status: u16, kind: &str, body: Body) -> Response<Body> {
    let mut response = Response::builder().status(status);
    for (name, value) in [
        ("content-type", format!("{kind}; charset=utf-8").as_str()),
        ("content-security-policy", POLICY),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
        ("cache-control", "no-store"),
    ] {
        response = response.header(name, value);
    }
    response.body(body).expect("the headers are valid")
}
