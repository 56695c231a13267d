//! A headless Chromium with one page, driven through the DevTools protocol on a pipe.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdout, Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tempfile::TempDir;

pub(super) struct Browser {
    process: Child,
    answers: BufReader<ChildStdout>,
    session: Option<Value>,
    next: u64,
    _profile: TempDir,
}

/// Says why a test is skipped, or fails it.
pub(super) fn skip(reason: &str) {
    let required = std::env::var_os("UWASA_REQUIRE_BROWSER").is_some_and(|it| it == "1");
    assert!(!required, "UWASA_REQUIRE_BROWSER=1, but {reason}");
    eprintln!("skipped: {reason}; UWASA_REQUIRE_BROWSER=1 makes this a failure");
}

impl Browser {
    /// Starts a browser that can reach only `host`; `None` if Chromium is not installed and not required.
    pub(super) fn start(host: Ipv4Addr) -> Option<Self> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let names = ["chromium", "chromium-browser", "google-chrome"];
        let mut candidates =
            std::env::split_paths(&path).flat_map(|dir| names.map(|it| dir.join(it)));
        let Some(program) = candidates.find(|path| path.is_file()) else {
            skip("no chromium is on PATH");
            return None;
        };
        let profile = tempfile::tempdir().unwrap();
        // It reads commands from descriptor 3 and answers on 4.
        let mut process = Command::new("sh")
            .args(["-c", r#"exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#, "sh"])
            .arg(program)
            .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"])
            .args(["--no-first-run", "--disable-background-networking", "--no-proxy-server"])
            .args(["--disable-component-update", "--remote-debugging-pipe"])
            .arg(format!("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE {host}"))
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .expect("chromium starts");
        let answers = BufReader::new(process.stdout.take().unwrap());
        let mut browser = Self { process, answers, session: None, next: 0, _profile: profile };
        let target = browser.call("Target.createTarget", &json!({"url": "about:blank"}));
        let attach = json!({"targetId": target["result"]["targetId"], "flatten": true});
        let attached = browser.call("Target.attachToTarget", &attach);
        browser.session = Some(attached["result"]["sessionId"].clone());
        for domain in ["Page.enable", "Runtime.enable", "Log.enable"] {
            browser.call(domain, &json!({}));
        }
        Some(browser)
    }

    pub(super) fn call(&mut self, method: &str, params: &Value) -> Value {
        self.next += 1;
        let mut command = json!({"id": self.next, "method": method, "params": params});
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        let commands = self.process.stdin.as_mut().unwrap();
        commands.write_all(format!("{command}\0").as_bytes()).expect("the browser listens");
        loop {
            let mut message = Vec::new();
            self.answers.read_until(0, &mut message).unwrap();
            assert_eq!(message.pop(), Some(0), "the browser has ended");
            let answer: Value = serde_json::from_slice(&message).unwrap();
            if answer["id"] == self.next {
                return answer;
            }
            let is_violation = answer["params"]["entry"]["source"] == "security";
            let is_bug = is_violation || answer["method"] == "Runtime.exceptionThrown";
            assert!(
                !is_bug,
                "the page has thrown, or has broken its Content-Security-Policy: {answer}"
            );
        }
    }

    /// The value of an expression in the page.
    pub(super) fn eval(&mut self, expression: &str) -> Value {
        let params = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        let answer = self.call("Runtime.evaluate", &params);
        let failed = !answer["error"].is_null() || !answer["result"]["exceptionDetails"].is_null();
        assert!(!failed, "{expression:.300}: {answer}");
        answer["result"]["result"]["value"].clone()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let group = Pid::from_raw(i32::try_from(self.process.id()).unwrap());
        let _ = killpg(group, Signal::SIGKILL);
        let _ = self.process.wait();
    }
}
