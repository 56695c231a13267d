//! Fewer datacenters, and plainer ones.

use toml::Value;

use super::Search;
use crate::swarm::document::Document;

/// Keys of a datacenter or of `wan` that are tried without.
const OPTIONAL: [&str; 7] = ["network", "link", "regions", "node", "start", "agent", "config"];

pub(super) fn remove(search: &mut Search<'_>) {
    while search.take_first(candidates(&search.best.document)).is_some() {}
}

fn candidates(document: &Document) -> Vec<Document> {
    let datacenters: Vec<_> = document.blocks("datacenter").cloned().collect();
    let fewer = (0..datacenters.len()).map(|gone| {
        let (mut smaller, mut rest) = (document.clone(), datacenters.clone());
        rest.remove(gone);
        smaller.set_blocks("datacenter", rest);
        smaller
    });
    let keys = (1..document.parts().len()).flat_map(|part| OPTIONAL.map(|key| (part, key)));
    let plainer = keys.map(|(wanted, key)| {
        document.with_parts(|number, part| part.0.retain(|name, _| (number, name) != (wanted, key)))
    });
    // Without the last hosts: half of them, or one.
    let smaller =
        (0..document.parts().len()).filter(|_| !datacenters.is_empty()).flat_map(|wanted| {
            [|count| count / 2, |count| count - 1].map(|less: fn(i64) -> i64| {
                document.with_parts(|number, part| {
                    let count = match part.0.get_mut("nodes").filter(|_| number == wanted) {
                        Some(Value::Table(nodes)) => nodes.get_mut("count"),
                        short => short,
                    };
                    if let Some(Value::Integer(count)) = count {
                        *count = less(*count).max(1);
                    }
                })
            })
        });
    fewer.chain(smaller).chain(plainer).filter(|it| it != document).collect()
}
