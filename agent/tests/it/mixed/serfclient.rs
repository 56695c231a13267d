//! PyPI's `serfclient` against our agent.

use std::path::{Path, PathBuf};
use std::process::Command;

use uwasa_testkit::program::{Installed, Program, REQUIRE_PEER};
use uwasa_testkit::skip;

use crate::world::{Kind, Said, Wire, World, run};

/// The newest release; the script was written against it.
const PACKAGE: &str = "serfclient==1.2.0";
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/serfclient_check.py");

fn command(program: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(words).env("PIP_DISABLE_PIP_VERSION_CHECK", "1");
    command
}

/// A Python of its own that has the package.
fn python(system: &Installed, world: &World) -> Result<PathBuf, Said> {
    let folder = world.path("venv");
    let folder = folder.to_str().expect("a text");
    let python = world.path("venv/bin/python");
    let install = ["-m", "pip", "install", "-q", "--retries=1", "--timeout=15", PACKAGE];
    for (program, words) in [(system.path(), &["-m", "venv", folder][..]), (&python, &install)] {
        // No deadline: this is CPU-bound set-up, and pip has its own network timeout.
        let output = command(program, words).output().expect("it runs");
        if !output.status.success() {
            let [stdout, stderr] =
                [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into());
            return Err(Said { stdout, stderr, code: output.status.code() });
        }
    }
    Ok(python)
}

#[test]
fn serfclient_of_python_works_with_our_agent() {
    let Some(system) = Program::Python.or_skip() else { return };
    let world = World::new(Wire::Plain);
    let python = match python(&system, &world) {
        Ok(python) => python,
        Err(said) => return skip(REQUIRE_PEER, &format!("cannot install {PACKAGE}: {said:?}")),
    };
    let config = world.write("auth.json", r#"{"rpc_auth": "sesam"}"#);
    let open = world.agent(Kind::Ours, "open").tag("role=web").tag("dc=east").recording().start();
    let shut = world.agent(Kind::Ours, "shut").with("-config-file").with(config).start();
    let mut failed = world.agent(Kind::Ours, "failed").tag("role=db").joining(&open).start();
    open.sees("failed", "alive");
    failed.halt();
    open.sees("failed", "failed");

    let [open_ip, shut_ip, empty] =
        [open.ip.to_string(), shut.ip.to_string(), world.empty_ip().to_string()];
    let said = run(command(&python, &[SCRIPT, &open_ip, &shut_ip, &empty]));
    assert_eq!((said.code, said.stdout.as_str()), (Some(0), "all well\n"), "{said:?}");
    let heard = open.hears("from python", 1);
    assert_eq!(heard[0].input, "päyload\n".as_bytes());
    open.sees("failed", "left");
    open.sees("shut", "alive");
}
