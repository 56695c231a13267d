//! What was retired comes back: the originals of moved servers, a copy of the whole cluster, or a recovery command whose reason
//! is gone. No damage is allowed.

use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::{Size, sides};
use uwasa_sim_search::swarm::document::{span, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, MILLISECOND, SECOND};

use super::incidents::{SERVERS, cast};

/// Moved servers mostly have a leader by then. If they have none, the simulator starts their originals later.
const MOVE: Nanos = 35 * SECOND;

/// Adds the steps from this time on, and returns when the calm may begin.
pub(super) fn draw(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let back = match dice.index(5) {
        0 | 1 => originals(at, dice, size, draft),
        2 => copies(at, dice, size, draft),
        _ => recovery(at, dice, draft),
    };
    let end = back + 20 * SECOND;
    let (from, clients) = (texts(["*"]), whole(size.nodes as u64));
    draft.work(
        at,
        [
            ("put", "k/a".into()),
            ("from", from),
            ("clients", clients),
            ("until", span(end)),
            ("every", span(SECOND)),
        ],
    );
    end
}

fn originals(mut at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert("operation: the originals of moved servers boot");
    let (hosts, moved) = (cast(dice), at);
    draft.fault(at, [("crash", texts(&hosts))]);
    for (host, spare) in hosts.iter().zip((SERVERS..).map(name)) {
        at += dice.time(10 * MILLISECOND, 2 * SECOND);
        draft.fault(
            at,
            [("move_disk", host.as_str().into()), ("to", spare.into()), ("stray", true.into())],
        );
    }
    at += MOVE;
    let (failure, booting) = (at, dice.pick(&[1, 2, SERVERS, SERVERS]));
    for host in &hosts[..booting] {
        at += dice.time(0, 2 * SECOND);
        draft.fault(at, [("restart", host.as_str().into())]);
    }
    if dice.percent(50) {
        draft.labels.insert("operation: the originals boot first after a power failure");
        let (servers, clients) = (SERVERS..2 * SERVERS, 2 * SERVERS..size.nodes);
        draft.fault(failure, [("crash", texts(servers.clone().map(name)))]);
        if !clients.is_empty() && dice.percent(50) {
            draft.fault(at, [("restart", texts(clients.map(name)))]);
        }
        at += MOVE;
        draft.fault(at, [("restart", texts(servers.map(name)))]);
    } else if booting == SERVERS && size.nodes > 2 * SERVERS {
        return claim(moved, at, dice, size, draft);
    }
    at
}

/// A client is switched off from before the move until the originals have booted. It then finds its own cluster and a successor,
/// and waits for the operator.
fn claim(moved: Nanos, booted: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert("operation: the moved servers claim a waiting client");
    let (client, back) = (name(size.nodes - 1), booted + 15 * SECOND);
    draft.fault(moved - SECOND / 10, [("crash", client.as_str().into())]);
    draft.fault(back, [("restart", client.as_str().into())]);
    let claimed = back + dice.time(3 * SECOND, 6 * SECOND);
    draft.work(claimed, [("claim_clients", dice.pick(&["leader", "follower"]).into())]);
    if dice.percent(50) {
        // It must remember the claim.
        draft.fault(claimed + 5 * SECOND, [("restart", client.into())]);
    }
    claimed + 5 * SECOND
}

/// A staging cluster starts on copies of all disks, and later reaches the network of the original.
fn copies(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert(super::COPY_LABEL);
    let spares = SERVERS..2 * SERVERS;
    let others = (0..size.nodes).filter(|it| !spares.contains(it));
    let (apart, back) = (sides(spares.clone().map(name), others.map(name)), at + 2 * MOVE);
    draft.lasting(at, back, [("partition", apart)]);
    for (host, spare) in spares.clone().enumerate() {
        draft.fault(
            at + SECOND,
            [("clone_disk", name(host).into()), ("to", name(spare).into()), ("stray", true.into())],
        );
    }
    draft.fault(back + SECOND, [("restart", texts(spares.map(name)))]);
    if size.nodes == 2 * SERVERS || dice.percent(30) {
        return back;
    }
    draft.labels.insert("operation: the servers fail beside their copy");
    let (own, failure) = (texts((0..SERVERS).map(name)), back + MOVE);
    draft.fault(failure, [("crash", own.clone())]);
    draft.fault(failure + MOVE, [("restart", own)]);
    if dice.percent(70) {
        // The clients work when they hear it. Those that restart while they wait may hear it again, by push/pull.
        draft.labels.insert("operation: the copy claims working clients");
        draft.work(failure - 18 * SECOND, [("claim_clients", name(SERVERS).into())]);
        if dice.percent(50) {
            let clients = texts((2 * SERVERS..size.nodes).map(name));
            draft.fault(failure + dice.time(SECOND, 20 * SECOND), [("restart", clients)]);
        }
    }
    failure + MOVE
}

/// The lost servers return after the command, or were never lost.
fn recovery(mut at: Nanos, dice: &mut Dice, draft: &mut Draft) -> Nanos {
    draft.labels.insert("operation: recovery at the wrong time");
    let hosts = cast(dice);
    let ([survivor, others @ ..], down) = (&hosts, dice.pick(&[0, 2, 2, SERVERS]));
    if down > 0 {
        draft.fault(at, [("crash", texts(&hosts[SERVERS - down..]))]);
    }
    at += dice.time(SECOND, 5 * SECOND);
    draft.work(at, [("recover", survivor.as_str().into()), ("restart", false.into())]);
    if down > 0 {
        draft.fault(at + SECOND, [("restart", texts(others))]);
    }
    at += 20 * SECOND;
    if down < SERVERS && dice.percent(50) {
        // At this start it cannot ask the others.
        let apart = sides([survivor], others);
        draft.lasting(at - SECOND, at + 15 * SECOND, [("partition", apart)]);
    }
    draft.fault(at, [("restart", survivor.as_str().into())]);
    at
}
