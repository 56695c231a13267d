//! Faults and operations that need servers. Each kind has its own stream, and is there or not.

use toml::Value;
use uwasa_sim_scenario::Nanos;

use super::{Size, sides};
use crate::swarm::clients::SERVICE;
use crate::swarm::document::{span, table, texts, whole};
use crate::swarm::draft::{Draft, name};
use crate::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};

/// Stream of the first kind. A new kind goes to the end.
const FIRST_KIND: u64 = 5_100;
const FIRST_HAZARD: u64 = 9_100;
const FIRST_UPKEEP: u64 = 9_200;
const BACKUP: &str = "nightly";
/// A cut that outlasts the deadline of the `progress` checker.
pub const LONG_CUT: Nanos = 32 * SECOND;

/// A kind: its label, its chance in percent, the most times that it occurs, and what adds it if there is room.
pub type Kind = (&'static str, u32, u64, fn(&mut Dice, Size, &mut Draft) -> bool);

/// Those that name hosts and end their processes come first, so that the others can see who is up.
const KINDS: [Kind; 20] = [
    ("work restore in a new cluster", 7, 1, new_cluster),
    ("fault power cut of all servers", 10, 2, power_cut),
    ("fault server replaced", 10, 2, replace),
    ("fault server added", 80, 1, add),
    ("fault restarts during an election", 5, 1, restless_election),
    ("fault leader crashes", 15, 3, crash),
    ("fault leader killed", 8, 3, kill),
    ("fault leader paused", 12, 2, pause),
    ("fault server cut from servers", 22, 2, cut),
    ("fault cut leader with a slow clock", 5, 1, slow_clock),
    ("fault torn write", 10, 3, tear),
    ("fault torn write after a cut", 8, 1, tear_after_cut),
    ("fault zeroed block", 10, 1, |dice, size, draft| damage("zero_disk", dice, size, draft)),
    ("fault truncated WAL", 8, 1, |dice, size, draft| damage("truncate_disk", dice, size, draft)),
    ("fault disk hangs", 12, 3, hang),
    ("fault disk full", 10, 2, fill),
    ("work server removed", 8, 1, remove),
    ("work terminate", 6, 2, terminate),
    ("work restore", 10, 1, restore),
    ("fault service fails", 60, 3, fail_service),
];

pub fn draw(draws: &Draws, size: Size, has_services: bool, draft: &mut Draft) {
    let kinds = &KINDS[..KINDS.len() - usize::from(!has_services)];
    let hazards = (FIRST_HAZARD..).zip(&super::hazards::KINDS);
    let upkeep = (FIRST_UPKEEP..).zip(&super::upkeep::KINDS);
    for (stream, (label, chance, most, add)) in
        (FIRST_KIND..).zip(kinds).chain(hazards).chain(upkeep)
    {
        let mut dice = draws.of(stream);
        let times = if dice.percent(*chance) { dice.small(1, *most) } else { 0 };
        for _ in 0..times {
            if add(&mut dice, size, draft) {
                draft.labels.insert(label);
            }
        }
    }
}

pub fn role(dice: &mut Dice, size: Size) -> Value {
    let role = dice.weighted(&[(6, "leader"), (3, "follower"), (1, "followers")]);
    if size.servers > 1 { role.into() } else { "leader".into() }
}

/// When a fault of `low` to `high` milliseconds begins and ends. The calm waits for one that is longer than the rest.
pub fn window(dice: &mut Dice, draft: &mut Draft, low: u64, high: u64) -> (Nanos, Nanos) {
    let length = dice.time(low * MILLISECOND, high * MILLISECOND);
    let at = draft.moment(dice, length);
    draft.calm = draft.calm.max(at + length);
    (at, at + length)
}

/// Reserves hosts for a fault that ends their processes; `None` if one is not up all that time.
pub fn reserve(draft: &mut Draft, hosts: &[usize], (at, until): (Nanos, Nanos)) -> Option<Value> {
    hosts.iter().all(|host| draft.is_free(*host, at, until)).then(|| {
        draft.take(hosts, at, until);
        texts(hosts.iter().map(|host| name(*host)))
    })
}

fn servers(size: Size) -> Vec<usize> {
    (0..size.servers).collect()
}

/// A partition between one server and the other servers.
fn alone(one: usize, size: Size) -> Value {
    sides([name(one)], (0..size.servers).filter(|host| *host != one).map(name))
}

/// All servers lose their data, and a backup is restored on the cluster that they form then.
fn new_cluster(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 3_000, 6_000);
    let lost = dice.time(at + SECOND, until - SECOND);
    let Some(who) = reserve(draft, &servers(size), (lost, lost)) else { return false };
    draft.work(at, [("backup", BACKUP.into())]);
    draft.fault(lost, [("replace_server", who)]);
    draft.work(until, [("restore", BACKUP.into())]);
    true
}

fn power_cut(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 100, 3_000);
    let Some(who) = reserve(draft, &servers(size), (at, until)) else { return false };
    if dice.percent(40) {
        // The disks stall first, so that the cut finds writes that are not synced.
        draft.lasting(at - SECOND / 2, at + SECOND / 20, [("hang_disk", who.clone())]);
    }
    draft.fault(at, [("crash", who.clone())]);
    draft.fault(until, [("restart", who)]);
    true
}

fn replace(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, host) = (draft.moment(dice, 0), dice.index(size.servers));
    let who =
        if dice.percent(40) { Some("leader".into()) } else { reserve(draft, &[host], (at, at)) };
    who.map(|who| draft.fault(at, [("replace_server", who)])).is_some()
}

fn add(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let at = draft.moment(dice, 0);
    // Until then the host must stay a client that runs.
    let who = (size.spare > 0).then(|| reserve(draft, &[size.servers], (at, at))).flatten();
    who.map(|who| draft.fault(at, [("add_server", who)])).is_some()
}

/// Two servers that cannot hear each other ask the third for its vote over slow links, and it keeps restarting.
fn restless_election(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 6_000, 8_000);
    let Some(voter) = (size.servers == 3).then(|| reserve(draft, &[2], (at, until))).flatten()
    else {
        return false;
    };
    let latency = table([("latency", span(dice.time(30 * MILLISECOND, 300 * MILLISECOND)))]);
    draft.lasting(at, until, [("degrade", Value::Table(latency))]);
    draft.lasting(at, until, [("partition", sides([name(0)], [name(1)]))]);
    let mut next = at;
    while next < until {
        draft.fault(
            next,
            [("restart", voter.clone()), ("every", span(SECOND)), ("snapshot", "kept".into())],
        );
        next += dice.time(SECOND, 3 * SECOND);
    }
    true
}

fn crash(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 100, 10_000);
    draft.fault(at, [("crash", role(dice, size))]);
    if dice.percent(85) {
        draft.fault(until, [("restart", "down".into())]);
    }
    true
}

fn kill(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let at = draft.moment(dice, SECOND);
    draft.fault(at, [("restart", role(dice, size)), ("every", span(10 * MILLISECOND))]);
    true
}

fn pause(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 500, 8_000);
    draft.lasting(at, until, [(dice.pick(&["pause", "pause", "block"]), role(dice, size))]);
    true
}

/// One server loses the others. Client agents reach all, or it loses them too.
fn cut(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 2 {
        return false;
    }
    let (at, mut until) = window(dice, draft, 1_000, 10_000);
    if dice.percent(45) {
        until = at + LONG_CUT;
        draft.calm = draft.calm.max(until);
    }
    let one = dice.index(size.servers);
    let partition = match dice.number(0, 3) {
        0 => "leader".into(),
        1 => sides(["leader"], ["followers"]),
        _ => alone(one, size),
    };
    draft.lasting(at, until, [("partition", partition)]);
    true
}

/// A leader trusts its lease for too long, which `?consistent` reads must not notice.
fn slow_clock(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 3 {
        return false;
    }
    let (at, until) = window(dice, draft, 3_000, 6_000);
    let clock = table([("nodes", "leader".into()), ("drift", Value::Float(-0.5))]);
    draft.lasting(at, until, [("clock", Value::Table(clock))]);
    draft.lasting(at, until, [("partition", sides(["leader"], ["followers"]))]);
    true
}

fn tear(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 1_000, 3_000);
    draft.lasting(at, until, [("tear_disk", role(dice, size))]);
    true
}

/// A leader that was cut off loses the write that replaces its uncommitted entries, by a power cut or by damage.
fn tear_after_cut(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 3 {
        return false;
    }
    let (at, until) = window(dice, draft, 8_000, 10_000);
    let (healed, one) = (until - 5 * SECOND, dice.index(size.servers));
    let (all, clients) = (texts(servers(size).into_iter().map(name)), whole(size.servers as u64));
    let (put, ends, every) = (texts(["k/a"]), span(at + SECOND), span(SECOND / 5));
    draft.work(
        at,
        [("put", put), ("from", all), ("clients", clients), ("until", ends), ("every", every)],
    );
    if dice.percent(35) {
        draft.lasting(at, healed, [("partition", sides(["leader"], ["followers"]))]);
        draft.lasting(at, until, [("tear_disk", "leader".into()), ("replacing", true.into())]);
    } else {
        // A later fault cannot name the former leader, so this aims at one server and hopes that it leads.
        draft.lasting(at, healed, [("partition", alone(one, size))]);
        draft.fault(until - SECOND, [("truncate_disk", texts([name(one)]))]);
    }
    true
}

/// Mostly an operator then replaces a server that refuses to start.
pub fn damage(key: &str, dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 2_000, 6_000);
    let who = if size.servers > 1 { dice.pick(&["leader", "follower"]) } else { "leader" };
    draft.fault(at, [(key, who.into())]);
    if dice.percent(60) {
        draft.fault(until, [("replace_server", "down".into())]);
    }
    true
}

fn hang(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 100, 8_000);
    draft.lasting(at, until, [("hang_disk", role(dice, size))]);
    true
}

fn fill(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 500, 8_000);
    draft.lasting(at, until, [("fill_disk", role(dice, size))]);
    true
}

fn remove(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let at = draft.moment(dice, 3 * SECOND);
    if size.servers < 2 {
        return false;
    }
    draft.work(at, [("remove_server", dice.pick(&["leader", "follower"]).into())]);
    if dice.percent(40) {
        let back = at + dice.time(5 * SECOND, 10 * SECOND);
        draft.calm = draft.calm.max(back);
        draft.fault(back, [(dice.pick(&["restart", "replace_server"]), "down".into())]);
    }
    true
}

fn terminate(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 6_000, 10_000);
    let who = if dice.percent(50) {
        Some(role(dice, size))
    } else {
        reserve(draft, &[dice.index(size.nodes)], (at, Nanos::MAX))
    };
    let Some(who) = who else { return false };
    draft.work(at, [("terminate", who)]);
    draft.fault(until, [("restart", "down".into())]);
    true
}

fn restore(dice: &mut Dice, _size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 1_000, 10_000);
    draft.work(at, [("backup", "hourly".into())]);
    draft.work(until, [("restore", "hourly".into())]);
    // Nothing but the restore wakes this query.
    draft.work(at, [("watch", texts(["unwritten"])), ("clients", whole(1))]);
    true
}

fn fail_service(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 1_000, 10_000);
    let (on, how) =
        (texts([name(dice.index(size.nodes))]), dice.pick(&["exit", "exit", "hang", "warn"]));
    draft.lasting(at, until, [("fail_service", SERVICE.into()), ("on", on), ("how", how.into())]);
    true
}
