//! Fewer servers.

use toml::Value;

use super::{Search, nodes};
use crate::swarm::document::Document;

/// Most servers of a small scenario: with fewer there is no majority that somebody can be missing from.
const SMALL: i64 = 3;

/// Seeds that each number of servers is tried with, besides the own.
const SEEDS: u64 = 12;

/// Whether there are more servers than a small scenario has.
pub(super) fn are_many(document: &Document) -> bool {
    count(document).is_some_and(|count| count > SMALL)
}

/// Takes the smallest number of servers that is enough.
pub(super) fn remove(search: &mut Search<'_>) {
    let candidates = candidates(&search.best.document);
    // Who leads is drawn, and a bug may need that it is somebody in particular.
    let others = std::mem::replace(&mut search.others, SEEDS);
    search.take_first(candidates);
    search.others = others;
}

/// For each smaller number, the last servers become clients, or go with everything that names them. Faults such as
/// `replace_server` can name only servers, so the parser refuses the first form for them.
fn candidates(document: &Document) -> Vec<Document> {
    let count = count(document).and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
    let listed = nodes::listed(document);
    let mut candidates = Vec::new();
    for fewer in 1..count {
        let as_clients = with_count(document.clone(), fewer);
        if crate::capsule::size(&as_clients.render()).is_some() {
            candidates.push(as_clients);
        } else if let Some(listed) = &listed {
            let gone = &nodes::names(listed)[fewer..count];
            candidates.push(with_count(nodes::without(listed, gone), fewer));
        }
    }
    candidates
}

/// The number of servers: `servers = 3`, or in a table.
fn count(document: &Document) -> Option<i64> {
    let servers = document.0.get("servers")?;
    servers.get("count").unwrap_or(servers).as_integer()
}

fn with_count(mut document: Document, count: usize) -> Document {
    let count = Value::Integer(i64::try_from(count).unwrap_or(i64::MAX));
    match document.0.get_mut("servers") {
        Some(Value::Table(servers)) => servers.insert("count".into(), count),
        _ => document.0.insert("servers".into(), count),
    };
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_a_fault_names_goes_with_its_host() {
        let text = "title = \"t\"\nduration = \"9s\"\nnodes = 4\nservers = { count = 2, spare = 1 }\n\
                    service = [{ name = \"host2\", on = [\"host2\", \"host4\"] }]\n\
                    fault = [{ at = \"1s\", add_server = \"host3\" }, { at = \"2s\", replace_server = [\"host1..host2\"] }]\n";
        let made = candidates(&Document::parse(text).expect("valid TOML"));
        let wanted = "title = \"t\"\nduration = \"9s\"\nnodes = [\"host1\", \"host3\", \"host4\"]\n\
                      servers = { count = 1, spare = 1 }\nservice = [{ name = \"host2\", on = [\"host4\"] }]\n\
                      fault = [{ at = \"1s\", add_server = \"host3\" }, { at = \"2s\", replace_server = [\"host1\"] }]\n";
        assert_eq!(made, [Document::parse(wanted).expect("valid TOML")]);
    }
}
