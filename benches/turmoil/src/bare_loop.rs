//! Runs the members of foca from two queues, without turmoil. This shows how much of the time is foca's own.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use foca::Timer;

use crate::member::{Id, Member};
use crate::network::Network;
use crate::views::Views;
use crate::world::World;

pub struct BareLoop {
    world: World,
    members: Vec<Member>,
    timers: BinaryHeap<Reverse<(Duration, u16, Timer<Id>)>>,
    /// All datagrams have the same latency, so they arrive in the order in which they were sent.
    datagrams: VecDeque<(Duration, u16, Bytes)>,
    now: Duration,
    is_cut: bool,
}

impl Network for BareLoop {
    fn new(world: World, views: &Rc<RefCell<Views>>) -> Result<Self> {
        let members = (0..world.hosts).map(|index| Member::new(index, world.hosts, views.clone()));
        let mut this = Self {
            world,
            members: members.collect::<Result<_>>()?,
            timers: BinaryHeap::new(),
            datagrams: VecDeque::new(),
            now: Duration::ZERO,
            is_cut: false,
        };
        for index in 0..world.hosts {
            this.flush(index, Duration::ZERO);
        }
        Ok(this)
    }

    fn set_cut(&mut self, is_cut: bool) {
        self.is_cut = is_cut;
    }

    fn step(&mut self) -> Result<()> {
        self.now += self.world.tick;
        loop {
            let due = self.timers.peek().map_or(self.now, |Reverse((at, ..))| self.now.min(*at));
            if let Some((at, index, datagram)) = self.datagrams.pop_front_if(|it| it.0 <= due) {
                self.members[usize::from(index)].receive(&datagram)?;
                self.flush(index, at);
            } else if due < self.now {
                let Reverse((at, index, timer)) = self.timers.pop().expect("a timer is due");
                self.members[usize::from(index)].fire(timer)?;
                self.flush(index, at);
            } else {
                return Ok(());
            }
        }
    }
}

impl BareLoop {
    fn flush(&mut self, index: u16, at: Duration) {
        let member = &mut self.members[usize::from(index)];
        while let Some((to, datagram)) = member.next_datagram() {
            if !(self.is_cut && self.world.is_across(index, to)) {
                self.datagrams.push_back((at + self.world.tick, to, datagram));
            }
        }
        while let Some((delay, timer)) = member.next_timer() {
            self.timers.push(Reverse((at + delay, index, timer)));
        }
    }
}
