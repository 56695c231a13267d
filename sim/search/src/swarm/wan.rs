//! The faults of the WAN between datacenters.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_sim_scenario::{Nanos, Spec};

use super::document::{Document, share, span, table, texts};
use super::draft::name;
use super::draw::{Dice, Draws, MILLISECOND, SECOND};
use super::in_time;

const FAULTS: u64 = 6_003;
/// Faults of the WAN lie between these times. The run goes on until `wan_recovers` has judged their end.
const FIRST_FAULT: Nanos = 5 * SECOND;
const LAST_HEAL: Nanos = 40 * SECOND;
pub const DURATION_MIN: Nanos = 55 * SECOND;

pub type Labels = BTreeSet<&'static str>;

pub struct Datacenter {
    pub name: String,
    pub document: Document,
    /// The hosts that start as servers, and those with the spare ones.
    pub servers: usize,
    pub hosts: usize,
}

impl Datacenter {
    /// One of its servers in the WAN pool.
    fn server(&self, dice: &mut Dice) -> (usize, String) {
        let host = dice.index(self.servers);
        (host, format!("{}.{}", name(host), self.name))
    }
}

/// Faults of the WAN between the datacenters of a given scenario.
pub(super) fn faults_for(draws: &Draws, spec: &Spec, labels: &mut Labels) -> Vec<Table> {
    let all = spec.datacenters.iter().filter_map(|it| {
        let (servers, hosts) = it.servers().map(|it| (it.count as usize, it.hosts() as usize))?;
        Some(Datacenter { name: it.name.clone(), document: Document::default(), servers, hosts })
    });
    faults(draws, &all.collect::<Vec<_>>(), labels)
}

pub fn faults(draws: &Draws, all: &[Datacenter], labels: &mut Labels) -> Vec<Table> {
    let (dice, mut faults) = (&mut draws.of(FAULTS), Vec::new());
    for _ in 0..dice.number(1, 5) {
        let length = dice.pick(&[1, 3, 6, 12, 25]) * SECOND;
        let at = dice.time(FIRST_FAULT, LAST_HEAL - length);
        let first = dice.index(all.len());
        let (one, other) = (&all[first], &all[(first + 1 + dice.index(all.len() - 1)) % all.len()]);
        let between = |from: String, more: (&str, Value)| {
            Value::Table(table([("from", from.into()), ("to", other.name.as_str().into()), more]))
        };
        let (label, key, value) = match dice.number(0, 9) {
            0..=3 => ("WAN datacenter cut off", "partition", one.name.as_str().into()),
            4 => ("WAN cut between two", "partition", texts([&one.name, &other.name])),
            5 => {
                ("WAN one-way cut", "cut", between(one.name.clone(), ("transport", "both".into())))
            }
            6..=7 => (
                "WAN cut of one server",
                "cut",
                between(one.server(dice).1, ("transport", "both".into())),
            ),
            8 => (
                "WAN cut of one transport",
                "cut",
                between(one.name.clone(), ("transport", dice.pick(&["udp", "tcp"]).into())),
            ),
            _ => (
                "WAN degraded",
                "degrade",
                between(one.name.clone(), ("loss", share(dice.pick(&[100_000, 400_000])))),
            ),
        };
        labels.insert(label);
        faults.push((at, table([("at", span(at)), ("for", span(length)), (key, value)])));
    }
    if dice.percent(15) {
        labels.insert("WAN address passes to another datacenter");
        faults.extend(address_reuse(dice, all));
    }
    in_time(faults)
}

/// A server of the second datacenter moves, and one of another takes its WAN address at once.
fn address_reuse(dice: &mut Dice, all: &[Datacenter]) -> [(Nanos, Table); 2] {
    let (at, taker) =
        (dice.time(FIRST_FAULT, LAST_HEAL), if all.len() == 2 { &all[0] } else { &all[2] });
    let (host, mover) = all[1].server(dice);
    let moves = |at, node: String, to: String| {
        (
            at,
            table([
                ("at", span(at)),
                ("move", Value::Table(table([("node", node.into()), ("to", to.into())]))),
            ]),
        )
    };
    let freed = format!("10.0.0.{}", all[0].hosts + host + 1);
    [moves(at, mover, "10.0.9.1".into()), moves(at + MILLISECOND, taker.server(dice).1, freed)]
}
