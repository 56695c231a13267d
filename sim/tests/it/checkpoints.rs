//! The entry points of `core` that need a pool of their own, in the swarm's scenarios.
//!
//! Each node has a copy that is restored from a checkpoint, gets the same inputs, and forgets old profiles. The copy must act as
//! the node does, and its redacted flight recording must replay and explain every member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use uwasa_core::io::{Cx, Input, OpId, Outbox, Output, StreamAction, StreamId, StreamInput};
use uwasa_core::node::Node;
use uwasa_core::pool::Pool;
use uwasa_core::recording::{Recorder, RecorderOptions, Recording, Replayed};
use uwasa_core::time::Instant;
use uwasa_sim::swarm::{Bounds, generate};
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_engine::observer::{Call, Io, Observer};
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

/// The inputs between two checkpoints, and between two calls that forget profiles.
const CHECKPOINT_EVERY: u64 = 400;
const FORGET_EVERY: u64 = 20;

fn replay(mut recorder: Recorder) -> Replayed {
    let mut file = Vec::new();
    for write in recorder.take_writes(Instant::MAX).expect("it fits") {
        let start = usize::try_from(write.offset).expect("a small file");
        file.resize(file.len().max(start + write.bytes.len()), 0);
        file[start..][..write.bytes.len()].copy_from_slice(&write.bytes);
    }
    Recording::read(&file).and_then(|it| it.replay()).expect("it replays")
}

fn record(node: &Node, pool: &Pool, secrets: bool) -> Recorder {
    let mut options = RecorderOptions::default();
    options.secrets = secrets;
    let mut recorder = Recorder::new(&options, [9; 32]);
    recorder.begin(node, pool);
    recorder
}

fn copy_of<'a>(input: &Input<'a>) -> Input<'a> {
    match *input {
        Input::Timeout => Input::Timeout,
        Input::Datagram { from, bytes } => Input::Datagram { from, bytes },
        Input::Command { op, ref command } => Input::Command { op, command: command.clone() },
        Input::Stream { id, ref event } => {
            let event = match *event {
                StreamInput::Accepted { from } => StreamInput::Accepted { from },
                StreamInput::Connected => StreamInput::Connected,
                StreamInput::Data(bytes) => StreamInput::Data(bytes),
                StreamInput::Finished => StreamInput::Finished,
                StreamInput::Failed(failure) => StreamInput::Failed(failure),
            };
            Input::Stream { id, event }
        }
    }
}

#[derive(Debug)]
struct Twin {
    node: Node,
    pool: Pool,
    recorder: Recorder,
    inputs: u64,
}

impl Twin {
    fn of(node: &Node, pool: &Pool) -> Self {
        let Replayed { node, pool, .. } = replay(record(node, pool, true));
        Self { recorder: record(&node, &pool, false), node, pool, inputs: 0 }
    }

    /// Returns whether a recording can hold this call.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only calls are passed")]
    fn feed(&mut self, now: u64, io: Io<'_>, out: &mut Outbox) -> bool {
        let Self { node, pool, recorder, inputs } = self;
        let cx = &mut Cx { now: Instant::from_nanos(now), pool, out };
        match io {
            Io::Input { input, .. } => recorder.handle(node, copy_of(input), None, cx),
            Io::RejoinSeeds { op, seeds, replays, .. } => {
                node.rejoin_seeds(OpId(op), seeds, replays, cx);
                recorder.seeds_rejoined(node, OpId(op), seeds.to_vec(), replays, out);
            }
            Io::Call { call: Call::TestPath(member), .. } => {
                node.test_path(member, cx);
                recorder.path_tested(node, member, out);
            }
            Io::Call { call: Call::MoveTo(addr), .. } => {
                node.move_to(addr, cx);
                recorder.moved(node, addr, out);
            }
            Io::Call { call: Call::PingUnsent, .. } => {
                node.ping_unsent();
                recorder.ping_unsent(node);
            }
            _ => return false,
        }
        while out.pop().is_some() {}
        *inputs += 1;
        if *inputs % FORGET_EVERY == 0 {
            node.forget_old_profiles(pool);
            recorder.profiles_forgotten(node);
        }
        *inputs < CHECKPOINT_EVERY
    }
}

#[derive(Debug)]
struct Twins<'a> {
    seed: u64,
    all: BTreeMap<u32, Twin>,
    /// The open streams. A checkpoint leaves out their readers, since a recording has whole messages.
    reading: BTreeSet<(u32, StreamId)>,
    out: Outbox,
    replayed: &'a AtomicU64,
}

impl Twins<'_> {
    fn retire(&mut self, host: u32) {
        let Some(twin) = self.all.remove(&host) else { return };
        let Replayed { node, pool, evidence, divergences, inputs, .. } = replay(twin.recorder);
        assert_eq!(divergences, [], "seed {}, host {host}", self.seed);
        for member in node.members(&pool) {
            let why = evidence.explain(&node, &pool, member.name, &|_| String::new());
            assert!(why.is_some(), "seed {}: {}", self.seed, member.name);
        }
        self.replayed.fetch_add(inputs, Ordering::Relaxed);
    }
}

impl Observer for Twins<'_> {
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, _: WorldView<'_>) {
        if let Fact::Ended(_) = fact {
            self.retire(moment.node);
            self.reading.retain(|it| it.0 != moment.node);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "few outputs count")]
    fn observe_io(&mut self, moment: Moment, io: Io<'_>, world: WorldView<'_>) {
        let host = moment.node;
        match io {
            Io::Input { now, .. } | Io::Call { now, .. } | Io::RejoinSeeds { now, .. } => {
                if let Io::Input { input: Input::Stream { id, event }, .. } = io {
                    match event {
                        StreamInput::Accepted { .. } => _ = self.reading.insert((host, *id)),
                        StreamInput::Finished | StreamInput::Failed(_) => {
                            _ = self.reading.remove(&(host, *id))
                        }
                        _ => {}
                    }
                }
                let twin = self.all.get_mut(&host);
                if twin.is_some_and(|it| !it.feed(now, io, &mut self.out)) {
                    self.retire(host);
                }
            }
            Io::NoncesRenewed => self.retire(host),
            Io::Output(Output::Stream { id, action }) => match action {
                StreamAction::Dial { .. } => _ = self.reading.insert((host, *id)),
                StreamAction::Finish | StreamAction::Reset => _ = self.reading.remove(&(host, *id)),
                StreamAction::Send(_) => {}
            },
            Io::Drained if self.reading.iter().all(|it| it.0 != host) => {
                // Bit flips add names to the pool that all nodes share.
                if self
                    .all
                    .get(&host)
                    .is_some_and(|it| it.pool.names_len() != world.pool.names_len())
                {
                    self.retire(host);
                }
                let running = world.nodes[host as usize].as_ref();
                let Some(node) = running.filter(|it| it.deadline().is_some()) else { return };
                let twin = self.all.entry(host).or_insert_with(|| Twin::of(node, world.pool));
                let state = |it: &Node| (it.deadline(), it.info());
                assert_eq!(state(&twin.node), state(node), "seed {}, {moment:?}", self.seed);
            }
            _ => {}
        }
    }

    fn observe_end(&mut self, world: WorldView<'_>) {
        (0..).take(world.nodes.len()).for_each(|host| self.retire(host));
    }
}

#[test]
fn a_restored_node_acts_as_the_original_and_its_recording_replays() {
    let replayed = AtomicU64::new(0);
    for seed in 1..=campaign::size(6, 30) {
        let text = generate(seed, &Bounds { nodes: 3..=6, mutant: None }).document.render();
        let spec = Spec::of(&text);
        // Only the simulator blocks the sends of a node.
        if spec.has_servers() || text.contains("stuck") {
            continue;
        }
        let twins = Twins {
            seed,
            all: BTreeMap::new(),
            reading: BTreeSet::new(),
            out: Outbox::new(),
            replayed: &replayed,
        };
        _ = Simulation::observed(&spec, seed, &Options::default(), Some(Box::new(twins))).finish();
    }
    assert!(replayed.into_inner() > 10_000);
}
