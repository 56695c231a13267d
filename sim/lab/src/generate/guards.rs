//! Rate limits, `auto_encrypt`, agents with few rights, frequent sweeps of the journal and retained history, in random clusters.

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::Size;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, Draws, SECOND};

use super::cluster::OPERATIONS_LABEL;

const LIMITS: u64 = 4_951;
const CERTIFICATES: u64 = 4_952;
const TOKENS: u64 = 4_953;
const SWEEPS: u64 = 4_954;
const HISTORY: u64 = 4_971;
const SERVICE: &str = "guarded";

fn set(top: &mut Table, owner: &str, key: &str, value: Value) {
    let owner = top.entry(owner).or_insert_with(|| Table::new().into()).as_table_mut();
    owner.and_then(|it| it.insert(key.into(), value));
}

/// Adds to a scenario that lasts until `end`, with its top-level keys and its services. Returns its new end.
pub(super) fn draw(
    draws: &Draws,
    size: Size,
    end: Nanos,
    top: &mut Table,
    services: &mut Vec<Table>,
    draft: &mut Draft,
) -> Nanos {
    let mut dice = draws.of(SWEEPS);
    if dice.percent(if draft.labels.contains("views with several readers") { 60 } else { 15 }) {
        draft.labels.insert("servers that sweep their journal often");
        set(top, "servers", "sweep_every", span(dice.time(SECOND / 2, 5 * SECOND)));
    }
    let mut dice = draws.of(HISTORY);
    if dice.percent(25) {
        draft.labels.insert("servers that keep a history");
        let retention = span(dice.pick(&[10, 60, 3_600]) * SECOND);
        let size = whole(dice.pick(&[30_000, 300_000, 30_000_000]));
        set(
            top,
            "servers",
            "history",
            table([("retention", retention), ("max_size", size)]).into(),
        );
    }
    let mut dice = draws.of(LIMITS);
    if dice.percent(8) {
        set(top, "agent", "limits", limits(&mut dice, size, draft).into());
    }
    // The rows of a server that moves get another node name, which its tokens do not cover.
    if draft.labels.contains(OPERATIONS_LABEL) {
        return end;
    }
    let mut dice = draws.of(CERTIFICATES);
    let has_clients = size.nodes > size.servers;
    let has_certificates = has_clients && dice.percent(9);
    if has_certificates {
        set(top, "agent", "auto_encrypt", certificates(&mut dice, draft).into());
    }
    let mut dice = draws.of(TOKENS);
    if !dice.percent(if has_certificates { 40 } else { 5 }) {
        return end;
    }
    draft.labels.insert("ACL agent tokens");
    set(top, "acl", "agent_tokens", true.into());
    services.push(guarded_service(&mut dice));
    revocations(&mut dice, size, draft).max(end)
}

fn limits(dice: &mut Dice, size: Size, draft: &mut Draft) -> Table {
    draft.labels.insert("rate limits");
    let mut limits = Table::new();
    for key in ["read_rate", "write_rate", "rpc_rate"] {
        if dice.percent(60) || key == "rpc_rate" && limits.is_empty() {
            limits.insert(key.into(), whole(dice.pick(&[2, 5, 10, 30])));
        }
    }
    limits.insert("rpc_max_burst".into(), whole(dice.pick(&[1, 4, 20])));
    if dice.percent(15) {
        draft.labels.insert("rate limits that only count");
        limits.insert("mode".into(), "permissive".into());
    }
    for verb in ["put", "read"] {
        let (at, from) = (draft.moment(dice, 2 * SECOND), name(dice.index(size.nodes)));
        let (until, every) = (span(at + 2 * SECOND), span(SECOND / 40));
        draft.work(
            at,
            [
                (verb, "k/a".into()),
                ("from", from.into()),
                ("clients", whole(1)),
                ("until", until),
                ("every", every),
            ],
        );
    }
    limits
}

fn certificates(dice: &mut Dice, draft: &mut Draft) -> Table {
    draft.labels.insert("auto_encrypt");
    if dice.percent(40) {
        draft.labels.insert("auto_encrypt with a new CA");
        let (at, host) = (draft.moment(dice, 0), name(dice.index(draft.len())));
        draft.work(at, [("replace_ca", host.into())]);
    }
    table([("lifetime", span(dice.pick(&[10, 10, 20, 600]) * SECOND))])
}

fn guarded_service(dice: &mut Dice) -> Table {
    let interval = dice.time(SECOND, 3 * SECOND);
    let limit =
        if dice.percent(30) { ("ttl", span(2 * interval)) } else { ("timeout", span(SECOND)) };
    let check = table([("interval", span(interval)), limit]);
    table([
        ("name", SERVICE.into()),
        ("on", texts(["*"])),
        ("token", true.into()),
        ("check", check.into()),
    ])
}

/// Returns until when the run must last.
fn revocations(dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let host = || Value::from(name(size.nodes - 1));
    if dice.percent(50) {
        draft.labels.insert("ACL agent token revoked");
        let at = draft.moment(dice, SECOND);
        draft.lasting(at, draft.calm, [("revoke_token", host())]);
    }
    if !dice.percent(70) {
        return 0;
    }
    draft.labels.insert("ACL service token revoked");
    let host = if dice.percent(70) { host() } else { name(dice.index(size.nodes)).into() };
    let (at, lasts) = (draft.calm + SECOND, dice.percent(60));
    let failed = at + dice.time(0, 3 * SECOND);
    let until = failed + if lasts { 52 * SECOND } else { dice.time(5 * SECOND, 29 * SECOND) };
    draft.lasting(
        at,
        until + 5 * SECOND,
        [("revoke_token", host.clone()), ("service", SERVICE.into())],
    );
    draft.lasting(failed, until, [("fail_service", SERVICE.into()), ("on", host)]);
    until + 6 * SECOND
}
