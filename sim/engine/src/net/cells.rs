//! Classes of hosts that the network treats alike, so that questions about all pairs cost no more than the faults are long.

use uwasa_sim_base::NodeIndex;

/// A partition of the hosts, numbered in the order of their first hosts.
#[derive(Clone, Debug)]
pub(crate) struct Cells {
    cell_of: Vec<u32>,
    first: Vec<NodeIndex>,
}

impl Cells {
    /// One cell with all hosts.
    pub(crate) fn whole(hosts: usize) -> Self {
        Self { cell_of: vec![0; hosts], first: vec![0] }
    }

    /// Splits each cell so that its hosts have equal labels.
    pub(crate) fn refine(&mut self, label: &dyn Fn(NodeIndex) -> u32) {
        let mut numbers = hashbrown::HashMap::with_hasher(foldhash::fast::FixedState::default());
        self.first.clear();
        for (host, cell) in (0..).zip(&mut self.cell_of) {
            let next = u32::try_from(self.first.len()).expect("fewer than 2^32 hosts");
            *cell = *numbers.entry((*cell, label(host))).or_insert(next);
            self.first.extend((*cell == next).then_some(host));
        }
    }

    pub(crate) fn of(&self, host: NodeIndex) -> usize {
        self.cell_of[host as usize] as usize
    }

    /// One host of each cell.
    pub(crate) fn hosts(&self) -> &[NodeIndex] {
        &self.first
    }

    /// How many of the `hosts` each cell has.
    pub(crate) fn count(&self, hosts: impl Iterator<Item = NodeIndex>) -> Vec<u32> {
        let mut sizes = vec![0; self.first.len()];
        hosts.for_each(|host| sizes[self.of(host)] += 1);
        sizes
    }

    /// The cells that a path of `is_open` links leads to from `start`, itself included. Empty cells forward nothing.
    pub(crate) fn reached(
        &self,
        start: usize,
        sizes: &[u32],
        is_open: &dyn Fn(NodeIndex, NodeIndex) -> bool,
    ) -> Vec<usize> {
        let (mut found, mut done) = (vec![start], 0);
        let mut others =
            Vec::from_iter((0..sizes.len()).filter(|&it| it != start && sizes[it] > 0));
        while let Some(&from) = found.get(done) {
            found.extend(others.extract_if(.., |to| is_open(self.first[from], self.first[*to])));
            done += 1;
        }
        found
    }
}
