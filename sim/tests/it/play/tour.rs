//! Every action of the page in Chromium, with the native engine and with the WebAssembly module.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde_json::json;
use uwasa_testkit::program::Program;

use super::page::Page;
use super::{Server, hash_of};

const FIVE: &str = "title = 'Five'\nnodes = 5\nduration = '9s'\n";

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn with_the_native_engine() {
    tour(&Server::native(), "play-native");
}

#[test]
#[ignore = "UWASA_SITE must name the output of deploy/site"]
fn with_webassembly() {
    let site = std::env::var_os("UWASA_SITE").expect("UWASA_SITE is set");
    let Some(python) = Program::Python.or_skip() else { return };
    let mut files = python.command();
    files.args(["-u", "-m", "http.server", "0", "--bind", "127.0.0.1", "--directory"]).arg(site);
    tour(&Server::start(files.stderr(Stdio::null())), "play-webassembly");
}

fn tour(server: &Server, name: &str) {
    let Some(page) = &mut Page::start() else { return };
    let downloads = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    page.visit(&format!("http://{}/", server.address));
    time_moves_both_ways(page);
    the_sliders_are_visible_on_a_laptop(page);
    inputs_redraw_the_plot(page);
    for actions in [nodes_fail_and_partitions_heal, servers_show_their_roles, datacenters_split] {
        actions(page);
        the_download_has_the_same_hash(page, &downloads);
    }
    a_link_has_the_same_hash(page);
    a_link_opens_at_its_time_and_view(page);
    an_answer_leaves_the_picture_in_place_and_goes_with_its_time(page);
    a_damaged_link_leaves_nothing_to_share(page);
    a_replaced_draft_can_be_restored(page);
    an_answer_spares_the_field_being_typed(page);
    a_seed_keeps_more_than_53_bits(page);
    inputs_keep_the_time_and_the_sides(page);
    a_paused_node_is_not_the_sender(page);
    names_with_dots_form_no_ranges(page);
    choices_from_a_replaced_menu_are_ignored(page);
    why_outlasts_a_full_history(page);
    stop_halts_the_engine(page);
    errors_have_lines_and_names_stay_text(page);
    it_is_accessible_at_both_widths(page);
}

fn the_sliders_are_visible_on_a_laptop(page: &mut Page) {
    // A browser's own bars take about 110 of 768 pixels.
    for width in [1366, 1100] {
        let size = json!({"width": width, "height": 658, "deviceScaleFactor": 1, "mobile": false});
        page.0.call("Emulation.setDeviceMetricsOverride", &size);
        assert_eq!(
            page.0.eval("$('inputs').getBoundingClientRect().bottom <= innerHeight"),
            true,
            "{width}"
        );
    }
    page.0.call("Emulation.clearDeviceMetricsOverride", &json!({}));
}

fn time_moves_both_ways(page: &mut Page) {
    page.shows("legend", "52 running");
    page.click("step");
    page.shows("legend", "1 got “deploy”");
    page.key("l");
    page.shows("legend", "50 running");
    page.key("J");
    page.shows("legend", "51 running");
    page.key("L");
    page.click("back");
    page.shows("legend", "51 running");
    page.set("speed", "0.001");
    page.click("play");
    page.until("!$('legend').textContent.includes('51 running')");
    page.set("speed", "1");
    page.until("$('legend').textContent.includes('52 got')");
    page.key("k");
    page.shows("play", "Play");
    page.set("time", "0.25");
    page.shows("legend", "52 running");
    page.shows("clock", "0.2500 s");
}

fn inputs_redraw_the_plot(page: &mut Page) {
    let mut last = page.plot();
    page.shows("basis", "15 seeds");
    let [uwasa, serf] = ["uwasa-100", "serf-95"]
        .map(|id| page.text(id).trim_end_matches(" ms").parse::<f64>().expect("milliseconds"));
    assert!(uwasa < 20.0 && serf > 200.0, "{uwasa} {serf}");
    for (id, value, written) in [
        ("nodes-slider", "3", "nodes = 5\n"),
        ("loss", "10", "loss = 0.1 }"),
        ("latency", "2", r#"median = "2ms", p99 = "12ms""#),
        ("fanout", "1", "gossip_nodes = 1"),
        ("interval", "100", r#"gossip_interval = "100ms""#),
        ("seed", "77", "seeds = [77]"),
    ] {
        page.set(id, value);
        page.shows("text", written);
        assert!(std::mem::replace(&mut last, page.plot()) != last, "{id}");
    }
    page.set("nodes", "5000");
    page.shows("message", "too large");
    assert_eq!(page.string("$('nodes').value"), "5");
}

fn nodes_fail_and_partitions_heal(page: &mut Page) {
    page.run("title = 'Five' # mine\nnodes = 5\nduration = '60s'\n");
    page.click("crash");
    page.shows("legend", "1 down");
    page.set("time", "20");
    page.shows("legend", "1 declared failed");
    page.drag((0.0, 52.0), (0.0, 52.0));
    page.shows("why", "probe");
    page.set("observer", "2");
    page.shows("legend", "1 failed\n4 alive");
    page.click("explain");
    page.shows("why", "host3");
    page.set("observer", "-1");
    page.set("node", "0");
    for (button, expected) in [
        ("restart", "5 running"),
        ("freeze", "1 paused"),
        ("freeze", "5 running"),
        ("restart", "5 running"),
        ("isolate", "2 groups"),
        ("split", "3 groups"),
        ("undo", "2 groups"),
        ("heal", "5 running"),
    ] {
        let before = page.text("text");
        page.click(button);
        page.shows("legend", expected);
        assert_ne!(page.text("text"), before, "{button}");
    }
    page.set("time", "30");
    page.drag((40.0, 20.0), (40.0, 200.0));
    page.shows("text", r#"partition = "host2..host3""#);
    page.click("event");
    page.set("time", "60");
    page.shows("legend", "3 got “event-1”");
    page.click("heal");
    page.set("time", "120");
    page.shows("legend", "5 got “event-1”\n0 suspected\n0 declared failed");
    page.shows("text", "# mine");
}

fn servers_show_their_roles(page: &mut Page) {
    page.run("title = 'Lock'\nnodes = 4\nservers = 3\nstart = 'cold'\nduration = '20s'\nwork = [{ at = '0s', lock = 'job', clients = 1, hold = '15s' }]");
    page.shows("servers", "No leader · 0 of 4");
    page.set("time", "8");
    page.shows("servers", "4 of 4 hosts can write · host4 holds the lock “job”");
    let leader = "String($('servers').textContent.match(/Leader: host(.)/)[1] - 1)";
    let first = page.string(leader);
    page.set("node", &first);
    page.click("isolate");
    page.shows("servers", "0 of 4");
    page.set("time", "19");
    page.shows("servers", "3 of 4");
    assert_ne!(page.string(leader), first);
}

fn datacenters_split(page: &mut Page) {
    page.run("title = 'Two'\nnodes = 3\nservers = 1\nduration = '9s'\n[[datacenter]]\nname = 'a'\n[[datacenter]]\nname = 'b'\n");
    page.set("time", "2");
    page.set("node", "2");
    page.click("crash");
    page.shows("legend", "1 down");
    page.set("pool", "1");
    page.shows("legend", "3 running");
    page.set("pool", "2");
    page.click("split");
    page.shows("legend", "2 groups");
}

fn the_download_has_the_same_hash(page: &mut Page, directory: &Path) {
    let (file, text) = (directory.join("scenario.toml"), page.text("text"));
    let _ = fs::remove_dir_all(directory);
    fs::create_dir_all(directory).expect("a directory");
    page.0
        .call("Page.setDownloadBehavior", &json!({"behavior": "allow", "downloadPath": directory}));
    page.0.call(
        "Runtime.evaluate",
        &json!({"expression": "$('download').click()", "userGesture": true}),
    );
    let has_arrived = (0..10_000).any(|_| {
        page.until("true");
        fs::read_to_string(&file).is_ok_and(|it| it == text)
    });
    assert!(has_arrived);
    assert_eq!(page.hash(), hash_of(&file), "{text}");
}

fn a_link_has_the_same_hash(page: &mut Page) {
    let hash = page.hash();
    page.click("share");
    page.until("$('message').textContent.includes('The link to this run')");
    let link = page.string("location.href");
    page.visit(&link);
    assert_eq!(page.hash(), hash);
    page.0.eval("location.hash = location.hash.slice(0, -12)");
    page.until("$('message').textContent.includes('damaged')");
}

fn a_link_opens_at_its_time_and_view(page: &mut Page) {
    page.run("title = 'Two'\nnodes = 3\nservers = 1\nduration = '9s'\n[[datacenter]]\nname = 'a'\n[[datacenter]]\nname = 'b'\n");
    for (id, value) in [("pool", "1"), ("observer", "2"), ("time", "3.5")] {
        page.set(id, value);
    }
    page.click("share");
    page.until("location.hash.includes('t=3.5')");
    let link = page.string("location.href");
    page.visit(&link);
    page.shows("clock", "3.5000 s");
    assert_eq!(
        page.string("$('pool').value + $('observer').value + location.href"),
        format!("12{link}")
    );
    page.visit(&link.replace("t=3.5&pool=1&view=3", "t=1e99&pool=x&view=77"));
    page.shows("clock", "9.0000 s");
    assert_eq!(page.string("$('pool').value + $('observer').value"), "0-1");
}

fn an_answer_leaves_the_picture_in_place_and_goes_with_its_time(page: &mut Page) {
    page.run(
        "title = 'Cut'\nnodes = 8\nduration = '30s'\nfault = [{ at = '1s', partition = 'host1' }]",
    );
    page.set("node", "0");
    for (width, height) in [(1366, 658), (1100, 658), (390, 844)] {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        page.0.call("Emulation.setDeviceMetricsOverride", &size);
        page.set("time", "20");
        page.0.eval("scrollTo(0, 0)");
        page.click("explain");
        let seen = "['#cluster', '#why mark'].map(selector => {
            const part = document.querySelector(selector), box = part.getClientRects()[0];
            return document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === part;
        }).concat(scrollY)";
        assert_eq!(page.0.eval(seen), json!([true, true, 0]), "{width}");
        page.set("time", "21");
        page.shows("why", "failed   <- why?");
        page.set("time", "2");
        assert_eq!(page.0.eval("$('answer').hidden"), true);
    }
    page.0.call("Emulation.clearDeviceMetricsOverride", &json!({}));
}

fn a_damaged_link_leaves_nothing_to_share(page: &mut Page) {
    let link = page.string("location.href.split('#')[0] + '#s=eJwr'");
    page.visit(&link);
    page.shows("message", "damaged");
    page.until("$('share').disabled && $('download').disabled");
}

fn a_replaced_draft_can_be_restored(page: &mut Page) {
    page.run(FIVE);
    page.click("split");
    page.until("$('restore').hidden");
    page.set("text", "unfinished");
    page.click("crash");
    page.until("!$('restore').hidden");
    page.click("restore");
    page.shows("text", "unfinished");
}

fn an_answer_spares_the_field_being_typed(page: &mut Page) {
    page.run(FIVE);
    page.0.eval("$('loss').value = '2'; $('loss').dispatchEvent(new Event('input'))");
    page.click("crash");
    page.until("$('loss').value === '2'");
}

fn a_seed_keeps_more_than_53_bits(page: &mut Page) {
    page.set("seed", "9007199254740993");
    page.shows("text", "seeds = [9007199254740993]");
}

fn inputs_keep_the_time_and_the_sides(page: &mut Page) {
    page.run(FIVE);
    page.click("split");
    page.set("time", "2.5");
    page.set("nodes", "6");
    page.shows("clock", "2.5000 s");
    page.shows("legend", "2 groups");
    page.set("loss", "150");
    page.shows("message", "0 to 100 %");
}

fn a_paused_node_is_not_the_sender(page: &mut Page) {
    page.run(FIVE);
    page.click("freeze");
    page.click("event");
    page.set("time", "3");
    page.shows("legend", "4 got");
}

fn names_with_dots_form_no_ranges(page: &mut Page) {
    page.run("title = 'Dots'\nnodes = ['a.example.', 'b', 'c..d', 'e']\nduration = '9s'");
    page.click("split");
    page.shows("legend", "2 groups");
}

fn choices_from_a_replaced_menu_are_ignored(page: &mut Page) {
    page.run("title = 'Two'\nnodes = 6\nservers = 1\nduration = '1s'\n[[datacenter]]\nname = 'a'\n[[datacenter]]\nname = 'b'\n");
    page.set("text", FIVE);
    page.0.eval("$('apply').click(); for (const [id, value] of [['pool', 2], ['observer', 5]]) { $(id).value = value; $(id).onchange(); }");
    page.until("true");
    page.shows("legend", "5 running");
}

fn why_outlasts_a_full_history(page: &mut Page) {
    // The deliveries fill the history before the crash. Without payloads, concurrent events would count as one.
    page.run(
        "title = 'Full'\nnodes = 101\nduration = '80s'\n\
         config = { compression = false, retransmit_mult = 2 }\n\
         work = [{ at = '1s', event = 'e', every = '15ms', count = 3300, payload = '{n}' }]\n\
         fault = [{ at = '60s', crash = 'host1' }]\n",
    );
    page.set("time", "80");
    page.set("node", "0");
    page.0
        .eval("$('explain').click(); $('node').value = 1; $('node').onchange(); until(() => true)");
    assert_eq!(page.text("why"), "");
    page.set("node", "0");
    // The page draws once per frame. Hold the replay's first slice, so that it cannot end between two frames.
    page.0.eval(
        "for (const [owner, name] of [[window, 'fetch'], [Worker.prototype, 'postMessage']]) {
            const send = owner[name];
            let previous;
            owner[name] = async function (body, options) {
                if (previous === 'inquire') await new Promise(requestAnimationFrame);
                previous = JSON.parse(options?.body ?? body).op;
                return send.call(this, body, options);
            };
        }",
    );
    let ask = "$('explain').click(); until(() => $('why').textContent.includes('Repeating'))";
    page.0.eval(&format!("{ask}.then(() => $('stop').click())"));
    page.until("$('why').hidden");
    page.0.eval(ask);
    page.until("$('why').ariaBusy === 'false'");
    page.shows("why", "probe");
}

fn stop_halts_the_engine(page: &mut Page) {
    page.run("title = 'Long'\nnodes = 250\nduration = '2h'");
    page.click("stop");
    // A request waits for the slice that is under way.
    page.set("observer", "0");
    let status = page.text("status");
    page.set("observer", "-1");
    page.shows("status", "Stopped at");
    page.shows("status", &status);
    page.click("stop");
    page.until(&format!(
        "!$('status').textContent.endsWith('{}')",
        status.trim_start_matches("Stopped at")
    ));
}

fn errors_have_lines_and_names_stay_text(page: &mut Page) {
    page.set("library", "2-nodes");
    page.shows("title", "one host starts");
    page.set("library", "10000-nodes");
    page.shows("message", "use `sim run`");
    page.run("title = '<b>t</b>'\nnodes = ['<b>a', 'b']\nduration = '2s'\nwork = [{ at = '0s', event = '<b>e' }]");
    page.click("explain");
    for id in ["title", "node", "legend", "timeline", "why"] {
        page.shows(id, "<b>");
    }
    page.run("title = 't'\nnodes = 2\nduration = '<b>'\n");
    page.shows("errors", "scenario.toml:3:");
    assert_eq!(page.0.eval("document.querySelectorAll('b').length"), 0);
    assert_eq!(page.string("document.querySelector('#lines .wrong').textContent"), "3");
    assert_eq!(
        page.string("document.querySelector('#errors button').click(); String(getSelection())"),
        "duration = '<b>'"
    );
}

fn it_is_accessible_at_both_widths(page: &mut Page) {
    let Some(axe) = std::env::var_os("UWASA_AXE") else {
        return uwasa_testkit::skip("UWASA_REQUIRE_BROWSER", "UWASA_AXE is not set");
    };
    page.0.eval(&(fs::read_to_string(axe).expect("axe-core") + "; null"));
    for (width, scheme) in [(1366, "light"), (390, "dark")] {
        let size = json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false});
        page.0.call("Emulation.setDeviceMetricsOverride", &size);
        page.0.call(
            "Emulation.setEmulatedMedia",
            &json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]}),
        );
        let violations = "axe.run({preload: false}).then(({violations}) => violations
            .filter(it => ['serious', 'critical'].includes(it.impact)).map(it => `${it.id}: ${it.nodes[0].html}`))";
        assert_eq!(page.0.eval(violations), json!([]), "{scheme}");
        assert_eq!(page.0.eval("document.documentElement.scrollWidth <= innerWidth"), true);
    }
}
