//! One script on a bench: installed in a folder of its own, with an agent that tells recorded members.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;
use uwasa_testkit::program::{Installed, Program, path_with};

use crate::world::Kind::Ours;

/// A member as `serf members -format=json` tells it: name, address, status, tags.
pub(crate) type Member<'a> = (&'a str, &'a str, &'a str, &'a [(&'a str, &'a str)]);

pub(crate) const LB: Member<'_> = ("lb", "10.0.0.1", "alive", &[("role", "lb")]);
pub(crate) const WEB1: Member<'_> = ("web1", "10.0.0.11", "alive", &[("role", "web")]);
pub(crate) const WEB2: Member<'_> =
    ("web2", "[fd00::2]", "alive", &[("dc", "east"), ("port", "8080"), ("role", "web")]);

/// Stands for `serf`: it prints recorded answers and records events.
const SERF: &str = r#"#!/bin/sh
cd "${0%/*}"
case $1 in
  members) cat members.json ;;
  event) echo "$4" >> events ;;
  handlers) [ ! -e "$2" ] || cat "$2" ;;
  *) [ ! -e "$1" ] || cat "$1" ;;
esac
"#;

/// What a script did.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Done {
    pub(crate) code: Option<i32>,
    pub(crate) output: String,
    pub(crate) errors: String,
}

impl From<Output> for Done {
    fn from(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).expect("text");
        let Output { status, stdout, stderr } = output;
        Self { code: status.code(), output: text(stdout), errors: text(stderr) }
    }
}

impl Done {
    /// It succeeded and complained of nothing.
    #[track_caller]
    pub(crate) fn well(self) -> String {
        assert!(self.code == Some(0) && self.errors.is_empty(), "{self:?}");
        self.output
    }

    /// It failed and said this.
    #[track_caller]
    pub(crate) fn fails(self, why: &str) {
        assert!(self.code == Some(1) && self.errors.contains(why), "{why:?} is missing: {self:?}");
    }

    /// It left things as they are and said why.
    #[track_caller]
    pub(crate) fn declines(self, why: &str) {
        assert!(self.code == Some(0) && self.errors.contains(why), "{why:?} is missing: {self:?}");
    }
}

pub(crate) struct Bench {
    folder: TempDir,
    script: PathBuf,
    /// The folder of all BusyBox commands, for a bench that has no others.
    busybox: Option<PathBuf>,
    settings: Vec<(String, String)>,
}

impl Bench {
    /// With the settings `NAME=value`; DIR stands for the folder.
    pub(crate) fn new(handler: &str, settings: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let mut command = Command::new(Ours.program());
        let installed = command.args(["handlers", "install", handler]).arg(folder.path()).output();
        assert!(Done::from(installed.expect("it runs")).errors.is_empty());
        let script = folder.path().join(format!("{handler}.sh"));
        let dir = folder.path().display().to_string();
        let settings = settings.iter().map(|setting| {
            let (name, value) = setting.split_once('=').expect("a value");
            (name.to_owned(), value.replace("DIR", &dir))
        });
        let bench = Self { settings: settings.collect(), script, busybox: None, folder };
        // A child writes it. If this process did, a child that another test starts could inherit the open file, and
        // running it would fail with ETXTBSY.
        let mut write = Command::new("sh");
        write.args(["-c", r#"printf %s "$1" > "$0" && chmod 755 "$0""#]).arg(bench.path("serf"));
        let written = write.arg(SERF).output();
        Done::from(written.expect("it runs")).well();
        bench
    }

    /// Two benches: one with this system's commands, one with those of BusyBox alone.
    pub(crate) fn both(handler: &str, settings: &[&str]) -> Vec<Self> {
        let mut benches = vec![Self::new(handler, settings)];
        if let Some(busybox) = Program::Busybox.or_skip() {
            let mut bench = Self::new(handler, settings);
            let folder = bench.path("busybox");
            fs::create_dir(&folder).expect("a folder");
            let list = busybox.command().arg("--list").output().expect("it runs").stdout;
            for name in String::from_utf8(list).expect("names").lines() {
                symlink(busybox.path(), folder.join(name)).expect("a link");
            }
            // Debian's BusyBox has none.
            if let (Some(flock), false) = (path_of("flock"), folder.join("flock").exists()) {
                symlink(flock, folder.join("flock")).expect("a link");
            }
            bench.busybox = Some(folder);
            benches.push(bench);
        }
        benches
    }

    /// Lets the script call an optional program.
    pub(crate) fn with(mut self, program: &Installed) -> Self {
        let path = path_with([program]).into_string().expect("text");
        self.settings.push(("PATH".to_owned(), path));
        self
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).expect("a file");
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_default()
    }

    /// What lies in the folder beside the script and its agent.
    pub(crate) fn files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.folder.path()).expect("a folder");
        let names = entries.map(|entry| entry.expect("an entry").file_name().into_string());
        let mut names: Vec<String> = names.map(|name| name.expect("text")).collect();
        names.retain(|name| !matches!(name.as_str(), "serf" | "members.json" | "busybox"));
        names.retain(|name| *name != self.script.file_name().expect("a name").to_string_lossy());
        names.sort();
        names
    }

    /// What the agent tells from now on: the text that `serf` prints.
    pub(crate) fn members(&self, members: &[Member<'_>]) {
        let text = |text: &str| serde_json::Value::from(text).to_string();
        let mut told = "{\n  \"members\": [".to_owned();
        for (number, (name, address, status, tags)) in members.iter().enumerate() {
            let comma = if number == 0 { "" } else { "," };
            let tags: Vec<String> = tags
                .iter()
                .map(|(key, value)| format!("\n        {}: {}", text(key), text(value)))
                .collect();
            let tags = if tags.is_empty() {
                "{}".into()
            } else {
                format!("{{{}\n      }}", tags.join(","))
            };
            let name = text(name);
            let _ = write!(
                told,
                "{comma}\n    {{\n      \"name\": {name},\n      \"addr\": \"{address}:7946\",\n      \"port\": 7946,\n      \
                 \"tags\": {tags},\n      \"status\": \"{status}\",\n      \"protocol\": {{\n        \"max\": 5,\n        \
                 \"min\": 2,\n        \"version\": 5\n      }}\n    }}"
            );
        }
        told.push_str("\n  ]\n}\n");
        self.write("members.json", &told);
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(
            self.busybox.as_ref().map_or("/bin/sh".into(), |busybox| busybox.join("sh")),
        );
        command.arg(&self.script).env("SERF", self.path("serf")).stdin(Stdio::null());
        command.envs(self.settings.iter().map(|(name, value)| (name, value)));
        if let Some(busybox) = &self.busybox {
            command.env("PATH", busybox);
        }
        command
    }

    pub(crate) fn run(&self) -> Done {
        self.command().output().expect("it runs").into()
    }

    /// With a setting that differs this time.
    pub(crate) fn run_with(&self, name: &str, value: &str) -> Done {
        self.command().env(name, value).output().expect("it runs").into()
    }
}

/// Where a program of the base system is.
fn path_of(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join(program)).find(|path| path.is_file())
}
