//! `[wan]`: the document of the WAN pool, whose members are the servers of all datacenters.

use super::super::document::{Entry, Item, Value};
use super::super::field::Field;
use super::super::problem::{Place, Problems};
use super::merge::{items, overlay};
use crate::{Scenario, Servers};

/// One-way delays unless the file says otherwise: between two datacenters, and within one.
const LATENCY: &str = "20ms";
const LOCAL_LATENCY: &str = "500us";
const FAULTS: [&str; 4] = ["partition", "cut", "degrade", "move"];

/// Makes values that stand at one place of the file.
#[derive(Clone, Copy)]
struct At(Place);

impl At {
    const fn item(self, value: Value) -> Item {
        Item { place: self.0, value }
    }

    fn text(self, text: &str) -> Item {
        self.item(Value::String(text.to_owned()))
    }

    fn list(self, items: impl IntoIterator<Item = Item>) -> Item {
        self.item(Value::Array(items.into_iter().collect()))
    }

    fn entry(self, key: &str, item: Item) -> Entry {
        Entry { key: key.to_owned(), key_place: self.0, item }
    }

    fn table<const N: usize>(self, pairs: [(&str, Item); N]) -> Item {
        self.item(Value::Table(pairs.map(|(key, item)| self.entry(key, item)).into()))
    }
}

pub(super) fn document(
    root: &Item,
    datacenters: &[Scenario],
    plans: &[&Servers],
    problems: &mut Problems<'_>,
) -> Option<Item> {
    let at = At(root.get("wan").unwrap_or(root).place);
    let member = |it: &Scenario, host| at.text(&format!("{}.{}", it.node_name(host), it.name));
    let members = |(it, plan): (&Scenario, &Servers)| -> Vec<Item> {
        (0..plan.hosts()).map(|host| member(it, host)).collect()
    };
    let both = || datacenters.iter().zip(plans.iter().copied());
    let region = |it: (&Scenario, &Servers)| {
        at.table([("name", at.text(&it.0.name)), ("nodes", at.list(members(it)))])
    };
    let within = |it: &Scenario| {
        let (name, none) = (at.text(&it.name), at.item(Value::Integer(0)));
        let (from, to) = (("from", name.clone()), ("to", name));
        at.table([
            from,
            to,
            ("latency", at.text(LOCAL_LATENCY)),
            ("jitter", at.text("0s")),
            ("loss", none),
        ])
    };
    // As `retry_join_wan` with one address in each datacenter.
    let seeds = at.list(datacenters.iter().map(|it| member(it, 0)));
    let mut pool = at.table([
        ("nodes", at.list(both().flat_map(members))),
        ("regions", at.list(both().map(region))),
        (
            "start",
            at.table([("kind", at.text("cold")), ("join", seeds), ("join_after", at.text("0s"))]),
        ),
        (
            "config",
            at.table([("preset", at.text("wan")), ("snapshot", at.item(Value::Bool(true)))]),
        ),
        ("network", at.table([("latency", at.text(LATENCY))])),
    ]);
    for key in ["title", "description", "seeds", crate::draws::KEY, "duration", "series_bucket"] {
        root.get(key).into_iter().for_each(|item| overlay(&mut pool, &at.entry(key, item.clone())));
    }
    if let Some(wan) = root.get("wan") {
        let wanted = "a table such as { network = { latency = \"40ms\" } }";
        let mut table = Field { item: wan, path: "wan".into() }.table(wanted, problems)?;
        for key in ["network", "config", "link", "fault"] {
            table
                .field(key)
                .into_iter()
                .for_each(|field| overlay(&mut pool, &at.entry(key, field.item.clone())));
        }
        let hint = "it belongs in `network`, as in network = { latency = \"40ms\", loss = 0.01 }";
        table.finish(&["latency", "jitter", "loss"].map(|key| (key, hint)), problems);
        check_faults(wan, problems);
    }
    // After the file's links, so that messages count those from 0.
    let is_written = |it: &&Scenario| {
        let ends_here = |link: &Item, key| link.get(key).and_then(Item::text) == Some(&it.name);
        items(pool.get("link")).iter().any(|link| ends_here(link, "from") && ends_here(link, "to"))
    };
    let local = at.list(datacenters.iter().filter(|it| !is_written(it)).map(within));
    if pool.get("link").is_none_or(|it| matches!(it.value, Value::Array(_))) {
        overlay(&mut pool, &at.entry("link", local));
    }
    problems.is_empty().then_some(pool)
}

fn check_faults(wan: &Item, problems: &mut Problems<'_>) {
    for (index, item) in items(wan.get("fault")).iter().enumerate() {
        let field = Field { item, path: format!("wan.fault[{index}]") };
        if !field.has_one_of(&FAULTS) {
            let remedy = "faults of hosts and disks go into the `fault` of their datacenter";
            field.refuse(
                format!("needs one of partition, cut, degrade or move: {remedy}"),
                problems,
            );
        }
    }
}
