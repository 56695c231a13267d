//! The cache that docs/embedding/README.md shows, which recovers from lost broadcasts.

use std::collections::BTreeMap;
use uwasa::{Application, Context, Event};

#[derive(Default)]
struct Cache {
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Application for Cache {
    fn on_event(&mut self, event: &Event, _: &mut Context<'_>) {
        if let Event::User { payload: key, .. } = event {
            self.entries.remove(key);
        } else if let Event::BroadcastsLost { .. } | Event::Lagged(_) = event {
            // Any entry may be stale now.
            self.entries.clear();
        }
    }
}

#[test]
fn the_manual_shows_this_application() {
    let code = include_str!("cache.rs").split_once("\n\n").unwrap().1;
    let code = code.split_once("\n#[test]").unwrap().0;
    assert!(include_str!("../../../../docs/embedding/README.md").contains(code));
}

#[test]
fn no_stale_entry_outlasts_a_long_partition() {
    use super::SECOND;
    let scenario = "title = 't'\nnodes = 3\nduration = '3m'\nconfig.event_buffer = 16\n\
        fault = [{ at = '10s', for = '60s', partition = 'host3' }]";
    let key = |name: &str| name.as_bytes().to_vec();
    let filled = move |_: &str| Cache { entries: [(key("first"), key("stale"))].into() };
    let mut keys = ["first"].into_iter().chain(std::iter::repeat("other"));
    let invalidate = move |_: &mut Cache, cx: &mut Context<'_>| {
        if cx.name() == "host1" {
            cx.broadcast("invalidate", keys.next().unwrap()).unwrap();
        }
    };
    let check = |cluster: &uwasa_test::Cluster<'_, Cache>| {
        let stale = cluster.nodes().find(|(_, cache)| !cache.entries.is_empty());
        stale.map_or(Ok(()), |(name, _)| Err(format!("{name} has a stale entry")))
    };
    uwasa_test::Simulation::new(scenario, filled)
        .calls(20 * SECOND..60 * SECOND, SECOND, invalidate)
        .eventually("fresh", 60 * SECOND, check)
        .run()
        .unwrap()
        .assert_passed();
}
