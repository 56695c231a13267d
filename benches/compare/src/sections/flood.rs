//! Events as fast as one agent takes them, and some at a rate that is given.

use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Bench, Values, float};
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::pace::{FLOOD_EVEN_PART, FLOOD_EVERY, FLOOD_LIMIT, FLOOD_QUIET};
use crate::watch::{Told, Watch, payload};

/// After a flood: what is still queued for gossip goes out.
const CALM: Duration = Duration::from_secs(5);
/// Who takes longer than so many times the even flood should last got another flood than the other program.
const LATE_MAX: u32 = 2;

pub(super) fn measure(bench: &mut Bench, values: &mut Values) -> Result<(), Failure> {
    let cluster = bench.take()?;
    let count = bench.pace.flood;
    let hasty = Flood::throw(&cluster, 0..count, None)?;
    values.set("flood.accepted", f64::from(count) / hasty.took.as_secs_f64());
    let deliveries = float(cluster.agents.len()) * f64::from(count);
    values.set("flood.burst", 100.0 * float(hasty.delivered) / deliveries);
    if hasty.delivered > 0 {
        values.set("flood.cpu", hasty.cpu.as_secs_f64() * 1e6 / float(hasty.delivered));
    }
    sleep(CALM.min(bench.pace.settle));

    // Whoever accepts more must drop more: what arrives is compared at one rate, which both can take.
    let few = count / FLOOD_EVEN_PART;
    let even = Flood::throw(&cluster, count..count + few, Some(FLOOD_EVERY))?;
    let should = float(cluster.agents.len()) * f64::from(few);
    if even.took <= LATE_MAX * FLOOD_EVERY * few {
        values.set("flood.delivered", 100.0 * float(even.delivered) / should);
    }
    sleep(CALM.min(bench.pace.settle));
    bench.give_back(cluster);
    Ok(())
}

/// Events thrown at the first agent, and what became of them.
struct Flood {
    /// Until the last was accepted.
    took: Duration,
    /// Different events on the streams of all agents.
    delivered: usize,
    /// Processor time of all agents.
    cpu: Duration,
}

impl Flood {
    /// Sends events with these numbers: one as soon as the last is answered, or one `every` so often.
    fn throw(
        cluster: &Cluster,
        numbers: Range<u32>,
        every: Option<Duration>,
    ) -> Result<Self, Failure> {
        let Some(agent) = cluster.agents.first() else {
            return Err(Failure::Cluster("a cluster without agents".to_owned()));
        };
        let mut client = agent.connect()?;
        client.make_haste();
        let watch = Watch::open(cluster)?;
        let (before, begin) = (cluster.cpu()?, Instant::now());
        for (turn, number) in numbers.clone().enumerate() {
            if let Some(every) = every {
                let due = every.mul_f64(float(turn));
                sleep(due.saturating_sub(begin.elapsed()));
            }
            client.event("flood", &payload(number.into()))?;
        }
        let took = begin.elapsed();
        let delivered = deliveries(&watch, cluster.agents.len(), &numbers);
        Ok(Self { took, delivered, cpu: cluster.cpu()?.saturating_sub(before) })
    }
}

/// Different events that arrive at each of the agents, summed, until it is quiet.
fn deliveries(watch: &Watch, agents: usize, numbers: &Range<u32>) -> usize {
    let mut seen = vec![vec![false; numbers.len()]; agents];
    let mut delivered = 0;
    let end = Instant::now() + FLOOD_LIMIT;
    while Instant::now() < end {
        let batch = watch.next(Instant::now() + FLOOD_QUIET);
        if batch.is_empty() {
            break;
        }
        for arrival in batch {
            let Told::Event(number) = arrival.told else { continue };
            let place = number.checked_sub(numbers.start.into()).map(usize::try_from);
            let slot = place.and_then(Result::ok).and_then(|at| seen[arrival.agent].get_mut(at));
            if let Some(slot) = slot {
                delivered += usize::from(!std::mem::replace(slot, true));
            }
        }
    }
    delivered
}
