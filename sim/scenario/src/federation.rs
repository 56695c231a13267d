//! Scenarios with several datacenters. Each `[[datacenter]]` block becomes a [`Scenario`], whose defaults are the file's
//! top-level keys. Their servers form the WAN pool.

mod merge;
mod pool;

use xxhash_rust::xxh3::xxh3_64;

use super::document::Item;
use super::field::Field;
use super::problem::{Place, Problems};
use super::servers::{Federation, RemoteVerb};
use super::{Nanos, Scenario, Servers, Spec, Start};

/// Most datacenters: each has a range of service addresses in 100.64.0.0/10.
const DATACENTERS_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 63;

/// Builds one scenario from a document.
pub(super) type Build<'a> = &'a dyn Fn(&Part, &mut Problems<'_>) -> Option<Scenario>;

/// The document of a plain scenario, of one datacenter, or of the WAN pool.
pub(super) struct Part {
    pub(super) root: Item,
    /// What messages put before its keys.
    pub(super) path: String,
    pub(super) federation: Option<Federation>,
}

impl Part {
    pub(super) const fn whole(root: Item) -> Self {
        Self { root, path: String::new(), federation: None }
    }

    pub(super) fn field(&self) -> Field<'_> {
        Field { item: &self.root, path: self.path.clone() }
    }
}

pub(super) fn is_federation(root: &Item) -> bool {
    root.get("datacenter").is_some()
}

/// The names of all datacenters.
fn names(root: &Item, problems: &mut Problems<'_>) -> Option<Vec<String>> {
    let field = Field { item: root.get("datacenter")?, path: "datacenter".into() };
    let blocks = field.list("[[datacenter]] blocks", problems)?;
    if !(2..=DATACENTERS_MAX).contains(&blocks.len()) {
        let count = blocks.len();
        field.refuse(
            format!("has {count}: write 2 to {DATACENTERS_MAX} [[datacenter]] blocks, or none"),
            problems,
        );
        return None;
    }
    let (mut names, before) = (Vec::new(), problems.len());
    for block in &blocks {
        let mut table = block.table("a [[datacenter]] block", problems)?;
        for key in merge::SHARED {
            if let Some(field) = table.field(key) {
                field.refuse(
                    "is the same for all datacenters: write it at the top of the file",
                    problems,
                );
            }
        }
        let field = table.required("name", "name = \"dc1\"", problems)?;
        let name = field.string("the name of the datacenter", problems)?;
        let is_allowed = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b"-_".contains(&c);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            let rule = format!(
                "use 1 to {NAME_BYTES_MAX} lowercase letters, digits, hyphens and underscores"
            );
            field.refuse(format!("\"{name}\" is no name of a datacenter: {rule}"), problems);
        } else if names.iter().any(|known| known == name) {
            field.refuse(format!("datacenter \"{name}\" is defined twice"), problems);
        }
        names.push(name.to_owned());
    }
    (problems.len() == before).then_some(names)
}

/// The document of the datacenter at this position.
pub(super) fn datacenter(root: &Item, index: usize, problems: &mut Problems<'_>) -> Option<Part> {
    let names = names(root, problems)?;
    let remote_keys = merge::keys_used_in(root, names.get(index)?);
    Some(Part {
        root: merge::datacenter(root, index)?,
        path: format!("datacenter[{index}]"),
        federation: Some(Federation { index, names, remote_keys }),
    })
}

/// Builds all datacenters. It stops at the first one with problems, as the others would repeat those of the defaults.
fn datacenters(
    root: &Item,
    build: Build<'_>,
    problems: &mut Problems<'_>,
) -> Option<Vec<Scenario>> {
    let mut all = Vec::new();
    for (index, name) in names(root, problems)?.into_iter().enumerate() {
        let part = datacenter(root, index, problems)?;
        if part.root.get("servers").is_none() {
            part.field().refuse(
                "has no servers: add servers = 3, here or at the top of the file",
                problems,
            );
        }
        let mut built = build(&part, problems).filter(|_| problems.is_empty())?;
        built.name = name;
        all.push(built);
    }
    Some(all)
}

/// Builds the datacenters and the WAN pool.
pub(super) fn read(root: &Item, build: Build<'_>, problems: &mut Problems<'_>) -> Option<Spec> {
    let datacenters = datacenters(root, build, problems)?;
    let plans: Vec<&Servers> = datacenters.iter().map(Scenario::servers).collect::<Option<_>>()?;
    check_services(&datacenters, &plans, problems);
    let root = pool::document(root, &datacenters, &plans, problems)?;
    let mut pool = build(&Part { root, path: "wan".into(), federation: None }, problems)?;
    if let Start::Cold { boot, .. } = &mut pool.start {
        // A member of the pool starts with its server.
        boot.fill(Nanos::MAX);
    }
    pool.unchecked = datacenters.iter().flat_map(|it| it.unchecked.clone()).collect();
    let hashes = datacenters.iter().chain([&pool]).flat_map(|it| it.config_hash.to_le_bytes());
    pool.config_hash = xxh3_64(&hashes.collect::<Vec<_>>());
    pool.has_token_clients = datacenters.iter().any(|it| it.has_token_clients);
    let wan = Some(Scenario { is_wan: true, ..pool });
    Some(Spec { datacenters, wan, retired_keys: Default::default() })
}

/// Refuses lookups of a service that none of the asked datacenters has.
fn check_services(datacenters: &[Scenario], plans: &[&Servers], problems: &mut Problems<'_>) {
    for (index, plan) in plans.iter().enumerate() {
        for group in plan
            .remote
            .iter()
            .filter(|it| matches!(it.verb, RemoteVerb::Dns | RemoteVerb::Failover))
        {
            let has = |name: &String| {
                group
                    .datacenters
                    .iter()
                    .any(|to| plans[*to].services.iter().any(|it| it.name == *name))
            };
            if let Some(missing) = group.names.iter().find(|name| !has(name)) {
                let asked: Vec<&str> =
                    group.datacenters.iter().map(|to| &*datacenters[*to].name).collect();
                let place = match group.line {
                    0 => Place::Flag(0),
                    line => Place::Text { line, column: 1 },
                };
                let text = format!(
                    "no service \"{missing}\" is in {}: add a `service` there",
                    asked.join(" or ")
                );
                problems.add(place, &format!("datacenter[{index}].work"), text);
            }
        }
    }
}
