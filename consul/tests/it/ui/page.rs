//! What a user does on the page, and sees there.

use std::cell::RefCell;

use serde_json::{Value, json};
use uwasa_testkit::browser::Browser;
use uwasa_testkit::wait::{DEADLINE, poll};

use crate::support::agent::Agent;

pub(super) struct Page(RefCell<Browser>);

fn check_event(event: &Value) {
    let is_violation = event["params"]["entry"]["source"] == "security";
    let is_bug = is_violation || event["method"] == "Runtime.exceptionThrown";
    assert!(!is_bug, "the page has thrown, or has broken its Content-Security-Policy: {event}");
}

impl Page {
    /// `None` if the test is skipped.
    pub(super) fn open(agent: &Agent) -> Option<Self> {
        Self::open_at(agent, &format!("http://{}:8500/ui/", agent.ip))
    }

    pub(super) fn open_at(agent: &Agent, url: &str) -> Option<Self> {
        Self::open_with(agent, url, &[])
    }

    /// Starts the browser with further flags.
    pub(super) fn open_with(agent: &Agent, url: &str, flags: &[&str]) -> Option<Self> {
        let mut browser = Browser::start(Some(agent.ip), flags, check_event)?;
        browser.enable(&["Runtime", "Log"]);
        let page = Self(RefCell::new(browser));
        page.call("Page.navigate", &json!({"url": url}));
        page.sees("Failing now");
        Some(page)
    }

    pub(super) fn call(&self, method: &str, params: &Value) -> Value {
        self.0.borrow_mut().call(method, params)
    }

    pub(super) fn eval(&self, expression: &str) -> Value {
        self.0.borrow_mut().eval(expression)
    }

    /// Waits until an expression is true. It may throw meanwhile, and the page may reload.
    pub(super) fn until(&self, expression: &str) {
        let params = json!({"expression": expression});
        let evaluate = || self.0.borrow_mut().try_call("Runtime.evaluate", &params);
        let holds = poll(DEADLINE, || evaluate().is_ok_and(|it| it["result"]["value"] == true));
        assert!(holds, "never true: {expression}\n{}", self.eval("document.body.innerText"));
    }

    pub(super) fn sees(&self, text: &str) {
        self.until(&format!("document.body.textContent.includes({})", json!(text)));
    }

    pub(super) fn sees_all(&self, texts: &[&str]) {
        texts.iter().for_each(|text| self.sees(text));
    }

    pub(super) fn misses(&self, text: &str) {
        self.until(&format!("!document.body.textContent.includes({})", json!(text)));
    }

    /// Waits until the first cells of the rows of the table are these.
    pub(super) fn lists(&self, names: &[&str]) {
        let cells =
            "[...document.querySelectorAll('td:first-child')].map(cell => cell.textContent)";
        self.until(&format!("JSON.stringify({cells}) == JSON.stringify({})", json!(names)));
    }

    /// Opens a view by its address, and waits for its data.
    pub(super) fn go(&self, view: &str, params: &Value) {
        self.eval(&format!(
            "new Promise(done => {{
                const hash = '#/{view}?' + new URLSearchParams({params});
                if (location.hash == hash) return done();
                addEventListener('hashchange', () => done(), {{once: true}});
                location.hash = hash;
            }})"
        ));
        self.misses("Loading…");
    }

    /// Clicks the link or button with this text, in the dialog if one is open.
    pub(super) fn click(&self, text: &str) {
        self.until(&format!(
            "[...(document.querySelector('dialog') ?? document).querySelectorAll('a, button')]
                .find(it => it.textContent == {}).click() ?? true",
            json!(text)
        ));
    }

    /// Waits for a dialog with this text, and clicks one of its buttons.
    pub(super) fn answer(&self, question: &str, button: &str) {
        self.until(&format!(
            "document.querySelector('dialog').textContent.includes({})",
            json!(question)
        ));
        self.eval("void (window.asked = document.querySelector('dialog'))");
        self.click(button);
        self.until("!asked.isConnected");
    }

    /// Replaces the text of a field by typing.
    pub(super) fn fill(&self, selector: &str, text: &str) {
        self.until(&format!(
            "(field => (field.focus(), field.select(), true))(document.querySelector('{selector}'))"
        ));
        self.types(text);
    }

    pub(super) fn choose(&self, name: &str, value: &str) {
        self.until(&format!(
            "(list => (list.value = '{value}') == list.value && list.dispatchEvent(new Event('change')))
                (document.querySelector('select[name={name}]'))"
        ));
    }

    /// Waits until the editor shows this value.
    pub(super) fn edits(&self, value: &str) {
        self.holds("[name=value]", value);
    }

    /// Waits until a field has this text.
    pub(super) fn holds(&self, selector: &str, text: &str) {
        self.until(&format!("document.querySelector('{selector}').value == {}", json!(text)));
    }

    /// Types into whatever has the focus.
    pub(super) fn types(&self, text: &str) {
        self.call("Input.insertText", &json!({"text": text}));
    }

    /// Enters a token in the dialog that this button opens.
    pub(super) fn enter_token(&self, button: &str, token: &str) {
        self.click(button);
        self.fill("dialog input", token);
        self.answer("SecretID", "Sign in");
    }

    pub(super) fn sign_in(&self, token: &str) {
        self.enter_token("Sign in", token);
        self.sees("Sign out");
    }

    /// Clicks a button, and runs `meanwhile` after the agent has made the change but before the page gets the reply.
    pub(super) fn during_write(&self, button: &str, meanwhile: impl FnOnce()) {
        self.eval(
            "(direct => {
                window.release = null;
                window.fetch = async (url, options) => {
                    const response = await direct(url, options);
                    if (options.method != 'PUT') return response;
                    window.fetch = direct;
                    return new Promise(done => window.release = () => done(response));
                };
            })(window.fetch)",
        );
        self.click(button);
        self.until("release != null");
        meanwhile();
        self.eval("release()");
    }
}
