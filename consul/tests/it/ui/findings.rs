//! The overview shows the findings of `consul doctor`.

use serde_json::json;

use super::dev;
use super::page::Page;

#[test]
fn the_overview_examines_seldom_and_is_green_only_with_a_recent_answer() {
    let agent = dev(&json!({}));
    let Some(page) = Page::open(&agent) else { return };
    page.sees("Examined at");
    // From here on the test answers in the place of the agent, and sets the page's clock.
    page.eval(
        "window.asked = []; window.ahead = 0;
        Date = class extends Date {
            constructor(...time) { super(...(time.length ? time : [Date.now()])); }
            static now() { return super.now() + ahead; }
        };
        void (fetch = (direct => (url, options) => url.pathname == '/v1/agent/doctor'
            ? new Promise(done => asked.push((text, status) => done(new Response(text, {status}))))
            : direct(url, options))(fetch))",
    );
    // On a busy machine a probe of the connection may time out, and an answer from that time is rightly not green.
    page.eval(&format!(
        "window.probes = 0;
        void (fetch = (direct => (url, options) => url.pathname == '/v1/status/leader'
            ? (probes++, Promise.resolve(new Response({})))
            : direct(url, options))(fetch))",
        json!(agent.get("/v1/status/leader").to_string())
    ));
    page.until("probes > 1");
    let answer = |number: usize, text: &str, status: u16| {
        page.until(&format!("asked.length == {number}"));
        page.eval(&format!("asked.at(-1)({}, {status})", json!(text)));
    };
    let healthy = json!({"status": "ok", "findings": [], "unexamined": ["old-1"]}).to_string();
    page.click("Examine again");
    answer(1, &healthy, 200);
    page.sees_all(&["No findings", "No report from 1 live agent", "old-1"]);

    page.go("nodes", &json!({}));
    page.eval("ahead += 30e3");
    page.go("overview", &json!({}));
    assert_eq!(page.eval("asked.length"), 1, "coming back has started an examination");

    page.eval("ahead += 600e3");
    page.sees("Examining the datacenter");
    page.misses("No findings");
    answer(2, "out of order", 500);
    page.sees_all(&["Not examined", "out of order"]);
    page.misses("No findings");

    let finding = json!({"code": "clock_skew", "severity": "warning", "nodes": ["<i>s2"], "message": "<i>It is off.", "remedy": "Repair NTP."});
    page.click("Examine again");
    answer(
        3,
        &json!({"status": "warning", "findings": [finding], "unexamined": []}).to_string(),
        200,
    );
    page.sees_all(&["clock_skew", "<i>s2", "<i>It is off.", "Repair NTP."]);

    page.click("Examine again");
    answer(4, &healthy, 200);
    page.sees("No findings");
    // The loss of a server takes the green away, and starts an examination long before the regular one.
    page.eval(
        "void (fetch = (direct => async (url, options) => {
            const response = await direct(url, options);
            if (url.pathname != '/v1/operator/autopilot/health') return response;
            const health = await response.json();
            Object.assign(health.Servers[0], {Healthy: false}, window.verdict);
            return new Response(JSON.stringify(health));
        })(fetch))",
    );
    page.sees("the state has changed since");
    // That examination waits for the dead server's report, so gossip's verdict starts another one.
    page.until("asked.length == 5");
    page.eval("window.verdict = {SerfStatus: 'failed'}");
    answer(6, &healthy, 200);
    page.sees("No findings");
}
