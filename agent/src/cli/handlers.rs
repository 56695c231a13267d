//! `handlers`: the library of event handlers. The scripts are part of the program and lie in `agent/handlers`.

mod probe;

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, ExitCode};

use uwasa_platform_runtime::process::exec;

use super::call::{Call, print, print_error};
use crate::file::{ReadError, read_text, write_atomically};
use crate::go::errors::os_text;
use crate::go::quote::quote;

/// The files that scripts include, by name. An installed script has their text in place of the lines that source them.
const INCLUDES: [(&str, &str); 3] = [
    ("common.sh", include_str!("../../handlers/common.sh")),
    ("balancer.sh", include_str!("../../handlers/balancer.sh")),
    ("keeper.sh", include_str!("../../handlers/keeper.sh")),
];
/// The comment that tells for which events a script is meant.
const SPECIFICATION: &str = "# Handler";
/// The comment that names a setting without which a script does nothing.
const REQUIRED: &str = "# Required: ";
const DEMO: &str = include_str!("../../handlers/demo.sh");

struct Handler {
    name: &'static str,
    source: &'static str,
}

static HANDLERS: [Handler; 6] = [
    Handler { name: "deploy", source: include_str!("../../handlers/deploy.sh") },
    Handler { name: "haproxy", source: include_str!("../../handlers/haproxy.sh") },
    Handler { name: "hosts", source: include_str!("../../handlers/hosts.sh") },
    Handler { name: "nginx", source: include_str!("../../handlers/nginx.sh") },
    Handler { name: "prometheus", source: include_str!("../../handlers/prometheus.sh") },
    Handler { name: "webhook", source: include_str!("../../handlers/webhook.sh") },
];

impl Handler {
    /// The whole script, one file that needs no other.
    fn script(&self) -> String {
        INCLUDES.iter().fold(self.source.to_owned(), |script, (name, text)| {
            script.replace(&format!("# shellcheck source={name}\n. \"${{0%/*}}/{name}\"\n"), text)
        })
    }

    /// What it is for: its second line.
    fn about(&self) -> &'static str {
        self.source.lines().nth(1).unwrap_or_default().trim_start_matches("# ")
    }

    /// What the agents' configuration needs for the script at `path`, with whose it is, and the required settings.
    fn configuration(&self, path: &Path) -> String {
        let file = format!("={}.sh", self.name);
        let path = format!("={}", word(&path.to_string_lossy()));
        let mut text = String::new();
        for line in self.source.lines() {
            let Some(line) = line.strip_prefix(SPECIFICATION) else { continue };
            let Some((whose, specification)) = line.split_once(": ") else { continue };
            let entry =
                |it: &str| serde_json::Value::from(it.replacen(&file, &path, 1)).to_string();
            let entries = specification.split(" and ").map(entry).collect::<Vec<_>>().join(", ");
            let _ = writeln!(text, "Configuration{whose}:\n  \"event_handlers\": [{entries}]");
        }
        for setting in self.source.lines().filter_map(|line| line.strip_prefix(REQUIRED)) {
            let _ = writeln!(text, "Required: {setting}");
        }
        text
    }
}

/// A word as `/bin/sh` reads it.
fn word(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-+:@%,".contains(&byte);
    if text.bytes().all(plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Why nothing came of it.
enum Stop {
    /// The words make no sense.
    Misuse(String),
    Failed(String),
}

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    let words: Vec<&str> = call.words().iter().map(String::as_str).collect();
    let done = match words[..] {
        ["list"] => Ok(list()),
        ["show", name] => find(name).map(Handler::script),
        ["install", ref words @ ..] => install(words),
        ["demo"] => Err(Stop::Failed(exec_script(DEMO, &[]))),
        ["status", ..] => {
            find("deploy").and_then(|it| Err(Stop::Failed(exec_script(&it.script(), &words))))
        }
        // For the scripts only, so the help omits them.
        ["probe", ref addresses @ ..] => Ok(probe::unreachable(addresses)),
        ["outcomes", ref addresses @ ..] => Ok(probe::outcomes(addresses)),
        [] => Err(Stop::Misuse(
            "Specify a subcommand: list, show, install, status or demo.".to_owned(),
        )),
        _ => Err(Stop::Misuse(format!("Unknown subcommand {}.", quote(&words.join(" "))))),
    };
    match done {
        Ok(text) => {
            print(&text);
            ExitCode::SUCCESS
        }
        Err(Stop::Misuse(why)) => call.refuse(&why),
        Err(Stop::Failed(why)) => {
            print_error(&format!("Error: {why}\n"));
            ExitCode::FAILURE
        }
    }
}

fn find(name: &str) -> Result<&'static Handler, Stop> {
    HANDLERS.iter().find(|handler| handler.name == name).ok_or_else(|| {
        let names: Vec<&str> = HANDLERS.iter().map(|handler| handler.name).collect();
        Stop::Failed(format!("there is no handler {}, only {}", quote(name), names.join(", ")))
    })
}

fn list() -> String {
    let width = HANDLERS.iter().map(|handler| handler.name.len()).max().unwrap_or_default();
    let line = |handler: &Handler| format!("{:width$}  {}\n", handler.name, handler.about());
    HANDLERS.iter().map(line).collect()
}

/// Reads the words behind `install`: the flag may stand anywhere.
fn install(words: &[&str]) -> Result<String, Stop> {
    let (flags, words): (Vec<&str>, Vec<&str>) =
        words.iter().copied().partition(|word| word.starts_with(crate::go::flags::is_dash));
    if let Some(flag) = flags.iter().find(|flag| !matches!(**flag, "-force" | "--force")) {
        return Err(Stop::Misuse(format!(
            "There is no flag {flag}. The only one is -force, with a hyphen."
        )));
    }
    let (name, folder) = match words[..] {
        [name] => (name, "."),
        [name, folder] => (name, folder),
        _ => {
            let why = "Specify the handler to install, and optionally a directory.";
            return Err(Stop::Misuse(why.to_owned()));
        }
    };
    write(find(name)?, Path::new(folder), !flags.is_empty()).map_err(Stop::Failed)
}

/// Writes a script into a folder. A file that is there and differs is somebody's work: it is replaced by `force` only.
fn write(handler: &Handler, folder: &Path, force: bool) -> Result<String, String> {
    let folder = folder
        .canonicalize()
        .map_err(|error| format!("the directory {}: {}", folder.display(), os_text(&error)))?;
    let path = folder.join(format!("{}.sh", handler.name));
    let failed = |error| format!("{}: {}", path.display(), os_text(&error));
    let script = handler.script();
    let done = match read_text(&path) {
        Ok(found) if found == script => "is there already",
        Ok(_) if !force => {
            return Err(format!(
                "{} differs from the handler of this program: keep it, or replace it with -force",
                path.display()
            ));
        }
        Err(ReadError::Open(error)) if error.kind() != ErrorKind::NotFound => {
            return Err(failed(error));
        }
        Err(ReadError::Read(error)) if !force => return Err(failed(error)),
        _ => {
            write_atomically(&path, script.as_bytes(), 0o755).map_err(failed)?;
            "is installed; its first lines say what it needs"
        }
    };
    Ok(format!("{} {done}.\n{}", path.display(), handler.configuration(&path)))
}

/// Replaces this process with a script. Returns only if that fails.
fn exec_script(script: &str, words: &[&str]) -> String {
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return format!("cannot locate this program: {}", os_text(&error)),
    };
    let error = exec(
        Command::new("/bin/sh").args(["-c", script, "handlers"]).args(words).env("SERF", program),
        None,
    );
    format!("/bin/sh: {}", os_text(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_need_no_other_file_and_say_what_they_are() {
        for handler in &HANDLERS {
            let script = handler.script();
            assert!(script.starts_with("#!/bin/sh\n"), "{}", handler.name);
            assert!(!script.contains("shellcheck source"), "{}", handler.name);
            assert!(handler.about().ends_with('.'), "{}", handler.name);
            assert!(handler.configuration(Path::new("/x")).contains("=/x"), "{}", handler.name);
        }
    }

    #[test]
    fn the_configuration_of_deploy_names_the_keeper_s_variable() {
        let text = HANDLERS[0].configuration(Path::new("/x"));
        assert!(text.contains("set DEPLOY_KEEPER to its node name"), "{text}");
    }

    #[test]
    fn a_folder_with_any_name_is_one_word() {
        let text = HANDLERS[2].configuration(Path::new("/my \"own\" Bob's/hosts.sh"));
        assert!(
            text.ends_with(
                r#"='/my \"own\" Bob'\\''s/hosts.sh'"]
"#
            ),
            "{text}"
        );
    }
}
