//! The page of a report in a real browser: it draws, its sliders move, it answers, it complains of nothing.

mod page;

use std::path::{Path, PathBuf};

use serde_json::json;
use uwasa_sim_engine::results::history::{Document, LIMIT};
use uwasa_sim_report::save_pool;
use uwasa_sim_report::why::Why;
use uwasa_sim_scenario::Spec;
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::Timing;

use crate::harness::{load, record};
use page::Page;

const FIVE: &str = r#"
title = "Five nodes"
nodes = { count = 5, name = "host{n}" }
seeds = 1
duration = "40s"
start = { kind = "cold", stagger = "0s", join = "discover", discover_limit = 3, join_after = "200ms" }
[[work]]
at = "5s"
event = "deploy"
[[fault]]
at = "8s"
crash = ["host3"]
[[work]]
at = "25s"
leave = ["host5"]
"#;

const TEN_THOUSAND: &str = r#"
title = "Ten thousand nodes for a moment"
nodes = 10000
seeds = 1
duration = "2s"
start = "warm"
[[work]]
at = "500ms"
event = "deploy"
[[fault]]
at = "1s"
crash = ["host7"]
"#;

fn written(name: &str, scenario: &Spec) -> (PathBuf, Document) {
    let run = record(scenario, 1, LIMIT);
    let document = run.history.clone().expect("a history was asked for");
    let timing = Timing::new(std::time::Duration::from_secs(1), scenario.root().duration, 1, 1);
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("page-{name}"));
    save_pool(&PoolSummary::new(scenario.root(), vec![run], &timing), &[], &out).expect("a report");
    (out.join("report.html"), document)
}

fn in_memory(text: &str) -> Spec {
    Spec::parse(text, Path::new("scenarios/test.toml"), &[]).expect("a scenario")
}

fn from_library(name: &str) -> Spec {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(name);
    load(&file, &[]).expect("a scenario of the library")
}

/// Everything that must work at any size.
fn use_page(browser: &mut Page, document: &Document) {
    for canvas in ["heat", "spread", "node"] {
        assert!(browser.picture(canvas).0 > 5, "{canvas} is empty");
    }
    slide(browser, "heat");
    slide(browser, "spread");
    plays(browser, "spread");
    plays(browser, "heat");
    tells_on_hover(browser, "heat");
    tells_on_hover(browser, "spread");
    tells_on_hover(browser, "node");
    answers_like_the_terminal(browser, document);
}

/// The slider moves by the keyboard, and the picture with it.
fn slide(browser: &mut Page, prefix: &str) {
    browser.eval(&format!("document.getElementById('{prefix}-time').focus()"));
    browser.key("Home", 36);
    let (value, start) = (
        format!("Number(document.getElementById('{prefix}-time').value)"),
        browser.picture(prefix),
    );
    assert_eq!(browser.eval(&value), json!(0));
    browser.key("ArrowRight", 39);
    assert_eq!(browser.eval(&value), json!(1));
    // A cluster that is whole in the end looks as in the beginning.
    let moves = (0..10).any(|_| {
        browser.key("PageUp", 33);
        browser.picture(prefix) != start
    });
    assert!(moves, "{prefix}: the picture stays");
    browser.key("End", 35);
    assert_eq!(browser.eval(&value), json!(1000));
    // The mouse moves it too.
    let (left, top, width, height) = browser.place(&format!("{prefix}-time"));
    let spot = (left + width / 2.0, top + height / 2.0);
    browser.mouse("mousePressed", spot);
    browser.mouse("mouseReleased", spot);
    let middle = browser.eval(&value).as_f64().expect("a number");
    assert!((450.0..=550.0).contains(&middle), "{prefix}: {middle}");
}

/// The play button moves the slider by itself, and stops it.
fn plays(browser: &mut Page, prefix: &str) {
    browser.eval(&format!("document.getElementById('{prefix}-time').focus()"));
    browser.key("Home", 36);
    browser.click(&format!("{prefix}-play"));
    let moved = format!(
        "new Promise((done) => {{ const slider = document.getElementById('{prefix}-time'); \
         const look = () => Number(slider.value) > 5 ? done(true) : requestAnimationFrame(look); look(); }})"
    );
    assert_eq!(browser.eval(&moved), json!(true));
    let label = format!("document.getElementById('{prefix}-play').textContent");
    assert_eq!(browser.eval(&label), json!("❚❚ Pause"));
    browser.click(&format!("{prefix}-play"));
    assert_eq!(browser.eval(&label), json!("▶ Play"));
    browser.eval(&format!("document.getElementById('{prefix}-time').focus()"));
    browser.key("End", 35);
}

fn tells_on_hover(browser: &mut Page, canvas: &str) {
    let (left, top, width, height) = browser.place(canvas);
    let shown = height.min(900.0);
    let mut told = String::new();
    'search: for down in 1..40 {
        for across in 3..20 {
            let spot =
                (left + width * f64::from(across) / 20.0, top + shown * f64::from(down) / 40.0);
            browser.mouse("mouseMoved", spot);
            let text = browser.eval("(() => { const it = document.getElementById('tip'); return it.hidden ? '' : it.textContent; })()");
            told = text.as_str().unwrap_or_default().to_owned();
            if !told.is_empty() {
                break 'search;
            }
        }
    }
    assert!(!told.is_empty(), "{canvas} says nothing anywhere");
}

fn answers_like_the_terminal(browser: &mut Page, document: &Document) {
    let asked = browser
        .eval("['why-observer', 'why-subject'].map((id) => document.getElementById(id).value)");
    let names: Vec<String> = serde_json::from_value(asked).expect("two names");
    let index = |name: &str| {
        let found = document.names.iter().position(|it| it == name).expect("a node of the run");
        u32::try_from(found).expect("an index")
    };
    let (observer, subject) = (index(&names[0]), index(&names[1]));
    let why = Why::new(document);
    for at in [None, Some(document.duration), Some(document.duration / 2)] {
        let second =
            at.map_or_else(String::new, |at| format!("{}.{:06}", at / 1_000_000, at % 1_000_000));
        browser.eval(&format!("document.getElementById('why-at').value = '{second}'"));
        browser.click("why-ask");
        let text = browser.eval("document.getElementById('why-answer').textContent");
        assert_eq!(text.as_str().expect("an answer"), why.text(observer, subject, at));
    }
}

/// Verdict, answers and picture are on the screen before anybody scrolls, and nothing is cut off at the side.
fn fits_the_first_screen(browser: &mut Page, name: &str) {
    for (size, phone) in [((1280, 800), false), ((390, 844), true)] {
        browser.resize(size, phone);
        // On a phone, the table of zones takes the place of the chart.
        let has_zones = browser.eval("document.querySelector('.impact') !== null") == json!(true);
        let chart = if phone && has_zones { "" } else { ", header figure svg" };
        let bottom = format!(
            "Math.max(...[...document.querySelectorAll('.verdict, header .answers li, header .checks, .impact{chart}')] \
             .map((part) => part.getBoundingClientRect().bottom))"
        );
        let bottom = browser.eval(&bottom).as_f64().expect("a number");
        assert!(
            bottom <= f64::from(size.1),
            "{name}: the first screen of {size:?} ends at {bottom}"
        );
        let wide = browser.eval("document.documentElement.scrollWidth").as_u64();
        assert_eq!(wide, Some(u64::from(size.0)), "{name}: the page is wider than the screen");
        let has_checks = browser.eval("document.querySelector('.checks') !== null") == json!(true);
        let answers = browser.eval("document.querySelectorAll('.answers li').length").as_u64();
        assert!(
            answers.is_some_and(|count| (if has_checks { 2 } else { 3 }..=4).contains(&count)),
            "{name}: {answers:?} answers"
        );
    }
    browser.resize((1200, 1000), false);
}

/// The buttons above the picture choose which one is seen, and each of them fits.
fn shows_each_picture_of_servers(browser: &mut Page, name: &str) {
    let seen = "[...document.querySelectorAll('.tabs figure')].map((it) => it.checkVisibility())";
    let only = |shown: usize| json!([0, 1, 2, 3, 4].map(|index| index == shown));
    for index in 0..5 {
        browser.eval(&format!("document.querySelectorAll('.tabs label')[{index}].click()"));
        assert_eq!(browser.eval(seen), only(index), "{name}: button {index}");
        fits_the_first_screen(browser, name);
    }
    // The arrow keys choose too.
    browser.eval("document.querySelector('.tabs input:checked').focus()");
    browser.key("ArrowLeft", 37);
    assert_eq!(browser.eval(seen), only(3), "{name}: the keyboard");
}

/// What is folded on the screen is there on paper.
fn is_printed_whole(browser: &mut Page) {
    // The browser unfolds when it draws, so the next picture must have come.
    let hidden = "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done( \
         [...document.querySelectorAll('main > details:not(#see) table, main > details:not(#see) pre')] \
         .filter((it) => !it.checkVisibility({ contentVisibilityAuto: true })).length))))";
    assert_ne!(browser.eval(hidden), json!(0), "tables are folded on the screen");
    browser.call("Emulation.setEmulatedMedia", json!({ "media": "print" }));
    assert_eq!(browser.eval(hidden), json!(0), "something stays folded on paper");
    browser.call("Emulation.setEmulatedMedia", json!({ "media": "" }));
}

fn check(name: &str, scenario: &Spec) {
    let Some(mut browser) = Page::start() else { return };
    let (page, document) = written(name, scenario);
    let bytes = std::fs::metadata(&page).expect("a page").len();
    assert!(bytes < 10_000_000, "{name}: the page has {bytes} bytes");
    browser.open(&page);
    fits_the_first_screen(&mut browser, name);
    if scenario.has_servers() {
        shows_each_picture_of_servers(&mut browser, name);
    }
    is_printed_whole(&mut browser);
    let packed = "document.documentElement.dataset.see === undefined";
    assert_eq!(browser.eval(packed), json!(true), "{name}: nothing is unpacked unasked");
    browser.look_into_the_run();
    browser.screenshot(name, false);
    browser.screenshot(name, true);
    use_page(&mut browser, &document);
}

#[test]
fn five_nodes() {
    check("5", &in_memory(FIVE));
}

#[test]
fn long_names_stay_distinct_and_a_shown_time_selects_its_change() {
    let Some(mut browser) = Page::start() else { return };
    let long = "ingester-zone-a-production-eu-west-";
    let (page, _) = written("long-names", &in_memory(&FIVE.replace("host", long)));
    browser.open(&page);
    browser.eval(
        "window.drawn = {}; const pen = CanvasRenderingContext2D.prototype, fill = pen.fillText;
         pen.fillText = function (text, ...rest) { (drawn[this.canvas.id] ??= []).push(text); fill.call(this, text, ...rest); }; 0",
    );
    browser.look_into_the_run();
    for (canvas, label) in
        [("heat", "ingester…5"), ("spread", "ingester…2"), ("node", "ingester…3 down")]
    {
        let drawn = browser.eval(&format!("drawn.{canvas}")).to_string();
        assert!(drawn.contains(label), "{canvas}: {drawn}");
    }
    let mut ask = |at: &str| {
        let fields =
            json!({ "observer": format!("{long}1"), "subject": format!("{long}3"), "at": at });
        browser.eval(&format!(
            "for (const [id, value] of Object.entries({fields})) document.getElementById(`why-${{id}}`).value = value"
        ));
        browser.click("why-ask");
        browser
            .eval("document.getElementById('why-answer').textContent")
            .as_str()
            .expect("text")
            .to_owned()
    };
    let failure = ask("");
    let (shown, _) =
        failure.lines().find_map(|it| it.trim().split_once("  failed")).expect("a failure");
    for typed in [shown, shown.trim_end_matches(" s"), "39s", "0m39s", "39,5", "40"] {
        assert_eq!(ask(typed), failure, "{typed}");
    }
    for typed in ["soon", "-1", "41", "3 s later"] {
        assert!(ask(typed).starts_with("Enter a time from 0 to 40 s"), "{typed}");
    }
    let words = ["why", ".", &format!("{long}1"), &format!("{long}3"), "--at", shown];
    let said = crate::program::sim(page.parent().expect("a directory"), &words).stdout;
    assert!(crate::program::text(&said).contains("failed   <- why?"));
}

#[test]
fn a_zone_is_cut_off() {
    check("zone-cut", &from_library("zone-cut.toml"));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn servers_lose_their_leader() {
    check("three-servers", &from_library("three-servers.toml"));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_first_screen_answers_who_cannot_write_which_locks_move_and_what_dns_says() {
    let Some(mut browser) = Page::start() else { return };
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/zone-outage.toml");
    let scenario = load(&file, &["duration=95s".into()]).expect("a scenario of the library");
    browser.open(&written("zone-outage", &scenario).0);
    fits_the_first_screen(&mut browser, "zone-outage");
    let row = |label: &str| {
        format!(
            "[...[...document.querySelectorAll('.impact tr')].find((it) => it.innerText.includes('{label}')) \
             .querySelectorAll('td')].map((it) => parseFloat(it.innerText) > 50)"
        )
    };
    for label in ["writes were unavailable", "DNS gave an unreachable instance"] {
        assert_eq!(browser.eval(&row(label)), json!([true, false, false]), "{label}");
    }
    let locks = browser.eval("document.querySelector('.locks').innerText").to_string();
    assert!(locks.contains("(zone a) lost") && locks.contains("(zone b) acquired"), "{locks}");
}

#[test]
fn fifty_two_nodes() {
    check("52", &from_library("52-nodes.toml"));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_thousand_nodes() {
    check("1000", &from_library("1000-nodes.toml"));
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn ten_thousand_nodes() {
    check("10000", &in_memory(TEN_THOUSAND));
}

#[test]
fn the_first_screen_of_a_search_has_its_answers_and_the_configuration() {
    let Some(mut browser) = Page::start() else { return };
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("page-tune");
    let args = "tune --nodes 9 --loss 0.03 --seeds 4 --confirm 30 --want detect=2x --want bytes=20kB/s --out";
    let mut sim = std::process::Command::new(env!("CARGO_BIN_EXE_sim"));
    let ran = sim.args(args.split(' ')).arg(&out).output().expect("sim runs");
    assert!(String::from_utf8_lossy(&ran.stdout).contains("report.html"), "{ran:?}");
    browser.open(&out.join("report.html"));
    for (size, phone, last) in [((1280, 800), false, "header"), ((390, 844), true, "header pre")] {
        browser.resize(size, phone);
        let bottom = format!("document.querySelector('{last}').getBoundingClientRect().bottom");
        let bottom = browser.eval(&bottom).as_f64().expect("a number");
        assert!(bottom <= f64::from(size.1), "the first screen of {size:?} ends at {bottom}");
        assert_eq!(browser.eval("document.documentElement.scrollWidth"), json!(size.0));
    }
    assert_eq!(browser.eval("document.querySelectorAll('.answers li').length"), json!(2));
    let compared = "document.querySelector('.lead').innerText.includes('2 times as fast is')";
    assert_eq!(browser.eval(compared), json!(true));
    let file = std::fs::read_to_string(out.join("agent.json")).expect("a configuration");
    assert_eq!(browser.eval("document.querySelector('header pre').innerText"), json!(file.trim()));
}

#[test]
fn the_first_screen_of_a_study_has_its_answer_and_a_chart() {
    let Some(mut browser) = Page::start() else { return };
    let dir = crate::program::folder("page-studies");
    for command in [
        "sweep 2-nodes --seeds 2 --grid config.suspicion_mult=4,8,16 --grid network.loss=0,0.1",
        "compare 2-nodes --seeds 2 --set-b config.suspicion_mult=16",
        "tune 2-nodes --seeds 1 --confirm 1 --vary gossip_nodes",
    ] {
        let words = Vec::from_iter(command.split(' '));
        crate::program::sim(&dir, &[&words[..], &["--out", words[0]]].concat());
        browser.open(&dir.join(words[0]).join("report.html"));
        browser.resize((1366, 768), false);
        let bottom =
            browser.eval("document.querySelector('figure svg').getBoundingClientRect().bottom");
        assert!(bottom.as_f64().expect("a number") <= 768.0, "{command}: {bottom}");
        browser.resize((390, 844), true);
        assert_eq!(browser.eval("document.documentElement.scrollWidth"), json!(390), "{command}");
    }
    // Over a dark page, the palest of translucent cells would be the darkest.
    browser.open(&dir.join("sweep/report.html"));
    let map = "[...document.querySelectorAll('figure')].find(it => it.innerText.includes('Blue:'))";
    let cells = format!("[...{map}.querySelectorAll('rect')]");
    let opacities = format!("{cells}.map(it => getComputedStyle(it).opacity).join('')");
    assert_eq!(browser.eval(&opacities), json!("1".repeat(7)), "the paper and six cells");
}

#[test]
fn a_split_and_a_recording_are_readable_on_a_dark_phone() {
    let Some(browser) = &mut Page::start() else { return };
    let dir = crate::program::folder("browser-phone");
    let split =
        "title = 't'\nnodes = 20\nduration = '9s'\nfault = [{ at = '1s', partition = [0.3, 0.7] }]";
    std::fs::write(dir.join("s.toml"), split).expect("a scenario");
    let recording = crate::files::stored("recording-3.flight");
    for args in [["run", "s.toml"], ["replay", recording.to_str().expect("a path")]] {
        assert!(
            crate::program::sim(&dir, &[&args[..], &["--out", "out"]].concat()).status.success()
        );
    }
    browser.resize((390, 844), true);
    let dark = json!({ "features": [{ "name": "prefers-color-scheme", "value": "dark" }] });
    browser.call("Emulation.setEmulatedMedia", dark);
    browser.open(&dir.join("out/s/report.html"));
    let labels = browser.eval("document.querySelector('.on-narrow svg').textContent");
    assert!(labels.as_str().is_some_and(|it| it.contains("the 14 see each other")), "{labels}");
    let dash = "getComputedStyle(document.querySelector('.on-narrow [stroke=\"#222222\"]')).stroke";
    assert_eq!(browser.eval(dash), "rgb(232, 232, 230)");
    browser.open(&dir.join("out/recording-3/report.html"));
    let fits =
        "[...document.querySelectorAll('.evidence')].map(it => it.scrollWidth <= it.clientWidth)";
    assert_eq!(browser.eval(fits), json!([true, true]));
}
