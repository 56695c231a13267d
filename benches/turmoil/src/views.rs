//! Counts what the members of foca list and send. Each update takes constant time, so that observing adds little to foca's time.

use crate::world::World;

pub struct Views {
    world: World,
    /// The number of live members that each host lists, itself included.
    members: Vec<usize>,
    /// The number of pairs in which a host lists a member of the other side.
    pub listed_across: usize,
    pub false_failures: u64,
    pub datagrams: u64,
    pub bytes: u64,
}

impl Views {
    pub fn new(world: World) -> Self {
        let members = vec![1; world.hosts.into()];
        Self { world, members, listed_across: 0, false_failures: 0, datagrams: 0, bytes: 0 }
    }

    pub fn member_up(&mut self, observer: u16, member: u16) {
        self.members[usize::from(observer)] += 1;
        self.listed_across += usize::from(self.world.is_across(observer, member));
    }

    pub fn member_down(&mut self, observer: u16, member: u16) {
        self.members[usize::from(observer)] -= 1;
        if self.world.is_across(observer, member) {
            self.listed_across -= 1;
        } else {
            self.false_failures += 1;
        }
    }

    pub fn count_datagram(&mut self, bytes: usize) {
        self.datagrams += 1;
        self.bytes += bytes as u64;
    }

    pub fn members(&self, observer: u16) -> usize {
        self.members[usize::from(observer)]
    }

    pub fn fewest_members(&self) -> usize {
        self.members.iter().copied().min().unwrap_or(0)
    }
}
