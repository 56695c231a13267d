//! Servers that keep a catalog on disk, each on a loopback address of its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use uwasa_testkit::wait::poll_every;

use crate::agent::loopback;
use crate::cluster::Place;
use crate::failure::Failure;
use crate::http::{Connection, request};
use crate::own::Own;

/// How long a server may take until it takes writes.
const READY_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// What every server gets: no calls home, and room for many clients.
const CONFIG: &str = r#"{"disable_update_check": true, "ports": {"grpc": -1},
    "limits": {"http_max_conns_per_client": 15000}}"#;

/// No agent gives up on a busy server: an abandoned answer would look cheap.
const PATIENT: &str = r#"{"gossip_lan": {"probe_interval": "60s", "probe_timeout": "50s"},
    "performance": {"raft_multiplier": 1, "rpc_hold_timeout": "100s"}}"#;

/// The secret of the management token, with which the agents of [`Server::secure`] also register themselves.
pub(crate) const MANAGEMENT: &str = "11111111-0000-4000-8000-000000000000";
const AUTHORITY: &str = "consul-agent-ca.pem";

#[derive(Debug)]
pub(crate) struct Server {
    program: PathBuf,
    dir: PathBuf,
    ip: Ipv4Addr,
    /// Where the others are.
    joins: Vec<Ipv4Addr>,
    /// It is a client agent instead.
    is_client: bool,
    own: Own,
    id: Option<u32>,
}

impl Server {
    /// A server without data that does not run yet.
    pub(crate) fn new(place: &mut Place) -> Result<Self, Failure> {
        place.clusters = place.clusters.wrapping_add(1);
        Self::beside(place, 1, Vec::new())
    }

    /// Three servers that are to agree, and do not run yet.
    pub(crate) fn three(place: &mut Place) -> Result<Vec<Self>, Failure> {
        place.clusters = place.clusters.wrapping_add(1);
        let all = [1, 2, 3].map(|number| loopback(place.net, place.clusters, number));
        (1..=3).map(|number| Self::beside(place, number, all.to_vec())).collect()
    }

    /// One server and so many client agents, which do not run yet.
    pub(crate) fn with_clients(place: &mut Place, count: u8) -> Result<Vec<Self>, Failure> {
        let mut agents = vec![Self::new(place)?];
        for number in 0..count {
            let mut client = Self::beside(place, number + 2, vec![agents[0].ip])?;
            client.is_client = true;
            agents.push(client);
        }
        for path in agents.iter().map(|agent| agent.dir.join("patient.json")) {
            std::fs::write(&path, PATIENT).map_err(Failure::system(path.display().to_string()))?;
        }
        Ok(agents)
    }

    /// Three servers and then a client, with TLS, gossip encryption and ACLs. They do not run yet.
    pub(crate) fn secure(place: &mut Place) -> Result<Vec<Self>, Failure> {
        let mut agents = Self::three(place)?;
        let mut client = Self::beside(place, 4, agents[0].joins.clone())?;
        client.is_client = true;
        agents.push(client);
        let dir = agents[0].dir.clone();
        for words in ["tls ca create", "tls cert create -server", "tls cert create -client"] {
            let output =
                Command::new(&place.program).args(words.split(' ')).current_dir(&dir).output();
            if !output.map_err(Failure::system(words))?.status.success() {
                return Err(Failure::Cluster(format!("{words} has failed")));
            }
        }
        for agent in &agents {
            let name = if agent.is_client { "dc1-client-consul-0" } else { "dc1-server-consul-0" };
            let mut config = serde_json::json!({
                "encrypt": "3lg9DxVfKNzI8O+IQ5Ek+Q==", "retry_interval": "1s", "ports": {"https": 8501},
                "ca_file": dir.join(AUTHORITY), "cert_file": dir.join(format!("{name}.pem")), "key_file": dir.join(format!("{name}-key.pem")),
                "verify_incoming_rpc": true, "verify_outgoing": true, "verify_server_hostname": true, "primary_datacenter": "dc1",
                "acl": {"enabled": true, "default_policy": "deny", "tokens": {"agent": MANAGEMENT}},
            });
            if !agent.is_client {
                config["acl"]["tokens"]["master"] = MANAGEMENT.into();
            }
            let path = agent.dir.join("secure.json");
            std::fs::write(&path, config.to_string())
                .map_err(Failure::system(path.display().to_string()))?;
        }
        std::fs::copy(dir.join(AUTHORITY), agents[3].authority())
            .map_err(Failure::system(AUTHORITY))?;
        Ok(agents)
    }

    /// The file with the CA of an agent of [`Self::secure`].
    pub(crate) fn authority(&self) -> PathBuf {
        self.dir.join(AUTHORITY)
    }

    fn beside(place: &Place, number: u8, joins: Vec<Ipv4Addr>) -> Result<Self, Failure> {
        let dir = place.home.join(format!("{}-{number}", place.clusters));
        let what = || Failure::system(dir.display().to_string());
        std::fs::create_dir_all(&dir).map_err(what())?;
        std::fs::write(dir.join("config.json"), CONFIG).map_err(what())?;
        let ip = loopback(place.net, place.clusters, number);
        Ok(Self {
            program: place.program.clone(),
            dir,
            ip,
            joins,
            is_client: false,
            own: place.own.clone(),
            id: None,
        })
    }

    /// Starts the process and does not wait for anything.
    pub(crate) fn start(&mut self) -> Result<(), Failure> {
        let mut command = Command::new(&self.program);
        command
            .args(["agent", "-data-dir=data"])
            .arg(format!("-node=n{}", self.ip.octets()[3]))
            .args(self.joins.iter().map(|ip| format!("-retry-join={ip}")))
            .args([format!("-bind={}", self.ip), format!("-client={}", self.ip)])
            .arg("-config-dir=.");
        if !self.is_client {
            command.args([
                "-server".to_owned(),
                format!("-bootstrap-expect={}", self.joins.len().max(1)),
            ]);
        }
        self.id = Some(self.own.start_in(&self.dir, &mut command)?);
        Ok(())
    }

    /// Starts the process and waits until it takes writes.
    pub(crate) fn run(&mut self) -> Result<Connection, Failure> {
        self.start()?;
        let mut connection = self.connect()?;
        self.until(&mut connection, &request("PUT", "/v1/kv/ready", b"1"))?;
        Ok(connection)
    }

    /// Asks the same until it succeeds.
    pub(crate) fn until(&self, connection: &mut Connection, request: &[u8]) -> Result<(), Failure> {
        // A failed connection ends the wait too.
        let attempt = || connection.ask(request).map(|it| (it == 200).then_some(())).transpose();
        poll_every(LOOK_EVERY, READY_WITHIN, attempt)
            .unwrap_or_else(|| Err(Failure::Cluster(format!("{} is not ready", self.ip))))
    }

    pub(crate) fn connect(&self) -> Result<Connection, Failure> {
        Connection::open(SocketAddr::from((self.ip, 8500)), READY_WITHIN)
    }

    /// Where it answers questions about names.
    pub(crate) fn names(&self) -> SocketAddr {
        SocketAddr::from((self.ip, 8600))
    }

    /// Where it is told apart from the others.
    pub(crate) fn ip(&self) -> Ipv4Addr {
        self.ip
    }

    pub(crate) fn id(&self) -> Result<u32, Failure> {
        self.id.ok_or_else(|| Failure::Cluster(format!("{} does not run", self.ip)))
    }

    /// Kills the process if it runs and waits for its end.
    pub(crate) fn end(&mut self) {
        if let Some(id) = self.id.take() {
            self.own.end(id);
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.end();
    }
}
