//! What a page may ask for. A shared link is somebody else's input.

use std::path::Path;

use toml_edit::visit::{self, Visit};
use toml_edit::{DocumentMut, Item, TableLike};
use uwasa_sim_base::grouped;
use uwasa_sim_scenario::Spec;

pub(super) const NODES_MAX: usize = 2_000;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) const REQUEST_BYTES_MAX: usize = 4 * TEXT_BYTES_MAX;
const TEXT_BYTES_MAX: usize = 128_000;
const SECONDS_MAX: u64 = 7_200;
const TABLES_MAX: u64 = 500;
const CYCLES_MAX: u64 = 20;
const REPEATS_MAX: u64 = 50_000;
const PAYLOAD_BYTES_MAX: u64 = 50_000_000;
/// These two end a run whose cost the text does not show.
const STEPS_MAX: u64 = 50_000_000;
const RECORDS_MAX: u64 = 16_000_000;

/// Parses a scenario unless it is too large. No key of a scenario names a file, so this reads none.
pub(crate) fn admit(text: &str, file: &Path) -> Result<Spec, String> {
    at_most(text.len() as u64, TEXT_BYTES_MAX as u64, "bytes")?;
    // The parser expands repetitions, so they are counted first. It reports syntax errors itself.
    if let Ok(document) = text.parse::<DocumentMut>() {
        let mut size = Size { copies: 1, ..Size::default() };
        size.visit_document(&document);
        at_most(size.nodes, NODES_MAX as u64, "nodes")?;
        for (count, max, what) in [
            (size.tables, TABLES_MAX, "tables"),
            (size.cycles, CYCLES_MAX, "faults with a cycle"),
            (size.repeats, REPEATS_MAX, "repetitions, clients and instances"),
            (size.keys, REPEATS_MAX, "keys"),
            (size.payload, PAYLOAD_BYTES_MAX, "bytes of payload"),
        ] {
            at_most(count.saturating_mul(size.copies), max, what)?;
        }
    }
    let spec = Spec::parse(text, file, &[]).map_err(|errors| errors.to_string())?;
    // The page runs only the first seed.
    let spec = spec.for_seed(spec.root().seeds[0]).into_owned();
    let hosts = spec.datacenters.iter().map(|it| it.nodes.len() as u64);
    at_most(hosts.sum(), NODES_MAX as u64, "nodes")?;
    at_most(spec.root().duration.div_ceil(1_000_000_000), SECONDS_MAX, "seconds of virtual time")?;
    let acts = spec.pools().map(|it| (it.faults.len() + it.workload.len()) as u64);
    at_most(acts.sum(), REPEATS_MAX, "faults and actions")?;
    // Defaults and lists of hosts multiply what the text names.
    let plans = || spec.datacenters.iter().filter_map(|it| it.servers.as_ref());
    at_most(plans().map(|it| it.loads.state_bytes).sum(), PAYLOAD_BYTES_MAX, "bytes of values")?;
    let services = || plans().flat_map(|it| &it.services);
    at_most(services().map(|it| it.on.len() as u64).sum(), REPEATS_MAX, "instances")?;
    at_most(
        services().map(|it| (it.on.len() * it.checks.len()) as u64).sum(),
        REPEATS_MAX,
        "checks",
    )?;
    at_most(plans().map(|it| it.actions.len() as u64).sum(), REPEATS_MAX, "faults and actions")?;
    // A `rate` takes a connection for each request in flight.
    let groups = plans().flat_map(|it| {
        it.clients.iter().map(|it| &it.on).chain(it.lookups.iter().map(|it| &it.on))
    });
    at_most(groups.map(|on| on.len() as u64).sum(), REPEATS_MAX, "connections of clients")?;
    Ok(spec)
}

/// Whether a job may go on.
pub(super) fn check_progress(steps: u64, records: u64) -> Result<(), String> {
    at_most(steps, STEPS_MAX, "engine steps so far")?;
    at_most(records, RECORDS_MAX, "recorded changes so far")
}

fn at_most(count: u64, max: u64, what: &str) -> Result<(), String> {
    if count <= max {
        return Ok(());
    }
    let (count, max) = (grouped(count), grouped(max));
    Err(format!(
        "the scenario is too large for the page: it has {count} {what}, and the limit is {max}; reduce that, or use `sim run`"
    ))
}

#[derive(Default)]
struct Size {
    /// Each datacenter inherits the top-level blocks.
    copies: u64,
    nodes: u64,
    tables: u64,
    cycles: u64,
    repeats: u64,
    keys: u64,
    payload: u64,
}

impl<'a> Visit<'a> for Size {
    fn visit_table_like(&mut self, table: &'a dyn TableLike) {
        let number = |key| {
            let item = table.get(key).map(|it| it.get("count").unwrap_or(it));
            item.and_then(Item::as_integer).and_then(|it| u64::try_from(it).ok()).unwrap_or(0)
        };
        if let Some(all) = table.get("datacenter") {
            self.copies = self.copies.max((0_usize..).map_while(|at| all.get(at)).count() as u64);
        }
        self.nodes = self.nodes.max(number("nodes"));
        self.tables += 1;
        self.cycles += u64::from(table.contains_key("cycle"));
        let repeats = ["count", "clients", "instances"].map(|key| number(key).max(1));
        self.repeats =
            self.repeats.saturating_add(repeats.into_iter().fold(1, u64::saturating_mul));
        let names = ["put", "swap", "read"].iter().find_map(|key| table.get(key)?.as_array());
        let keys = number("keys").saturating_mul(names.map_or(1, |it| it.len() as u64));
        self.keys = self.keys.saturating_add(keys);
        let bytes: usize = table.iter().filter_map(|(_, it)| it.as_str()).map(str::len).sum();
        self.payload = self.payload.saturating_add(number("count").saturating_mul(bytes as u64));
        visit::visit_table_like(self, table);
    }
}
