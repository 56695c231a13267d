//! Each view shows the state, follows it, and has an address.

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::page::Page;
use super::{dev, filled, lock, put, register};

#[test]
fn views_show_the_catalog_and_follow_it() {
    let agent = filled();
    let Some(page) = Page::open(&agent) else { return };
    page.sees_all(&[
        "1 of 2 passing",
        "is critical",
        "is warning",
        "0 of 1 server may fail",
        "1 alive",
    ]);
    register(&agent, "n1", "db", "critical");
    page.sees_all(&["0 of 1 passing", "was passing"]);
    page.until(
        "Math.abs(Date.parse(document.querySelector('time').dateTime) - Date.now()) < 120000",
    );
    register(&agent, "n1", "db", "passing");

    page.click("Services");
    page.lists(&["web", "mail", "consul", "db"]);
    page.choose("tag", "on-n1");
    page.lists(&["web", "db"]);
    page.choose("status", "critical");
    page.lists(&["web"]);
    page.click("web");
    page.sees_all(&["10.0.0.7:80", "on-n2", "version=2.4", "is critical", "web.service.consul"]);
    page.eval("history.back()");
    page.lists(&["web"]);
    page.eval("window.isOld = true; location.reload()");
    page.until("!window.isOld && document.querySelector('[name=status]').value == 'critical'");

    page.click("Nodes");
    page.fill("[name=search]", "rack=R7");
    page.lists(&["n1", "n2"]);
    for (node, x) in [("n1", 0.0), ("n2", 0.02)] {
        let coordinate =
            json!({"Vec": [x, 0, 0, 0, 0, 0, 0, 0], "Error": 0.1, "Adjustment": 0, "Height": 0});
        put(&agent, "/v1/coordinate/update", &json!({"Node": node, "Coord": coordinate}));
    }
    page.click("n1");
    page.sees_all(&["rack=r7", "no agent", "is passing", "primary", "20 ms"]);

    page.click("Servers");
    page.sees_all(&["leader", "healthy", "0 entries"]);

    page.click("Sessions");
    page.click("locks/db");
    page.sees("held by primary on n1");
    page.click("primary");
    page.click("Destroy");
    page.answer("1 locked key will be released", "Destroy");
    page.sees("Nothing matches");
    assert_eq!(agent.get("/v1/session/list"), json!([]));
}

#[test]
fn an_update_keeps_focus_typed_text_and_scroll_position() {
    let agent = dev(&json!({}));
    (0..70).for_each(|number| register(&agent, "n1", &format!("web-{number:02}"), "passing"));
    let Some(page) = Page::open(&agent) else { return };
    page.click("Services");
    page.fill("[name=search]", "web");
    page.sees("1–50 of 70");
    page.eval("scrollTo(0, 400)");
    register(&agent, "n1", "web-99", "passing");
    page.sees("1–50 of 71");
    assert_eq!(page.eval("[document.activeElement.value, scrollY]"), json!(["web", 400]));
    page.click("Next");
    page.sees_all(&["51–71 of 71", "web-99"]);
}

#[test]
fn maintenance_is_switched_on_the_agent_and_on_external_nodes() {
    let agent = dev(&json!({}));
    put(&agent, "/v1/agent/service/register", &json!({"Name": "own"}));
    register(&agent, "n1", "external", "passing");
    let Some(page) = Page::open(&agent) else { return };
    let critical = || agent.get("/v1/health/state/critical");
    for (view, name) in
        [("service", "own"), ("service", "external"), ("node", agent.name()), ("node", "n1")]
    {
        page.go(view, &json!({"name": name}));
        page.click("Start maintenance");
        page.fill("dialog input", "new disk");
        page.answer("left out of DNS", "Start maintenance");
        page.sees_all(&["new disk", "has started"]);
        assert_eq!(critical()[0]["Notes"], "new disk");
        page.click("End maintenance");
        page.sees("has ended");
        wait_for("maintenance ends", || (critical() == json!([])).then_some(()));
    }
}

#[test]
fn back_cancels_a_question_because_it_can_lead_to_another_datacenter() {
    let agent = dev(&json!({}));
    register(&agent, "n1", "web", "passing");
    let Some(page) = Page::open(&agent) else { return };
    page.go("node", &json!({"name": "n1"}));
    page.click("Start maintenance");
    page.sees("left out of DNS");
    page.eval("history.back()");
    page.sees("Failing now");
    page.misses("left out of DNS");
    assert_eq!(agent.get("/v1/health/state/critical"), json!([]));
}

#[test]
fn markup_and_other_scripts_stay_text_in_every_field() {
    let agent = dev(&json!({}));
    let text = |field: &str| format!("<img src=x onerror=alert(1)>\"'&amp;#?% 噂 שלום {field}");
    let [node, address, meta, service, id, tag, check, output, notes, session, key] = [
        "node", "address", "meta", "service", "id", "tag", "check", "output", "notes", "session",
        "key",
    ]
    .map(text);
    let body = json!({
        "Node": node, "Address": address, "NodeMeta": {"a": meta},
        "Service": {"ID": id, "Service": service, "Tags": [tag], "Meta": {"a": meta}},
        "Check": {"CheckID": check, "Name": check, "ServiceID": id, "Status": "critical", "Output": output, "Notes": notes},
    });
    put(&agent, "/v1/catalog/register", &body);
    lock(&agent, &node, &session, &key);
    let Some(page) = Page::open(&agent) else { return };
    let shows = |link: &str, texts: &[&str]| {
        page.click(link);
        page.sees_all(texts);
        assert_eq!(page.eval("document.querySelector('img')"), json!(null), "{link}");
    };
    shows("Overview", &[&node, &service, &check, &output, &notes]);
    shows("Services", &[&service, &tag]);
    shows(&service, &[&id, &address, &meta, &check, &output, &notes]);
    shows("Nodes", &["Node checks", &node, &address]);
    shows(&node, &[&meta, &session, &key, &service]);
    shows("Sessions", &["Sessions and locks", &session, &key]);
    page.fill("[name=search]", &session);
    shows(&key, &["held by", &session]);
    page.fill("[name=value]", &output);
    shows("Save", &[&format!("Saved {key}")]);
    shows("Delete", &[&format!("A session on {node}")]);
}

#[test]
fn the_load_page_names_endpoints_and_agents() {
    let agent = filled();
    let Some(page) = Page::open(&agent) else { return };
    page.go("load", &json!({"all": "1"}));
    agent.write("/v1/kv/a", "1");
    page.choose("sort", "bytes");
    page.sees_all(&["KVS.Apply", agent.name(), "0 clients", "Share of bytes"]);
}

#[test]
fn back_returns_to_the_same_place() {
    let agent = dev(&json!({}));
    for number in 0..25 {
        register(&agent, &format!("n{number:02}"), "web", "critical");
    }
    let Some(page) = Page::open(&agent) else { return };
    for (view, link) in [("overview", "n24"), ("service", "n19"), ("service", "on-n19")] {
        page.go(view, &json!({"name": "web"}));
        page.sees(link);
        // The click comes before the end of the scrolling.
        let place = page.eval(&format!(
            "(link => (link.scrollIntoView(), window.place = scrollY, link.click(), place))
                ([...document.querySelectorAll('a')].findLast(it => it.textContent == '{link}'))"
        ));
        assert_ne!(place, 0);
        // A tag only filters the instances, and the outages keep that page long enough to stay where it is.
        if link == "on-n19" {
            page.sees("1 shown");
        } else {
            page.until("scrollY < place");
        }
        page.eval("history.back()");
        page.until("scrollY == place");
    }
}

#[test]
fn a_service_lists_its_outages_also_when_it_has_no_instance() {
    let agent = dev(&json!({}));
    register(&agent, "n1", "a/b web", "passing");
    let Some(page) = Page::open(&agent) else { return };
    page.go("service", &json!({"name": "a/b web"}));
    page.sees_all(&["No instance is known to have been out of DNS", "Known since"]);
    let check = json!({"CheckID": "a/b web", "Name": "probe", "ServiceID": "a/b web", "Status": "critical", "Output": "<img src=x>"});
    put(
        &agent,
        "/v1/catalog/register",
        &json!({"Node": "n1", "SkipNodeUpdate": true, "Check": check}),
    );
    page.sees("still out");
    register(&agent, "n1", "a/b web", "passing");
    page.misses("still out");
    put(&agent, "/v1/catalog/deregister", &json!({"Node": "n1"}));
    page.go("nodes", &json!({}));
    page.go("service", &json!({"name": "a/b web"}));
    page.sees_all(&["No instance of this service is registered", "<img src=x>"]);
    assert_eq!(page.eval("document.querySelector('img')"), json!(null));

    // An agent of an older release lacks the endpoint.
    page.eval(
        "void (fetch = (direct => async (url, options) => url.pathname.startsWith('/v1/uwasa/')
            ? new Response('', {status: 404})
            : direct(url, options))(fetch))",
    );
    register(&agent, "n1", "a/b web", "passing");
    page.misses("Outages in the last");
}
