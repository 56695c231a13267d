//! Measures the messages of `uwasa` beside a bare TCP connection. reports/embedded.md has the method and the figures.

mod bare;
mod members;
#[path = "../../process.rs"]
mod process;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

const USAGE: &str = "usage: messages [--seconds N]";
const REQUEST_BYTES: usize = 2_000;
const STREAM_BYTES: usize = 64 << 10;
/// The two subjects alternate in slices of this length, so that other load on the machine affects them alike.
const SLICE: Duration = Duration::from_secs(1);
/// The messages of a stream between two looks at the clock. That is twice what a member queues for one peer.
const STREAM_ROUND: u32 = 512;

/// Two ends that exchange messages on this thread.
trait Pair {
    /// Sends a request of [`REQUEST_BYTES`], and waits for an answer of that size.
    async fn ask(&mut self) -> Result<()>;
    /// Sends so many messages of [`STREAM_BYTES`], and waits until all have arrived.
    async fn stream(&mut self, count: u32) -> Result<()>;
}

struct Slice {
    per_second: f64,
    cpu_micros_each: f64,
}

#[derive(Clone, Copy)]
enum Work {
    Requests,
    Stream,
}

async fn slice(pair: &mut impl Pair, work: Work) -> Result<Slice> {
    let (start, cpu, mut done) = (Instant::now(), process::cpu_time()?, 0.0);
    while start.elapsed() < SLICE {
        done += match work {
            Work::Requests => pair.ask().await.map(|()| 1.0)?,
            Work::Stream => pair.stream(STREAM_ROUND).await.map(|()| f64::from(STREAM_ROUND))?,
        };
    }
    let cpu_micros = (process::cpu_time()? - cpu).as_secs_f64() * 1e6;
    Ok(Slice {
        per_second: done / start.elapsed().as_secs_f64(),
        cpu_micros_each: cpu_micros / done,
    })
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn row(title: &str, slices: &[[Slice; 2]], digits: usize, figure: impl Fn(&Slice) -> f64) {
    let [ours, bare] = [0, 1].map(|side| median(slices.iter().map(|it| figure(&it[side]))));
    println!("| {title} | {ours:.digits$} | {bare:.digits$} | {:.2} |", ours / bare);
}

async fn measure(seconds: usize) -> Result<()> {
    // Memory comes first, before the allocator has spare pages from the other phases.
    let (member_kib, connection_kib) = members::idle_memory().await?;
    let (mut ours, mut bare) = (members::Members::start().await?, bare::Bare::connect().await?);
    let (mut requests, mut streams) = (Vec::new(), Vec::new());
    for _ in 0..seconds {
        requests.push([
            slice(&mut ours, Work::Requests).await?,
            slice(&mut bare, Work::Requests).await?,
        ]);
    }
    for _ in 0..seconds.div_ceil(4) {
        streams
            .push([slice(&mut ours, Work::Stream).await?, slice(&mut bare, Work::Stream).await?]);
    }
    println!("| | uwasa | bare TCP | ratio |\n|---|--:|--:|--:|");
    row("requests of 2 kB with their answers, per second", &requests, 0, |it| it.per_second);
    let last = &requests[seconds - seconds.div_ceil(6)..];
    row("the same in the last sixth of the run", last, 0, |it| it.per_second);
    row("CPU per request and answer, µs", &requests, 1, |it| it.cpu_micros_each);
    row("a stream of 64 KiB messages, MB/s", &streams, 0, |it| {
        it.per_second * STREAM_BYTES as f64 / 1e6
    });
    row("CPU per message of the stream, µs", &streams, 1, |it| it.cpu_micros_each);
    println!("| memory of an idle member, KiB | {member_kib:.0} | | |");
    println!("| memory of an idle connection, both ends, KiB | {connection_kib:.1} | | |");
    Ok(())
}

fn main() -> Result<()> {
    let mut arguments = pico_args::Arguments::from_env();
    let seconds = arguments.opt_value_from_str("--seconds").context(USAGE)?.unwrap_or(60);
    ensure!(arguments.finish().is_empty() && seconds > 0, USAGE);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Waking the future of `block_on` can cost a system call, so the measurement is a task, like most of a real program.
    runtime.block_on(runtime.spawn(measure(seconds)))?
}
