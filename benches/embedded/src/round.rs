//! One round for one library: start, idle, changes, crashes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::sync::watch::Sender;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::cluster::COUNT;
use crate::members::Member;
use crate::process::memory_kib;
use crate::usage::{Counters, Rates};
use crate::views::{Observer, Views};

const SECOND: Duration = Duration::from_secs(1);
/// A change that takes longer counts as missed. The table names this limit.
const CHANGE_LIMIT: Duration = Duration::from_secs(5);
const WAIT_LIMIT: Duration = Duration::from_secs(180);

#[derive(Clone, Copy)]
pub struct Plan {
    warm_up_seconds: u32,
    /// Of the idle phase, and of the one with a change per second. At most `COUNT`.
    phase_seconds: u32,
    crashes: u32,
}

impl Plan {
    /// A phase covers one period of uwasa's push/pull and of foca's announcements.
    pub const FULL: Self = Self { warm_up_seconds: 60, phase_seconds: 30, crashes: 3 };
    pub const QUICK: Self = Self { warm_up_seconds: 0, phase_seconds: 3, crashes: 1 };
}

#[derive(Serialize, Deserialize)]
pub struct Figures {
    pub formed: Duration,
    pub idle: Rates,
    pub changing: Rates,
    /// `None` for a change that has missed a member.
    pub changes: Vec<Option<Duration>>,
    pub crashes: Vec<Detection>,
    pub false_failures: u32,
    pub member_kib: f64,
}

/// When the first and the last survivor reported a crash.
#[derive(Serialize, Deserialize)]
pub struct Detection {
    pub first: Duration,
    pub last: Duration,
}

pub fn run<M: Member>(settings: M::Settings, plan: Plan) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure::<M>(settings, plan))
}

async fn measure<M: Member>(settings: M::Settings, plan: Plan) -> Result<Figures> {
    let views = Sender::new(Views::new());
    let (start, baseline_kib) = (Instant::now(), memory_kib()?);
    let mut members = Vec::new();
    for index in 0..COUNT {
        // Members that started together would gossip in lockstep.
        sleep(random_part(SECOND / 5)).await;
        members.push(M::start(settings, Observer { index, views: views.clone() }).await?);
    }
    let started = Instant::now();
    wait(&views, Views::are_complete).await.context("the cluster did not form")?;
    let formed = started.elapsed();
    // The gossip about the last join must end before the idle phase.
    sleep(3 * SECOND).await;
    sleep_until(start + plan.warm_up_seconds * SECOND).await;
    views.send_modify(|it| it.false_failures = 0);

    let counters = Counters::read()?;
    sleep(plan.phase_seconds * SECOND).await;
    let idle = counters.rates_until_now()?;

    let changing = make_changes(&members, &views, plan.phase_seconds).await?;
    sleep(CHANGE_LIMIT).await;
    let changes = change_times(&views.borrow());
    ensure!(changes.iter().any(Option::is_some), "no change reached all members");
    let member_kib = (memory_kib()? - baseline_kib) / COUNT as f64;

    let mut crashes = Vec::new();
    for _ in 0..plan.crashes {
        crashes.push(crash_last(&mut members, &views).await?);
    }
    let false_failures = views.borrow().false_failures;
    Ok(Figures { formed, idle, changing, changes, crashes, false_failures, member_kib })
}

async fn make_changes(
    members: &[impl Member],
    views: &Sender<Views>,
    seconds: u32,
) -> Result<Rates> {
    let (start, counters) = (Instant::now(), Counters::read()?);
    for (second, (origin, member)) in (0..seconds).zip(members.iter().enumerate()) {
        sleep_until(start + second * SECOND + random_part(SECOND)).await;
        views.send_modify(|it| it.begin_change(origin));
        member.publish(format!("{:016x}", rand::random::<u64>())).await?;
    }
    sleep_until(start + seconds * SECOND).await;
    counters.rates_until_now()
}

fn change_times(views: &Views) -> Vec<Option<Duration>> {
    let times = views.changes.iter().flatten().map(|it| it.reached_all_after);
    times.map(|time| time.filter(|it| *it <= CHANGE_LIMIT)).collect()
}

async fn crash_last(members: &mut Vec<impl Member>, views: &Sender<Views>) -> Result<Detection> {
    sleep(SECOND + random_part(SECOND)).await;
    wait(views, Views::are_complete).await.context("a running member stayed failed")?;
    let member = members.pop().context("no member is left")?;
    let (victim, start) = (members.len(), Instant::now());
    views.send_modify(|it| it.running = members.len());
    member.crash().await;
    wait(views, |it| it.listing(victim) < it.running).await.context("nobody detected a crash")?;
    let first = start.elapsed();
    wait(views, |it| it.listing(victim) == 0).await.context("not all detected a crash")?;
    Ok(Detection { first, last: start.elapsed() })
}

async fn wait(views: &Sender<Views>, condition: impl FnMut(&Views) -> bool) -> Result<()> {
    timeout(WAIT_LIMIT, views.subscribe().wait_for(condition)).await??;
    Ok(())
}

fn random_part(whole: Duration) -> Duration {
    whole.mul_f64(rand::random())
}
