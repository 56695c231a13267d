//! Every declared key is simulated or listed, and the simulated ones arrive as the agent reads them.

use std::path::Path;

use serde_json::{Value as Json, json};
use uwasa_consul_config::consul::declare::Type;
use uwasa_consul_config::consul::file;
use uwasa_consul_config::consul::keys::{GossipConfig, KEYS};
use uwasa_core::config::Options;
use uwasa_core::config::settings::{Kind, SETTINGS};
use uwasa_core::keyring::Keyring;
use uwasa_sim_scenario::config_files::{ConfigFiles, Configured};
use uwasa_sim_scenario::{Library, Spec};

use super::*;

const GOSSIP: &str = "title = \"t\"\nnodes = 5\nduration = \"10s\"\nstart = \"cold\"\n";
const CLUSTER: &str =
    "title = \"t\"\nnodes = 5\nduration = \"10s\"\nstart = \"cold\"\nservers = 3\n";
const SECRET: &str = "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0";

fn apply(scenario: &str, files: &[(&str, &str)], sets: &[&str]) -> Result<Configured, String> {
    let source = |&(path, text): &(&str, &str)| Source {
        path: path.into(),
        is_found: false,
        text: text.to_owned(),
    };
    let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
    let files = ConfigFiles {
        library: &Library { scenarios: &[], papers: &[] },
        translator: Some(&AgentFiles),
        sources: files.iter().map(source).collect(),
    };
    files.parse(scenario, Path::new("t.toml"), &sets).map_err(|errors| errors.to_string())
}

fn with(scenario: &str, name: &str, text: &str) -> Configured {
    apply(scenario, &[(name, text)], &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn refusal(scenario: &str, files: &[(&str, &str)]) -> String {
    apply(scenario, files, &[]).map(drop).expect_err("it is refused")
}

fn rows(configured: &Configured) -> String {
    let rows = configured.account.iter().flat_map(Account::rows);
    rows.map(|(label, text)| format!("{label}: {text}\n")).collect()
}

/// Checks that a file with only this key names it once, and changes the run exactly if it is said to be simulated.
fn check_key(scenario: &str, key: &str, file: &Json) -> Configured {
    let (base, set) = (with(scenario, "a.json", "{}"), with(scenario, "a.json", &file.to_string()));
    let account = set.account.as_ref().expect("there is a file");
    let listed = account.not_simulated.iter().flat_map(|it| &it.keys);
    assert_eq!(account.simulated.iter().chain(listed).collect::<Vec<_>>(), [key]);
    let has_effect = set.spec.root().config_hash != base.spec.root().config_hash;
    assert_eq!(has_effect, !account.simulated.is_empty(), "{key}");
    set
}

/// The options without what a simulation has of its own.
fn comparable(options: &Options) -> Options {
    Options { keyring: Keyring::default(), ..options.clone() }
}

#[test]
fn every_key_of_consul_changes_the_run_or_is_listed() {
    assert_eq!(consul_keys::meanings().find(|(_, meaning)| meaning.is_none()), None);
    for &(key, kind, _) in KEYS {
        let value = match (key, kind) {
            ("encrypt", _) => json!(SECRET),
            ("limits.request_limits.mode", _) => json!("enforcing"),
            ("gossip_lan.probe_timeout", _) => json!("300ms"),
            (_, Type::Text) => json!("{{ no such address, file or user }}"),
            (_, Type::Switch) => json!(true),
            (_, Type::On) => json!(false),
            (_, Type::Number | Type::Rate) => json!(2),
            (_, Type::Duration) => json!("13s"),
            (_, Type::List) => json!(["x"]),
            (_, Type::Map) => json!({ "x": "1s" }),
            (_, Type::Block | Type::Enabled) => json!({ "enabled": true }),
        };
        let path = key.replace("1.9", "1,9");
        let written =
            path.rsplit('.').fold(value, |inner, name| json!({ name.replace(',', "."): inner }));
        let set = check_key(CLUSTER, key, &written);
        let mut raw = file::parse(&written.to_string(), false).expect("a valid file").raw;
        raw.retain(|key| !key.starts_with("gossip_wan") && !key.starts_with("encrypt_verify"));
        let real = Options { snapshot: true, ..GossipConfig::read(&raw).lan_options() };
        assert_eq!(comparable(&set.spec.root().config), real, "{key}");
    }
}

#[test]
fn every_key_of_services_and_checks_changes_the_run_or_is_listed() {
    let hash = |service: &Json| {
        let set = with(CLUSTER, "a.json", &json!({ "service": service }).to_string());
        (set.spec.root().config_hash, rows(&set))
    };
    let base = json!({ "name": "web", "check": { "tcp": "x:1", "interval": "5s" } });
    let simulated = json!({
        "interval": "6s", "timeout": "1s", "failures_before_critical": 2, "failures_before_warning": 2,
        "success_before_passing": 2, "deregister_critical_service_after": "2m",
    });
    let listed = json!({ "status": "passing", "notes": "x", "tcp_use_tls": true, "output_max_size": 9, "token": "x" });
    for (keys, has_effect) in [(simulated, true), (listed, false)] {
        for (key, value) in keys.as_object().expect("an object") {
            let mut service = base.clone();
            service["check"][key] = value.clone();
            let (changed, rows) = hash(&service);
            assert_eq!(changed != hash(&base).0, has_effect, "{key}");
            assert_eq!(rows.contains(&format!("check.{key}")), !has_effect, "{rows}");
        }
    }
    let (_, rows) =
        hash(&json!({ "Name": "web", "Port": 80, "tags": ["a"], "meta": { "a": "b" } }));
    assert!(rows.contains("not simulated: service.meta, service.port, service.tags: "), "{rows}");
}

#[test]
fn every_key_of_serf_changes_the_run_or_is_listed() {
    use uwasa_consul_config::serf;
    let same_as_agent = |written: &Json, set: &Configured| {
        let flags = serf::Config { enable_compression: true, ..serf::Config::default() };
        let file = serf::decode(&written.to_string()).expect("a valid file");
        let config = serf::Config::defaults().merge(file).merge(flags);
        let profile = serf::profile(&config.profile).expect("a profile");
        let real = config.options(profile, Keyring::default()).expect("valid options");
        assert_eq!(comparable(&set.spec.root().config), *real, "{written}");
        assert_eq!(set.spec.root().config.rules(), real.rules(), "{written}");
    };
    for key in serf::keys().filter(|key| *key != "gossip") {
        let values = match key {
            "encrypt_key" => vec![json!(SECRET)],
            "profile" => vec![json!("wan")],
            _ => {
                vec![json!("13s"), json!(true), json!(4), json!(["x"]), json!({ "interface": "x" })]
            }
        };
        let mut files = values.into_iter().map(|value| json!({ key: value }));
        let written =
            files.find(|it| serf::decode(&it.to_string()).is_ok()).expect("one type fits");
        same_as_agent(&written, &check_key(GOSSIP, key, &written));
    }
    for setting in SETTINGS {
        let values = match setting.kind() {
            Kind::Duration => [json!("700ms"), json!("13s")],
            Kind::Number(_) => [json!(7), json!(5_000)],
            Kind::Bytes => [json!(1_300), json!(1_200)],
            Kind::Switch => [json!(true), json!(false)],
        };
        let files = values.map(|value| json!({ "gossip": { setting.name: value } }));
        // `serf` takes some settings only under another key.
        if serf::decode(&files[0].to_string()).is_ok() {
            let load = |it: &Json| apply(GOSSIP, &[("a.json", &it.to_string())], &[]).ok();
            let sets: Vec<_> = files.iter().filter_map(|it| Some((it, load(it)?))).collect();
            assert!(!sets.is_empty(), "{}", setting.name);
            for (written, set) in sets {
                same_as_agent(written, &set);
                assert!(rows(&set).contains(&format!("simulated: gossip.{}\n", setting.name)));
            }
        }
    }
}

#[test]
fn files_replace_the_scenario_s_agent_settings_and_set_overrides_both() {
    let scenario = "title = \"t\"\nnodes = 5\nduration = \"10s\"\nservers = { count = 3, election = \"3s\" }\n\
                    config = { preset = \"wan\", gossip_nodes = 9 }\n";
    let files = [
        ("a.hcl", "gossip_lan { suspicion_mult = 5\n retransmit_mult = 5 }"),
        ("b.json", r#"{"gossip_lan": {"suspicion_mult": 7}}"#),
    ];
    let set = apply(scenario, &files, &["config.retransmit_mult=6", "servers=5"]).expect("valid");
    let (config, servers) = (&set.spec.root().config, set.spec.root().servers().expect("servers"));
    assert_eq!((config.suspicion_mult, config.retransmit_mult, config.gossip_nodes), (7, 6, 3));
    assert_eq!(config.probe_interval, Options::lan().probe_interval);
    assert_eq!((servers.count, servers.election), (5, 1_000_000_000));
    let replaced =
        "replaced: the scenario's config.gossip_nodes, config.preset, servers.election\n";
    assert!(rows(&set).contains(replaced), "{}", rows(&set));
    let again =
        Spec::parse(scenario, Path::new("t.toml"), &set.sets).expect("valid without the files");
    assert_eq!(again.root().config_hash, set.spec.root().config_hash);
}

#[test]
fn services_keep_the_scenario_s_hosts_and_get_the_checks_of_the_files() {
    let scenario = format!(
        "{CLUSTER}service = [{{ name = \"web\", on = \"host5\", check = {{ interval = \"9s\" }} }}]\n"
    );
    let file = r#"
        service { name = "web" check { args = ["/bin/none"] interval = "100ms" } }
        service { name = "web" id = "web-2" }
        service { name = "db" }
        check { id = "beat" service_id = "db" ttl = "20s" }
        check { id = "disk" tcp = "x:1" interval = "30s" }
        check { id = "mirror" alias_service = "db" }"#;
    let set = with(&scenario, "a.hcl", file);
    let servers = set.spec.root().servers().expect("servers");
    let [web, db] = &servers.services[..] else { panic!("{:?}", servers.services) };
    const SECOND: u64 = 1_000_000_000;
    assert_eq!(
        (&web.on[..], web.checks[0].interval, web.checks[0].timeout),
        (&[4][..], SECOND, 30 * SECOND)
    );
    assert_eq!((&db.on[..], db.checks[0].ttl), (&[3, 4][..], Some(20 * SECOND)));
    assert_eq!(servers.agent.checks.len(), 1);
    for part in [
        "simulated: check disk, service db, service web\n",
        "service web-2: a host",
        "check mirror: ",
    ] {
        assert!(rows(&set).contains(part), "{}", rows(&set));
    }
}

#[test]
fn tags_of_any_spelling_join_those_of_the_scenario() {
    let scenario =
        "title = \"t\"\nduration = \"10s\"\nnodes = { count = 3, tags = { role = \"db\" } }\n";
    let set = with(scenario, "a.json", r#"{"role": "web", "tags": {"a.b": "\"é\\ = #"}}"#);
    let tags = &set.spec.root().nodes[2].tags;
    assert_eq!((tags.get("role"), tags.get("a.b")), (Some("db"), Some("\"é\\ = #")));
    let named = with(
        "title = \"t\"\nduration = \"10s\"\nnodes = [\"a\"]\n",
        "a.json",
        r#"{"role": "web"}"#,
    );
    assert!(rows(&named).contains("not simulated: role: the scenario lists its nodes by name"));
}

#[test]
fn a_raft_multiplier_is_not_taken_for_consuls_timeout() {
    let said = rows(&with(CLUSTER, "c.hcl", "performance { raft_multiplier = 5 }"));
    assert!(
        said.contains("(servers.election) of 1 s, and HashiCorp's Consul one of 5 s"),
        "{said}"
    );
    assert!(!rows(&with(CLUSTER, "c.hcl", "")).contains("HashiCorp"));
}

#[test]
fn the_keys_show_which_agent_a_file_is_for() {
    let (serf, consul) = (
        r#"{"profile": "wan"}"#,
        r#"{"performance": {"raft_multiplier": 1}, "gossip_lan": {"gossip_nodes": 5}}"#,
    );
    assert!(
        refusal(CLUSTER, &[("s.json", serf)])
            .starts_with("s.json is for serf (it sets profile), but a scenario with servers")
    );
    assert!(
        refusal(GOSSIP, &[("s.json", serf), ("c.hcl", "")])
            .contains("and c.hcl is for consul (it is HCL)")
    );
    let gossip_only = with(GOSSIP, "c.json", consul);
    assert_eq!(gossip_only.spec.root().config.gossip_nodes, 5);
    assert!(
        rows(&gossip_only).contains("performance.raft_multiplier: the scenario has no servers")
    );
    for (scenario, agent) in [(GOSSIP, "(serf)"), (CLUSTER, "(consul)")] {
        assert!(rows(&with(scenario, "a.json", r#"{"node_name": "a"}"#)).contains(agent));
    }
    let stray = r#"{"profile": "wan", "bind": "x", "data_dir": "x"}"#;
    assert!(refusal(GOSSIP, &[("s.json", stray)]).contains("has invalid keys: data_dir"));
}

#[test]
fn conflicts_with_the_scenario_name_the_files() {
    let five = [("a.hcl", "bootstrap_expect = 5")];
    assert!(refusal(CLUSTER, &five).ends_with("would never bootstrap: add --set servers=5"));
    assert!(apply(CLUSTER, &five, &["servers=5"]).is_ok());
    let restarts = format!(
        "{GOSSIP}fault = [{{ at = \"1s\", restart = \"host1\", every = \"1s\", snapshot = \"kept\" }}]\n"
    );
    let error = refusal(&restarts, &[("a.json", "{}")]);
    assert!(error.starts_with("t.toml with a.json: config.snapshot: is false"), "{error}");
    let error = refusal(CLUSTER, &[("a.hcl", "gossip_lan { probe_timeout = \"9s\" }")]);
    assert!(error.starts_with("t.toml with a.hcl: config.probe_timeout: 9s "), "{error}");
}

#[test]
fn an_empty_file_is_noted_and_problems_are_listed_one_per_line() {
    assert!(rows(&with(CLUSTER, "a.hcl", "\n")).ends_with("note: a.hcl is empty\n"));
    let error = refusal(CLUSTER, &[("a.hcl", "sever = true\nretry_max = \"x\"")]);
    assert_eq!(error.lines().filter(|line| line.starts_with("* ")).count(), 2, "{error}");
}

#[test]
fn errors_do_not_quote_secrets() {
    for (name, text) in [
        ("a.hcl", "encrypt = SECRET"),
        ("a.hcl", "encrypt \"SECRET\""),
        ("a.hcl", "encrypt = \"\"\n\"SECRET\""),
        ("a.hcl", "encrypt = \"SECRET!\""),
        ("a.hcl", "encrypt = [\"SECRET\"]"),
        ("a.hcl", "http_config = \"SECRET\""),
        ("a.hcl", "services = \"SECRET\""),
        ("a.hcl", "limits { rpc_rate = \"SECRET\" }"),
        ("a.hcl", "check { header = \"SECRET\" }"),
        ("a.json", "{\"encrypt\": SECRET}"),
        ("a.json", "{\"encrypt_key\": [\"SECRET\"]}"),
        ("a.json", "{\"encrypt_key\": \"SECRETAAAA\"}"),
        ("a.json", "{\"rpc_auth\": {\"a\": \"SECRET\"}}"),
    ] {
        let error = refusal(GOSSIP, &[(name, &text.replace("SECRET", SECRET))]);
        assert!(error.starts_with(name) && !error.contains("c2Vj"), "{text}: {error}");
    }
}
