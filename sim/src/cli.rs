//! The `sim` command.

use std::process::ExitCode;

use uwasa_sim_commands::cli::console::Console;
use uwasa_sim_commands::cli::play::PlayArgs;
use uwasa_sim_commands::cli::{Exit, Invocation};
use uwasa_sim_lab::cli::LAB;
use uwasa_sim_play::Player;
use uwasa_sim_play::server::{Server, load};
use uwasa_sim_servers::ServerPlugin;

use crate::whole::WHOLE;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    Invocation::parse(&WHOLE).map_or_else(|code| code, |it| it.run(Some(play), Some(&LAB)))
}

fn play(args: &PlayArgs, console: &mut Console) -> Exit {
    let start = args.scenario.as_deref().map(|file| load(WHOLE.library, file)).transpose();
    let Ok(start) = start.map_err(|errors| console.errors(&errors)) else { return Exit::Input };
    let server = match Server::listen(args.port) {
        Ok(server) => server,
        Err(error) => {
            let port = args.port;
            console.error(format!("cannot listen on 127.0.0.1:{port}: {error}; choose another --port, or 0 for a free one"));
            return Exit::Failed;
        }
    };
    let port = server.port;
    console.line(format!("Open http://127.0.0.1:{port}/ in a browser. Ctrl-C stops the server."));
    console.flush();
    server.run(&|| Player::new(WHOLE.library, &ServerPlugin, start.clone()));
    Exit::Failed
}
