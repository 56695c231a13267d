//! The requests of the page, without a browser.

use serde_json::{Value, json};
use uwasa_sim_library::LIBRARY;
use uwasa_sim_play::Player;
use uwasa_sim_servers::ServerPlugin;

const SMALL: &str = "title = 't'\nnodes = 5 # few\nduration = '6s'\n";

fn new_player() -> Player {
    Player::new(&LIBRARY, &ServerPlugin, None)
}

fn ask(player: &mut Player, request: &Value) -> Value {
    serde_json::from_str(&player.answer(request.to_string().as_bytes())).expect("JSON")
}

fn open(player: &mut Player, job: &str, text: &str, edits: &Value) -> Value {
    ask(player, &json!({"op": "open", "job": job, "text": text, "edits": edits}))
}

fn advance(player: &mut Player, job: &str, steps: u32) -> Value {
    ask(
        player,
        &json!({"op": "advance", "job": job, "steps": steps, "pool": 0, "observer": 0, "truth": 0, "view": 0, "events": 0}),
    )
}

fn play(text: &str, edits: &Value, steps: u32) -> Value {
    let player = &mut new_player();
    assert_eq!(open(player, "a", text, edits)["error"], Value::Null);
    loop {
        let news = advance(player, "a", steps);
        assert_eq!(news["error"], Value::Null);
        if !news["result"].is_null() {
            return news;
        }
    }
}

#[test]
fn the_size_of_slices_changes_nothing() {
    for more in ["", "servers = 1\ndatacenter = [{ name = 'a' }, { name = 'b' }]"] {
        let [small, large] =
            [3, 50_000].map(|steps| play(&format!("{SMALL}{more}"), &json!([]), steps));
        assert_eq!(small, large);
    }
}

#[test]
fn an_action_leaves_the_past_alone() {
    let text = format!(
        "{SMALL}servers = 3\nnetwork = {{ loss = 0.1, jitter = '5ms' }}\n\
         work = [{{ at = '1s', event = 'e', payload = '{{n}}', every = '200ms', count = 20 }}]\n\
         fault = [{{ at = '1s', partition = 'host5', cycle = {{ on = {{ low = '1s', high = '2s' }}, off = '1ms' }} }}]"
    );
    let past = |news: &Value| {
        let changes = ["truth", "view"].into_iter().flat_map(|it| news[it].as_array().unwrap());
        Vec::from_iter(changes.filter(|it| it[0].as_u64() < Some(4_100_000)).cloned())
    };
    let before = play(&text, &json!([]), 50_000);
    assert!(past(&before).len() > 50);
    for edit in [
        json!({"path": ["fault"], "add": "{ at = '4.1s', crash = 'host2' }"}),
        json!({"path": ["fault"], "add": "{ at = '4.1s', pause = 'host2' }"}),
        json!({"path": ["fault"], "add": "{ at = '4.1s', restart = 'host2', every = '1s' }"}),
        json!({"path": ["fault"], "add": "{ at = '4.1s', partition = 'host2' }"}),
        json!({"path": ["fault"], "end": ["partition"], "at": "4.1s"}),
        json!({"path": ["work"], "add": "{ at = '4.1s', event = 'f' }"}),
        json!({"path": ["duration"], "set": "'7s'"}),
    ] {
        let after = play(&text, &json!([edit]), 50_000);
        assert_eq!(past(&after), past(&before), "{edit}");
        assert_ne!(after["result"]["hash"], before["result"]["hash"], "{edit}");
    }
}

#[test]
fn edits_keep_comments_and_the_form_of_lists() {
    let edits = json!([
        {"path": ["nodes"], "set": "6"},
        {"path": ["fault"], "end": ["partition"], "at": "2s"},
        {"path": ["fault"], "add": "{ at = '3s', crash = 'host1' }"},
    ]);
    for (before, after) in [
        ("", "\n[[fault]]\nat = '3s'\ncrash = 'host1'\n"),
        (
            "fault = [{ at = '1s', for = '4s', partition = 'host2' }] # cut\n",
            "fault = [{ at = '1s', partition = 'host2', until = \"2s\" }, { at = '3s', crash = 'host1' }] # cut\n",
        ),
        (
            "[[fault]] # later\nat = '4s'\npartition = 'host2'\n",
            "[[fault]] # later\nat = '4s'\npartition = 'host2'\n\n[[fault]]\nat = '3s'\ncrash = 'host1'\n",
        ),
    ] {
        let answer = open(&mut new_player(), "a", &format!("{SMALL}{before}"), &edits);
        assert_eq!(answer["text"], SMALL.replace('5', "6") + after, "{answer}");
    }
}

#[test]
fn the_library_opens_except_for_its_largest_worlds() {
    let (player, mut refused) = (&mut new_player(), Vec::new());
    let hello = ask(player, &json!({"op": "hello"}));
    for entry in hello["library"].as_array().unwrap() {
        // A plot has the same limits as a run, and builds no world yet.
        let answer = ask(player, &json!({"op": "plot", "job": "a", "pool": 0, "text": entry[1]}));
        if let Some(error) = answer["error"].as_str() {
            assert!(error.contains("nodes, and the limit is 2,000"), "{}: {error}", entry[0]);
            refused.push(&entry[0]);
        }
    }
    assert_eq!(refused, ["10000-nodes", "100000-nodes", "50000-nodes", "watch-storm"]);
}

#[test]
fn a_world_that_is_too_large_is_refused_and_the_run_stays() {
    let player = &mut new_player();
    open(player, "a", SMALL, &json!([]));
    let two = "servers = 1\ndatacenter = [{ name = 'a' }, { name = 'b' }]";
    for (text, expected) in [
        (SMALL.replace('5', "{ count = 2001 }"), "2,001 nodes"),
        (SMALL.replace('5', "1500") + two, "3,000 nodes"),
        (
            SMALL.replace('5', "1001") + "servers = 1\nservice = [{ name = 'a', count = 51 }]",
            "51,000 instances",
        ),
        (
            SMALL.replace('5', "1001")
                + "servers = 1\nservice = [{ name = 'a', count = 30, check = [{}, {}] }]",
            "60,000 checks",
        ),
        (format!("{SMALL}work = [{}]", "{ put = 'a', keys = 10000 },".repeat(6)), "60,000 keys"),
        (SMALL.replace("6s", "3h"), "10,800 seconds"),
        (
            format!("{SMALL}work = [{{ at = '0s', event = 'e', every = '1us', count = 99999 }}]"),
            "repetitions",
        ),
        (format!("{SMALL}fault = [{}]", "{ cycle = {} },".repeat(21)), "21 faults with a cycle"),
        (format!("{SMALL}fault = [{}]", "{},".repeat(500)), "501 tables"),
        ("#".repeat(200_000), "200,000 bytes"),
    ] {
        let error = open(player, "a", &text, &json!([]))["error"].to_string();
        assert!(error.contains("too large") && error.contains(expected), "{error}");
    }
    assert_eq!(advance(player, "a", 50_000)["horizon"], 6_000_000);
}

#[test]
fn a_flood_of_problems_is_cut_short() {
    let faults = "{ at = '1s', crash = '*' },".repeat(20);
    let text = format!("{}fault = [{faults}]", SMALL.replace('5', "2000"));
    let answer = open(&mut new_player(), "a", &text, &json!([]));
    let last = answer["error"].as_str().unwrap().lines().nth(1_000).unwrap();
    assert!(last.ends_with("only the first 1000 problems are shown"), "{last}");
}

#[test]
fn tabs_have_their_own_runs_and_the_idlest_is_dropped() {
    let player = &mut new_player();
    for tab in 0..17 {
        open(player, &tab.to_string(), SMALL, &json!([]));
        assert_eq!(advance(player, "0", 50_000)["horizon"], 6_000_000);
    }
    assert!(advance(player, "1", 0)["error"].as_str().unwrap().contains("press Continue"));
    assert_eq!(advance(player, "2", 0).get("horizon"), Some(&Value::Null));
}

#[test]
fn the_inputs_of_the_wan_pool_show_the_link_between_datacenters() {
    let more =
        "servers = 1\ndatacenter = [{ name = 'a' }, { name = 'b' }]\nwan.network.latency = '200ms'";
    let answer = open(&mut new_player(), "a", &format!("{SMALL}{more}"), &json!([]));
    let wan = answer["pools"].as_array().unwrap().iter().find(|it| it["isWan"] == true);
    assert_eq!(wan.unwrap()["latency"], 200_000);
}

#[test]
fn healing_keeps_the_comments_of_the_key_that_it_replaces() {
    let text =
        format!("{SMALL}[[fault]]\nat = '1s'\npartition = 'host2'\n# why\nfor = '4s' # long\n");
    let edits = json!([{"path": ["fault"], "end": ["partition"], "at": "2s"}]);
    let answer = open(&mut new_player(), "a", &text, &edits);
    assert_eq!(answer["text"], text.replace("for = '4s'", "until = \"2s\""));
}

#[test]
fn a_refused_change_and_an_unknown_node_are_named() {
    let player = &mut new_player();
    let answer = open(player, "a", SMALL, &json!([{"path": ["nodes"], "set": "0"}]));
    assert!(answer["error"].to_string().contains("was not applied"), "{answer}");
    open(player, "a", SMALL, &json!([]));
    let why = json!({"op": "why", "job": "a", "pool": 0, "at": 0, "subject": 5});
    assert_eq!(ask(player, &why)["error"], "no such node");
}

#[test]
fn an_inquiry_gives_the_answers_of_the_whole_history() {
    let text = "title = 't'\nnodes = 6\nduration = '30s'\nnetwork = { loss = 0.2 }\n\
                fault = [{ at = '1s', partition = [0.5, 0.5] }, { at = '9s', crash = 'host2' }]";
    let player = &mut new_player();
    open(player, "run", text, &json!([]));
    assert!(advance(player, "run", 50_000)["result"].is_object());
    for (observer, subject) in [(0, 1), (0, 4), (5, 1), (3, 2)] {
        let question = |op, job| json!({"op": op, "job": job, "text": text, "pool": 0, "at": u64::MAX, "observer": observer, "subject": subject});
        let whole = ask(player, &question("why", "run"));
        assert!(whole["text"].as_str().expect("an answer").contains("probe"), "{whole}");
        assert_eq!(ask(player, &question("inquire", "why")), json!({}));
        assert!(advance(player, "why", 100)["reached"].is_u64());
        assert_eq!(advance(player, "why", 50_000), whole);
        ask(player, &question("close", "why"));
        assert!(advance(player, "why", 1)["error"].is_string());
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn omitted_first_contacts_call_for_an_inquiry() {
    let text = "title = 't'\nnodes = 600\nduration = '2s'\nstart = { kind = 'cold', stagger = '1s' }\n\
                config = { compression = false }";
    let player = &mut new_player();
    assert_eq!(open(player, "a", text, &json!([]))["error"], Value::Null);
    while advance(player, "a", 50_000)["result"].is_null() {}
    let why =
        json!({"op": "why", "job": "a", "pool": 0, "at": 2_000_000, "observer": 1, "subject": 2});
    assert_eq!(ask(player, &why), json!({"observer": 1}));
}

#[test]
fn a_partition_that_lists_all_hosts_follows_their_number() {
    let with = |sides: &str, nodes: u32| {
        let text = format!("{SMALL}fault = [{{ at = '1s', partition = {sides} }}] # cut\n");
        let edits = json!([{"path": ["nodes"], "set": nodes.to_string()}]);
        let answer = open(&mut new_player(), "a", &text, &edits);
        answer["text"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
    };
    let dragged = "[['host1', 'host4..host5'], ['host2..host3']]";
    for (nodes, first) in [(7, r#""host4..host7""#), (4, r#""host4""#)] {
        let (text, sides) =
            (with(dragged, nodes), format!(r#"[["host1", {first}], ["host2..host3"]] }}] # cut"#));
        assert!(text.contains(&sides), "{text}");
    }
    let bridged = "[['host1..host2'], ['host4..host5']]";
    assert!(with(bridged, 6).contains(bridged));
}

#[test]
fn a_missed_expectation_is_said_in_its_words() {
    let expect = "expect = [{ figure = { name = 'flaps', at_least = 1 } }, { up = 'host2' }]
        fault = [{ at = '1s', crash = 'host2' }]";
    let problems =
        play(&format!("{SMALL}{expect}"), &json!([]), 50_000)["result"]["problems"].take();
    let [figure, up] = [0, 1].map(|it| problems[it].as_str().unwrap_or_default());
    assert!(figure.contains("at least 1") && up.contains("host2 are still running"), "{problems}");
}
