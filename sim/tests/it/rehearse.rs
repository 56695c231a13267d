//! `sim init --members` and `sim rehearse`. The lists in `sim/tests/members/` are those of real agents: seven hosts in three zones, of
//! which one has left and one has failed.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use uwasa_sim_scenario::{FaultKind, Spec};

use crate::program::{folder, sim, text};

fn sample(name: &str) -> String {
    format!("{}/tests/members/{name}.json", env!("CARGO_MANIFEST_DIR"))
}

/// What a command prints. It must succeed.
fn output(dir: &Path, args: &[&str]) -> String {
    let done = sim(dir, args);
    assert!(done.status.success(), "{}{}", text(&done.stdout), text(&done.stderr));
    text(&done.stdout)
}

/// The message with which a command refuses its input.
fn refusal(dir: &Path, args: &[&str]) -> String {
    let done = sim(dir, args);
    assert_eq!(done.status.code(), Some(2), "{args:?}: {done:?}");
    text(&done.stderr)
}

fn read(file: PathBuf) -> String {
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// The zone of each server, and then those of the other hosts in the order of the alphabet.
fn zones(spec: &Spec) -> String {
    let zone = |host: u16| spec.root().network.regions[usize::from(host)].as_str();
    let mut all = Vec::from_iter(spec.root().members().iter().map(|it| zone(it.region)));
    all[spec.root().servers().map_or(0, |it| it.count as usize)..].sort_unstable();
    all.join(" ")
}

fn serf_list(dir: &Path, tags: &[Value]) {
    let member = |(n, tags)| json!({ "name": format!("m{n}"), "addr": format!("192.0.2.{n}:7946"), "tags": tags, "status": "alive" });
    let list = json!({ "members": Vec::from_iter((1..).zip(tags).map(member)) });
    fs::write(dir.join("m.json"), list.to_string()).expect("a list");
}

fn cluster(test: &str, keys: &str) -> PathBuf {
    let dir = folder(test);
    fs::write(dir.join("c.toml"), format!("title = 't'\nduration = '1m'\n{keys}"))
        .expect("a scenario");
    dir
}

fn incidents(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir.join("out/incidents")).expect("the incidents");
    let mut names =
        Vec::from_iter(entries.flatten().map(|it| it.file_name().to_string_lossy().into_owned()));
    names.sort();
    names
}

const REHEARSE: [&str; 7] = ["rehearse", "c.toml", "--seeds", "1", "--out", "out", "--quiet"];

#[test]
fn the_list_of_serf_gives_live_hosts_zones_and_the_size_of_tags_but_no_value() {
    let dir = folder("members-serf");
    let said = output(&dir, &["init", "--members", &sample("serf-0.9.4"), "--zone-key", "zone"]);
    assert!(said.contains("5 hosts, 3 zones") && said.contains("not alive: 2 members"), "{said}");
    let written = read(dir.join("cluster.toml"));
    let spec = Spec::of(&written);
    assert_eq!(zones(&spec), "east north north west west");
    let larger = Spec::parse(&written, "c.toml".as_ref(), &["nodes=50".into()]).expect("it scales");
    assert_eq!(
        ["east", "north", "west"].map(|it| zones(&larger).matches(it).count()),
        [10, 20, 20]
    );
    assert_eq!(spec.root().members()[0].tags.get("build").map(str::len), Some("2027.01.1".len()));
    assert!(["127.0.0", "web", "2027"].iter().all(|it| !written.contains(it)), "{written}");
}

#[test]
fn the_lists_of_both_consuls_give_the_servers_and_their_zones() {
    let dir = folder("members-consul");
    let (nodes, places) = (sample("consul-1.8.7-nodes"), sample("consul-1.8.7-coordinates"));
    for list in ["consul-1.8.7", "uwasa-consul-members"] {
        let flags = [
            "--members",
            &sample(list),
            "--nodes",
            &nodes,
            "--coordinates",
            &places,
            "--zone-key",
            "zone",
        ];
        output(&dir, &[&["init", list][..], &flags].concat());
        let written = read(dir.join(format!("{list}.toml")));
        let spec = Spec::of(&written);
        assert_eq!(spec.root().servers().map(|it| it.count), Some(3));
        assert_eq!(zones(&spec), "east north west north west");
        assert!(!written.contains("127.0.0") && written.contains("Measured: one-way"), "{written}");
    }
}

#[test]
fn coordinates_give_half_of_the_round_trip_within_and_between_zones() {
    let dir = folder("members-coordinates");
    serf_list(&dir, &["a", "a", "b", "b", "b"].map(|it| json!({ "zone": it })));
    let place = |(n, x): (u8, f64)| {
        let coordinate = json!({ "Vec": [x, 0, 0, 0, 0, 0, 0, 0], "Error": 0.1, "Adjustment": 0, "Height": 0.001 });
        json!({ "Node": format!("m{n}"), "Coord": coordinate })
    };
    // The last host has measured nothing yet.
    let places = Value::from_iter((1..).zip([-0.04, -0.04, 0.04, 0.04, 0.0]).map(place));
    fs::write(dir.join("p.json"), places.to_string()).unwrap();
    output(&dir, &["init", "--members", "m.json", "--zone-key", "zone", "--coordinates", "p.json"]);
    let spec = Spec::of(&read(dir.join("cluster.toml")));
    let delays = Vec::from_iter(spec.root().network.links.iter().map(|it| it.mean_delay() / 1e6));
    assert_eq!(delays, [1.0, 41.0, 41.0, 1.0]);
}

#[test]
fn hosts_without_the_tag_get_a_zone_and_an_address_in_a_tags_name_is_replaced() {
    let dir = folder("members-odd");
    let tags = json!({ "zone": "a", "peer-192.0.2.1": "x" });
    serf_list(&dir, &[tags.clone(), tags, Value::Null]);
    let said = output(&dir, &["init", "--members", "m.json", "--zone-key", "zone"]);
    assert!(said.contains("the 1 host without `zone`"), "{said}");
    let written = read(dir.join("cluster.toml"));
    assert_eq!(zones(&Spec::of(&written)), "a a no zone");
    assert!(!written.contains("192.0.2"), "{written}");
    serf_list(&dir, &["eu-1", "us-1", "EU-1 "].map(|it| json!({ "zone": it })));
    let said = output(&dir, &["init", "typo", "--members", "m.json", "--zone-key", "zone"]);
    assert!(said.contains("\"EU-1 \" and \"eu-1\" are two zones"), "{said}");
}

#[test]
fn a_list_that_makes_no_scenario_is_refused_with_its_cause() {
    let dir = folder("members-refused");
    let (serf, consul, places) =
        (sample("serf-0.9.4"), sample("consul-1.8.7"), sample("consul-1.8.7-coordinates"));
    let server = |name, status| json!({ "Name": name, "Status": status, "Tags": { "role": "consul", "dc": "dc1" } });
    let client = json!({ "Name": "c", "Status": 1, "Tags": { "role": "node", "dc": "dc1" } });
    for (list, cause) in [
        ("web-1  127.0.0.1:7946  alive".to_owned(), "is not JSON"),
        (json!({ "members": null }).to_string(), "the list is empty"),
        (json!({ "error": "denied" }).to_string(), "is not a list of members"),
        (json!([server("s", 4)]).to_string(), "no member is alive"),
        (json!([server("s", 4), client]).to_string(), "no server is alive"),
        (json!([server("s", 9)]).to_string(), "unknown status 9"),
        (json!([server("s", 1), server("s", 1)]).to_string(), "listed twice"),
        (json!([server("s.dc1", 1)]).to_string(), "the WAN pool"),
    ] {
        fs::write(dir.join("m.json"), list).unwrap();
        let message = refusal(&dir, &["init", "--members", "m.json"]);
        assert!(message.starts_with("m.json: ") && message.contains(cause), "{message}");
    }
    for (flags, cause) in [
        (&[&serf, "--zone-key", "rack"][..], "they have build, role, zone"),
        (&[&consul, "--zone-key", "zone"], "add --nodes FILE"),
        (&[&consul, "--zone-key", "zone", "--nodes", &places], "is not a list of nodes"),
        (&[&serf, "--coordinates", &places], "fewer than two live members have a coordinate"),
    ] {
        let message = refusal(&dir, &[&["init", "--members"], flags].concat());
        assert!(message.contains(cause), "{message}");
    }
    assert!(!dir.join("cluster.toml").exists());
}

#[test]
fn one_host_makes_a_scenario_but_no_rehearsal() {
    let dir = folder("members-one");
    serf_list(&dir, &[json!({ "zone": "a" })]);
    output(&dir, &["init", "--members", "m.json", "--zone-key", "zone"]);
    assert!(refusal(&dir, &["rehearse", "cluster.toml"]).contains("has one host"));
    assert!(refusal(&dir, &["rehearse", "three-datacenters"]).contains("several datacenters"));
}

#[test]
fn the_file_of_an_incident_gives_its_cell_and_equal_zones_are_played_once() {
    let dir = cluster(
        "rehearse-gossip",
        "nodes = 9\nregions = ['a', 'b', 'c']\nfault = [{ at = '1s', crash = 'a' }]",
    );
    let screen = output(&dir, &REHEARSE);
    assert!(screen.contains("zone a +2 cut off") && !screen.contains("no data"), "{screen}");
    assert_eq!(incidents(&dir).len(), 2 * 7);
    let table = read(dir.join("out/table.csv"));
    for file in ["join", "crash-hashicorp"] {
        let figure = if file == "join" { "arrivals_listed" } else { "crash.t100" };
        let file = format!("incidents/{file}.toml");
        let cell = table.lines().find(|it| it.ends_with(&file)).unwrap().split(',').nth(6).unwrap();
        output(&dir, &["run", &format!("out/{file}"), "--out", "again"]);
        let seeds =
            read(dir.join(file.replace("incidents", "again").replace(".toml", "/seeds.csv")));
        let [head, values] = [0, 1].map(|line| seeds.lines().nth(line).unwrap().split(','));
        assert_eq!(head.zip(values).find(|it| it.0.starts_with(figure)).unwrap().1, cell);
        assert!(cell.parse::<f64>().unwrap() > 0.0);
    }
    assert!(!table.contains("left out"), "{table}");
    // The incidents of zones that are gone must not stay behind, but the user's files do.
    fs::write(dir.join("out/incidents/mine.toml"), "").unwrap();
    output(&dir, &[&REHEARSE[..], &["--set", "regions=['a']", "--set", "fault=[]"]].concat());
    assert_eq!(incidents(&dir).len(), 2 * 6 + 1);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_zone_with_the_quorum_comes_first_and_no_secret_is_written() {
    const KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";
    let dir = cluster(
        "rehearse-servers",
        "nodes = 5\nservers = 3\nregions = ['east', { name = 'west', nodes = 'host2..host4' }]",
    );
    let config = json!({ "encrypt": KEY, "acl": { "tokens": { "agent": "s3cret" } }, "performance": { "raft_multiplier": 2 } });
    fs::write(dir.join("consul.json"), config.to_string()).unwrap();
    let screen = output(&dir, &[&REHEARSE[..], &["--config-file", "consul.json"]].concat());
    let lines = Vec::from_iter(screen.lines());
    assert_eq!(lines[1], "The loss of zone west takes the quorum, with 2 of 3 servers.");
    assert!(
        lines[2].contains("(2 s)") && lines[5].starts_with("zone west lost for good"),
        "{screen}"
    );
    assert_eq!(screen.matches("no leader").count(), 1, "{screen}");
    let table = read(dir.join("out/table.csv"));
    assert!(
        table.contains(",HashiCorp,1,,,left out: real agents contradict it,incidents/join-"),
        "{table}"
    );
    assert!(lines.len() < 24 && lines.iter().all(|it| it.chars().count() <= 100), "{screen}");
    for name in
        incidents(&dir).iter().map(|it| format!("incidents/{it}")).chain(["report.html".into()])
    {
        let written = read(dir.join("out").join(&name));
        assert!(!written.contains(KEY) && !written.contains("s3cret"), "{name}");
    }
    let [own, other] = ["", "-hashicorp"]
        .map(|it| Spec::of(&read(dir.join(format!("out/incidents/quiet{it}.toml")))));
    assert_eq!(
        [&own, &other].map(|it| it.root().servers().unwrap().election),
        [500_000_000, 2_000_000_000]
    );
    assert_eq!([&own, &other].map(|it| it.root().config.rules().verify_deaths), [true, false]);
}

#[test]
fn many_zones_with_odd_names_stay_text_and_fit_on_one_screen() {
    let names = [
        "=1+1",
        "<b>&",
        "../up",
        "host1",
        "*",
        "50%",
        "a\"b,c",
        "a-zone-with-a-very-long-name-indeed-1a",
    ];
    // Zones of different sizes are not alike.
    let hosts = names
        .iter()
        .zip(1..)
        .flat_map(|(name, size)| vec![json!({ "zone": name, "token": "s3cret" }); size]);
    let dir = folder("rehearse-names");
    serf_list(&dir, &Vec::from_iter(hosts));
    output(&dir, &["init", "c", "--members", "m.json", "--zone-key", "zone"]);
    let screen = output(&dir, &[&REHEARSE[..], &["--set", "nodes.tags.token=s3cret"]].concat());
    assert!(
        screen.lines().count() < 24 && screen.lines().all(|it| it.chars().count() <= 100),
        "{screen}"
    );
    assert!(screen.contains("-1a cut off") && screen.contains("--verbose shows"), "{screen}");
    let files = incidents(&dir);
    assert_eq!(files.len(), 2 * (6 + names.len()));
    for name in files {
        assert!(name.chars().all(|it| it.is_ascii_alphanumeric() || "-.".contains(it)), "{name}");
        let written = read(dir.join("out/incidents").join(&name));
        assert!(!written.contains("s3cret"), "{name}");
        let spec = Spec::of(&written);
        if let Some(zone) = name.strip_prefix("zone-").and_then(|it| it[..1].parse::<u16>().ok()) {
            let hosts = Vec::from_iter(
                (0..)
                    .zip(spec.root().members())
                    .filter(|it| it.1.region + 1 == zone)
                    .map(|it| it.0),
            );
            let cut = spec.root().fault_kinds().next();
            assert!(
                matches!(cut, Some(FaultKind::Partition { groups, .. }) if groups.contains(&hosts)),
                "{name}"
            );
        }
    }
    let page = read(dir.join("out/report.html"));
    assert!(page.contains("zone &lt;b&gt;&amp; cut off") && !page.contains("<b>&"));
    assert!(read(dir.join("out/table.csv")).contains("\n\"zone a\"\"b,c cut off for 1 min\","));
}
