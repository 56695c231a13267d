//! A member of foca, without the socket and the timers that foca leaves to its user.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use foca::{
    AccumulatingRuntime, Config, Foca, Identity, NoCustomBroadcast, OwnedNotification,
    PostcardCodec, Timer,
};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};

use crate::views::Views;

pub struct Member {
    foca: Foca<Id, PostcardCodec, SmallRng, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<Id>,
    first_timers: Vec<(Duration, Timer<Id>)>,
    views: Rc<RefCell<Views>>,
}

impl Member {
    /// As in a warm start of `sim`, the member knows all others and its timers have random offsets.
    pub fn new(index: u16, hosts: u16, views: Rc<RefCell<Views>>) -> Result<Self> {
        let config = Config::new_lan(u32::from(hosts).try_into()?);
        let mut rng = SmallRng::seed_from_u64(index.into());
        let mut foca =
            Foca::new(Id::first(index), config, SmallRng::from_rng(&mut rng), PostcardCodec);
        let mut runtime = AccumulatingRuntime::new();
        let others = (0..hosts).filter(|other| *other != index).map(Id::first);
        foca.apply_many(others.map(foca::Member::alive), false, &mut runtime)?;
        let mut first_timers = Vec::new();
        while let Some((period, timer)) = runtime.to_schedule() {
            first_timers.push((period.mul_f64(rng.random()), timer));
        }
        let mut member = Self { foca, runtime, first_timers, views };
        member.report_changes();
        Ok(member)
    }

    pub fn receive(&mut self, datagram: &[u8]) -> Result<()> {
        self.foca.handle_data(datagram, &mut self.runtime)?;
        self.report_changes();
        Ok(())
    }

    pub fn fire(&mut self, timer: Timer<Id>) -> Result<()> {
        self.foca.handle_timer(timer, &mut self.runtime)?;
        self.report_changes();
        Ok(())
    }

    /// The next datagram to send, with the index of its receiver.
    pub fn next_datagram(&mut self) -> Option<(u16, Bytes)> {
        let (to, datagram) = self.runtime.to_send()?;
        self.views.borrow_mut().count_datagram(datagram.len());
        Some((to.index, datagram))
    }

    /// The next timer to set, with its delay.
    pub fn next_timer(&mut self) -> Option<(Duration, Timer<Id>)> {
        self.first_timers.pop().or_else(|| self.runtime.to_schedule())
    }

    fn report_changes(&mut self) {
        let (observer, mut views) = (self.foca.identity().index, self.views.borrow_mut());
        while let Some(notification) = self.runtime.to_notify() {
            match notification {
                OwnedNotification::MemberUp(id) => views.member_up(observer, id.index),
                OwnedNotification::MemberDown(id) => views.member_down(observer, id.index),
                _ => {}
            }
        }
        assert_eq!(views.members(observer), self.foca.num_members() + 1, "a change was missed");
    }
}

/// The smallest identity that works, so that foca compares and encodes as little as possible.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Id {
    index: u16,
    /// Lets a member rejoin after it was declared failed. Without it, no split would heal.
    generation: u32,
}

impl Id {
    fn first(index: u16) -> Self {
        Self { index, generation: 0 }
    }
}

impl Identity for Id {
    type Addr = u16;

    fn renew(&self) -> Option<Self> {
        Some(Self { generation: self.generation + 1, ..*self })
    }

    fn addr(&self) -> u16 {
        self.index
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.generation > other.generation
    }
}
