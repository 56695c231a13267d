//! Takes the members of foca through a world, and observes them after each tick.

use std::cell::RefCell;
use std::mem;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::resource::UsageWho;

use crate::cpu::cpu_time;
use crate::views::Views;
use crate::world::{CUT_AT, Outcome, REPAIR_AT, World};

/// What carries the datagrams of the members and fires their timers.
pub trait Network: Sized {
    fn new(world: World, views: &Rc<RefCell<Views>>) -> Result<Self>;

    /// Cuts or repairs all links between the two halves.
    fn set_cut(&mut self, is_cut: bool);

    /// Advances the virtual time by one tick.
    fn step(&mut self) -> Result<()>;
}

/// Stops early when the process has used `cpu_limit`.
pub fn run<N: Network>(world: World, cpu_limit: Duration) -> Result<Outcome> {
    let views = Rc::new(RefCell::new(Views::new(world)));
    let mut network = N::new(world, &views)?;
    let (mut outcome, mut now) = (Outcome::default(), Duration::ZERO);
    while now < world.duration && cpu_time(UsageWho::RUSAGE_SELF)? < cpu_limit {
        if world.is_split && (now == CUT_AT || now == REPAIR_AT) {
            network.set_cut(now == CUT_AT);
        }
        network.step().with_context(|| format!("at {now:?}"))?;
        now += world.tick;
        observe(&mut outcome, &views.borrow(), world, now);
    }
    // The process ends now, and freeing every host and link is no part of the experiment.
    mem::forget(network);
    Ok(outcome)
}

fn observe(outcome: &mut Outcome, views: &Views, world: World, now: Duration) {
    outcome.simulated = now;
    outcome.datagrams = views.datagrams;
    outcome.bytes = views.bytes;
    outcome.false_failures = views.false_failures;
    outcome.members_at_end = views.fewest_members();
    if now == world.tick {
        outcome.members_at_start = outcome.members_at_end;
    }
    if !world.is_split || now <= CUT_AT {
        return;
    }
    if now <= REPAIR_AT {
        let pairs = f64::from(world.hosts).powi(2) / 2.0;
        let noticed = 100.0 * (pairs - views.listed_across as f64) / pairs;
        outcome.noticed = Some(noticed);
        if noticed >= 99.0 {
            outcome.detected.get_or_insert(now - CUT_AT);
        }
    } else if outcome.members_at_end == usize::from(world.hosts) {
        outcome.healed.get_or_insert(now - REPAIR_AT);
    } else {
        outcome.healed = None;
    }
}
