//! `[agent]` and `[[service]]`: what a real agent reads from its configuration files.

use std::collections::BTreeSet;

use uwasa_core::collections::Order as _;

use super::alias::{ALIAS_HINT, Unresolved};
use super::clients::time;
use super::{AgentSettings, Around, Check, Servers, Service, ViewPlan};
use crate::Nanos;
use crate::document::{Entry, Item, Value};
use crate::field::{Field, Table};
use crate::problem::{Problems, closest};

const SECOND: Nanos = 1_000_000_000;
/// Most instances of all services together.
const INSTANCES_MAX: u64 = 200_000;
const COUNT_MAX: u64 = 20_000;
const CHECK: Check = Check {
    interval: 10 * SECOND,
    timeout: 10 * SECOND,
    ttl: None,
    failures_before_critical: 0,
    failures_before_warning: 0,
    success_before_passing: 0,
    deregister_after: None,
};

impl AgentSettings {
    /// The defaults of `consul`.
    pub(super) const fn usual() -> Self {
        Self {
            rpc_hold_timeout: 7 * SECOND,
            session_ttl_min: 10 * SECOND,
            leave_on_terminate: None,
            allow_stale: true,
            max_stale: None,
            only_passing: false,
            service_ttl: Vec::new(),
            checks: Vec::new(),
        }
    }
}

/// Reads both into `servers`. Returns `session_ttl_min` if the file sets it.
pub(super) fn read(
    agent: Option<Field<'_>>,
    blocks: Option<Field<'_>>,
    around: &Around<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<Nanos> {
    let (mut ttl_min, mut configured) = (None, Vec::new());
    let wanted = "a table such as { rpc_hold_timeout = \"7s\" }";
    if let Some(mut table) = agent.and_then(|field| field.table(wanted, problems)) {
        let it = &mut servers.agent;
        let hold = table.field("rpc_hold_timeout").and_then(|field| field.duration(problems));
        it.rpc_hold_timeout = hold.unwrap_or(it.rpc_hold_timeout);
        ttl_min = table.field("session_ttl_min").and_then(|field| field.duration(problems));
        it.session_ttl_min = ttl_min.unwrap_or(it.session_ttl_min);
        it.leave_on_terminate =
            table.field("leave_on_terminate").and_then(|it| it.boolean(problems));
        if let Some(field) = table.field("dns") {
            dns(&field, it, &mut servers.views, problems);
        }
        servers.views.read_agent(&mut table, problems);
        servers.guards.read_agent(&mut table, problems);
        it.checks = table.field("checks").and_then(|it| checks(&it, problems)).unwrap_or_default();
        let services = table.field("services");
        configured =
            services.and_then(|it| it.list("a list of services", problems)).unwrap_or_default();
        table.finish(&[("dns_config", "write `dns`")], problems);
    }
    let blocks = blocks.and_then(|it| it.list("[[service]] blocks", problems)).unwrap_or_default();
    let mut reader = Reader {
        around,
        names: BTreeSet::new(),
        unfiled: BTreeSet::new(),
        with_tokens: BTreeSet::new(),
        aliases: Vec::new(),
        instances: 0,
        next_host: 0,
    };
    let merge = |block: &Field<'_>| {
        let same = |it: &Field<'_>| name_in(it).is_some() && name_in(it) == name_in(block);
        let base = configured.iter().position(same).map(|place| configured.remove(place));
        merged(block.item, base.map(|base| base.item))
    };
    let items: Vec<_> = blocks.iter().map(merge).collect();
    let blocks = blocks.iter().zip(&items).map(|(it, item)| Field { item, path: it.path.clone() });
    let mut is_complete = true;
    for block in blocks.chain(configured) {
        let services = reader.services(&block, problems);
        is_complete &= services.is_some();
        servers.services.extend(services.unwrap_or_default());
    }
    // A target whose own block is wrong would be reported as unknown.
    for (owners, alias) in reader.aliases.into_iter().filter(|_| is_complete) {
        alias.resolve(&owners, around.names, servers, problems);
    }
    (servers.unfiled, servers.guards.services_with_tokens) = (reader.unfiled, reader.with_tokens);
    ttl_min
}

fn name_in<'a>(block: &Field<'a>) -> Option<&'a str> {
    let Value::Table(entries) = &block.item.value else { return None };
    let value = &entries.iter().find(|entry| entry.key == "name")?.item.value;
    if let Value::String(name) = value { Some(name) } else { None }
}

/// The table `own`, with the keys that only `base` has.
fn merged(own: &Item, base: Option<&Item>) -> Item {
    let mut item = own.clone();
    if let (Value::Table(own), Some(Value::Table(base))) =
        (&mut item.value, base.map(|it| &it.value))
    {
        let is_new = |entry: &&Entry| own.iter().all(|it| it.key != entry.key);
        let new: Vec<Entry> = base.iter().filter(is_new).cloned().collect();
        own.extend(new);
    }
    item
}

fn dns(
    field: &Field<'_>,
    agent: &mut AgentSettings,
    views: &mut ViewPlan,
    problems: &mut Problems<'_>,
) {
    let Some(mut table) = field.table("a table such as { allow_stale = false }", problems) else {
        return;
    };
    agent.allow_stale =
        table.field("allow_stale").and_then(|it| it.boolean(problems)).unwrap_or(true);
    agent.max_stale = table.field("max_stale").and_then(|field| field.duration(problems));
    agent.only_passing =
        table.field("only_passing").and_then(|it| it.boolean(problems)) == Some(true);
    if let Some(field) = table.field("service_ttl")
        && field.table("a table such as { \"*\" = \"5s\" }", problems).is_some()
        && let Value::Table(entries) = &field.item.value
    {
        for Entry { key, item, .. } in entries {
            let ttl = Field { item, path: format!("{}.{key}", field.path) }.duration(problems);
            agent.service_ttl.extend(ttl.map(|ttl| (key.clone(), ttl)));
        }
        agent.service_ttl.order();
    }
    views.read_dns(&mut table, problems);
    table.finish(&[], problems);
}

/// Reads one service block after the other.
struct Reader<'a> {
    around: &'a Around<'a>,
    names: BTreeSet<String>,
    unfiled: BTreeSet<String>,
    with_tokens: BTreeSet<String>,
    /// Each with the names of the services that have it.
    aliases: Vec<(Vec<String>, Unresolved<'a>)>,
    instances: u64,
    /// Where the next service with `instances` begins in its list of hosts.
    next_host: usize,
}

impl<'a> Reader<'a> {
    fn services(&mut self, block: &Field<'a>, problems: &mut Problems<'_>) -> Option<Vec<Service>> {
        let mut table = block.table("a table such as { name = \"web\" }", problems)?;
        let name = table.required("name", "name = \"web\"", problems).and_then(|field| {
            let name = field.string("the name of the service", problems)?;
            field.refuse_controls(name, problems);
            if ["", "consul"].contains(&name) {
                field.refuse(format!("\"{name}\" is reserved: choose another name"), problems);
            }
            Some(name)
        });
        let hosts = match table.field("on") {
            Some(field) => self.around.names.select_members(&field, problems),
            None => Some(self.around.homes()),
        };
        let hosts = hosts.map(|hosts| self.around.across_regions(hosts));
        let count = table.field("count").map(|field| field.integer(1, COUNT_MAX, problems));
        let most = hosts.as_ref().map_or(INSTANCES_MAX, |hosts| hosts.len() as u64);
        let each = table.field("instances").map_or(Some(most), |it| it.integer(1, most, problems));
        let checks = table.field("check").map_or(Some(vec![CHECK]), |it| checks(&it, problems));
        let is_unfiled = table.field("file").and_then(|it| it.boolean(problems)) == Some(false);
        let has_token = table.field("token").and_then(|it| it.boolean(problems)) == Some(true);
        let alias = table.field("alias");
        let alias = alias.and_then(|it| Unresolved::read(&it, self.around.names, problems));
        let hints = [("nodes", "write `on`"), ("checks", "`check` takes a list too"), ALIAS_HINT];
        table.finish(&hints, problems);
        let (name, hosts, each, checks) = (name?, hosts?, each?, checks?);
        self.instances += each * count.unwrap_or(Some(1))?;
        if self.instances > INSTANCES_MAX {
            let rule = format!(
                "makes {} instances in all, and the limit is {INSTANCES_MAX}",
                self.instances
            );
            block.refuse(format!("{rule}: lower `count`, or set `instances`"), problems);
            return None;
        }
        let names: Vec<_> = match count.flatten() {
            Some(count) => (1..=count).map(|n| format!("{name}-{n}")).collect(),
            None => vec![name.to_owned()],
        };
        self.aliases.extend(alias.map(|it| (names.clone(), it)));
        let mut services = Vec::new();
        for name in names {
            if !self.names.insert(name.clone()) {
                block.refuse(format!("service \"{name}\" is defined twice: rename one"), problems);
                return None;
            }
            let turns = self.next_host..self.next_host + usize::try_from(each).ok()?;
            self.next_host = turns.end;
            let mut on: Vec<_> = turns.map(|turn| hosts[turn % hosts.len()]).collect();
            on.order();
            self.unfiled.extend(is_unfiled.then(|| name.clone()));
            self.with_tokens.extend(has_token.then(|| name.clone()));
            services.push(Service { name, on, checks: checks.clone() });
        }
        Some(services)
    }
}

/// One check, a list of them, or `false`.
fn checks(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Vec<Check>> {
    let fields = match field.item.value {
        Value::Bool(false) => Vec::new(),
        Value::Array(_) => field.list("a list of checks", problems)?,
        Value::Table(_)
        | Value::Bool(true)
        | Value::String(_)
        | Value::Integer(_)
        | Value::Float(_)
        | Value::Other(_) => vec![field.clone()],
    };
    let wanted = "a table such as { interval = \"10s\" }, a list of them, or false";
    let read = |one: &Field<'_>| check(one.table(wanted, problems)?, problems);
    fields.iter().map(read).collect::<Vec<_>>().into_iter().collect()
}

fn check(mut table: Table<'_>, problems: &mut Problems<'_>) -> Option<Check> {
    let before = problems.len();
    let mut optional = |key| table.field(key).and_then(|field| field.positive(problems));
    let (ttl, deregister_after) = (optional("ttl"), optional("deregister_critical_service_after"));
    let interval =
        time(&mut table, "interval", ttl.map_or(CHECK.interval, |ttl| ttl / 2), problems);
    let timeout = time(&mut table, "timeout", CHECK.timeout, problems);
    let mut number = |key| {
        let number = table.field(key).and_then(|field| field.integer(0, 1_000_000, problems));
        number.and_then(|number| u32::try_from(number).ok()).unwrap_or(0)
    };
    let (critical, warning) =
        (number("failures_before_critical"), number("failures_before_warning"));
    let success_before_passing = number("success_before_passing");
    table.finish(&[ALIAS_HINT], problems);
    (problems.len() == before).then_some(Check {
        // An agent raises shorter intervals to a second; TTL updates get a floor so that time advances.
        interval: interval?.max(if ttl.is_some() { SECOND / 100 } else { SECOND }),
        timeout: timeout?,
        ttl,
        failures_before_critical: critical,
        failures_before_warning: warning,
        success_before_passing,
        deregister_after,
    })
}

/// The position of the service that a field names.
pub(super) fn service_named(
    field: &Field<'_>,
    servers: &Servers,
    problems: &mut Problems<'_>,
) -> Option<u32> {
    let name = field.string("the name of a service", problems)?;
    let names = servers.services.iter().map(|service| service.name.as_str());
    let Some(place) = names.clone().position(|it| it == name) else {
        let remedy = closest(name, names).map_or_else(
            || format!("add a [[service]] block with name = \"{name}\""),
            |close| format!("did you mean \"{close}\"?"),
        );
        field.refuse(format!("unknown service \"{name}\": {remedy}"), problems);
        return None;
    };
    u32::try_from(place).ok()
}
