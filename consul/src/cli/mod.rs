//! The command line: a table of commands, and one file for each group of them.

mod acl;
mod agents;
mod api;
mod call;
mod catalog;
mod claim_clients;
mod container;
mod data_dir;
mod debug;
mod doctor;
mod env;
mod error;
mod event;
mod exec;
mod export;
mod handler;
mod health;
mod import;
mod keyring;
mod kv;
mod lock;
mod login;
mod manual;
mod members;
mod migrate;
mod operator;
mod services;
mod session;
mod snapshot;
mod snapshot_agent;
mod suggest;
mod table;
mod text;
mod tls;
mod top;
mod undo;
mod watch;
mod why;

use std::ffi::OsString;
use std::process::ExitCode;

use uwasa_agent::release;
use uwasa_platform_runtime::service;

use call::Call;
use error::CliError;
use table::Command;

use crate::console::{fail, say, warn};
use crate::{daemon, gossip};

/// The status of a command that does not exist.
const UNKNOWN: u8 = 127;

/// Prints a usage error, followed by the command's help.
fn misused(command: &str, text: &str) -> ExitCode {
    let help =
        table::find(&[command.to_owned()]).map(|(command, _)| command.help()).unwrap_or_default();
    fail(&format!("{text}\n{help}"))
}

/// Runs the program with its command line.
pub(crate) fn main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<String> = args.skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    match args.first().map_or("", String::as_str) {
        "--version" | "-version" | "-v" => {
            version();
            ExitCode::SUCCESS
        }
        "-h" | "-help" | "--help" => {
            say(&table::overview(""));
            ExitCode::SUCCESS
        }
        container::NAME => container::run(&args[1..]).unwrap_or_else(|error| fail(&error)),
        _ => match table::find(&args) {
            Some((command, rest)) => run(command, rest),
            None => unknown(&args),
        },
    }
}

fn version() {
    say(&format!("Consul v{}", gossip::VERSION));
    say(
        "Protocol 2 spoken by default, understands 2 to 3 (agent will automatically use protocol >2 when speaking to compatible agents)",
    );
    // Scripts count its lines, so this one takes the place of Consul's blank line.
    say(&format!(
        "Uwasa v{}, with the API of the Consul version above (commit {})",
        release::NUMBER,
        release::commit()
    ));
}

/// `consul version`. Consul's Go test helper reads the JSON form.
fn version_command(call: &Call) -> call::CommandResult {
    if call.wants_json()? {
        let protocol = serde_json::json!({"Default": 2, "Min": 2, "Max": 3});
        text::say_json(&serde_json::json!({
            "Version": gossip::VERSION, "Revision": "", "Prerelease": "", "RPC": protocol,
            "Uwasa": release::NUMBER, "UwasaCommit": release::commit(),
        }));
    } else {
        version();
    }
    Ok(0)
}

/// Handles a command group without a subcommand, or an unknown command.
fn unknown(args: &[String]) -> ExitCode {
    let depth = args.iter().take_while(|arg| !arg.starts_with('-')).count();
    let group =
        (1..=depth).rev().map(|depth| args[..depth].join(" ")).find(|group| table::is_group(group));
    let usage = table::overview(group.as_deref().unwrap_or_default());
    if args.iter().any(|arg| matches!(arg.as_str(), "-h" | "-help" | "--help")) && group.is_some() {
        say(&usage);
        return ExitCode::SUCCESS;
    }
    match suggest::command(&args[..depth]) {
        Some(meant) => {
            // Later words are arguments, which may be secrets.
            let typed = group.as_ref().map_or(0, |group| group.split(' ').count()) + 1;
            let given = args[..typed.min(depth)].join(" ");
            warn(&format!("There is no command {given:?}. Did you mean \"consul {meant}\"?"));
        }
        None => warn(&usage),
    }
    if group.is_some() { ExitCode::FAILURE } else { ExitCode::from(UNKNOWN) }
}

fn run(command: &'static Command, args: &[String]) -> ExitCode {
    let asks_for_help = |arg: &String| matches!(arg.as_str(), "-h" | "-help" | "--help");
    if args.iter().take_while(|arg| arg.starts_with('-')).any(asks_for_help) {
        say(&command.help());
        return ExitCode::SUCCESS;
    }
    // The agent parses its own flags, which map to configuration keys.
    if command.name == "agent" {
        return service::run(|| daemon::run(args, |error| misused("agent", error)));
    }
    if command.name == snapshot_agent::NAME
        && let Err(error) = snapshot_agent::refuse_unsupported_flags(args)
    {
        return fail(&error);
    }
    let result = Call::new(command, args).and_then(|call| (command.run)(&call));
    let failure = match result {
        Ok(status) => return ExitCode::from(status),
        Err(CliError::Usage(error)) => fail(&format!("{error}\n{}", command.help())),
        Err(error) => fail(&error),
    };
    if command.name == doctor::NAME { ExitCode::from(doctor::UNKNOWN) } else { failure }
}
