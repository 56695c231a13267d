//! What the swarm draws for a user's application, besides the faults of a [`Target`].

use std::path::Path;

use toml::Table;
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_scenario::{Nanos, ScenarioErrors, Spec, parse_duration};

use super::Generated;
use super::document::{Document, span, table};
use super::draw::{Dice, Draws, SECOND};
use super::target::Target;

const STREAM: u64 = 7_805;
const COINCIDENCE_STREAM: u64 = 7_806;
/// How often a seed draws other faults because they strike a host before its arrival.
const ATTEMPTS: usize = 30;

pub struct ApplicationTarget {
    target: Target,
    /// The `[[node]]` blocks, if some of them arrive later.
    arrivals: Option<Vec<Table>>,
    pub loses_disks: bool,
    /// When the application's own input ends, and the time that it then gets to recover.
    pub input_end: Nanos,
    pub recovery: Nanos,
}

fn parse(document: &Document) -> Option<Spec> {
    Spec::parse(&document.render(), Path::new("swarm.toml"), &[]).ok()
}

fn is_extra(node: &Table) -> bool {
    node.contains_key("claims") || node.contains_key("takes")
}

/// Adds a block, unless the scenario contradicts it.
fn add(document: &mut Document, key: &str, block: Table) {
    let mut more = document.clone();
    more.set_blocks(key, document.blocks(key).cloned().chain([block]).collect());
    if parse(&more).is_some() {
        *document = more;
    }
}

/// Sets the clock of a host wrong while another fault strikes it, as when a machine boots before its time is synchronized. Independent
/// draws hardly ever meet on one host.
fn add_coinciding_clock(document: &mut Document, spec: &Spec, dice: &mut Dice) {
    let scenario = spec.root();
    let wipe = document.blocks("fault").find_map(|it| {
        let at = parse_duration(it.get("at")?.as_str()?).ok()?;
        Some((it.get("wipe")?.as_str()?.to_owned(), at, at))
    });
    let others = scenario.faults.iter().filter_map(|it| {
        let host = *it.kind.nature().nodes?.first()?;
        Some((scenario.node_name(host).to_owned(), it.at, it.until.unwrap_or(it.at)))
    });
    let others = Vec::from_iter(others);
    // A host that has lost its disk has only its clock to order what it does next, so that case is drawn most.
    let other =
        (!others.is_empty() && dice.percent(30)).then(|| others[dice.index(others.len())].clone());
    for (host, from, until) in wipe.filter(|_| dice.percent(70)).into_iter().chain(other) {
        let at = from.saturating_sub(dice.time(SECOND, 10 * SECOND));
        let block = [
            ("at", span(at)),
            ("for", span(until - at + dice.time(5 * SECOND, 30 * SECOND))),
            ("wall_clock", host.into()),
            ("offset", dice.pick(&["-5m", "-5m", "-5m", "-10s", "10s", "5m"]).into()),
        ];
        add(document, "fault", table(block));
    }
}

impl ApplicationTarget {
    /// # Errors
    /// Those of [`Target::new`].
    pub fn new(configured: &Configured) -> Result<Self, ScenarioErrors> {
        let document = Document(configured.standalone());
        let mut nodes = Vec::from_iter(document.blocks("node").filter(|it| !is_extra(it)).cloned());
        nodes.iter_mut().for_each(|it| it.retain(|key, _| !["for", "exit"].contains(&key)));
        let arrivals = (!configured.spec.root().arrivals.is_empty()).then_some(nodes);
        Ok(Self {
            target: Target::new(configured)?,
            arrivals,
            loses_disks: false,
            input_end: 0,
            recovery: 0,
        })
    }

    pub fn generate(&self, seed: u64) -> Generated {
        // Strangers, two hosts of one name, and flipped bits that UDP's checksum would catch test only the protocol.
        let is_fair = |it: &Generated| {
            !it.labels.contains("fault corruption") && !it.document.blocks("node").any(is_extra)
        };
        let mut drawn =
            (0..).map(|attempt: u64| self.target.generate(seed ^ attempt << 48)).filter(is_fair);
        let with_arrivals = self.arrivals.as_ref().and_then(|nodes| {
            drawn.by_ref().take(ATTEMPTS).find_map(|mut it| {
                it.document.set_blocks("node", nodes.clone());
                parse(&it.document).map(|_| it)
            })
        });
        let mut generated =
            with_arrivals.or_else(|| drawn.next()).expect("the attempts do not end");
        generated.document.0.remove("expect");
        // The attempt has named its own seed.
        generated.document.0.insert("title".into(), self.target.title(seed).into());
        if let Some(spec) = parse(&generated.document) {
            self.add_hazards(&mut generated.document, &spec, &mut Draws::new(seed).of(STREAM));
        }
        if let Some(spec) = parse(&generated.document) {
            let dice = &mut Draws::new(seed).of(COINCIDENCE_STREAM);
            add_coinciding_clock(&mut generated.document, &spec, dice);
        }
        Generated { seed, ..generated }
    }

    fn add_hazards(&self, document: &mut Document, spec: &Spec, dice: &mut Dice) {
        let (scenario, members) = (spec.root(), spec.root().members());
        let duration = scenario
            .duration
            .max(self.input_end)
            .saturating_add(self.recovery)
            .saturating_add(SECOND);
        document.0.insert("duration".into(), span(duration));
        let end = scenario
            .faults
            .iter()
            .map(|it| it.until.unwrap_or(it.at))
            .fold(30 * SECOND, Nanos::max);
        let mut draw = |percent| {
            let drawn = (
                span(dice.time(10 * SECOND, end)),
                members[dice.index(members.len())].name.as_str(),
            );
            dice.percent(percent).then_some(drawn)
        };
        let (newcomer, clock, wipe) = (draw(50), draw(25), draw(50));
        if let (Some((at, _)), [_, _, .., last], None) = (newcomer, members, &self.arrivals) {
            add(document, "node", table([("name", last.name.as_str().into()), ("at", at)]));
        }
        if let Some((at, host)) = clock {
            let (offset, time) = (
                dice.pick(&["-5m", "-10s", "-1s", "1s", "10s", "5m"]),
                dice.time(SECOND, 20 * SECOND),
            );
            let block = [
                ("at", at),
                ("for", span(time)),
                ("wall_clock", host.into()),
                ("offset", offset.into()),
            ];
            add(document, "fault", table(block));
        }
        if let Some((at, host)) = wipe.filter(|_| self.loses_disks) {
            add(document, "fault", table([("at", at), ("wipe", host.into())]));
        }
    }
}
