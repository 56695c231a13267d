//! The map on every node of a simulated cluster. `calls` stands for its HTTP front.

use std::time::Duration;

use map::{Map, TTL_MAX};
use uwasa::Context;
use uwasa_test::{Cluster, Error, Simulation};

const S: Duration = Duration::from_secs(1);

fn simulation(rest: &str) -> Simulation<Map> {
    Simulation::new(format!("title = 'Map'\nduration = '2m'\n{rest}"), |_| Map::default())
}

fn write(map: &mut Map, cx: &mut Context) {
    let (key, value) = ((cx.random() % 100).to_string(), cx.random().to_string());
    assert!(map.put(key.clone(), value.clone(), 30 * S, cx) && map.save(cx));
    assert_eq!(map.get(&key, cx), Some(value));
}

fn fill(map: &mut Map, count: usize, cx: &mut Context) {
    for key in 0..count {
        assert!(map.put(format!("{}-{key}", cx.name()), "x".repeat(200), TTL_MAX, cx));
    }
}

fn agree(cluster: &Cluster<Map>) -> Result<(), String> {
    let mut pairs = cluster.nodes().zip(cluster.nodes().skip(1));
    let differing = pairs.find(|(one, other)| one.1.entries != other.1.entries);
    differing.map_or(Ok(()), |(one, other)| Err(format!("{} and {} differ", one.0, other.0)))
}

#[test]
fn all_agree_after_random_faults() -> Result<(), Error> {
    let map = simulation("nodes = 5").calls(S..120 * S, 3 * S, write).lose_disks();
    map.eventually("all agree", 10 * S, agree).swarm(30)?.assert_passed();
    Ok(())
}

#[test]
fn halves_that_both_wrote_agree_within_10_s_of_their_merge() -> Result<(), Error> {
    let map =
        simulation("nodes = 10\nfault = [{ at = '10s', for = '1m', partition = [0.5, 0.5] }]");
    let map =
        map.calls(S..70 * S, 5 * S, write).calls(50 * S..51 * S, S, |map, cx| fill(map, 1_000, cx));
    map.eventually("all agree", 9 * S, agree).run()?.assert_passed();
    Ok(())
}

/// The entries take 2.3 MB.
fn a_new_member_has_10_000_entries(bandwidth: &str, within: Duration) -> Result<(), Error> {
    let has_all = move |all: &Cluster<Map>| match all.node("host3").map(|it| it.entries.len()) {
        count if all.now() < 30 * S + within || count == Some(10_000) => Ok(()),
        count => Err(format!("host3 has {count:?} entries")),
    };
    let late = "node = [{ name = 'host3', at = '30s' }]";
    let map = simulation(&format!("nodes = 3\nnetwork.bandwidth = '{bandwidth}'\n{late}"));
    let map = map.calls(10 * S..11 * S, S, |map, cx| fill(map, 5_000, cx));
    map.always("it has all", has_all).run()?.assert_passed();
    Ok(())
}

#[test]
fn a_new_member_has_10_000_entries_within_2_s() -> Result<(), Error> {
    a_new_member_has_10_000_entries("12MB/s", 2 * S)
}

#[test]
fn on_a_slow_line_it_has_them_in_twice_the_time_that_their_bytes_need() -> Result<(), Error> {
    a_new_member_has_10_000_entries("200kB/s", 23 * S)
}
