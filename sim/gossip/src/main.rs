//! What `cargo sim` starts: the simulator without the servers and the lab, which compiles in less than half the time.
//!
//! A command that needs either goes to the whole `sim`, through Cargo. So this program is never installed.

use std::env;
use std::process::{Command, ExitCode};

use uwasa_sim_commands::cli::{Exit, Invocation};
use uwasa_sim_commands::program::Program;
use uwasa_sim_library::LIBRARY;

static GOSSIP: Program = Program {
    commit: uwasa_commit::commit!(),
    library: &LIBRARY,
    plugin: None,
    with_model: None,
    translator: None,
    real: None,
};

/// Beginnings of the variables by which `cargo run` describes this package. Some build scripts watch them, and would run again.
const OF_PACKAGE: [&str; 2] = ["CARGO_MANIFEST_", "CARGO_PKG_"];

fn main() -> ExitCode {
    match Invocation::parse(&GOSSIP) {
        Ok(invocation) if invocation.needs_whole_program() => hand_over(),
        Ok(invocation) => invocation.run(None, None),
        Err(code) => code,
    }
}

fn hand_over() -> ExitCode {
    let (Some(cargo), Some(package)) = (env::var_os("CARGO"), env::var_os("CARGO_MANIFEST_DIR"))
    else {
        eprintln!(
            "this command needs the servers or the lab, which sim-gossip lacks: run it with `cargo sim`, or with the program `sim`"
        );
        return ExitCode::from(Exit::Input as u8);
    };
    eprintln!(
        "This command needs the servers or the lab. They are compiled once, which takes some minutes."
    );
    let mut command = Command::new(&cargo);
    command.args(["run", "--release", "--bin", "sim", "--manifest-path"]);
    // The workspace's manifest, with which the features of the dependencies stay the same.
    command.arg(std::path::Path::new(&package).join("../../Cargo.toml"));
    command.arg("--").args(env::args_os().skip(1));
    for (name, _) in env::vars_os() {
        if OF_PACKAGE.iter().any(|it| name.as_encoded_bytes().starts_with(it.as_bytes())) {
            command.env_remove(name);
        }
    }
    let error = uwasa_platform::process::replace(&mut command);
    eprintln!(
        "cannot run {}: {error}; build the whole program with `cargo build --release --bin sim`",
        cargo.display()
    );
    ExitCode::from(Exit::Failed as u8)
}
