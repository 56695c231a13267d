//! Decides which hosts a count or a share stands for. The choice depends only on the file, so all seeds have the same hosts.

use std::ops::Range;

use uwasa_core::collections::Order as _;

use super::amount::Amount;
use crate::{Nanos, NodeIndex};

/// 2^32 divided by the golden ratio. Its multiples order the hosts so that the first few, however many, are evenly spread.
const GOLDEN: u32 = 0x9e37_79b9;

/// What the blocks that were read so far do with each member.
pub(super) struct Picker {
    hosts: Vec<Host>,
    /// How many hosts start as servers.
    servers: usize,
}

struct Host {
    /// From its boot until it departs as `[[node]]` or `churn` say.
    life: Range<Nanos>,
    /// When a fault or work takes it down for good.
    down_from: Option<Nanos>,
    /// How many blocks name it or have picked it.
    uses: u32,
    /// The file names it by itself, for example as the sender of an event.
    is_named: bool,
    /// It is a server or a spare host.
    is_server: bool,
}

impl Picker {
    pub(super) fn new(members: usize, [servers, spare]: [usize; 2]) -> Self {
        let host = |index| Host {
            life: 0..Nanos::MAX,
            down_from: None,
            uses: 0,
            is_named: false,
            is_server: index < servers.saturating_add(spare),
        };
        Self { hosts: (0..members).map(host).collect(), servers }
    }

    fn change(&mut self, nodes: &[NodeIndex], change: impl Fn(&mut Host)) {
        for node in nodes {
            if let Some(host) = self.hosts.get_mut(*node as usize) {
                change(host);
            }
        }
    }

    /// Notes a name or a range that the file has, so that counts prefer other hosts.
    pub(super) fn note_named(&mut self, nodes: &[NodeIndex]) {
        self.change(nodes, |host| {
            host.uses += 1;
            host.is_named |= nodes.len() == 1;
        });
    }

    pub(super) fn note_boot(&mut self, node: NodeIndex, at: Nanos) {
        self.change(&[node], |host| host.life.start = at);
    }

    pub(super) fn note_departure(&mut self, nodes: &[NodeIndex], at: Nanos) {
        self.change(nodes, |host| host.life.end = at);
    }

    /// Notes that these hosts are down from this time on; `None`: they were started again.
    pub(super) fn note_down(&mut self, nodes: &[NodeIndex], from: Option<Nanos>) {
        self.change(nodes, |host| host.down_from = from);
    }

    pub(super) fn servers(&self) -> Vec<NodeIndex> {
        (0..).zip(&self.hosts).take(self.servers).map(|it| it.0).collect()
    }

    pub(super) fn spares(&self) -> Vec<NodeIndex> {
        let after_servers = (0..).zip(&self.hosts).skip(self.servers);
        after_servers.take_while(|it| it.1.is_server).map(|it| it.0).collect()
    }

    pub(super) fn has_booted(&self, node: NodeIndex, at: Nanos) -> bool {
        self.hosts.get(node as usize).is_some_and(|it| it.life.start <= at)
    }

    pub(super) fn is_down(&self, node: NodeIndex, at: Nanos) -> bool {
        self.hosts.get(node as usize).and_then(|it| it.down_from).is_some_and(|from| from <= at)
    }

    /// The hosts of `pool` that churn may replace, in the order of their turns.
    pub(super) fn replaceable(&self, mut pool: Vec<NodeIndex>) -> Vec<NodeIndex> {
        let is_free = |it: &Host| !it.is_server && !it.is_named && it.life == (0..Nanos::MAX);
        pool.retain(|node| self.hosts.get(*node as usize).is_some_and(is_free));
        let last = pool.iter().copied().max().unwrap_or(0);
        pool.order_by_key(|node| (last - node).wrapping_mul(GOLDEN));
        pool
    }

    /// Chooses among the hosts of `pool` that run at the time `at`. A restart also takes hosts that are down, and those first.
    pub(super) fn pick(
        &mut self,
        amount: Amount,
        mut pool: Vec<NodeIndex>,
        at: Nanos,
        is_restart: bool,
    ) -> Result<Vec<NodeIndex>, String> {
        pool.retain(|node| {
            self.hosts.get(*node as usize).is_some_and(|it| it.life.contains(&at))
                && (is_restart || !self.is_down(*node, at))
        });
        let count = amount.among(pool.len())?;
        let last = pool.iter().copied().max().unwrap_or(0);
        pool.order_by_key(|node| {
            let (host, spread) = (&self.hosts[*node as usize], (last - node).wrapping_mul(GOLDEN));
            let departs = host.life.end != Nanos::MAX;
            (!self.is_down(*node, at), host.is_server, host.is_named, host.uses, departs, spread)
        });
        pool.truncate(count);
        pool.order();
        self.change(&pool, |host| host.uses += 1);
        Ok(pool)
    }
}

#[cfg(test)]
mod tests {
    use crate::{FaultKind, NodeIndex, Spec, WorkKind};

    fn text(rest: &str) -> String {
        format!("title = 't'\nnodes = 30\nduration = '60s'\n{rest}")
    }

    /// The hosts of each fault, in order of time.
    fn victims(rest: &str) -> Vec<Vec<NodeIndex>> {
        let spec = Spec::of(&text(rest));
        let first_list = |kind: &FaultKind| kind.clone().lists()[0].clone();
        spec.root().faults.iter().map(|it| first_list(&it.kind)).collect()
    }

    #[test]
    fn a_share_scales_with_the_nodes_and_is_spread_over_the_regions() {
        let text = text("regions = ['a', 'b', 'c']\nfault = [{ at = '1s', crash = '10%' }]");
        for (set, each) in [("nodes=30", 1), ("nodes=300", 10), ("fault[0].crash=9", 3)] {
            let spec = Spec::parse(&text, "t.toml".as_ref(), &[set.into()]).unwrap();
            let (pool, mut hit) = (spec.root(), [0_u32; 3]);
            for node in pool.faults[0].kind.nature().nodes.unwrap() {
                hit[usize::from(pool.nodes[*node as usize].region)] += 1;
            }
            assert_eq!(hit.iter().sum::<u32>(), 3 * each, "{set}");
            assert!(hit.iter().all(|it| it.abs_diff(each) <= 1), "{set}: {hit:?}");
        }
    }

    #[test]
    fn every_fault_of_hosts_takes_a_count_or_a_share() {
        for fault in [
            "crash = 0.1",
            "restart = 3",
            "pause = '10 %'",
            "wipe = ['10%']",
            "slow = { nodes = '10%', per_input = '1ms' }",
            "partition = '10%'",
            "partition = ['10%', '90%']",
            "partition = [3, 27]",
            "cut = { from = '30% of host1..host10' }",
            "degrade = { to = 3, loss = 0.5 }",
            "pause = '*', cycle = { on = '1s', off = '1s', pick = '10%' }",
        ] {
            assert_eq!(
                victims(&format!("fault = [{{ at = '1s', {fault} }}]"))[0].len(),
                3,
                "{fault}"
            );
        }
    }

    #[test]
    fn a_count_spares_servers_senders_and_the_hosts_of_other_blocks() {
        let rest = "servers = 3\nwork = [{ at = '9s', event = 'e', from = 'host30' }, { at = '3s', leave = 6 }]\n\
                    fault = [{ at = '1s', crash = 10 }, { at = '2s', crash = '50%' }]";
        let mut all = victims(rest).concat();
        let spec = Spec::of(&text(rest));
        let WorkKind::Leave { nodes, .. } = &spec.root().workload[0].kind else { panic!() };
        all.extend(nodes);
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(3..29));
    }

    #[test]
    fn a_share_of_one_region_takes_no_host_that_another_region_names() {
        let rest = "regions = ['a', { name = 'b', nodes = '50%' }, { name = 'c', nodes = 'host16..host25' }]";
        let spec = Spec::of(&text(rest));
        let sizes =
            [0, 1, 2].map(|at| spec.root().nodes.iter().filter(|it| it.region == at).count());
        assert_eq!(sizes, [5, 15, 10]);
    }

    #[test]
    fn a_restart_begins_with_the_hosts_that_are_down() {
        let both =
            victims("fault = [{ at = '1s', crash = '10%' }, { at = '9s', restart = '10%' }]");
        assert_eq!(both[0], both[1]);
    }

    #[test]
    fn faults_of_servers_count_among_the_servers() {
        let rest = "servers = { count = 3, spare = 1 }\nfault = [{ at = '1s', add_server = 1 }, \
                    { at = '2s', replace_server = 1 }, { at = '3s', hang_disk = 2 }]";
        assert_eq!(victims(rest), [[3], [2]]);
        assert_eq!(Spec::of(&text(rest)).root().servers().unwrap().hangs[0].nodes, [0, 1]);
    }

    #[test]
    fn a_share_of_the_hosts_arrives_late_and_no_earlier_fault_picks_them() {
        let rest = "node = [{ nodes = '10%', at = '9s' }]\nfault = [{ at = '1s', pause = '100%' }]";
        assert_eq!(Spec::of(&text(rest)).root().arrivals.len(), 3);
        assert_eq!(victims(rest)[0].len(), 27);
    }

    #[test]
    fn wrong_counts_say_what_to_write() {
        for (rest, part) in [
            ("fault = [{ at = '1s', crash = 31 }]", "can choose from only 30"),
            ("fault = [{ at = '1s', crash = '0%' }]", "stands for no host"),
            ("fault = [{ at = '1s', crash = -1 }]", "is negative"),
            ("fault = [{ at = '1s', crash = '110%' }]", "at most \"100%\""),
            ("fault = [{ at = '1s', crash = '2 of eu' }]", "unknown node \"eu\""),
            ("fault = [{ at = '1s', crash = [3, 5] }]", "must be a node such as"),
            ("fault = [{ at = '1s', partition = [20, 20] }]", "more than the 30 nodes"),
            ("expect = [{ up = '10%' }]", "takes no count or share"),
        ] {
            let error = Spec::parse(&text(rest), "t.toml".as_ref(), &[]).unwrap_err().to_string();
            assert!(error.contains(part), "{rest}: {error}");
        }
    }
}
