//! What a reader does with a report in a browser.

use std::path::Path;

use serde_json::{Value, json};
use uwasa_testkit::browser::Browser;

pub(crate) struct Page(Browser);

/// A report must neither throw, nor log a problem, nor use the network.
fn check_event(event: &Value) {
    let params = &event["params"];
    let is_bug = match event["method"].as_str().unwrap_or_default() {
        "Runtime.exceptionThrown" => true,
        "Runtime.consoleAPICalled" => params["type"] == "error" || params["type"] == "warning",
        "Log.entryAdded" => params["entry"]["level"] == "error",
        "Network.requestWillBeSent" => {
            let url = params["request"]["url"].as_str().unwrap_or_default();
            !["file:", "blob:", "data:"].iter().any(|scheme| url.starts_with(scheme))
        }
        _ => false,
    };
    assert!(!is_bug, "{event}");
}

impl Page {
    /// `None` if the test is skipped.
    pub(crate) fn start() -> Option<Self> {
        let flags =
            ["--hide-scrollbars", "--force-device-scale-factor=1", "--window-size=1200,1000"];
        let mut browser = Browser::start(None, &flags, check_event)?;
        browser.enable(&["Runtime", "Log", "Network"]);
        Some(Self(browser))
    }

    pub(crate) fn call(&mut self, method: &str, params: Value) -> Value {
        self.0.call(method, &params)
    }

    pub(crate) fn eval(&mut self, expression: &str) -> Value {
        self.0.eval(expression)
    }

    /// Opens a file and waits until it has loaded.
    pub(crate) fn open(&mut self, page: &Path) {
        self.call("Page.navigate", json!({ "url": format!("file://{}", page.display()) }));
        let there = "new Promise((done) => { const look = () => document.readyState === 'complete' && \
             location.protocol === 'file:' ? done(true) : setTimeout(look, 20); look(); })";
        assert_eq!(self.eval(there), json!(true));
    }

    /// Unfolds the recorded run by the keyboard and waits until its scripts are done.
    pub(crate) fn look_into_the_run(&mut self) {
        self.eval("document.querySelector('#see > summary').focus()");
        self.key("Enter", 13);
        let ready = "new Promise((done) => { const look = () => \
             document.documentElement?.dataset.see === 'ready' || document.getElementById('see-state')?.textContent \
             ? done(document.getElementById('see-state').textContent) : setTimeout(look, 20); look(); })";
        assert_eq!(self.eval(ready), json!(""), "the page says why it shows nothing");
    }

    /// The left, top, width and height of an element, after scrolling it into view.
    pub(crate) fn place(&mut self, id: &str) -> (f64, f64, f64, f64) {
        let script = format!(
            "(() => {{ const it = document.getElementById('{id}'); it.scrollIntoView({{ block: 'start' }}); \
             const box = it.getBoundingClientRect(); return [box.left, box.top, box.width, box.height]; }})()"
        );
        let numbers: Vec<f64> = serde_json::from_value(self.eval(&script)).expect("a box");
        (numbers[0], numbers[1], numbers[2], numbers[3])
    }

    /// A movement or a click of the mouse.
    pub(crate) fn mouse(&mut self, kind: &str, (x, y): (f64, f64)) {
        let button = if kind == "mouseMoved" { "none" } else { "left" };
        let params = json!({ "type": kind, "x": x, "y": y, "button": button, "clickCount": 1 });
        self.call("Input.dispatchMouseEvent", params);
    }

    /// Presses the mouse on the middle of an element.
    pub(crate) fn click(&mut self, id: &str) {
        let (left, top, width, height) = self.place(id);
        let middle = (left + width / 2.0, top + height / 2.0);
        self.mouse("mousePressed", middle);
        self.mouse("mouseReleased", middle);
    }

    /// Presses a key that has a name, on whatever has the focus.
    pub(crate) fn key(&mut self, name: &str, code: u32) {
        // Buttons and summaries want the character that the key types.
        let text = if name == "Enter" { "\r" } else { "" };
        for kind in ["keyDown", "keyUp"] {
            let params = json!({ "type": kind, "key": name, "code": name, "windowsVirtualKeyCode": code, "text": text });
            self.call("Input.dispatchKeyEvent", params);
        }
    }

    /// The number of colours on a canvas, and a hash of its pixels.
    pub(crate) fn picture(&mut self, id: &str) -> (u64, u64) {
        let script = format!(
            "(() => {{ const it = document.getElementById('{id}'); \
             const data = new Uint32Array(it.getContext('2d').getImageData(0, 0, it.width, it.height).data.buffer); \
             let sum = 0; const colours = new Set(); \
             for (const pixel of data) {{ sum = (Math.imul(sum, 31) + pixel) >>> 0; colours.add(pixel); }} \
             return [colours.size, sum]; }})()"
        );
        serde_json::from_value(self.eval(&script)).expect("two numbers")
    }

    /// Gives the window a size, as a screen or a phone has it.
    pub(crate) fn resize(&mut self, (width, height): (u32, u32), phone: bool) {
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": phone });
        self.call("Emulation.setDeviceMetricsOverride", size);
    }

    /// Keeps a picture of each drawn part in the folder `UWASA_SCREENSHOTS`, if that is set.
    pub(crate) fn screenshot(&mut self, name: &str, dark: bool) {
        use base64::Engine as _;
        let Some(folder) = std::env::var_os("UWASA_SCREENSHOTS") else { return };
        let scheme = if dark { "dark" } else { "light" };
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] });
        self.call("Emulation.setEmulatedMedia", features);
        self.eval("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(1))))");
        for part in ["heat-part", "why", "spread-part", "node-part"] {
            let script = format!(
                "(() => {{ const box = document.getElementById('{part}').getBoundingClientRect(); \
                 return [box.left + scrollX, box.top + scrollY, box.width, box.height]; }})()"
            );
            let box_: Vec<f64> = serde_json::from_value(self.eval(&script)).expect("a box");
            let clip = json!({ "x": box_[0], "y": box_[1], "width": box_[2], "height": box_[3], "scale": 1 });
            let params = json!({ "captureBeyondViewport": true, "clip": clip });
            let shot = self.call("Page.captureScreenshot", params);
            let bytes = base64::engine::general_purpose::STANDARD
                .decode(shot["data"].as_str().expect("a picture"))
                .expect("base64");
            let file = Path::new(&folder).join(format!("{name}-{part}-{scheme}.png"));
            std::fs::create_dir_all(&folder).expect("a folder");
            std::fs::write(file, bytes).expect("a file");
        }
    }
}
