//! A headless Chromium with one page, driven through the DevTools protocol on a pipe.

use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Write as _};
use std::net::Ipv4Addr;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::process::{Launch, Output, Process};
use crate::program::{Program, REQUIRE_BROWSER};

/// Dropping it kills the browser.
pub struct Browser {
    _process: Process,
    commands: PipeWriter,
    messages: BufReader<PipeReader>,
    session: Option<Value>,
    last_id: u64,
    on_event: fn(&Value),
    _profile: TempDir,
}

impl Browser {
    /// Starts a browser that can reach only `host`. `on_event` gets the events of the domains that the caller enables.
    ///
    /// Without Chromium it skips the test and returns `None`, or fails under `UWASA_REQUIRE_BROWSER=1`.
    pub fn start(host: Option<Ipv4Addr>, flags: &[&str], on_event: fn(&Value)) -> Option<Self> {
        if !cfg!(unix) {
            crate::skip(REQUIRE_BROWSER, "the pipe to the browser needs Unix");
            return None;
        }
        let chromium = Program::Chromium.or_skip()?;
        let profile = tempfile::tempdir().expect("a profile directory");
        let exception = host.map(|host| format!(", EXCLUDE {host}")).unwrap_or_default();
        // Chromium reads commands from descriptor 3 and answers on 4.
        let mut command = Command::new("sh");
        command
            .args(["-c", r#"exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#, "sh"])
            .arg(chromium.path())
            .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"])
            .args(["--no-first-run", "--disable-background-networking", "--no-proxy-server"])
            .args(["--disable-component-update", "--remote-debugging-pipe"])
            .arg(format!("--host-resolver-rules=MAP * ~NOTFOUND{exception}"))
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .args(flags)
            .arg("about:blank");
        let (stdin, commands) = io::pipe().expect("a pipe");
        let (messages, stdout) = io::pipe().expect("a pipe");
        let launch =
            Launch::new(&mut command).stdin(stdin).output(Output::Redirected(stdout.into()));
        #[cfg(unix)]
        let launch = launch.in_own_group();
        let mut browser = Self {
            _process: launch.start(),
            commands,
            messages: BufReader::new(messages),
            session: None,
            last_id: 0,
            on_event,
            _profile: profile,
        };
        let target = browser.call("Target.createTarget", &json!({"url": "about:blank"}));
        let attach = json!({"targetId": target["targetId"], "flatten": true});
        browser.session = Some(browser.call("Target.attachToTarget", &attach)["sessionId"].take());
        browser.enable(&["Page"]);
        Some(browser)
    }

    /// Subscribes to the events of these domains.
    pub fn enable(&mut self, domains: &[&str]) {
        for domain in domains {
            self.call(&format!("{domain}.enable"), &json!({}));
        }
    }

    /// Sends a command, and returns its result or the protocol's error.
    pub fn try_call(&mut self, method: &str, params: &Value) -> Result<Value, Value> {
        self.last_id += 1;
        let mut command = json!({"id": self.last_id, "method": method, "params": params});
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        self.commands.write_all(format!("{command}\0").as_bytes()).expect("the browser listens");
        loop {
            let mut bytes = Vec::new();
            self.messages.read_until(0, &mut bytes).expect("the browser answers");
            assert_eq!(bytes.pop(), Some(0), "the browser has ended");
            let mut message: Value = serde_json::from_slice(&bytes).expect("JSON");
            if message["id"] == self.last_id {
                let error = message["error"].take();
                return if error.is_null() { Ok(message["result"].take()) } else { Err(error) };
            }
            (self.on_event)(&message);
        }
    }

    /// Sends a command, which must neither fail nor throw, and returns its result.
    pub fn call(&mut self, method: &str, params: &Value) -> Value {
        match self.try_call(method, params) {
            Ok(result) if result["exceptionDetails"].is_null() => result,
            Ok(failure) | Err(failure) => panic!("{method} {:.400}: {failure}", params.to_string()),
        }
    }

    /// Evaluates an expression in the page, and awaits it if it is a promise.
    pub fn eval(&mut self, expression: &str) -> Value {
        let params = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        self.call("Runtime.evaluate", &params)["result"]["value"].take()
    }
}
