//! The optional programs of others that tests run. Without one, its tests are skipped.
//!
//! By a bare name, a test may call only the programs of a minimal system. CI gives tests a `PATH` with nothing else
//! (`.ci/plain-path`), and puts these programs in the directories of `UWASA_PROGRAMS`, which only this module reads.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{env, thread};

/// Which test has asked for which program.
static ASKED: Mutex<Vec<(String, Program)>> = Mutex::new(Vec::new());

/// A program that a machine may lack. `CONTRIBUTING.md` and `.ci/plain-path` list each one too.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "each is named after its program")]
pub enum Program {
    Busybox,
    Chromium,
    Curl,
    Haproxy,
    Ip,
    Nft,
    Nginx,
    Promtool,
    Python,
    Serf,
    Shellcheck,
    Strace,
    Unshare,
}

impl Program {
    /// Its file names, the usual one first.
    fn names(self) -> &'static [&'static str] {
        match self {
            Self::Busybox => &["busybox"],
            Self::Chromium => &["chromium", "chromium-browser", "google-chrome"],
            Self::Curl => &["curl"],
            Self::Haproxy => &["haproxy"],
            Self::Ip => &["ip"],
            Self::Nft => &["nft"],
            Self::Nginx => &["nginx"],
            Self::Promtool => &["promtool"],
            Self::Python => &["python3"],
            Self::Serf => &["serf"],
            Self::Shellcheck => &["shellcheck"],
            Self::Strace => &["strace"],
            Self::Unshare => &["unshare"],
        }
    }

    /// For helpers: the program, if the current test has called [`Program::or_skip`]. So a test that forgets to ask also fails
    /// in CI, which has the program. A thread without a name belongs to no known test, and always gets it.
    pub fn if_asked(self) -> Option<Installed> {
        let has_asked = |test| ASKED.lock().expect("no panic under it").contains(&(test, self));
        self.find().filter(|_| current_test().is_none_or(has_asked))
    }

    pub(crate) fn find(self) -> Option<Installed> {
        let directories = directories_in("UWASA_PROGRAMS").chain(directories_in("PATH"));
        let mut files = directories.flat_map(|it| self.names().iter().map(move |n| it.join(n)));
        files.find(|file| file.is_file()).map(Installed)
    }

    /// The program. Without it the test is reported as skipped, or fails under `UWASA_REQUIRE_PEER=1`; for Chromium
    /// the variable is `UWASA_REQUIRE_BROWSER`.
    pub fn or_skip(self) -> Option<Installed> {
        ASKED.lock().expect("no panic under it").extend(current_test().map(|test| (test, self)));
        let found = self.find();
        if found.is_none() {
            let required = if self == Self::Chromium { REQUIRE_BROWSER } else { REQUIRE_PEER };
            crate::skip(required, &format!("no `{}` on PATH", self.names()[0]));
        }
        found
    }
}

/// The first word of the thread's name. The test harness names each thread after its test.
fn current_test() -> Option<String> {
    thread::current().name()?.split(' ').next().map(str::to_owned)
}

/// The variable that makes a test fail if a program or a permission is missing.
pub const REQUIRE_PEER: &str = "UWASA_REQUIRE_PEER";
/// The same for tests that need a browser.
pub const REQUIRE_BROWSER: &str = "UWASA_REQUIRE_BROWSER";

/// A program that this machine has.
#[derive(Clone, Debug)]
pub struct Installed(PathBuf);

impl Installed {
    /// Its file.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// A command that runs it.
    pub fn command(&self) -> Command {
        Command::new(&self.0)
    }
}

/// A value of `PATH` for scripts that call these programs by name.
pub fn path_with<'a>(programs: impl IntoIterator<Item = &'a Installed>) -> OsString {
    let own = programs.into_iter().filter_map(|it| it.0.parent().map(Path::to_owned));
    env::join_paths(directories_in("PATH").chain(own)).expect("they come from such a list")
}

fn directories_in(variable: &str) -> impl Iterator<Item = PathBuf> {
    env::var_os(variable).into_iter().flat_map(|list| Vec::from_iter(env::split_paths(&list)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_test_that_has_asked_gets_the_program() {
        let Some(_) = Program::Curl.or_skip() else { return };
        let gets_it = |name: String| {
            let run = || Program::Curl.if_asked().is_some();
            thread::Builder::new()
                .name(name)
                .spawn(run)
                .expect("a thread")
                .join()
                .expect("no panic")
        };
        assert!(gets_it(format!("{} (a case)", current_test().expect("a name"))));
        assert!(!gets_it("another_test".into()));
    }
}
