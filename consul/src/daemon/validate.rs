//! `-validate`: the checks of a start that leave no trace and take no configured port, because an agent may be running.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use uwasa_agent::config::interface::Interfaces;
use uwasa_agent::sockets;

use super::{DaemonError, definitions, known_node_id};
use crate::config::{Config, ListenAddress};
use crate::connections::ListenError;
use crate::watch::definition;
use crate::{console, dns, logging, tls};

/// Checks what a start needs beside the configuration itself.
///
/// # Errors
/// A start would fail.
pub(super) fn run(config: &Config) -> Result<(), DaemonError> {
    definition::read(config.watch_definitions())?;
    config.advertised(&Interfaces::read())?;
    tls::Settings::read(config)?;
    definitions::of_files(config)?;
    dns::Options::read(config)?;
    let has_node_id = known_node_id(config)?.is_some();
    let data_dir = absolute(Path::new(&config.data_dir));
    if let Some(dir) = &data_dir
        && !(has_node_id && dir.is_dir())
        && let Some(holder) = dir.ancestors().find(|it| it.exists())
    {
        judge("data_dir", dir, try_write(holder))?;
    }
    // A start creates the data directory and its parents before any other file.
    let new_dir = data_dir.filter(|dir| !dir.exists());
    for (key, dir) in directories(config) {
        let is_created = new_dir.as_ref().is_some_and(|new| new.starts_with(&dir));
        if dir.exists() || !is_created {
            judge(key, &dir, try_write(&dir))?;
        }
    }
    for (service, ip) in addresses(config) {
        sockets::bind_udp(SocketAddr::new(ip, 0))
            .map_err(|error| ListenError::new(ip, service, error))?;
    }
    Ok(())
}

/// An empty path gives `None`.
fn absolute(path: &Path) -> Option<PathBuf> {
    std::path::absolute(path).ok()
}

/// The directories in which a start creates files, each with the key that names it.
fn directories(config: &Config) -> Vec<(&'static str, PathBuf)> {
    let mut files = vec![("pid_file", Path::new(&config.agent.pid_file))];
    for place in config.http_addresses.iter().chain(&config.https_addresses) {
        if let ListenAddress::Path(path) = place {
            files.push(("addresses", path));
        }
    }
    let mut dirs = Vec::new();
    for (key, file) in files {
        // A file that exists is that of the running agent, which has thus been able to create it.
        if !file.exists()
            && let Some(dir) = absolute(file).as_deref().and_then(Path::parent)
        {
            dirs.push((key, dir.to_owned()));
        }
    }
    if let Some(dir) = logging::directory(config).as_deref().and_then(absolute) {
        dirs.push(("log_file", dir));
    }
    dirs
}

/// Creates a file without a name, which vanishes at once.
fn try_write(dir: &Path) -> io::Result<()> {
    tempfile::tempfile_in(dir).map(drop)
}

/// Fails only if the outcome of a write shows that a start would. An agent starts on a full disk, for example.
fn judge(key: &'static str, dir: &Path, written: io::Result<()>) -> Result<(), DaemonError> {
    const LASTING: [ErrorKind; 4] = [
        ErrorKind::NotFound,
        ErrorKind::NotADirectory,
        ErrorKind::PermissionDenied,
        ErrorKind::ReadOnlyFilesystem,
    ];
    let Err(error) = written else { return Ok(()) };
    // A unit's RuntimeDirectory exists only while the unit runs. The package's postinst looks for this text.
    if (dir.starts_with("/run") || dir.starts_with("/var/run")) && !dir.exists() {
        console::warn(&format!(
            "==> {key}: {} does not exist yet: the service manager must create it before the start",
            dir.display()
        ));
    } else if LASTING.contains(&error.kind()) {
        return Err(DaemonError::Unwritable { key, dir: dir.to_owned(), error });
    }
    Ok(())
}

/// The addresses that a start binds, each with the name of its service.
fn addresses(config: &Config) -> Vec<(&'static str, IpAddr)> {
    let ports = &config.ports;
    let mut all = vec![("gossip", config.addresses.serf_lan.unwrap_or(config.bind))];
    if config.server && ports.serf_wan != 0 {
        all.push(("WAN gossip", config.addresses.serf_wan.unwrap_or(config.bind)));
    }
    if config.server && ports.server != 0 {
        all.push(("servers", config.bind));
    }
    if ports.dns != 0 {
        all.extend(config.dns_addresses.iter().map(|ip| ("DNS", *ip)));
    }
    for (service, port, places) in [
        ("HTTP", ports.http, &config.http_addresses),
        ("HTTPS", ports.https, &config.https_addresses),
    ] {
        for place in places {
            if let ListenAddress::Ip(ip) = place
                && port != 0
            {
                all.push((service, *ip));
            }
        }
    }
    all
}
