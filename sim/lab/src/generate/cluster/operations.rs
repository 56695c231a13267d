//! Sequences of ordinary operations on a cluster of three, rolling and all at once. All servers are back at the end, and no
//! operator helps them.

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::Size;
use uwasa_sim_search::swarm::cluster::hazards::burst;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, MILLISECOND, SECOND};

use super::incidents::{Incident, SERVERS, cast};

pub(super) const SEQUENCE: Incident = Incident::new(super::OPERATIONS_LABEL, SERVERS, sequence);
/// The label of a draft that rolls all servers back.
pub(super) const DATA_LOSS: &str = "operations that may lose data";
/// A graceful leave is over by then.
const LEAVE: Nanos = 12 * SECOND;

/// The seeds and the autopilot of a deployment. Only a rollback or a recovery may lose data.
pub(super) fn configure(dice: &mut Dice, draft: &Draft, top: &mut Table) {
    let start = [("kind", "cold".into()), ("join", texts(["*"])), ("retry", span(SECOND))];
    top.insert("start".into(), Value::Table(table(start)));
    if let Some(Value::Table(agent)) = top.get_mut("agent") {
        agent.remove("leave_on_terminate");
    }
    let Some(Value::Table(servers)) = top.get_mut("servers") else { return };
    if dice.percent(60) {
        let wait = span(dice.pick(&[10, 40]) * SECOND);
        let keys = [("min_quorum", whole(dice.number(2, 3))), ("server_stabilization_time", wait)];
        servers.insert("autopilot".into(), Value::Table(table(keys)));
    }
    if draft.labels.contains(DATA_LOSS) {
        servers.insert("allow".into(), texts(["data_loss"]));
    } else if draft.labels.contains(super::manual::TWO_RECOVERIES) {
        servers.insert("allow".into(), texts(["data_loss", "split_brain"]));
    }
}

struct Operator<'a> {
    now: Nanos,
    hosts: [String; SERVERS],
    /// How many addresses were handed out.
    addresses: u32,
    dice: &'a mut Dice,
    draft: &'a mut Draft,
}

fn sequence(now: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    // The spare hosts stand for names that the cluster does not know.
    draft.work(now - 3 * SECOND, [("terminate", texts((SERVERS..2 * SERVERS).map(name)))]);
    let mut it = Operator { now, hosts: cast(dice), addresses: 0, dice, draft };
    if it.dice.percent(20) {
        it.roll_back(size);
        return it.now;
    }
    if it.dice.percent(35) {
        return super::returns::draw(now, it.dice, size, it.draft);
    }
    if it.dice.percent(30) {
        it.relocate(false);
    }
    match it.dice.index(6) {
        0 => it.scale(),
        1 => it.replace(),
        kind => it.relocate(kind < 4),
    }
    it.now
}

impl Operator<'_> {
    fn wait(&mut self, low: Nanos, high: Nanos) {
        self.now += self.dice.time(low, high);
    }

    fn fault(&mut self, key: &'static str, host: &str) {
        self.draft.fault(self.now, [(key, host.into())]);
    }

    fn stop(&mut self, hosts: &[String], leaves: bool) {
        let pause = if leaves { self.dice.pick(&[0, SECOND, LEAVE / 2]) } else { 0 };
        for host in hosts {
            self.now += pause;
            let key = if leaves { "remove_server" } else { "terminate" };
            self.draft.work(self.now, [(key, host.as_str().into())]);
        }
        self.now += if leaves { LEAVE } else { 100 * MILLISECOND };
    }

    /// The servers keep their data, and get new names, addresses or volumes.
    fn relocate(&mut self, renames: bool) {
        let (batch, leaves) = (self.dice.pick(&[1, 1, 2, SERVERS, SERVERS]), self.dice.percent(30));
        self.draft.labels.extend([
            if renames { "operation: new names" } else { "operation: new addresses or volumes" },
            if batch == 1 { "operation: rolling" } else { "operation: several at once" },
            if leaves { "operation: stop with a leave" } else { "operation: plain stop" },
        ]);
        // Renamed copies beside an unchanged server look like clones, and wait for an operator.
        let copies_all = batch == SERVERS && self.dice.percent(50);
        let mut spares = (SERVERS..).map(name);
        for hosts in self.hosts.clone().chunks(batch) {
            self.stop(hosts, leaves);
            for (host, spare) in hosts.iter().zip(&mut spares) {
                if copies_all || !renames && self.dice.percent(70) {
                    self.fault("copy_disk", host);
                }
                if renames {
                    self.fault("crash", host);
                }
                self.wait(10 * MILLISECOND, 2 * SECOND);
                if renames {
                    let keys = [("move_disk", host.as_str().into()), ("to", spare.into())];
                    self.draft.fault(self.now, keys);
                } else if self.dice.percent(70) {
                    self.addresses += 1;
                    let to = format!("10.200.0.{}:7946", self.addresses);
                    let keys = table([("node", host.as_str().into()), ("to", to.into())]);
                    self.draft.fault(self.now, [("move", Value::Table(keys))]);
                } else {
                    self.fault("restart", host);
                }
            }
            self.wait(SECOND, 8 * SECOND);
        }
        self.wait(15 * SECOND, 20 * SECOND);
    }

    /// Servers without lasting volumes are replaced in turn, without a wait for their votes.
    fn replace(&mut self) {
        self.draft.labels.insert("operation: rolling replacement");
        for host in self.hosts.clone() {
            self.stop(std::slice::from_ref(&host), true);
            self.fault("replace_server", &host);
            self.wait(4 * SECOND, 6 * SECOND);
        }
    }

    /// The template sets `bootstrap_expect` to the number of replicas.
    fn scale(&mut self) {
        self.draft.labels.insert("operation: scaling");
        let extra = [SERVERS, SERVERS + 1].map(name);
        self.draft.fault(0, [("reconfigure", texts(&extra)), ("bootstrap_expect", whole(5))]);
        self.draft.fault(self.now, [("add_server", texts(&extra))]);
        self.wait(3 * SECOND, 15 * SECOND);
        let leaves = self.dice.percent(30);
        self.stop(&extra, leaves);
        self.now += 15 * SECOND;
    }

    /// The snapshots of the machines were taken at different times, and they boot in any order.
    fn roll_back(&mut self, size: Size) {
        self.draft.labels.extend(["operation: rollback of all servers", DATA_LOSS]);
        let end = self.now + 7 * SECOND;
        burst("put", SECOND / 5, (self.now, end), size, self.draft);
        let mut newest = self.now;
        for host in self.hosts.clone() {
            let taken = self.now + self.dice.time(0, 6 * SECOND);
            self.draft.lasting(taken, end + SECOND, [("roll_back_disk", host.into())]);
            newest = newest.max(taken);
        }
        // Only the rollback changes this key again. Its watcher waits long enough for the new history to pass its index.
        let (from, clients) = (("from", name(size.nodes - 1).into()), ("clients", whole(1)));
        let (watch, wait) = (("watch", texts(["lost"])), ("wait", span(30 * SECOND)));
        self.draft.work(self.now, [watch, wait, from.clone(), clients.clone()]);
        let (length, every) = (("for", span(SECOND / 2)), ("every", span(SECOND / 5)));
        self.draft.work(newest, [("put", texts(["lost"])), length, every, from, clients]);
        // Then the servers use a term twice, or the newest has the highest.
        for _ in 0..self.dice.index(3) {
            let at = self.now + self.dice.time(0, 5 * SECOND);
            self.draft.work(at, [("transfer_leader", "follower".into())]);
        }
        self.draft.fault(end, [("crash", texts(&self.hosts))]);
        self.now = end + 2 * SECOND;
        for (running, host) in self.hosts.clone().iter().enumerate() {
            self.fault("restart", host);
            // A busy application passes the indexes of the lost writes as soon as there is a quorum, before watchers ask again.
            if running == SERVERS / 2 && self.dice.percent(50) {
                burst("put", SECOND / 50, (self.now, self.now + 5 * SECOND), size, self.draft);
            }
            self.wait(0, 8 * SECOND);
        }
        self.now += 10 * SECOND;
    }
}
