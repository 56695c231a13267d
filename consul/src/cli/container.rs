//! The entry point of the container image. It takes the arguments and variables of Consul's image, and needs no shell.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

use uwasa_agent::config::interface::Interfaces;
use uwasa_agent::file::write_secret;
use uwasa_agent::go::errors::os_text;
use uwasa_platform::fs::{owner, set_link_owner};
use uwasa_platform_runtime::container::{self, Account};
use uwasa_platform_runtime::process;

use super::table;

pub(super) const NAME: &str = "container-entrypoint";
/// The user and group `consul` of Consul's image, and the user of Uwasa's first image.
const CONSUL: (u32, u32) = (100, 1_000);
const NOBODY: (u32, u32) = (65_534, 65_534);
/// Uwasa's first image took flags alone, and needed one of these to start. Such a command keeps its meaning.
const SELF_CONTAINED: &[&str] = &["dev", "data-dir", "config-file", "config-dir", "hcl"];

#[derive(Debug, thiserror::Error)]
pub(super) enum ContainerError {
    #[error("{NAME} is for the Linux image: on Windows, run `consul agent`")]
    Platform,
    #[error("{variable} is {name:?}, but no interface of that name has an IPv4 address")]
    Interface { variable: &'static str, name: String },
    #[error("{variable} is {value:?}: set it to a numeric id, such as 1000")]
    Id { variable: &'static str, value: String },
    #[error("cannot {action} {}: {}", path.display(), os_text(error))]
    Io { action: &'static str, path: PathBuf, error: io::Error },
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ContainerError {
    move |error| ContainerError::Io { action, path: path.to_owned(), error }
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The user and group that run the agent and own its directories.
fn account(default: (u32, u32)) -> Result<(u32, u32), ContainerError> {
    let id = |name, default| {
        let Some(value) = variable(name) else { return Ok(default) };
        // System calls take the largest id to mean "no change".
        let id = value.parse().ok().filter(|&id| id != u32::MAX);
        id.ok_or(ContainerError::Id { variable: name, value })
    };
    Ok((id("CONSUL_UID", default.0)?, id("CONSUL_GID", default.1)?))
}

/// The flag for the first IPv4 address of the interface that a variable names.
fn address_flag(variable_name: &'static str, flag: &str) -> Result<Option<String>, ContainerError> {
    let Some(name) = variable(variable_name) else { return Ok(None) };
    let interfaces = Interfaces::read();
    let found =
        interfaces.get(&name).and_then(|it| it.addrs.iter().find(|net| net.addr().is_ipv4()));
    found
        .map(|net| Some(format!("-{flag}={}", net.addr())))
        .ok_or(ContainerError::Interface { variable: variable_name, name })
}

/// Hands a tree to a user and group, without following links. What cannot be changed, such as a read-only mount, stays:
/// the agent reports a file that it cannot use.
fn hand_over(path: &Path, ids: (u32, u32)) {
    let Ok(metadata) = fs::symlink_metadata(path) else { return };
    if owner(&metadata).is_some_and(|(user, _)| user != ids.0) {
        let _ = set_link_owner(path, Some(ids.0), Some(ids.1));
    }
    if metadata.is_dir() {
        fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .for_each(|entry| hand_over(&entry.path(), ids));
    }
}

/// Whether an argument is one of these flags, with or without a value.
fn is_flag(arg: &str, names: &[&str]) -> bool {
    let name = arg.split_once('=').map_or(arg, |(name, _)| name);
    name.starts_with('-') && names.contains(&name.trim_start_matches('-'))
}

/// The arguments for an agent with the image's directories, which this prepares.
fn agent_args(is_root: bool) -> Result<Vec<String>, ContainerError> {
    let [data, config] = prepare(is_root)?;
    let mut args =
        vec!["agent".to_owned(), format!("-data-dir={data}"), format!("-config-dir={config}")];
    args.extend(address_flag("CONSUL_BIND_INTERFACE", "bind")?);
    args.extend(address_flag("CONSUL_CLIENT_INTERFACE", "client")?);
    Ok(args)
}

/// Runs the container's command.
pub(super) fn run(args: &[String]) -> Result<ExitCode, ContainerError> {
    if !process::CAN_EXEC {
        return Err(ContainerError::Platform);
    }
    let is_root = process::is_root();
    let own = env::current_exe().unwrap_or_else(|_| "consul".into());
    let mut command = Command::new(&own);
    let user = match args {
        [flag, ..] if flag.starts_with('-') && !is_flag(flag, &["v", "version", "h", "help"]) => {
            if args.iter().any(|arg| is_flag(arg, SELF_CONTAINED)) {
                command.arg("agent").args(args);
                Some(account(NOBODY)?)
            } else {
                command.args(agent_args(is_root)?).args(args);
                Some(account(CONSUL)?)
            }
        }
        [first, rest @ ..] if first == "agent" => {
            command.args(agent_args(is_root)?).args(rest);
            Some(account(CONSUL)?)
        }
        [first, rest @ ..] if first == "consul" => {
            prepare(is_root)?;
            command.args(rest);
            Some(account(CONSUL)?)
        }
        [first, rest @ ..]
            if !first.starts_with('-')
                && table::find(args).is_none()
                && !table::is_group(first) =>
        {
            command = Command::new(first);
            command.args(rest);
            None
        }
        _ => {
            command.args(args);
            Some(account(CONSUL)?)
        }
    };
    let user = user.filter(|_| is_root && variable("CONSUL_DISABLE_PERM_MGMT").is_none());
    // The manual of Consul's image sets it to the empty string.
    let privileged_ports = env::var_os("CONSUL_ALLOW_PRIVILEGED_PORTS").is_some();
    let status = container::run(&mut command, user.map(|ids| Account { ids, privileged_ports }));
    status.map(ExitCode::from).map_err(failed("run", Path::new(command.get_program())))
}

/// Creates the data and configuration directories, and returns them.
fn prepare(is_root: bool) -> Result<[String; 2], ContainerError> {
    let directories =
        [("CONSUL_DATA_DIR", "/consul/data"), ("CONSUL_CONFIG_DIR", "/consul/config")];
    let directories =
        directories.map(|(name, default)| variable(name).unwrap_or_else(|| default.to_owned()));
    let [data, config] = directories.each_ref().map(Path::new);
    [data, config]
        .into_iter()
        .try_for_each(|path| fs::create_dir_all(path).map_err(failed("create", path)))?;
    if let Some(json) = variable("CONSUL_LOCAL_CONFIG") {
        let path = config.join("local.json");
        // It often holds the gossip key and tokens.
        write_secret(&path, json.as_bytes())
            .map_err(failed("write CONSUL_LOCAL_CONFIG to", &path))?;
    }
    if is_root && variable("CONSUL_DISABLE_PERM_MGMT").is_none() {
        let ids = account(CONSUL)?;
        [data, config].into_iter().for_each(|path| hand_over(path, ids));
    }
    Ok(directories)
}
